//! Diagnoses an installation and its server, and suggests a command for each problem.

// The server is asked by read-only statements that are no steps of the engine (`awa_driver::Look`). Each subject has a module
// with a pure function from the answers to findings.

mod activity;
mod backups;
mod connections;
mod counts;
mod excerpts;
mod failing;
mod failures;
mod finding;
mod jobs;
mod limits;
mod looks;
mod obstacles;
mod pins;
mod privileges;
mod repairs;
mod reruns;
mod retention;
pub(crate) mod ring;
mod scene;
mod schedules;
mod server;
mod waiting;
mod words;
mod worker_status;
mod workers;
mod workflows;

use std::cmp::Reverse;
use std::time::Duration;

pub use awa_driver::core::ActivityRange;
use awa_driver::core::ask::{ListWorkers, ReadDeclaredLeases};
use awa_driver::core::{Instant, ListedWorker, SchemaName, WorkerProcess, map_of};
use awa_driver::{Connector, Error, Inspection, Look, Survey};

use crate::client::{Client, ClientOptions};
pub use crate::error_pattern::error_pattern;
pub use crate::error_summary::error_summary;
use crate::maintenance::settings::Maintenance;

pub use activity::{ActivitySample, JobError};
#[doc(hidden)]
pub use excerpts::JobExcerpt;
pub use finding::{Finding, Problem, Severity};
pub use jobs::UnsupportedKind;
use ring::RingOutlook;
pub use waiting::Obstacle;
pub use worker_status::WorkerStatus;

/// The time limit of a check that is not a single statement. Those have the same.
const CHECK_WITHIN: Duration = Duration::from_secs(3);

/// Thresholds for [`Client::diagnose_with`].
#[derive(Clone, Copy, Debug)]
pub struct DiagnoseOptions {
    /// How long a due job may wait before it is reported, or a tenth of that if its queue has no workers. Default: 5 minutes.
    pub waiting: Duration,
    /// How long a transaction may stay open before it is reported. Default: 5 minutes.
    pub open_transaction: Duration,
    /// The retention of failed jobs, if none is [stored](Client::retention). Default: 72 hours.
    pub failed_retention: Duration,
    /// The retention of dead letters, if none is stored. Default: 14 days, or that of failed jobs if it is longer.
    pub dead_letter_retention: Duration,
}

impl Default for DiagnoseOptions {
    fn default() -> Self {
        let (waiting, open_transaction) = (Duration::from_secs(300), Duration::from_secs(300));
        let Maintenance { failed_retention, dead_letter_retention, .. } = Maintenance::default();
        Self { waiting, open_transaction, failed_retention, dead_letter_retention }
    }
}

/// # Monitoring
impl Client {
    /// Checks the installation and its server for problems. Returns the most urgent finding first,
    /// or an empty list if there are none.
    ///
    /// The checks are read-only and time out after 3 s each. A read-only
    /// role can run most of them. A check that fails is reported as [`Problem::NotSeen`], and the others still run.
    ///
    /// # Errors
    /// Fails if the server is unreachable.
    pub async fn diagnose(&self) -> Result<Vec<Finding>, Error> {
        self.diagnose_with(DiagnoseOptions::default()).await
    }

    /// Like [`Client::diagnose`], with custom thresholds.
    ///
    /// # Errors
    /// See [`Client::diagnose`].
    pub async fn diagnose_with(&self, options: DiagnoseOptions) -> Result<Vec<Finding>, Error> {
        let silent_us = self.heartbeats().silent_after.us();
        let mut session = self.checkout().await?;
        let is_pooled = self.driver().is_behind_pooler(&mut session).await?;
        let (mut found, waiters) = looks::examine(session, options, silent_us, is_pooled).await?;
        for finding in &mut found {
            repairs::check(self, finding).await?;
        }
        if found.iter().all(Finding::leaves_jobs_readable) {
            found.extend(limits::missing_args(self).await?);
            let counted =
                looks::in_time("the counts of queues", counts::check(self, &found)).await?;
            found.extend(counted);
            let stranded = workflows::stranded(self, &waiters);
            found.extend(looks::in_time("failed workflows", stranded).await?);
        }
        for finding in &mut found {
            finding.mend = finding.mend.take().map(|command| self.addressed(command));
        }
        let age = |found: &Finding| found.since.map_or(i64::MAX, Instant::unix_us);
        found.sort_by_key(|found| (Reverse(found.severity), age(found)));
        Ok(found)
    }

    /// Lists the job kinds that workers claimed but could not run (at most 100, oldest first).
    /// Scans all deferred jobs that are due within the next hour.
    ///
    /// # Errors
    /// Fails on a database error, or after a 3 s timeout.
    pub async fn unsupported_kinds(&self) -> Result<Vec<UnsupportedKind>, Error> {
        self.look(Look::Kinds).await
    }

    /// Reports which jobs prevent job ring slots from being pruned, and estimates when the ring
    /// will be full.
    ///
    /// # Errors
    /// Fails on a database error, or after a 3 s timeout.
    pub async fn ring_outlook(&self) -> Result<RingOutlook, Error> {
        let (slots, attempts) = (self.look(Look::Ring).await?, self.look(Look::Attempts).await?);
        Ok(ring::outlook(self.database_time().await?, &slots, &attempts))
    }

    async fn look<T: serde::de::DeserializeOwned>(
        &self,
        look: impl Into<Inspection>,
    ) -> Result<Vec<T>, Error> {
        let look = look.into();
        looks::read(look, &self.checkout().await?.inspect(look).await?)
    }

    /// Lists worker processes, ordered by host and process id. A dead worker remains listed for
    /// about 10 minutes.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn workers(&self) -> Result<Vec<WorkerStatus>, Error> {
        let (listed, leases) = self.run_settled((ListWorkers, ReadDeclaredLeases)).await?;
        let usual = self.heartbeats();
        let leases = map_of(leases);
        let status = |ListedWorker { process, silent_for, schema_version }: ListedWorker| {
            let WorkerProcess { worker, host, process, version, queues, kinds } = process;
            let times = leases.get(&worker).map_or(usual, |lease| usual.with_lease(*lease));
            WorkerStatus {
                worker,
                host,
                process,
                version,
                queues,
                kinds,
                silent_for: silent_for.into(),
                is_silent: silent_for > times.silent_after,
                heartbeat_timeout: times.lease.into(),
                schema_version,
            }
        };
        let mut all: Vec<_> = listed.into_iter().map(status).collect();
        all.sort_by(|a, b| (&a.host, a.process).cmp(&(&b.host, b.process)));
        Ok(all)
    }

    /// Returns the stored activity of a queue, or of all queues, with one sample for each period of
    /// `range`, oldest first. The maintenance leader records it. An undeclared queue has no activity.
    ///
    /// # Errors
    /// Fails on an invalid queue name, on a database error, or after a 3 s timeout.
    pub async fn activity(
        &self,
        queue: Option<&str>,
        range: ActivityRange,
    ) -> Result<Vec<ActivitySample>, Error> {
        self.survey(Survey::Activity(range), queue).await
    }

    /// Returns the errors of a uniform sample of the failed jobs of a queue, or of all queues.
    /// `fraction`, from 0 to 1, is the share of jobs to read. The sample is smaller if it would
    /// take more than about 32 MB of history.
    ///
    /// # Errors
    /// Fails on an invalid queue name or fraction, on a database error, or after a 3 s timeout.
    pub async fn sample_failed_errors(
        &self,
        queue: Option<&str>,
        fraction: f64,
    ) -> Result<Vec<JobError>, Error> {
        self.survey(Survey::Failed(fraction), queue).await
    }

    /// Like [`Client::sample_failed_errors`], for up to 20,000 retryable jobs. With a `fraction` of
    /// 1, it returns the retryable jobs among the 50,000 deferred jobs that are due first.
    ///
    /// # Errors
    /// See [`Client::sample_failed_errors`].
    pub async fn sample_retryable_errors(
        &self,
        queue: Option<&str>,
        fraction: f64,
    ) -> Result<Vec<JobError>, Error> {
        self.survey(Survey::Retryable(fraction), queue).await
    }
}

/// Like [`Client::diagnose_with`], but also works when [`Client::connect`] would reject the schema
/// as incompatible: the mismatch is returned as a finding. `place` is the same as in
/// [`Client::connect`].
///
/// # Errors
/// Fails if the server is unreachable.
pub async fn diagnose(
    place: impl TryInto<Connector, Error: Into<Error>>,
    schema: &str,
    connections: ClientOptions,
    options: DiagnoseOptions,
) -> Result<Vec<Finding>, Error> {
    let connector: Connector = place.try_into().map_err(Into::<Error>::into)?;
    let client = Client::unchecked(connector, SchemaName::new(schema)?, connections)?;
    client.diagnose_with(options).await
}
