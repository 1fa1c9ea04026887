//! Stores how attempts ended as a worker does: the shipped batcher, and the flush that is under way.

use awa_core::attempt::Outcome;
use awa_core::ops::{Close, Closed, Finished};
use awa_core::runtime::Tick;
use awa_core::runtime::batcher::{Batcher, BatcherAction, BatcherConfig, Flush, FlushFailure};

use super::produce::number;

/// A time at which each end is due and each pause over.
const LATE: Tick = Tick(u64::MAX);

/// A worker's ends that are not all stored yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Storing {
    batcher: Batcher,
    flush: Flush,
    /// All attempts whose ends it has to store, each by its job and lease.
    pub(super) attempts: Vec<(u64, i64)>,
}

impl Storing {
    /// `None`: there are no ends.
    pub(super) fn new(outcomes: Vec<Outcome>) -> Option<Self> {
        let attempt = |end: &Finished| (number(end.receipt.job), end.receipt.run_lease.0);
        let attempts = outcomes.iter().map(|outcome| attempt(&outcome.end)).collect();
        let mut batcher = Batcher::new(BatcherConfig::for_workers(1, 0));
        for outcome in outcomes {
            assert_eq!(outcome.offer(&mut batcher, LATE), None, "the batcher is full");
        }
        Self::next_flush(batcher, attempts)
    }

    fn next_flush(mut batcher: Batcher, attempts: Vec<(u64, i64)>) -> Option<Self> {
        match batcher.poll(LATE)? {
            BatcherAction::Flush(flush) => Some(Self { batcher, flush, attempts }),
            other => panic!("{other:?}"),
        }
    }

    /// The transaction to run.
    pub(super) fn close(&self) -> Close {
        self.flush.next().unwrap_or_else(|| panic!("{self:?} has nothing to do"))
    }

    /// Goes on after that transaction. `None`: all is stored.
    pub(super) fn after(mut self, did: Result<Closed, FlushFailure>) -> Option<Self> {
        let failure = did.map(|did| self.flush.take(did)).err();
        if failure.is_none() && self.flush.next().is_some() {
            return Some(self);
        }
        self.batcher.handle_flushed(self.flush, failure, LATE);
        Self::next_flush(self.batcher, self.attempts)
    }
}
