//! Writes promises, serves wake-ups, and sweeps expired promises (docs/internals/promises.md).

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec::Vec;

use crate::attempt::identity::AttemptId;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId, WorkerId};
use crate::limits::{PROMISE_CHECKED_EVERY, PROMISES_KEPT_FOR};
use crate::operation::books::len;
use crate::operation::{End, Ended, Operation, Transaction, exchange, unexpected};
use crate::step::ask::{
    AdoptChild, AppendWakeUp, CloseMailbox, ExpirePromises, FenceClaimedAttempt, HoldAddress,
    HoldAttempt, LockDuePromises, OpenMailbox, PostponeReviews, ReadJournal, ReceiveMessage,
    RestartTimer, SettleJobs, StoreWatches, TakeWakeUpPage, TrackJobs, WaitBriefly, WritePromise,
};
use crate::time::Instant;
use crate::workflow::graph::Bond;
use crate::workflow::mailbox::MailboxUse;
use crate::workflow::promise::{Entry, Promise, Review, Settlement, Tracking, Watch};
use crate::workflow::watches;

/// The lane number under which wake-ups are announced. No lane has it.
pub const WAKE_UP_LANE: LaneId = LaneId(0);

/// Stores watches with the wake-up that they need. Whichever of a watch and its promise commits last, its wake-up sees both.
pub(crate) fn watch(watches: Vec<Watch>) -> Option<(StoreWatches, AppendWakeUp)> {
    let others = watches.iter().flat_map(|watch| &watch.others).map(|(job, _)| *job);
    let jobs: BTreeSet<_> = watches.iter().map(|watch| watch.on_job).chain(others).collect();
    let jobs = Vec::from_iter(jobs);
    (!watches.is_empty()).then_some((StoreWatches { watches }, AppendWakeUp { jobs }))
}

pub(crate) fn settle(settlements: Vec<Settlement>) -> Option<SettleJobs> {
    (!settlements.is_empty()).then_some(SettleJobs { settlements })
}

/// Writes a promise of an open attempt, and reads what is stored under its name: an earlier write wins.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Record {
    attempt: AttemptId,
    entry: Entry,
    members: Option<Box<Tracking>>,
    /// Set if `members` is a child.
    bond: Option<Bond>,
    in_handlers_transaction: Option<WorkerId>,
    restarts: bool,
}

/// The result of [`Record`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Recorded {
    /// Whether this operation created the promise.
    pub is_new: bool,
    /// The database's clock.
    pub now: Instant,
    /// The promise as it is stored.
    pub promise: Promise,
    /// If the entry registers the job, all its other promises.
    pub others: Vec<Promise>,
}

impl Record {
    /// Writes `entry` in a transaction of its own.
    #[must_use]
    pub const fn new(attempt: AttemptId, entry: Entry) -> Self {
        Self {
            attempt,
            entry,
            members: None,
            bond: None,
            in_handlers_transaction: None,
            restarts: false,
        }
    }

    /// The entry that is written.
    #[must_use]
    pub const fn entry(&self) -> &Entry {
        &self.entry
    }

    /// Also adds members to a batch, unless the entry exists.
    #[must_use]
    pub fn adding(self, members: Tracking) -> Self {
        Self { members: Some(Box::new(members)), ..self }
    }

    /// Also enqueues a child job or batch, unless the entry exists. The entry's value is the child's handle. A job that already
    /// holds the child's unique key takes its place, and is detached.
    #[must_use]
    pub fn spawning(self, child: Tracking, bond: Bond) -> Self {
        Self { bond: Some(bond), ..self.adding(child) }
    }

    /// First restarts the entry's timer, if a retry has listed it.
    #[doc(hidden)]
    #[must_use]
    pub const fn restarting(mut self) -> Self {
        self.restarts = true;
        self
    }

    /// Runs as the last part of a handler's transaction, as [`CommitAttempt`](crate::ops::CommitAttempt) does. That transaction
    /// must be rolled back unless the promise is new.
    #[must_use]
    pub const fn ending(mut self, worker: WorkerId) -> Self {
        self.in_handlers_transaction = Some(worker);
        self
    }
}

/// A step that waits only briefly, because an uncommitted message may hold the row while others need the fence.
type Brief<S> = Option<(WaitBriefly, S)>;

/// The step that an entry adds to its write, if it uses a mailbox.
fn mailbox_steps(
    job: JobId,
    entry: &Entry,
) -> (Option<ReceiveMessage>, Brief<OpenMailbox>, Brief<CloseMailbox>) {
    let Some(mailbox_use) = entry.mailbox.clone() else { return (None, None, None) };
    let name = entry.name.clone();
    match mailbox_use {
        MailboxUse::Receive { mailbox, after } => {
            (Some(ReceiveMessage { job, mailbox, name, after }), None, None)
        }
        MailboxUse::Open => (None, Some((WaitBriefly, OpenMailbox { job, mailbox: name })), None),
        MailboxUse::Close => (None, None, Some((WaitBriefly, CloseMailbox { job, mailbox: name }))),
    }
}

impl Operation for Record {
    type Outcome = Result<Recorded, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { attempt, mut entry, members, bond, in_handlers_transaction: worker, restarts } =
            self;
        let (receipt, name) = (attempt.receipt, entry.name.clone());
        // The fence comes last, so that others don't wait while members are stored.
        let added = tx.ask(members.map(|tracking| TrackJobs { tracking })).await?;
        let mut adopt = None;
        if let (Some(bond), Some(Ok(child))) = (bond, &added) {
            if child.handle.id() == receipt.job {
                let why = "a child cannot have the unique key that its parent holds: give the child its own key";
                return Err(End::With(Err(UserError::Unsupported { why })));
            }
            entry.value = Some(format!("\"{}\"", child.handle));
            let bond = if child.xid.is_some() { bond } else { Bond::Detached };
            adopt = Some(AdoptChild {
                parent: receipt.job,
                step: name.clone(),
                child: child.handle.id(),
                bond,
            });
        }
        let lock = match worker {
            Some(worker) => (None, Some(FenceClaimedAttempt { attempt, worker: Some(worker) })),
            None => (Some(HoldAttempt { receipt }), None),
        };
        let hold = entry.address.clone();
        let hold =
            hold.map(|address| HoldAddress { job: receipt.job, signal: name.clone(), address });
        // An uncommitted signal may hold the row, and others need the fence meanwhile.
        let restart =
            restarts.then(|| (WaitBriefly, RestartTimer { job: receipt.job, name: name.clone() }));
        let (receive, open, close) = mailbox_steps(receipt.job, &entry);
        let may_roll_back =
            added.is_some() || hold.is_some() || restarts || entry.mailbox.is_some();
        let read = ReadJournal { job: receipt.job, name: (!name.is_empty()).then(|| name.clone()) };
        // A receive takes a queued message before it can time out. A mailbox is open before it takes early messages.
        let before = (lock, restart, receive);
        let after = ((adopt, open, close), hold);
        let all = (before, WritePromise { attempt, entry }, after, read);
        let (_, written, (_, holders), (now, mut others)) =
            exchange(tx, all, !may_roll_back).await?;
        let is_new = match (written, holders.as_deref()) {
            (Ok(_), Some(&[job])) => return Err(End::With(Err(UserError::AddressHeld { job }))),
            (Ok(is_new), _) => is_new,
            (Err(error), _) if may_roll_back => return Err(End::With(Err(error))),
            (Err(error), _) => return Ok(Err(error)),
        };
        let stored = others.iter().position(|promise| promise.name == name).zip(now);
        let (place, now) = stored.ok_or_else(|| unexpected("ReadJournal", None))?;
        let recorded = Recorded { is_new, now, promise: others.remove(place), others };
        match added {
            Some(_) if !is_new => Err(End::With(Ok(recorded))),
            Some(Err(error)) => Err(End::With(Err(error))),
            Some(Ok(_)) | None => Ok(Ok(recorded)),
        }
    }
}

/// Serves wake-ups: each watch on a settled promise moves to the next unsettled need, or else its job is promoted, its
/// job is cancelled because a parent did not succeed, or its batch finishes. Deleting the wake-ups commits with that, so none is lost or served twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ServeWakeUps {
    wake_ups: i64,
}

/// The result of [`ServeWakeUps`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Served {
    /// Whether there was a wake-up. If so, serve again: this operation may have left or appended some.
    pub found: bool,
    /// Whether locks held watches back, and no other watch was due. Pause before serving again.
    pub is_held_back: bool,
    /// The promoted jobs.
    pub resumed: Vec<JobId>,
    /// Their lanes.
    pub lanes: Vec<LaneId>,
    /// The dependants that were cancelled.
    pub cancelled: Vec<JobId>,
    /// Whether the operation is known to have left and appended no wake-up.
    pub(super) is_drained: bool,
}

impl Served {
    /// Whether to serve again. Unlike [`Served::found`], this is false after a short page that appended no wake-up.
    #[doc(hidden)]
    #[must_use]
    pub const fn has_more(&self) -> bool {
        self.found && !self.is_drained
    }
}

impl Default for ServeWakeUps {
    fn default() -> Self {
        Self { wake_ups: 256 }
    }
}

impl Operation for ServeWakeUps {
    type Outcome = Served;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Served> {
        let take = TakeWakeUpPage { limit: self.wake_ups };
        let ((), (on, is_full)) = tx.ask((WaitBriefly, take)).await?;
        if on.is_empty() {
            return Err(End::With(Served::default()));
        }
        let served = watches::serve(tx, None, on).await?;
        Ok(Served { is_drained: served.is_drained && !is_full, ..served })
    }
}

/// Reviews a page of registrations: settles those whose job ended unnoticed, and deletes those past their retention. The
/// outcome says whether more may be due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SweepPromises {
    limit: i64,
}

impl Default for SweepPromises {
    /// Locating a job can take a millisecond, and outcomes wait for the page's locks.
    fn default() -> Self {
        Self { limit: 100 }
    }
}

impl Operation for SweepPromises {
    type Outcome = bool;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<bool> {
        let ((), (now, due)) = tx.ask((WaitBriefly, LockDuePromises { limit: self.limit })).await?;
        let Some(now) = now else { return Err(End::With(false)) };
        let (mut settlements, mut jobs, mut until) = (Vec::new(), Vec::new(), Vec::new());
        for promise in &due {
            let next = match promise.review(now) {
                Review::KeepUntil(at) => at,
                Review::Settle(settlement) => {
                    settlements.push(settlement);
                    now.after(PROMISES_KEPT_FOR)
                }
                // The registration stays if another job needs it.
                Review::Expire => {
                    jobs.push(promise.job);
                    now.after(PROMISE_CHECKED_EVERY)
                }
            };
            until.push((promise.job, next));
        }
        let expire = (!jobs.is_empty()).then_some(ExpirePromises { jobs });
        // Repairs a wake-up that was deleted by hand.
        let jobs: Vec<_> = due.iter().filter_map(|promise| promise.watches).collect();
        let wake_up = (!jobs.is_empty()).then_some(AppendWakeUp { jobs });
        tx.last((settle(settlements), expire, wake_up, PostponeReviews { until })).await?;
        Ok(len(&due) == self.limit)
    }
}
