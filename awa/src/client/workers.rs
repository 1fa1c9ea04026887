//! Lists worker processes.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{ListWorkers, ReadDeclaredLeases, ReadWorkerSchemas};
use awa_driver::core::{ListedWorker, WorkerId, WorkerProcess};

use crate::client::Client;

/// A worker process's status, from [`Client::workers`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WorkerStatus {
    /// The worker's id, as in [`JobRow::worker`](crate::JobRow::worker).
    pub worker: WorkerId,
    /// The host name.
    pub host: String,
    /// The process id on that host.
    pub process: i64,
    /// The Awa version that the worker was built with.
    pub version: String,
    /// The queues that the worker serves.
    pub queues: Vec<String>,
    /// The job kinds that the worker handles; `*` means a fallback handler.
    pub kinds: Vec<String>,
    /// The time since the last heartbeat, by the database clock. Workers send a heartbeat every 5
    /// s.
    pub silent_for: Duration,
    /// Whether the worker is considered dead. After 30 s without a heartbeat, its jobs are retried
    /// by other workers; a longer `heartbeat_timeout` adds to that time.
    pub is_silent: bool,
    /// How long its handlers run without a confirmed heartbeat
    /// ([`Worker::heartbeat_timeout`](crate::Worker::heartbeat_timeout)).
    pub heartbeat_timeout: Duration,
    /// The newest schema version that the worker knows, which identifies its release.
    pub schema_version: u32,
    /// Whether the worker is too old for this [activated](Client::is_activated) installation, and cannot run jobs.
    pub is_excluded: bool,
}

impl Client {
    /// Lists worker processes, ordered by host and process id. A dead worker remains listed for
    /// about 10 minutes.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn workers(&self) -> Result<Vec<WorkerStatus>, Error> {
        let (listed, leases, schemas) =
            self.run_settled((ListWorkers, ReadDeclaredLeases, ReadWorkerSchemas)).await?;
        let schemas = BTreeMap::from_iter(schemas.into_iter().map(|of| (of.worker, of)));
        let (usual, leases) = (self.heartbeats(), BTreeMap::from_iter(leases));
        let status = |ListedWorker { process, silent_for }: ListedWorker| {
            let WorkerProcess { worker, host, process, version, queues, kinds } = process;
            let times = leases.get(&worker).map_or(usual, |lease| usual.with_lease(*lease));
            // The worker may have left between the two reads.
            let schema = schemas.get(&worker)?;
            Some(WorkerStatus {
                worker,
                host,
                process,
                version,
                queues,
                kinds,
                silent_for: silent_for.into(),
                is_silent: silent_for > times.silent_after,
                heartbeat_timeout: times.lease.into(),
                schema_version: schema.version,
                is_excluded: schema.is_excluded,
            })
        };
        let mut all: Vec<_> = listed.into_iter().filter_map(status).collect();
        all.sort_by(|a, b| (&a.host, a.process).cmp(&(&b.host, b.process)));
        Ok(all)
    }
}
