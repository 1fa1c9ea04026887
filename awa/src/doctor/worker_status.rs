//! The status of a worker process.

use std::time::Duration;

use awa_driver::core::WorkerId;

/// A worker process's status, from [`Client::workers`](crate::Client::workers).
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
    /// The newest schema version that the worker knows, which identifies its release. It is 0 for a release before v057.
    pub schema_version: u32,
}
