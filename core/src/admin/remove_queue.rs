//! Removes a queue.

use alloc::string::ToString;

use crate::fault::UserError;
use crate::job::QueueCounts;
use crate::names::QueueName;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{MarkRemoved, ReadCounts, ReadSchedules};

/// Marks an unused queue as removed. It excludes no producer: a job that commits after the count
/// makes the queue reappear ([`RemoveQueue::holds`]).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RemoveQueue {
    queue: QueueName,
}

impl RemoveQueue {
    /// The removal of `queue`.
    #[must_use]
    pub const fn new(queue: QueueName) -> Self {
        Self { queue }
    }

    /// Whether a queue that was removed with `mark` finished jobs has had no job since.
    #[must_use]
    pub const fn holds(mark: i64, counts: &QueueCounts) -> bool {
        live(counts) + counts.failed <= 0 && finished(counts) <= mark
    }
}

impl Operation for RemoveQueue {
    /// The error: the queue was never declared, or is in use.
    type Outcome = Result<(), UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { queue } = self;
        let count = ReadCounts { queue: queue.clone() };
        let ((_, schedules), counts) = tx.ask((ReadSchedules::OUTLINES, count)).await?;
        let Some(counts) = counts else {
            return Err(End::With(Err(UserError::UnknownQueue { queue: queue.to_string() })));
        };
        let schedules = schedules.iter().filter(|of| of.uses(&queue)).count() as i64;
        let (live, failed) = (live(&counts), counts.failed);
        if [live, failed, schedules] != [0; 3] {
            let queue = queue.to_string();
            return Err(End::With(Err(UserError::QueueInUse { queue, live, failed, schedules })));
        }
        tx.last(MarkRemoved { queue, finished: Some(finished(&counts)) }).await?;
        Ok(Ok(()))
    }
}

const fn live(counts: &QueueCounts) -> i64 {
    counts.available
        + counts.scheduled
        + counts.retryable
        + counts.running
        + counts.waiting_external
}

/// Pruning leaves this sum unchanged.
const fn finished(counts: &QueueCounts) -> i64 {
    counts.completed + counts.cancelled + counts.pruned_other + counts.pruned_failed
}
