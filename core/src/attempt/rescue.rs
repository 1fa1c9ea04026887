//! Ends attempts whose worker died or lost its way: those that are past their deadline, and those of
//! a worker that fell silent. Each ends as a normal failure: tried again after the backoff, or
//! terminal with the last attempt (H06, H18). If the worker died, [`crate::death`] decides which
//! attempts count.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::vec;
use alloc::vec::Vec;

use crate::death::{Casualty, Deaths, charge};
use crate::fault::{Field, UserError};
use crate::ids::{BatchId, JobId, ReceiptId, WorkerId};
use crate::job::{Ending, Exit, OverdueAttempt, Receipt, in_range};
use crate::json::keep_error_text;
use crate::limits::RESCUE_ROWS_MAX;
use crate::maps::map_of;
use crate::operation::books::{len, within};
use crate::operation::{Ask, End, Ended, Operation, Stop, Transaction};
use crate::step::ask::{
    CloseAttempts, ConfirmOverdue, Fence, FindAbandoned, FindOverdue, LeaveProgress, LockSilent,
    ReadDeaths, RecordDeaths, RemoveWorker, WaitBriefly,
};
use crate::worker::SilentWorker;

/// The error text of an attempt that was rescued for its deadline.
pub const PAST_DEADLINE: &str = "the attempt was not over by its deadline";

/// Ends overdue attempts, up to a limit a transaction. It holds the fence that every other way to
/// close an attempt holds (`R026-08`), and decides again under it: one that was completed meanwhile
/// is left alone (H11).
///
/// It never waits for a fence, so that a worker that waits for one to store an ending goes first
/// (H88). An attempt whose fence is held is left alone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rescue {
    limit: i64,
    /// Claims whose attempts may be ended; `None`: all.
    ripe: Option<BTreeSet<BatchId>>,
    /// Claims to leave out of the search.
    except: BTreeSet<BatchId>,
    /// Workers that are taken for dead.
    dead: BTreeSet<WorkerId>,
}

/// The result of a rescue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Rescued {
    /// The attempts that it ended, ascending.
    pub closed: Vec<ReceiptId>,
    /// Attempts that it found with their fence free. Those not closed ended by themselves meanwhile,
    /// or were not to be ended yet.
    pub found: i64,
    /// The claims of these attempts.
    pub free: BTreeSet<BatchId>,
    /// Claims with such attempts whose fence another session holds: they are left alone.
    pub held: BTreeSet<BatchId>,
    /// The jobs that failed for good, because this was their last attempt.
    pub failed: Vec<JobId>,
}

impl Rescue {
    /// Ends up to `limit` attempts, the longest overdue first.
    ///
    /// # Errors
    /// `limit` lies outside 1 to [`RESCUE_ROWS_MAX`].
    pub fn new(limit: i64) -> Result<Self, UserError> {
        let limit = in_range(Field::Limit, limit, 1, RESCUE_ROWS_MAX)?;
        Ok(Self { limit, ripe: None, except: BTreeSet::new(), dead: BTreeSet::new() })
    }

    /// Ends only attempts of `ripe` claims, and doesn't look at `unripe` ones. Others are only
    /// reported.
    #[must_use]
    pub fn only(self, ripe: BTreeSet<BatchId>, unripe: BTreeSet<BatchId>) -> Self {
        Self { ripe: Some(ripe), except: unripe, ..self }
    }

    /// Treats the overdue attempts of these workers as lost in a worker's death ([`crate::death`]).
    /// A short deadline passes before [`RescueSilent`] may act.
    #[must_use]
    pub fn with_dead(self, workers: BTreeSet<WorkerId>) -> Self {
        Self { dead: workers, ..self }
    }
}

/// Asks for attempts until some are found whose fences this transaction holds now, or none is left.
/// Gives these, and the claims whose fences others hold.
async fn find<A: Ask<Answer = Vec<OverdueAttempt>>>(
    tx: &mut impl Transaction,
    limit: i64,
    except: &BTreeSet<BatchId>,
    question: impl Fn(Vec<BatchId>) -> A + Send,
) -> Result<(Vec<OverdueAttempt>, BTreeSet<BatchId>), Stop> {
    let mut held = BTreeSet::new();
    loop {
        let asked = question(except.union(&held).copied().collect());
        // Waits for locks only briefly: workers need the fences taken here, and wait for the same
        // tables.
        let (_, attempts) = tx.ask((WaitBriefly, asked)).await?;
        within("overdue attempts beyond the limit", limit, len(&attempts))?;
        let is_full = len(&attempts) == limit;
        let (free, others): (Vec<_>, Vec<_>) = attempts.into_iter().partition(|o| o.fenced);
        held.extend(others.iter().map(|o| o.receipt.batch));
        // Held attempts, however many, must not keep the others from being found.
        if others.is_empty() || !is_full {
            return Ok((free, held));
        }
    }
}

/// How an attempt ends, with its job's new record if its worker died.
type Verdict = (Exit, Option<Deaths>);

/// Judges attempts. Those that are not among the `casualties` count as failed.
fn judge(attempts: &[OverdueAttempt], casualties: &[Casualty], error: &str) -> Vec<Verdict> {
    let casualties = map_of(casualties.iter().map(|c| (c.receipt, c)));
    let verdict = |attempt: &OverdueAttempt| {
        let receipt = attempt.receipt;
        let Some(casualty) = casualties.get(&receipt.id()) else {
            return (exit(attempt, error), None);
        };
        let (ending, deaths) = casualty.deaths.judge(attempt, casualty.involvement, error);
        (Exit { receipt, ending }, Some(deaths))
    };
    attempts.iter().map(verdict).collect()
}

fn read_deaths(attempts: &[OverdueAttempt]) -> Option<ReadDeaths> {
    let receipts: Vec<_> = attempts.iter().map(|attempt| attempt.receipt).collect();
    (!receipts.is_empty()).then_some(ReadDeaths { receipts })
}

/// Why attempts are rescued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Cause {
    Deadline,
    Silence,
}

impl Cause {
    /// The step before `CloseAttempts`. Attempts were found in a snapshot older than their fences,
    /// so one that seemed overdue may have been extended since.
    fn prepare(self, exits: &[Exit]) -> (Option<ConfirmOverdue>, Option<LeaveProgress>) {
        let receipts = exits.iter().map(|exit| exit.receipt);
        match self {
            Self::Deadline => (Some(ConfirmOverdue { receipts: receipts.collect() }), None),
            Self::Silence => {
                (None, Some(LeaveProgress { of: receipts.map(|r| (r, None)).collect() }))
            }
        }
    }
}

/// Ends attempts whose fences the transaction holds.
async fn end(
    tx: &mut impl Transaction,
    cause: Cause,
    mut verdicts: Vec<Verdict>,
    looked: Rescued,
) -> Result<Rescued, Stop> {
    verdicts.sort_by_key(|(exit, _)| exit.receipt.id());
    let mut of: Vec<_> =
        verdicts.iter().filter_map(|(exit, deaths)| Some((exit.receipt, (*deaths)?))).collect();
    let exits: Vec<Exit> = verdicts.into_iter().map(|(exit, _)| exit).collect();
    let is_last = |exit: &&Exit| matches!(exit.ending, Ending::Failed { .. });
    let last: Vec<Receipt> = exits.iter().filter(is_last).map(|exit| exit.receipt).collect();
    let close = (cause.prepare(&exits), CloseAttempts { exits });
    let (_, closed) = if of.is_empty() { tx.last(close).await? } else { tx.ask(close).await? };
    within("attempts ended beyond those found", looked.found, len(&closed))?;
    // The worker may have closed an attempt just before this transaction took the fence.
    of.retain(|(receipt, _)| closed.contains(&receipt.id()));
    tx.last((!of.is_empty()).then_some(RecordDeaths { of })).await?;
    let failed = last.iter().filter(|receipt| closed.contains(&receipt.id()));
    let failed = failed.map(|receipt| receipt.job).collect();
    Ok(Rescued { closed, failed, ..looked })
}

impl Rescued {
    fn looked(found: &[OverdueAttempt], held: BTreeSet<BatchId>) -> Self {
        let free = found.iter().map(|o| o.receipt.batch).collect();
        Self { found: len(found), free, held, ..Self::default() }
    }
}

impl Operation for Rescue {
    type Outcome = Rescued;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Rescued> {
        let Self { limit, ripe, except, dead } = self;
        let overdue = |except| FindOverdue { limit, except };
        let (found, held) = find(tx, limit, &except, overdue).await?;
        let looked = Rescued::looked(&found, held);
        let is_ripe =
            |o: &&OverdueAttempt| ripe.as_ref().is_none_or(|ripe| ripe.contains(&o.receipt.batch));
        let due: Vec<_> = found.iter().filter(is_ripe).copied().collect();
        if due.is_empty() {
            return Err(End::With(looked));
        }
        let read = read_deaths(&due).filter(|_| !dead.is_empty());
        let mut casualties = tx.ask(read).await?.unwrap_or_default();
        casualties.retain(|casualty| dead.contains(&casualty.worker));
        Ok(end(tx, Cause::Deadline, judge(&due, &casualties, PAST_DEADLINE), looked).await?)
    }
}

fn exit(attempt: &OverdueAttempt, error: &str) -> Exit {
    Exit { receipt: attempt.receipt, ending: charge(attempt, error) }
}

/// Ends open attempts of a worker that fell silent, up to a limit a transaction
/// ([`crate::runtime::silence`] says when). As [`Rescue`], it holds the attempts' fences, and waits
/// for none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RescueSilent {
    worker: SilentWorker,
    limit: i64,
    removes: bool,
}

impl RescueSilent {
    /// Ends up to `limit` attempts of `worker`, if its last heartbeat is still the one that it is
    /// given with.
    ///
    /// # Errors
    /// `limit` lies outside 1 to [`RESCUE_ROWS_MAX`].
    pub fn new(worker: SilentWorker, limit: i64) -> Result<Self, UserError> {
        let limit = in_range(Field::Limit, limit, 1, RESCUE_ROWS_MAX)?;
        Ok(Self { worker, limit, removes: false })
    }

    /// Removes the worker's row if none of its attempts is open.
    #[must_use]
    pub fn and_remove(self) -> Self {
        Self { removes: true, ..self }
    }
}

impl Operation for RescueSilent {
    type Outcome = Rescued;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Rescued> {
        let Self { worker: silent, limit, removes } = self;
        let (worker, beat_at) = (silent.worker, silent.beat_at);
        let abandoned = |except| FindAbandoned { worker, limit, except };
        let (found, held) = find(tx, limit, &BTreeSet::new(), abandoned).await?;
        let looked = Rescued::looked(&found, held);
        let is_clear = looked.is_clear();
        if found.is_empty() && !(is_clear && removes) {
            return Err(End::With(looked));
        }
        // The worker may have come back since the leader looked: then its attempts are its own. If
        // it has not, its next heartbeat comes after this transaction.
        let lock = LockSilent { worker, beat_at };
        let (is_silent, casualties) = tx.ask((lock, read_deaths(&found))).await?;
        if !is_silent {
            return Err(End::With(looked));
        }
        if is_clear {
            tx.last(RemoveWorker { worker }).await?;
            return Ok(looked);
        }
        let verdicts = judge(&found, &casualties.unwrap_or_default(), &silent.error());
        Ok(end(tx, Cause::Silence, verdicts, looked).await?)
    }
}

impl Rescued {
    /// Whether no attempt was found, nor any that another session holds.
    #[must_use]
    pub fn is_clear(&self) -> bool {
        self.found == 0 && self.held.is_empty()
    }
}

/// Finds open attempts of a worker that fell silent, for [`RescueOne`]; none if the worker has sent a
/// heartbeat since. The worker runs none of those found any more, even if it comes back: the lease
/// under which it claimed them is over.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FindSilentAttempts {
    /// The worker, with the heartbeat that was watched.
    pub worker: SilentWorker,
    /// Attempts at most.
    pub limit: i64,
}

impl Operation for FindSilentAttempts {
    type Outcome = Vec<OverdueAttempt>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<OverdueAttempt>> {
        let SilentWorker { worker, beat_at, .. } = self.worker;
        let find = FindAbandoned { worker, limit: self.limit, except: Vec::new() };
        let (_, found) = tx.ask((WaitBriefly, find)).await?;
        let is_silent = tx.last(LockSilent { worker, beat_at }).await?;
        Ok(if is_silent { found } else { Vec::new() })
    }
}

/// Ends one attempt by itself. For a rescue that the server refused because of its data: one row that
/// can't be stored would keep all others waiting for good (H87).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RescueOne {
    exit: Exit,
    /// The attempt, if its worker died.
    casualty: Option<OverdueAttempt>,
    cause: Cause,
}

impl RescueOne {
    /// Ends the attempt as a [`Rescue`] would. `error` says why.
    #[must_use]
    pub fn new(attempt: &OverdueAttempt, error: &str) -> Self {
        Self { exit: exit(attempt, error), casualty: None, cause: Cause::Deadline }
    }

    /// Ends the attempt of a dead worker as a [`RescueSilent`] would. `error` says why.
    #[must_use]
    pub fn after_death(attempt: &OverdueAttempt, error: &str) -> Self {
        Self { exit: exit(attempt, error), casualty: Some(*attempt), cause: Cause::Silence }
    }

    /// Fails the job with `error` instead, whatever attempts it has left: `why` says why the next one can't be stored.
    #[must_use]
    pub fn for_good(self, error: &str, why: &str) -> Self {
        let error = format!("{error}, and the next can't be stored: {why}");
        let ending = Ending::Failed { error: keep_error_text(error.as_bytes()) };
        Self {
            exit: Exit { receipt: self.exit.receipt, ending },
            casualty: None,
            cause: self.cause,
        }
    }
}

impl Operation for RescueOne {
    type Outcome = Rescued;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Rescued> {
        let Exit { receipt, ending } = self.exit;
        let is_last = matches!(ending, Ending::Failed { .. });
        let fence = Fence { batches: vec![receipt.batch] };
        if let Some(attempt) = self.casualty {
            let ((), casualties) = tx.ask((fence, ReadDeaths { receipts: vec![receipt] })).await?;
            let verdicts = judge(&[attempt], &casualties, ending.error().unwrap_or_default());
            let looked = Rescued { found: 1, ..Rescued::default() };
            return Ok(end(tx, self.cause, verdicts, looked).await?);
        }
        let exits = vec![Exit { receipt, ending }];
        let prepare = self.cause.prepare(&exits);
        let (_, _, closed) = tx.last((fence, prepare, CloseAttempts { exits })).await?;
        within("attempts ended beyond the one", 1, len(&closed))?;
        let failed = (is_last && !closed.is_empty()).then_some(receipt.job).into_iter().collect();
        Ok(Rescued { closed, found: 1, failed, ..Rescued::default() })
    }
}
