//! Runs a worker on each installation of a list. They share only their concurrency, so none waits for another's server.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::runtime::Backoff;
use awa_driver::core::{Field, Span, UserError};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::{Installation, Installations};
use crate::client::Client;
use crate::worker::measure::Connected;
use crate::worker::places::SharedPlaces;
use crate::worker::{Health, ShutdownError, Worker, WorkerStats};

/// The first and the longest wait before a worker is started again.
const RETRIES: [Span; 2] = [Span::from_ms(250), Span::from_secs(5)];

type Configure = Arc<dyn Fn(Client) -> Worker + Send + Sync>;

impl Installations {
    /// Starts one worker over all installations. `configure` builds its settings for each
    /// installation's client, and is called again whenever a start is retried.
    ///
    /// A queue's concurrency is shared: `.queue("mail", 32)` runs at most 32 of its jobs in total.
    /// Free capacity goes to the installation that uses the least. Heartbeats, maintenance and
    /// connections are separate, so a server that is down holds up no other. Only its running
    /// handlers keep their part of the concurrency, until they end or the heartbeat timeout stops them.
    ///
    /// This returns once the first installation is being served. Those that cannot start are logged,
    /// reported by [`RunningWorkers::health`], and retried every few seconds.
    ///
    /// A schedule has one home: the first installation in the list for which `configure` declares it.
    ///
    /// # Errors
    /// Fails if the list is empty, if any worker's settings are invalid, or if no installation can
    /// start. The error is then that of the first installation; see [`Worker::start`].
    pub async fn start(
        &self,
        configure: impl Fn(Client) -> Worker + Send + Sync + 'static,
    ) -> Result<RunningWorkers, Error> {
        let starters = self.starters(Arc::new(configure))?;
        let (stop, stopping) = watch::channel(None);
        let (report, mut reports) = mpsc::unbounded_channel();
        let (mut tasks, mut states) = (JoinSet::new(), Vec::new());
        for starter in starters {
            let Installation { name, client, .. } = starter.installation.clone();
            states.push((name, starter.state.subscribe()));
            client.process().spawn_in(&mut tasks, starter.serve(report.clone(), stopping.clone()));
        }
        drop(report);
        let mut failures = BTreeMap::new();
        while failures.len() < self.list.len()
            && let Some((member, started)) = reports.recv().await
        {
            match started {
                Ok(()) => {
                    return Ok(RunningWorkers { health: WorkersHealth { states }, stop, tasks });
                }
                Err(error) => drop(failures.insert(member, error)),
            }
        }
        let first = failures.pop_first();
        Err(first.map_or_else(
            || Error::panicked("start workers", "no task reported"),
            |(_, error)| error,
        ))
    }

    /// Checks every worker's settings, and chooses the home of each schedule.
    fn starters(&self, configure: Configure) -> Result<Vec<Starter>, Error> {
        if self.list.is_empty() {
            return Err(UserError::Empty { field: Field::Installations }.into());
        }
        let (places, mut schedules) = (SharedPlaces::new(self.list.len()), Vec::new());
        let mut starters = Vec::new();
        for (member, installation) in self.list.iter().enumerate() {
            let worker = configure(installation.client.clone());
            worker.check()?;
            if worker.client.installation() != Some(&installation.name) {
                return Err(UserError::OtherClient { name: installation.name.to_string() }.into());
            }
            starters.push(Starter {
                member,
                installation: installation.clone(),
                configure: Arc::clone(&configure),
                places: Arc::clone(&places),
                foreign_schedules: schedules.clone(),
                state: watch::Sender::new(State::Starting(None)),
            });
            schedules.extend(worker.schedule_names());
        }
        Ok(starters)
    }
}

#[derive(Clone, Debug)]
enum State {
    /// With the reason why the last try failed.
    Starting(Option<String>),
    Started(Health, watch::Receiver<WorkerStats>),
}

/// Starts the worker of one installation, and shuts it down.
struct Starter {
    member: usize,
    installation: Installation,
    configure: Configure,
    places: Arc<SharedPlaces>,
    /// Schedules whose home is earlier in the list.
    foreign_schedules: Vec<String>,
    state: watch::Sender<State>,
}

/// Receives the result of each try to start.
type Report = mpsc::UnboundedSender<(usize, Result<(), Error>)>;

impl Starter {
    async fn serve(
        self,
        report: Report,
        mut stopping: watch::Receiver<Option<Duration>>,
    ) -> Result<WorkerStats, ShutdownError> {
        let worker = tokio::select! {
            biased;
            _ = stopping.changed() => return Ok(WorkerStats::default()),
            worker = self.keep_starting(report) => worker,
        };
        // The sender is dropped only together with this task.
        let grace = stopping.wait_for(Option::is_some).await.ok().and_then(|grace| *grace);
        let ended = worker.shutdown(grace.unwrap_or_default()).await;
        ended.inspect_err(
            |error| tracing::warn!(error = %format_args!("{error:#}"), "the installation's worker did not shut down cleanly"),
        )
    }

    async fn keep_starting(&self, report: Report) -> crate::RunningWorker {
        let mut backoff = Backoff::new(RETRIES[0], RETRIES[1], self.installation.client.seed());
        let mut last_error = None;
        // Sending fails once `Installations::start` has returned.
        let tell = |result| report.send((self.member, result)).is_ok();
        loop {
            match self.try_start().await {
                Ok(worker) => {
                    if last_error.is_some() {
                        tracing::info!("the installation is being served now");
                    }
                    self.state.send_replace(State::Started(worker.health(), worker.watch()));
                    tell(Ok(()));
                    return worker;
                }
                Err(error) => {
                    let text = format!("{error:#}");
                    if last_error.as_ref() != Some(&text) {
                        tracing::warn!(error = text, "cannot serve the installation: retrying");
                    }
                    last_error = Some(text);
                    Connected::of(&self.installation.client).set(false);
                    self.state.send_replace(State::Starting(last_error.clone()));
                    tell(Err(error));
                }
            }
            tokio::time::sleep(backoff.failed().into()).await;
        }
    }

    async fn try_start(&self) -> Result<crate::RunningWorker, Error> {
        let worker = (self.configure)(self.installation.connect().await?);
        let worker = worker.without_schedules(&self.foreign_schedules);
        worker.sharing(Arc::clone(&self.places), self.member).start().await
    }
}

/// The workers of several installations. Dropping this stops them immediately; use
/// [`RunningWorkers::shutdown`] to stop gracefully.
#[must_use = "the workers stop when this is dropped"]
#[derive(Debug)]
pub struct RunningWorkers {
    health: WorkersHealth,
    stop: watch::Sender<Option<Duration>>,
    tasks: JoinSet<Result<WorkerStats, ShutdownError>>,
}

impl RunningWorkers {
    /// Returns the sum of all installations' counters.
    #[must_use]
    pub fn stats(&self) -> WorkerStats {
        self.health.stats()
    }

    /// Returns a handle for probes and for the status of each installation.
    #[must_use]
    pub fn health(&self) -> WorkersHealth {
        self.health.clone()
    }

    /// Shuts down all workers at once, each like [`RunningWorker::shutdown`](crate::RunningWorker::shutdown).
    /// Returns the sum of their counters.
    ///
    /// # Errors
    /// Returns the first failure after all workers have ended. Each is logged with its installation.
    pub async fn shutdown(mut self, grace: Duration) -> Result<WorkerStats, ShutdownError> {
        self.stop.send_replace(Some(grace));
        let mut sum = Ok(WorkerStats::default());
        while let Some(joined) = self.tasks.join_next().await {
            let ended = joined.unwrap_or_else(|error| Err(ShutdownError::panicked(error)));
            sum = sum.and_then(|sum| Ok(sum.plus(ended?)));
        }
        sum
    }
}

/// A live view of the workers of several installations, like [`Health`].
#[derive(Clone, Debug)]
pub struct WorkersHealth {
    states: Vec<(Arc<str>, watch::Receiver<State>)>,
}

/// One installation's worker, from [`WorkersHealth::installations`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InstallationStatus {
    /// The installation's name.
    pub name: String,
    /// The worker's health, or `None` until it has started.
    pub health: Option<Health>,
    /// Why the worker has not started yet, if a try has failed.
    pub error: Option<String>,
    /// The worker's counters.
    pub stats: WorkerStats,
}

impl WorkersHealth {
    /// The status of each installation, in the order of the list.
    #[must_use]
    pub fn installations(&self) -> Vec<InstallationStatus> {
        let status = |(name, state): &(Arc<str>, watch::Receiver<State>)| {
            let (health, error, stats) = match state.borrow().clone() {
                State::Starting(error) => (None, error, WorkerStats::default()),
                State::Started(health, stats) => (Some(health), None, *stats.borrow()),
            };
            InstallationStatus { name: name.to_string(), health, error, stats }
        };
        self.states.iter().map(status).collect()
    }

    /// The sum of all installations' counters.
    #[must_use]
    pub fn stats(&self) -> WorkerStats {
        self.installations().iter().fold(WorkerStats::default(), |sum, of| sum.plus(of.stats))
    }

    /// Whether every worker is running, starting or shutting down. If not, restart the process.
    #[must_use]
    pub fn is_live(&self) -> bool {
        let is_stopping = self.any(Health::is_stopping);
        self.states.iter().all(|(_, state)| match &*state.borrow() {
            State::Starting(_) => is_stopping || state.has_changed().is_ok(),
            State::Started(health, _) => health.is_live(),
        })
    }

    /// Whether at least one installation is being served.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.any(Health::is_ready)
    }

    fn any(&self, holds: impl Fn(&Health) -> bool) -> bool {
        self.installations().iter().filter_map(|status| status.health.as_ref()).any(holds)
    }
}

/// One line for each installation. Errors are left out, because probes are often public.
impl fmt::Display for WorkersHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = |status: &InstallationStatus| match &status.health {
            Some(health) => format!("{}: {health}", status.name),
            None => format!("{}: not started", status.name),
        };
        f.write_str(&self.installations().iter().map(line).collect::<Vec<_>>().join("\n"))
    }
}
