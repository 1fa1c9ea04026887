//! Sends a worker's heartbeats. `awa_core::runtime::heartbeat` decides when, and how long handlers may run.
//!
//! They have a thread, a runtime and a connection of their own. If handlers that block all threads of the service's
//! runtime could stop them, the worker's jobs would be given to others while they run. A worker that
//! [no longer enforces its deadlines](super::stalls) withholds them, so that it loses its jobs.

mod route;
mod timeout;

use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::ask::{Beat, DeclareLease, FindWorkerCancels, RemoveWorker, WaitBriefly};
use awa_driver::core::runtime::Tick;
use awa_driver::core::runtime::heartbeat::{Heartbeat, HeartbeatAction, Lease};
use awa_driver::core::{AttemptId, QueueName, Span, WorkerId, WorkerProcess};
use awa_driver::{ClientError, Driver, Era, Error};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::Dispatch;
use tracing::instrument::{Instrument as _, WithSubscriber as _};
use tracing::subscriber::NoSubscriber;

use self::route::Route;
use crate::attempt::cancels::Cancels;
use crate::catch_panic::operate;
use crate::client::Client;
use crate::clock::HostClock;
use crate::worker::holdings::Holdings;
use crate::worker::measure::Connected;
use crate::worker::times::Times;
use crate::worker::{Worker, blocking};

const SENDING: &str = "send a heartbeat";

/// Time for a worker that ends to remove its row from the list of workers.
const LEAVE_WITHIN: Duration = Duration::from_secs(1);
/// How long after its expiry a stopping worker may take to release a claim that got no response.
const RELEASE_LATE_WITHIN: Duration = Duration::from_secs(4);

/// Heartbeats that are sent while anybody has the worker's [`HeldLease`].
pub(crate) struct Heartbeats {
    client: Client,
    worker: WorkerId,
    cancels: Cancels,
    times: Arc<Times>,
    confirmed: watch::Receiver<Instant>,
    ended: oneshot::Receiver<()>,
    claim_lost_at: watch::Receiver<Option<Instant>>,
    /// How long a lost claim may still commit.
    claim_lingers: Duration,
    holdings: Holdings,
}

/// The worker's lease, for those who claim and run jobs under it, and who store how they ended.
#[derive(Clone)]
pub(crate) struct HeldLease {
    worker: WorkerId,
    lease: watch::Receiver<Option<Lease>>,
    lasts: Duration,
    clock: HostClock,
    /// The beginning of the lease under which handlers run now.
    since: Option<Tick>,
    claim_lost_at: watch::Sender<Option<Instant>>,
    holdings: Holdings,
}

/// Sends a worker's heartbeats through `driver`. Returns when the first one is confirmed.
///
/// # Errors
/// It is not: the server can't be reached, or refuses.
pub(crate) async fn start(
    worker: &Worker,
    driver: &Arc<dyn Driver>,
) -> Result<(Heartbeats, HeldLease), Error> {
    let client = &worker.client;
    let times = worker.heartbeats;
    let stalled_after = times.stalled_after(worker.deadlines.overtime.after_deadline.into());
    let process = describe(client, worker.queues.keys(), worker.handlers.kinds());
    let (usual, clock) = (client.heartbeats(), HostClock::start());
    let (tell, lease) = watch::channel(None);
    let (confirm, confirmed) = watch::channel(Instant::now());
    let (ending, ended) = oneshot::channel::<()>();
    let (starting, started) = oneshot::channel();
    let worker = process.worker;
    let (cancels, holdings) = (Cancels::new(worker), Holdings::new(usual));
    let sender = Sender {
        route: Route::new(client, driver),
        heartbeat: Heartbeat::new(times, client.seed()),
        process,
        declared_lease: (times != usual).then_some(times.lease),
        clock,
        lease: tell,
        confirmed: confirm,
        connected: Connected::of(client),
        cancels: cancels.clone(),
        holdings: holdings.clone(),
        stalled_after: driver.is_postgres().then_some(stalled_after.into()),
        era: None,
        has_failed: false,
    };
    if driver.is_postgres() {
        sender.run_on_thread(starting, ending)?;
    } else {
        // A model's clock may be paused, and another thread's would not be.
        client.process().spawn(sender.run_guarded(starting, ending));
    }
    started.await.unwrap_or_else(|error| Err(not_started(error)))?;
    let (note_loss, claim_lost_at) = watch::channel(None);
    let client = client.clone();
    let counted = Arc::<Times>::default();
    client.process().spawn(Arc::clone(&counted).report_with(
        client.patient(),
        worker,
        confirmed.clone(),
    ));
    client.process().spawn(holdings.clone().reconcile(client.patient(), worker, confirmed.clone()));
    let held = HeldLease {
        worker,
        lease,
        lasts: times.lease.into(),
        clock,
        since: None,
        claim_lost_at: note_loss,
        holdings: holdings.clone(),
    };
    let heartbeats = Heartbeats {
        client,
        worker,
        cancels,
        times: counted,
        confirmed,
        ended,
        claim_lost_at,
        claim_lingers: times.removed_after.into(),
        holdings,
    };
    Ok((heartbeats, held))
}

/// This process, as a worker of these queues and kinds.
pub(crate) fn describe<'a>(
    client: &Client,
    queues: impl Iterator<Item = &'a QueueName>,
    kinds: Vec<String>,
) -> WorkerProcess {
    let (host, process) = client.process().identity();
    WorkerProcess {
        worker: WorkerId(client.seed().cast_signed()),
        host,
        process: process.into(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        queues: queues.map(|queue| queue.as_str().to_owned()).collect(),
        kinds,
    }
}

fn not_started(error: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::postgres("start the thread that sends heartbeats", ClientError::of_client(false, error))
}

impl Heartbeats {
    /// The worker's attempts that are to be cancelled.
    pub(crate) const fn cancels(&self) -> &Cancels {
        &self.cancels
    }

    /// Counts times of attempts, which are reported after heartbeats.
    pub(crate) fn times(&self) -> Arc<Times> {
        Arc::clone(&self.times)
    }

    /// When the server confirmed the last heartbeat. Closed when no more are sent.
    pub(crate) fn confirmed(&self) -> watch::Receiver<Instant> {
        self.confirmed.clone()
    }

    /// Ends the heartbeats of a worker that can't start, and returns the error.
    pub(crate) async fn not_started(self, error: Error) -> Error {
        self.end(true, Instant::now() + LEAVE_WITHIN).await;
        error
    }

    /// Removes the worker's row once nobody has its lease, if the worker `is_done` and has left no attempt open.
    /// Otherwise it falls silent, and its jobs are given to others. Reports the times of its last attempts.
    /// Ends by `end_by`, and within a second unless a pooler may still deliver a claim.
    pub(crate) async fn end(self, is_done: bool, end_by: Instant) {
        let mut limit = end_by.min(Instant::now() + LEAVE_WITHIN);
        let undecided_until = self.holdings.undecided_until();
        if let Some(until) = undecided_until {
            let latest = end_by.checked_sub(LEAVE_WITHIN).unwrap_or(end_by);
            tokio::time::sleep_until(until.min(latest)).await;
            limit = limit.max(until + RELEASE_LATE_WITHIN).min(end_by);
        }
        let Self { client, worker, times, ended, claim_lost_at, claim_lingers, holdings, .. } =
            self;
        let leave = async {
            if !is_done {
                if undecided_until.is_some() {
                    holdings.release_unheld(&client, worker).await?;
                }
                return Ok(());
            }
            let may_still_commit =
                claim_lost_at.borrow().is_some_and(|at| at.elapsed() < claim_lingers);
            holdings.release_all(&client, worker).await?;
            if may_still_commit {
                return Ok(());
            }
            // This fails when the thread has ended. A heartbeat after that would enter the worker again.
            let _ = ended.await;
            client.run_settled(RemoveWorker { worker }).await
        };
        let report = async {
            // The last one may have had no answer. Then it goes first, and what is new follows.
            for _ in 0..2 {
                times.report(&client, worker).await;
            }
        };
        let (left, reported) = tokio::join!(
            tokio::time::timeout_at(limit, leave),
            tokio::time::timeout_at(limit, report)
        );
        if reported.is_err() {
            tracing::debug!("reporting the last run and waiting times took too long");
        }
        // The leader removes the row later.
        match left {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::debug!(error = %format_args!("{error:#}"), "could not deregister the worker; the leader will remove it later");
            }
            Err(_) => tracing::debug!(
                "deregistering the worker timed out; the leader will remove it later"
            ),
        }
    }
}

impl HeldLease {
    /// The worker's number, for a claim that begins now.
    ///
    /// # Errors
    /// No heartbeat was confirmed for too long.
    pub(crate) fn claim(&self) -> Result<WorkerId, Error> {
        let now = Instant::now();
        if self.covers(now)(now) {
            return Ok(self.worker);
        }
        Err(Error::overdue("wait until the server confirms a heartbeat", self.lasts))
    }

    /// The worker's number.
    #[cfg(feature = "cron")]
    pub(crate) fn worker(&self) -> WorkerId {
        self.worker
    }

    /// The attempts that the worker holds.
    pub(crate) const fn holdings(&self) -> &Holdings {
        &self.holdings
    }

    /// Tells whether a job may run `now`, by the beginning of its claim.
    pub(crate) fn covers(&self, now: Instant) -> impl Fn(Instant) -> bool + use<> {
        let (lease, clock) = (self.lease(), self.clock);
        move |claimed_at| {
            lease.is_some_and(|lease| lease.covers(clock.tick(claimed_at), clock.tick(now)))
        }
    }

    /// The lease as it is now. It is over if no heartbeat is sent any more, because the thread panicked.
    fn lease(&self) -> Option<Lease> {
        self.lease.has_changed().ok()?;
        *self.lease.borrow()
    }

    /// Waits until the lease ends or another one begins. Returns whether handlers that run now must stop.
    pub(crate) async fn changed(&mut self) -> bool {
        let before = self.since;
        loop {
            self.since = self.lease().map(|lease| lease.since);
            if self.since != before {
                return before.is_some();
            }
            if self.lease.changed().await.is_err() && before.is_none() {
                // No other lease will begin.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Records that a claim got no answer that can be read: its jobs may be claimed, and nobody runs them.
    pub(crate) fn note_claim_lost(&self) {
        self.claim_lost_at.send_replace(Some(Instant::now()));
        self.holdings.handle_claim_unknown();
    }
}

/// The thread that sends heartbeats.
struct Sender {
    route: Route,
    heartbeat: Heartbeat,
    process: WorkerProcess,
    /// The lease, if it is longer than usual.
    declared_lease: Option<Span>,
    clock: HostClock,
    lease: watch::Sender<Option<Lease>>,
    confirmed: watch::Sender<Instant>,
    connected: Connected,
    cancels: Cancels,
    holdings: Holdings,
    /// How long an attempt may outlive its deadline. `None` if heartbeats share the attempts' runtime, and so stall with them.
    stalled_after: Option<Duration>,
    /// The era of the last confirmed heartbeat's connection.
    era: Option<Era>,
    /// Whether the last heartbeat failed.
    has_failed: bool,
}

/// The server's answer to a heartbeat.
struct Answer {
    /// How long it had heard nothing.
    silent_for: Option<Span>,
    /// The attempts to cancel; `None` if they could not be read.
    cancels: Option<Vec<(AttemptId, Span)>>,
    era: Option<Era>,
}

/// Reports the result of the first heartbeat.
type Starting = oneshot::Sender<Result<(), Error>>;

impl Sender {
    fn run_on_thread(self, starting: Starting, ending: oneshot::Sender<()>) -> Result<(), Error> {
        let span = self.route.client.process().span();
        let blocked = blocking::watch(self.process.worker).instrument(span.clone());
        let subscriber = Dispatch::default();
        let run = move || match tokio::runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                // Setting even an empty subscriber would stop `tracing` from forwarding events to the `log` crate.
                if subscriber.is::<NoSubscriber>() {
                    runtime.spawn(blocked);
                } else {
                    runtime.spawn(blocked.with_subscriber(subscriber));
                }
                runtime.block_on(self.run_guarded(starting, ending).instrument(span));
            }
            Err(error) => drop(starting.send(Err(not_started(error)))),
        };
        let thread = std::thread::Builder::new().name("awa-heartbeat".to_owned());
        thread.spawn(run).map(drop).map_err(not_started)
    }

    /// Like [`Sender::run`], and then drops `_ending`. A panic is logged, and ends the lease.
    async fn run_guarded(self, starting: Starting, _ending: oneshot::Sender<()>) {
        let sent = async {
            self.run(starting).await;
            Ok(())
        };
        let _ = operate("send heartbeats", sent).await;
    }

    /// Sends heartbeats until nobody has the worker's lease.
    async fn run(mut self, starting: Starting) {
        let (mut starting, mut sending) = (Some(starting), JoinSet::new());
        loop {
            while let Some(action) = self.heartbeat.poll(self.clock.now()) {
                match action {
                    // Not logged yet: the log may be what has stalled, and the lease must end first.
                    HeartbeatAction::Send if self.has_stalled() => {
                        self.heartbeat.handle_failed(self.clock.now());
                    }
                    HeartbeatAction::Send => {
                        self.route.client.process().spawn_in(&mut sending, self.send());
                    }
                    HeartbeatAction::Stop => self.end_lease(),
                }
            }
            let wake = self.clock.at(self.heartbeat.next_wake());
            tokio::select! {
                biased;
                Some(sent) = sending.join_next() => {
                    let sent = sent.unwrap_or_else(|e| Err(Error::panicked(SENDING, e.to_string())));
                    match (self.sent(sent), starting.take()) {
                        (failed @ Err(_), Some(starting)) => return drop(starting.send(failed)),
                        (Ok(()), Some(starting)) => drop(starting.send(Ok(()))),
                        (Err(error), None) => self.route.client.log_failed("sending a heartbeat", &error),
                        (Ok(()), None) => {}
                    }
                }
                () = self.lease.closed() => {
                    // One that is under way would enter the worker again after its row was removed.
                    while sending.join_next().await.is_some() {}
                    return;
                }
                () = self.cancels.notified() => self.heartbeat.hurry(self.clock.now()),
                () = tokio::time::sleep_until(wake) => {}
            }
        }
    }

    fn has_stalled(&self) -> bool {
        self.stalled_after.is_some_and(|limit| self.holdings.open_attempts().any_later_than(limit))
    }

    fn end_lease(&self) {
        self.lease.send_replace(None);
        self.connected.set(false);
        if self.has_stalled() {
            tracing::warn!(
                "an attempt is long past its deadline, but the worker cannot end it; giving up all jobs. Check for a blocked runtime, log subscriber or observer"
            );
        } else {
            tracing::warn!(
                advice = self.route.advice(),
                "PostgreSQL confirmed no heartbeat in time; stopping handlers and releasing their jobs"
            );
        }
    }

    fn sent(&mut self, sent: Result<Answer, Error>) -> Result<(), Error> {
        let now = self.clock.now();
        self.connected.set(sent.is_ok());
        match sent {
            Ok(Answer { silent_for, cancels, era }) => {
                self.heartbeat.handle_confirmed(silent_for, now);
                self.confirmed.send_replace(Instant::now());
                // That query may have lost the connection.
                let has_failed = cancels.is_none();
                if let Some(cancels) = cancels {
                    self.cancels.handle_answer(cancels);
                }
                if self.has_failed || self.era != era {
                    self.holdings.handle_reconnected();
                }
                (self.era, self.has_failed) = (era, has_failed);
            }
            Err(error) => {
                self.heartbeat.handle_failed(now);
                self.has_failed = true;
                return Err(error);
            }
        }
        self.lease.send_replace(self.heartbeat.lease());
        Ok(())
    }

    /// Sends one heartbeat, and reads the cancellation requests if it reports any.
    fn send(&self) -> impl Future<Output = Result<Answer, Error>> + use<> {
        let (route, beat) = (self.route.clone(), Beat { process: self.process.clone() });
        let worker = self.process.worker;
        let declare = self.declared_lease.map(|lease| DeclareLease { worker, lease });
        let steps = (beat, declare);
        async move {
            let (((silent_for, receipts), _), era) = route.run(steps).await?;
            if receipts.is_empty() {
                return Ok(Answer { silent_for, cancels: Some(Vec::new()), era });
            }
            let found = route.run((WaitBriefly, FindWorkerCancels { worker })).await;
            let log =
                |error: &Error| route.client.log_failed("reading cancellation requests", error);
            let cancels = found.inspect_err(log).ok().map(|(((), cancels), _)| cancels);
            Ok(Answer { silent_for, cancels, era })
        }
    }
}

#[cfg(test)]
mod tests {
    use awa_driver::core::runtime::heartbeat::HeartbeatTimes;

    use super::*;

    /// The thread panicked while the worker had a lease. Handlers are stopped once, nothing else is claimed, and the
    /// claimer doesn't spin.
    #[tokio::test]
    async fn a_lease_ends_with_its_thread() {
        let lease = Lease { since: Tick(0), until: Tick(u64::MAX) };
        let (thread, receiver) = watch::channel(Some(lease));
        let mut held = HeldLease {
            worker: WorkerId(7),
            lease: receiver,
            lasts: Duration::from_secs(20),
            clock: HostClock::start(),
            since: None,
            claim_lost_at: watch::Sender::default(),
            holdings: Holdings::new(HeartbeatTimes::DEFAULT),
        };
        assert!(!held.changed().await, "it begins");
        assert!(held.claim().is_ok());
        drop(thread);
        assert!(held.changed().await, "it ends");
        assert!(held.claim().is_err());
        tokio::select! {
            biased;
            _ = held.changed() => panic!("nothing else comes"),
            () = tokio::task::yield_now() => {}
        }
    }
}
