//! Queues, as operators see them listed.

use crate::ids::JobId;
use crate::names::QueueName;
use crate::time::Span;

/// A declared queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ListedQueue {
    /// Its name.
    pub queue: QueueName,
    /// The worker processes that work it and have sent a heartbeat lately.
    pub workers: i64,
    /// The job that waits longest: see [`OldestJob`].
    pub oldest: Option<OldestJob>,
}

/// A job that is due and that nobody has claimed. In each lane it is the next one to be claimed; of these, and of jobs that
/// are due but not in their lane yet, it is the one that was due first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct OldestJob {
    /// The job.
    pub job: JobId,
    /// How long it has been due, by the server's clock.
    pub waits: Span,
}
