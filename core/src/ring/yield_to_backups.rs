//! Makes operations that truncate yield to backups.
//!
//! Run the operation inside [`Yielding`]. If it yields, run [`ReviewYield`], which either names
//! the reason or returns a [`Clearance`] for the next attempt.

use alloc::vec;
use alloc::vec::Vec;

use crate::fault::Fault;
use crate::operation::{Ask, End, Ended, Lost, Operation, Replies, Stop, Transaction, unexpected};
use crate::reply::{Refusal, Reply};
use crate::ring::Ring;
use crate::ring::yielding::{Clearance, Primary, Yield};
use crate::step::Step;
use crate::step::ask::{CountTruncation, FindReaders, ReadYields, RefreshActivity, StoreYields};

/// Runs a [`Prune`](crate::ops::Prune), a [`Rollup`](crate::ops::Rollup) or a [`Rebuild`](crate::ops::Rebuild),
/// and rolls it back if it could harm a backup. It looks for readers:
///
/// - before writers are locked out or receipts are copied, so that no carry is wasted;
/// - before it requests exclusive locks, because a waiting request fails a parallel dump, and
///   standbys replay a granted one even after a rollback;
/// - after TRUNCATE, immediately before COMMIT.
///
/// Only the first check reports a yield. The later ones end the operation with an ordinary lock
/// timeout: it may have left dead rows, so its retry needs the slot's back-off.
///
/// A truncation's commit doesn't wait for a synchronous standby, because it would lock out readers meanwhile. To wait, run
/// [`AwaitStandby`](crate::ask::AwaitStandby) afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Yielding<O> {
    operation: O,
    clearance: Clearance,
}

impl<O> Yielding<O> {
    /// Runs `operation`, yielding to all readers that `clearance` does not cover.
    #[must_use]
    pub const fn new(operation: O, clearance: Clearance) -> Self {
        Self { operation, clearance }
    }
}

impl<O: Operation> Operation for Yielding<O> {
    /// `Err`: the operation yielded. It sees that as a lock timeout, and may have an outcome for it.
    type Outcome = Result<O::Outcome, Option<O::Outcome>>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let mut guard = Guard { tx, clearance: self.clearance, is_admitted: None, fault: None };
        let ended = self.operation.run(&mut guard).await;
        if let Some(fault) = guard.fault {
            return Err(fault.into());
        }
        match (ended, guard.is_admitted == Some(false)) {
            (Ok(outcome), false) => Ok(Ok(outcome)),
            (Err(End::With(outcome)), false) => Err(End::With(Ok(outcome))),
            (Ok(outcome) | Err(End::With(outcome)), true) => Err(End::With(Err(Some(outcome)))),
            (Err(End::Stop(Stop::Refused(_))), true) => Err(End::With(Err(None))),
            (Err(End::Stop(stop)), _) => Err(End::Stop(stop)),
        }
    }
}

/// A transaction that adds the checks to an operation's flushes.
struct Guard<'a, T> {
    tx: &'a mut T,
    clearance: Clearance,
    /// The result of the first check.
    is_admitted: Option<bool>,
    fault: Option<Fault>,
}

impl<T: Transaction> Guard<'_, T> {
    /// Runs `steps`, and then looks for readers.
    async fn checked(&mut self, steps: Vec<Step>) -> Result<Vec<Reply>, Stop> {
        let question = (Forwarded(steps), RefreshActivity, FindReaders);
        let (replies, (), readers) = self.tx.ask(question).await?;
        let is_admitted = *self.is_admitted.get_or_insert_with(|| self.clearance.admits(&readers));
        if is_admitted && self.clearance.allows(&readers) {
            return Ok(replies);
        }
        Err(Stop::Refused(Refusal::LockTimeout))
    }

    async fn guarded(&mut self, mut steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Stop> {
        if let Some(at) = steps.iter().position(needs_check) {
            let locking = steps.split_off(at);
            let mut replies = self.checked(steps).await?;
            replies.extend(self.tx.flush(locking, commits).await?);
            return Ok(replies);
        }
        if steps.iter().any(truncates) {
            let replies = self.checked(steps).await?;
            crate::operation::exchange(self.tx, CountTruncation, commits).await?;
            return Ok(replies);
        }
        Ok(self.tx.flush(steps, commits).await?)
    }
}

impl<T: Transaction> Transaction for Guard<'_, T> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        match self.guarded(steps, commits).await {
            Ok(replies) => Ok(replies),
            Err(Stop::Refused(refusal)) => Ok(vec![Reply::Refused(refusal)]),
            Err(Stop::Lost) => Err(Lost),
            Err(Stop::Fault(fault)) => {
                self.fault = Some(fault);
                Err(Lost)
            }
        }
    }
}

/// Whether the step locks a slot, or writes rows that a yield would leave dead. In the claim ring, `AwaitHolders`
/// precedes those, and would report a dump as an ordinary reader.
const fn needs_check(step: &Step) -> bool {
    matches!(
        step,
        Step::ExcludeWriters { .. }
            | Step::Exclude { .. }
            | Step::ExcludeDeltas { .. }
            | Step::ExcludeCounters { .. }
            | Step::AwaitHolders { ring: Ring::Claim, .. }
            | Step::CarryReceipts { .. }
    )
}

const fn truncates(step: &Step) -> bool {
    matches!(step, Step::Truncate { .. } | Step::TruncateDeltas { .. })
}

/// Steps of the inner operation, which decodes their replies itself.
struct Forwarded(Vec<Step>);

impl Ask for Forwarded {
    type Answer = Vec<Reply>;
    type Asked = Vec<&'static str>;

    fn ask(self, steps: &mut Vec<Step>) -> Self::Asked {
        let names = self.0.iter().map(Step::name).collect();
        steps.extend(self.0);
        names
    }

    fn read(names: Self::Asked, replies: &mut Replies) -> Result<Vec<Reply>, Stop> {
        let read = |name| match replies.0.next() {
            Some(Reply::Refused(refusal)) => Err(Stop::Refused(refusal)),
            Some(reply) => Ok(reply),
            None => Err(unexpected(name, None)),
        };
        names.into_iter().map(read).collect()
    }
}

/// Decides whether an operation that has yielded may proceed, and stores how long it has been delayed.
///
/// Run it after that operation's transaction has ended. That transaction had an id, so the mark is
/// newer than every earlier snapshot even on an idle server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ReviewYield;

impl Operation for ReviewYield {
    type Outcome = Result<Clearance, Yield>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let ((now, xmin, bytes, stored), readers) = tx.ask((ReadYields, FindReaders)).await?;
        let (verdict, state) = Primary { now, xmin, bytes }.review(readers, stored);
        if state != stored {
            tx.last(StoreYields { state }).await?;
        }
        Ok(verdict)
    }
}
