//! Retries or discards jobs that failed or were cancelled.
//!
//! A retry is part of a page of `Client::jobs`, or of the leader's run of requests. A discard goes through
//! retryable history by job id, a piece a transaction, so that no lock is held over a million rows
//! (law 13, H34). [`DiscardFailed`] hands out the pieces and adds up their outcomes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use crate::admin::filter::TerminalFilter;
use crate::damage::BelowZero;
use crate::fault::{Fault, Field, UserError};
use crate::ids::{JobId, LaneId};
use crate::job::{TerminalRef, in_range};
use crate::keys::types::{KeyHolder, RetakenKey};
use crate::limits::MOVE_ROWS_MAX;
use crate::operation::books::{balance, len, within};
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::step::ask::{
    DiscardTerminal, MatchEnded, MatchTerminal, ReadPrunedFailed, RestoreDependants, RetakeKeys,
    RetryMixed, RetryTerminal,
};
use crate::time::Instant;
use crate::workflow::promise::StoredFailure;

/// One piece of a scan: a transaction that discards jobs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MovePiece(Piece);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Piece {
    /// Discards the next jobs that match.
    Next { filter: TerminalFilter, after: Option<JobId>, limit: i64 },
    /// Discards those of these jobs that had ended by `until`.
    Selected { jobs: Vec<JobId>, until: Instant },
}

/// A job that was not retried because another job now holds its unique key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeyConflict {
    /// The job that was not retried.
    pub job: JobId,
    /// The job that holds the key. `None` if that is not yet decided, because another transaction
    /// may be taking the key or its holder is being cancelled; retry later.
    pub holder: Option<JobId>,
}

/// The result of a piece, for [`DiscardFailed::take`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PieceOutcome {
    /// The piece is committed.
    Moved {
        /// Jobs that matched, each counted once.
        matched: i64,
        /// Jobs that were discarded, with their lanes.
        moved: Vec<(JobId, LaneId)>,
        /// The job after which the next piece starts; `None`: this was the last.
        next: Option<JobId>,
    },
    /// The queue was never declared.
    UnknownQueue {
        /// Its name.
        queue: String,
    },
}

/// The result of a retry of jobs that may have unique keys.
#[derive(Default)]
pub(crate) struct KeysTaken {
    /// Those that wait in their lanes again, with their keys.
    pub(crate) moved: Vec<(JobId, LaneId)>,
    /// Those whose keys others have.
    pub(crate) conflicts: Vec<KeyConflict>,
}

impl KeysTaken {
    pub(crate) fn add(&mut self, other: Self) {
        self.moved.extend(other.moved);
        self.conflicts.extend(other.conflicts);
    }
}

impl Operation for MovePiece {
    type Outcome = PieceOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<PieceOutcome> {
        let (filter, after, limit) = match self.0 {
            Piece::Next { filter, after, limit } => (filter, after, limit),
            Piece::Selected { jobs, until } => {
                let mut rows = tx.ask(MatchEnded { jobs, until: Some(until) }).await?;
                rows.dedup_by_key(|row| row.job);
                return discard_rows(tx, rows, None).await;
            }
        };
        let queue = filter.conditions().and_then(|jobs| jobs.queue.clone());
        // Only a declared queue has this count.
        let count = queue.clone().map(|queue| ReadPrunedFailed { queue });
        let named = filter.names().filter(|_| after.is_none());
        let restore = named.map(|jobs| RestoreDependants { jobs: jobs.to_vec() });
        let find = (restore, MatchTerminal { filter, after, limit }, count);
        let (_, mut rows, counted) = tx.ask(find).await?;
        if let (Some(queue), None) = (&queue, counted.flatten()) {
            let queue = queue.to_string();
            return Err(End::With(PieceOutcome::UnknownQueue { queue }));
        }
        let Some(last) = rows.last().map(|row| row.job) else {
            let done = PieceOutcome::Moved { matched: 0, moved: Vec::new(), next: None };
            return Err(End::With(done));
        };
        check(&rows, after, limit)?;
        let next = (len(&rows) == limit).then_some(last);
        rows.dedup_by_key(|row| row.job);
        discard_rows(tx, rows, next).await
    }
}

async fn discard_rows(
    tx: &mut impl Transaction,
    rows: Vec<TerminalRef>,
    next: Option<JobId>,
) -> Ended<PieceOutcome> {
    let matched = len(&rows);
    let moved = tx.last(DiscardTerminal { rows }).await?;
    within("jobs moved beyond those that fit", matched, len(&moved))?;
    Ok(PieceOutcome::Moved { matched, moved, next })
}

/// Checks that pages go up by job id, so that the scan ends and counts no job in two pieces.
pub(crate) fn check(rows: &[TerminalRef], after: Option<JobId>, limit: i64) -> Result<(), Fault> {
    let falls = rows.windows(2).filter(|pair| pair[1].job < pair[0].job).count() as i64;
    let repeated = rows.iter().filter(|row| after >= Some(row.job)).count() as i64;
    balance("rows matched out of the order of their jobs", 0, falls + repeated)?;
    within("rows matched beyond the limit", limit, len(rows))
}

fn without(mut rows: Vec<TerminalRef>, moved: &[(JobId, LaneId)]) -> Vec<TerminalRef> {
    let moved: BTreeSet<JobId> = moved.iter().map(|(job, _)| *job).collect();
    rows.retain(|row| !moved.contains(&row.job));
    rows
}

/// Retries those of the jobs that have unique keys. The keys are locked to the end of the transaction, so `rows` should be few.
async fn retry_keyed<T: Transaction>(
    tx: &mut T,
    mut rows: Vec<TerminalRef>,
    args: Option<String>,
) -> Result<KeysTaken, Stop> {
    let keys = tx.ask(RetakeKeys { rows: rows.clone() }).await?;
    let keyed = BTreeSet::from_iter(keys.iter().map(|of| of.job));
    rows.retain(|row| keyed.contains(&row.job));
    retry_with_keys(tx, rows, &keys, args).await
}

/// Retries jobs in one statement, except those whose key another job has by now, or one before them in `rows` (H49). `keys` has
/// all their unique keys, or is empty to leave out the jobs that have one.
async fn retry_with_keys<T: Transaction>(
    tx: &mut T,
    mut rows: Vec<TerminalRef>,
    keys: &[RetakenKey],
    args: Option<String>,
) -> Result<KeysTaken, Stop> {
    let mut first = BTreeMap::new();
    let keyed = BTreeSet::from_iter(keys.iter().map(|of| of.job));
    let mut blocked = keyed.clone();
    let mut conflicts = Vec::new();
    for of in keys {
        let holder = match of.holder {
            KeyHolder::Nobody => Some(*first.entry(of.key).or_insert(of.job)),
            KeyHolder::Job(holder) => Some(holder),
            KeyHolder::Undecided => None,
        };
        if holder != Some(of.job) {
            conflicts.push(KeyConflict { job: of.job, holder });
        } else if of.holder == KeyHolder::Nobody {
            blocked.remove(&of.job);
        }
        // One that holds its own key was retried meanwhile.
    }
    rows.retain(|row| !blocked.contains(&row.job));
    if rows.is_empty() {
        return Ok(KeysTaken { conflicts, ..KeysTaken::default() });
    }
    let with_keys = rows.iter().filter(|row| keyed.contains(&row.job)).count();
    let moved = if with_keys == 0 || with_keys == rows.len() {
        tx.ask(RetryTerminal { rows: rows.clone(), args, keyed: with_keys > 0 }).await?
    } else {
        tx.ask(RetryMixed { rows: rows.clone(), args }).await?
    };
    within("jobs moved beyond those that fit", len(&rows), len(&moved))?;
    // The key of a job that raced is not the reason why another one was left.
    let raced: BTreeSet<JobId> = without(rows, &moved).iter().map(|row| row.job).collect();
    for of in &mut conflicts {
        of.holder = of.holder.filter(|job| !raced.contains(job));
    }
    Ok(KeysTaken { moved, conflicts })
}

/// Retries rows that a first statement has left. A statement misses a row that is moved to the dead letters while it runs,
/// so rows that are still stored get a second try. A row moves only once: those that remain have lost their args.
async fn retry_left<T: Transaction>(
    tx: &mut T,
    rows: Vec<TerminalRef>,
    args: Option<String>,
) -> Result<KeysTaken, Stop> {
    let mut done = retry_keyed(tx, rows.clone(), args.clone()).await?;
    let missed = still_stored(tx, rows, &done).await?;
    if missed.is_empty() {
        return Ok(done);
    }
    let retry = RetryTerminal { rows: missed.clone(), args: args.clone(), keyed: false };
    let moved = tx.ask(retry).await?;
    within("jobs moved beyond those that fit", len(&missed), len(&moved))?;
    let left = without(missed, &moved);
    done.moved.extend(moved);
    if !left.is_empty() {
        done.add(retry_keyed(tx, left, args).await?);
    }
    Ok(done)
}

/// The rows that a retry has left without a key conflict.
fn unexplained(rows: Vec<TerminalRef>, done: &KeysTaken) -> Vec<TerminalRef> {
    let conflicts: BTreeSet<JobId> = done.conflicts.iter().map(|of| of.job).collect();
    let mut left = without(rows, &done.moved);
    left.retain(|row| !conflicts.contains(&row.job));
    left
}

/// The unexplained rows that no other session has taken.
async fn still_stored<T: Transaction>(
    tx: &mut T,
    rows: Vec<TerminalRef>,
    done: &KeysTaken,
) -> Result<Vec<TerminalRef>, Stop> {
    let mut left = unexplained(rows, done);
    if left.is_empty() {
        return Ok(left);
    }
    let filter = TerminalFilter::Jobs(left.iter().map(|row| row.job).collect());
    let found = tx.ask(MatchTerminal { filter, after: None, limit: MOVE_ROWS_MAX }).await?;
    left.retain(|row| found.contains(row));
    Ok(left)
}

/// Keeps a job from being retried twice, if another session has retried it and it has ended again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Cutoff {
    pub(crate) until: Instant,
    /// The jobs that are left alone if they ended later.
    pub(crate) jobs: BTreeSet<JobId>,
    /// Whether the retry restores pruned jobs from their kept bodies.
    pub(crate) restores: bool,
}

/// Finds the rows to retry, by id.
async fn match_ended<T: Transaction>(
    tx: &mut T,
    jobs: Vec<JobId>,
    cutoff: Option<&Cutoff>,
) -> Result<Vec<TerminalRef>, Stop> {
    let ended = |jobs: Vec<JobId>, until| (!jobs.is_empty()).then_some(MatchEnded { jobs, until });
    let is_bounded = |job: &JobId| cutoff.is_some_and(|cutoff| cutoff.jobs.contains(job));
    let (bounded, others) = jobs.iter().copied().partition(is_bounded);
    let restore = cutoff.is_none_or(|cutoff| cutoff.restores).then_some(RestoreDependants { jobs });
    let bounded = ended(bounded, cutoff.map(|cutoff| cutoff.until));
    let (restored, bounded, others) = tx.ask((restore, bounded, ended(others, None))).await?;
    // A restored row is newer than any cutoff.
    let restored = restored.into_iter().flatten().map(|(job, _)| job).filter(is_bounded).collect();
    let restored = tx.ask(ended(restored, None)).await?;
    let mut rows = [bounded, others, restored].map(Option::unwrap_or_default).concat();
    rows.sort_by_key(|row| row.job);
    rows.dedup_by_key(|row| row.job);
    Ok(rows)
}

/// Retries those of the jobs that failed or were cancelled, as a part of a larger transaction. `jobs` ascend.
/// Withdraws no request to cancel them.
pub(crate) async fn retry_keeping_requests<T: Transaction>(
    tx: &mut T,
    jobs: Vec<JobId>,
    cutoff: Option<&Cutoff>,
    args: Option<String>,
) -> Result<KeysTaken, Stop> {
    if jobs.is_empty() {
        return Ok(KeysTaken::default());
    }
    let rows = match_ended(tx, jobs, cutoff).await?;
    // Taking the keys first keeps several jobs in the order of their ids.
    let keys = tx.ask((rows.len() > 1).then(|| RetakeKeys { rows: rows.clone() })).await?;
    let mut done =
        retry_with_keys(tx, rows.clone(), &keys.unwrap_or_default(), args.clone()).await?;
    let left = unexplained(rows, &done);
    if !left.is_empty() {
        done.add(retry_left(tx, left, args).await?);
    }
    Ok(done)
}

/// The result of retrying jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct RetryFailedOutcome {
    /// The jobs that are `available` again.
    pub retried: Vec<JobId>,
    /// The jobs that were skipped because other jobs hold their unique keys.
    pub conflicts: Vec<KeyConflict>,
    /// The number of distinct jobs that matched.
    pub matched: i64,
    /// The number of jobs that cannot be retried because their args are missing. They can be
    /// discarded.
    pub lost: i64,
    /// The total number of the queue's failed jobs that have been pruned and can no longer be
    /// retried. `None` unless the filter is by queue, because this is not counted per kind.
    pub pruned_failed_count: Option<i64>,
    /// The stored pruned count, if manual edits made it negative. `pruned_failed_count` is then
    /// `None`.
    pub pruned_failed_wrong: Option<BelowZero>,
    /// The failures that the retried jobs have stored, and will get again instead of running those steps. `Client`'s retries
    /// fill this in.
    pub replayed: Vec<StoredFailure>,
}

impl RetryFailedOutcome {
    /// The number of matching jobs that another session retried, discarded or pruned first.
    /// `matched` equals retried + conflicts + lost + raced.
    #[must_use]
    pub fn raced(&self) -> i64 {
        self.matched - len(&self.retried) - len(&self.conflicts) - self.lost
    }
}

/// The result of discarding jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DiscardOutcome {
    /// The jobs that were discarded.
    pub discarded: Vec<JobId>,
    /// The number of distinct jobs that matched. Any not in `discarded` were changed by another
    /// session first.
    pub matched: i64,
}

/// Deletes failed jobs from history, also those whose body is lost (H30). Run each machine that
/// [`DiscardFailed::next`] gives and pass its outcome to [`DiscardFailed::take`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DiscardFailed {
    filter: TerminalFilter,
    /// Named jobs that ended later are left alone.
    until: Option<Instant>,
    after: Option<JobId>,
    /// How many more jobs may match.
    left: i64,
    done: DiscardOutcome,
}

impl DiscardFailed {
    /// Selects up to `limit` jobs that match `filter`, smallest id first.
    ///
    /// # Errors
    /// `limit` is less than 1; the filter's text can't be searched for.
    pub fn new(filter: TerminalFilter, limit: i64) -> Result<Self, UserError> {
        let left = in_range(Field::Limit, limit, 1, i64::MAX)?;
        if let Some(jobs) = filter.conditions() {
            jobs.check()?;
        }
        Ok(Self { filter, until: None, after: None, left, done: DiscardOutcome::default() })
    }

    /// Selects one page of jobs, except those that have ended again since `until`.
    #[doc(hidden)]
    pub fn selected(jobs: Vec<JobId>, until: Option<Instant>) -> Result<Self, UserError> {
        Ok(Self { until, ..Self::new(TerminalFilter::Jobs(jobs), i64::MAX)? })
    }

    /// The next transaction, if anything is left to look at. One that was refused or lost
    /// is given again.
    #[must_use]
    pub fn next(&self) -> Option<MovePiece> {
        if self.left <= 0 {
            return None;
        }
        let limit = self.left.min(MOVE_ROWS_MAX);
        Some(MovePiece(match (self.filter.clone(), self.until) {
            (TerminalFilter::Jobs(jobs), Some(until)) => Piece::Selected { jobs, until },
            (filter, _) => Piece::Next { filter, after: self.after, limit },
        }))
    }

    /// Records the outcome of the machine that `next` gave.
    ///
    /// # Errors
    /// The queue was never declared.
    pub fn take(&mut self, did: PieceOutcome) -> Result<(), UserError> {
        match did {
            PieceOutcome::Moved { matched, moved, next } => {
                self.done.matched += matched;
                self.done.discarded.extend(moved.into_iter().map(|(job, _)| job));
                self.after = next.or(self.after);
                self.left = if next.is_some() { self.left - matched } else { 0 };
                Ok(())
            }
            PieceOutcome::UnknownQueue { queue } => {
                self.left = 0;
                Err(UserError::UnknownQueue { queue })
            }
        }
    }

    /// The result so far.
    #[must_use]
    pub fn outcome(&self) -> DiscardOutcome {
        self.done.clone()
    }
}
