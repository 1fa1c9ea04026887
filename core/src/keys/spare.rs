//! Decides when a producer stores a spare job instead of waiting for its key.
//!
//! `Started` and `InTurn` promise a run after the commit, not a single job. A spare keeps that promise by itself: it becomes visible
//! at the commit, and takes its key's turn like any other job. Instead of the key it holds the key's *twin*, if that is free,
//! so that the requests behind one slow transaction share a spare.

use alloc::vec;

use super::start::{enqueue_copy, producer_waits};
use super::types::{JobKey, KeyedNewJob, Until};
use crate::ids::{JobId, RunLease};
use crate::job::NewJob;
use crate::operation::{Ended, Operation, Transaction};
use crate::step::ask::FindHolders;

/// How long a producer polls for a busy key before it stores a spare.
pub const SPARE_AFTER_MS: u32 = 200;

/// The shortest lock timeout that allows a spare. Callers with shorter ones handle the timeout themselves. In particular, workers
/// of every release use one for a successor, which must hold the key in order to wait for its producers.
pub const SPARE_TIMEOUT_MIN_MS: u32 = 50;

/// Whether an enqueue with this lock timeout stores a spare if its key stays busy.
#[must_use]
pub const fn allows_spare(until: Until, wait_ms: u32) -> bool {
    match until {
        Until::Started | Until::InTurn => wait_ms >= SPARE_TIMEOUT_MIN_MS,
        Until::Replaced | Until::Done | Until::For(_) | Until::Forever => false,
    }
}

/// The key that a spare holds instead of `key`, and the reverse.
#[must_use]
pub const fn twin(mut key: JobKey) -> JobKey {
    key.0[0] ^= 1;
    key
}

/// Whether a job that could not even start with a successor tries [`EnqueueStandIn`]. Stand-ins are as far apart as the jobs of
/// a long chain of successors. This counts claims, because a running stand-in resets the spare's count of consecutive deferrals.
#[must_use]
pub fn is_stand_in_due(until: Until, lease: RunLease) -> bool {
    let first = i64::from(producer_waits(0)) + 1;
    until == Until::InTurn && lease.0 % i64::from(producer_waits(u32::MAX)) == first
}

/// Enqueues an ordinary job for the producers that shared an `InTurn` spare and have committed.
///
/// Unlike a key's holder, such a spare cannot start while any of its producers is open, because workers give a spare no
/// successor. Without a stand-in, one forgotten transaction would delay the changes of all the others.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueueStandIn {
    /// The job's unique key.
    pub key: JobKey,
    /// The waiting job. Nothing is enqueued unless it holds the key's twin.
    pub spare: JobId,
    /// The job to enqueue.
    pub copy: NewJob,
    /// Whether the copy needs a handle.
    pub is_tracked: bool,
    /// The lock timeout.
    pub wait_ms: u32,
}

impl Operation for EnqueueStandIn {
    type Outcome = Option<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Option<JobId>> {
        let holders = tx.ask(FindHolders { keys: vec![twin(self.key)] }).await?;
        if holders != [(twin(self.key), self.spare)] {
            return Ok(None);
        }
        let job =
            KeyedNewJob { job: self.copy, run_at: None, key: Some((self.key, Until::InTurn)) };
        enqueue_copy(tx, job, self.wait_ms, self.is_tracked).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stand_ins_are_sixteen_claims_apart() {
        let due = |until| (1..40).filter(move |&lease| is_stand_in_due(until, RunLease(lease)));
        assert!(due(Until::InTurn).eq([3, 19, 35]));
        assert_eq!(due(Until::Started).count(), 0);
    }
}
