//! Closes attempts as a worker does: success, failure, retry, and back into the lane.
//!
//! [`Finish`] closes a batch of finished attempts in at most three transactions: the compact path
//! for the successes that it may store, one for the attempts that are handed back, and the general
//! path for everything else and for what those two left (H45).

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use crate::admin::pause_queue::requested_by_handlers;
use crate::attempt::identity::ClaimId;
use crate::ids::{Attempt, JobId, ReceiptId};
use crate::job::{ClaimedJob, Ending, Exit, Receipt};
use crate::json::keep_error_text;
use crate::limits::ATTEMPTS_MAX;
use crate::names::QueueName;
use crate::operation::books::{balance, len};
use crate::operation::{Ended, Operation, Transaction, exchange};
use crate::rules::{AfterFailure, after_failure, jittered_backoff, turn_pause, unsupported_pause};
use crate::step::ask::{
    CloseAttempts, CompleteCompact, CompleteWithResult, Fence, FenceClaims, HandBack, LeaveDetails,
    LeaveDoubts, LeaveLogs, LeaveProgress, PauseGroupsOf, RecountAttempts, SetAttempts,
};
use crate::time::{Instant, Span};
use crate::workflow::doubt::Unmarked;
use crate::workflow::operations::{settle, watch};
use crate::workflow::promise::{Settlement, Watch};

/// An attempt whose handler has returned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Finished {
    /// The attempt.
    pub receipt: Receipt,
    /// How it ended.
    pub ending: Ending,
    /// Whether its worker stopped it: the attempt is not counted, and `ending` is only for a job
    /// that can't go back to its lane because its body is gone.
    pub interrupted: bool,
    /// Its progress as JSON text, for the next attempt if there is one.
    pub progress: Option<String>,
}

/// Everything that one transaction stores when an attempt ends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Outcome {
    /// The attempt's ending.
    pub end: Finished,
    /// The time of its claim, which identifies the attempt across a failover.
    pub claimed_at: Instant,
    /// `None` for a job that uses no promises, pauses or logs.
    pub effects: Option<Box<Effects>>,
    /// Whether it may wait for the outcomes of jobs that were prefetched behind it, so that they share its flush.
    pub is_followed: bool,
}

/// What an outcome stores besides its ending.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Effects {
    /// The result of a success.
    pub settlement: Option<Settlement>,
    /// The promise that a suspended job waits for.
    pub watch: Option<Watch>,
    /// Whether a tracked job has failed or was cancelled, which the database settles by itself.
    pub settles_failure: bool,
    /// How long the job's group is paused.
    pub pause: Option<Span>,
    /// The job's queue, and how long it is paused.
    pub queue_pause: Option<(QueueName, Span)>,
    /// The number of attempts that a deferred job has used, if that starts over.
    pub attempts: Option<Attempt>,
    /// Whether the job's last error records `attempts`. Unlike a step, a checkpoint leaves no other trace for the timeline.
    pub marks_recount: bool,
    /// The job's logs as JSON text, if this attempt has added to them.
    pub logs: Option<String>,
    /// What operators see instead of the ending's error.
    pub detail: Option<String>,
    /// Set if the attempt may have had an effect, although it did not succeed. It includes the steps of earlier attempts.
    pub doubt: Option<Unmarked>,
}

/// The first path to try. The compact path stores no payload, and so no logs.
pub(super) fn first_path(end: &Finished, has_logs: bool) -> Path {
    match end.path() {
        Path::Compact if has_logs => Path::General,
        path => path,
    }
}

impl Outcome {
    /// The first path to try.
    #[must_use]
    pub fn path(&self) -> Path {
        first_path(&self.end, self.effects.as_ref().is_some_and(|effects| effects.logs.is_some()))
    }

    /// Whether the outcome pauses its job's group.
    #[must_use]
    pub fn pauses_group(&self) -> bool {
        self.effects.as_ref().is_some_and(|effects| effects.pause.is_some())
    }

    /// How long the outcome pauses its job's queue.
    #[must_use]
    pub fn queue_pause(&self) -> Option<Span> {
        Some(self.effects.as_ref()?.queue_pause.as_ref()?.1)
    }

    /// The plan that stores this outcome alone.
    #[must_use]
    pub fn into_finish(self) -> Finish {
        let receipt = self.end.receipt;
        Finish::on_paths(alloc::vec![(self.path(), self.end)])
            .of_claims([ClaimId::new(receipt.batch, self.claimed_at)])
            .with_effects(Vec::from_iter(self.effects.map(|effects| (receipt, *effects))))
    }
}

impl Effects {
    pub(crate) const fn appends_wake_up(&self) -> bool {
        self.settlement.is_some() || self.watch.is_some() || self.settles_failure
    }
}

/// Why a job is put off that waits until another one with its unique key has ended.
pub const OUT_OF_TURN: &str = "another job with its unique key runs";

impl Finished {
    /// The first path to try (`R026-15`).
    #[must_use]
    pub fn path(&self) -> Path {
        if self.interrupted {
            Path::HandBack
        } else if self.ending == Ending::Completed {
            Path::Compact
        } else {
            Path::General
        }
    }

    const fn ended(job: &ClaimedJob, ending: Ending) -> Self {
        Self { receipt: job.receipt, ending, interrupted: false, progress: None }
    }

    /// A success.
    #[must_use]
    pub const fn completed(job: &ClaimedJob) -> Self {
        Self::ended(job, Ending::Completed)
    }

    /// A failure: retried after `delay`, or after the jittered backoff if there is none, until the
    /// job's attempts are used up (H18, H20). `error` may be any bytes: it is made storable.
    #[must_use]
    pub fn failed(job: &ClaimedJob, error: &[u8], delay: Option<Span>) -> Self {
        let error = keep_error_text(error);
        let delay = delay.unwrap_or_else(|| jittered_backoff(job.receipt.job, job.attempt));
        let ending = match after_failure(job.attempt, job.max_attempts, Some(delay)) {
            AfterFailure::Retry(delay) => Ending::Retry { error, delay },
            AfterFailure::Terminal => Ending::Failed { error },
        };
        Self::ended(job, ending)
    }

    /// A failure that is not retried.
    #[must_use]
    pub fn failed_for_good(job: &ClaimedJob, error: &[u8]) -> Self {
        Self::ended(job, Ending::Failed { error: keep_error_text(error) })
    }

    /// An attempt of a job that was cancelled meanwhile. `error` may be any bytes: it says how the
    /// attempt ended.
    #[must_use]
    pub fn cancelled(job: &ClaimedJob, error: &[u8]) -> Self {
        Self::ended(job, Ending::Cancelled { error: keep_error_text(error) })
    }

    /// A job that its handler puts off.
    #[must_use]
    pub const fn snoozed(job: &ClaimedJob, delay: Span) -> Self {
        Self::ended(job, Ending::Snooze { why: None, times: 1, delay })
    }

    /// A job that waits until another one with its unique key has ended, for the `times`-th time in a row.
    #[must_use]
    pub fn out_of_turn(job: &ClaimedJob, times: u32) -> Self {
        let (why, delay) = (Some(OUT_OF_TURN.into()), turn_pause(times));
        Self::ended(job, Ending::Snooze { why, times, delay })
    }

    /// A job that waits for the producers of its unique key to commit, for the `times`-th time in a row.
    #[must_use]
    pub fn awaits_producers(job: &ClaimedJob, times: u32) -> Self {
        let (why, delay) = (Some(crate::ops::AWAITS_PRODUCERS.into()), turn_pause(1));
        Self::ended(job, Ending::Snooze { why, times, delay })
    }

    /// A job that its worker process can't run because of `why`, for the `times`-th time in a row:
    /// it is put off, or fails once this has lasted for `limit` (`rules::unsupported_pause`).
    #[must_use]
    pub fn unsupported(job: &ClaimedJob, why: &str, times: u32, limit: Span) -> Self {
        let ending = match unsupported_pause(times, limit) {
            Some(delay) => {
                Ending::Snooze { why: Some(keep_error_text(why.as_bytes())), times, delay }
            }
            None => {
                let error =
                    format!("no worker could run it for {} h: {why}", limit.whole_secs() / 3600);
                Ending::Failed { error: keep_error_text(error.as_bytes()) }
            }
        };
        Self::ended(job, ending)
    }

    /// An attempt that its worker hands back because it shuts down (H60). The job is back in its
    /// lane at once; the attempt is not counted and leaves no error, so that shutdowns can't use up
    /// a job's attempts. Only the job's run lease, which counts every claim, shows the attempt.
    /// `why` is kept only for a job whose body is gone and which therefore can't go on.
    #[must_use]
    pub fn handed_back(job: &ClaimedJob, why: &str) -> Self {
        let error = keep_error_text(why.as_bytes());
        let ending = if job.attempt.0 < ATTEMPTS_MAX {
            Ending::Retry { error, delay: Span::ZERO }
        } else {
            Ending::Failed { error }
        };
        Self { interrupted: true, ..Self::ended(job, ending) }
    }
}

/// The path on which an attempt is closed (`R026-27`, `R026-29`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Path {
    /// Successes, stored as one row for a group.
    Compact,
    /// Back into the lane, with nothing stored.
    HandBack,
    /// Any ending, stored as one row for each job.
    General,
}

/// Closes attempts on one path, in one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Close {
    path: Path,
    exits: Vec<Exit>,
    receipts: Vec<Receipt>,
    progress: Vec<(Receipt, Option<String>)>,
    claims: Vec<ClaimId>,
    settlements: Vec<(Receipt, Settlement)>,
    watches: Vec<(Receipt, Watch)>,
    pauses: Vec<(Receipt, Span)>,
    queue_pauses: Vec<(Receipt, (JobId, QueueName, Span))>,
    counts: Vec<(Receipt, (JobId, Attempt))>,
    recounts: Vec<(Receipt, (JobId, Attempt))>,
    logs: Vec<(Receipt, String)>,
    details: Vec<(Receipt, String)>,
    doubts: Vec<(Receipt, String)>,
}

/// The result of closing attempts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Closed {
    /// The path that was taken.
    pub path: Path,
    /// The attempts that were closed, ascending.
    pub closed: Vec<ReceiptId>,
    /// The other attempts, ascending: on the general path the stale ones (H15), on the two other
    /// paths those that the general path must handle (`R026-28`, `R026-29`).
    pub left: Vec<Receipt>,
}

impl Close {
    /// Closes these attempts as successes on the compact path. An attempt named twice is closed
    /// once (H14).
    #[must_use]
    pub fn compact(receipts: Vec<Receipt>) -> Self {
        Self::all_alike(Path::Compact, receipts)
    }

    /// Gives the jobs of these attempts back to their lanes, the attempts not counted. An attempt
    /// named twice is closed once.
    #[must_use]
    pub(crate) fn hand_back(receipts: Vec<Receipt>) -> Self {
        Self::all_alike(Path::HandBack, receipts)
    }

    fn all_alike(path: Path, mut receipts: Vec<Receipt>) -> Self {
        receipts.sort_by_key(Receipt::id);
        receipts.dedup_by_key(|r| r.id());
        Self::of(path, Vec::new(), receipts)
    }

    fn of(path: Path, exits: Vec<Exit>, receipts: Vec<Receipt>) -> Self {
        let (progress, claims, settlements, watches, counts) = Default::default();
        let (pauses, queue_pauses, logs, details) = Default::default();
        Self {
            path,
            exits,
            receipts,
            progress,
            claims,
            settlements,
            watches,
            pauses,
            queue_pauses,
            counts,
            recounts: Vec::new(),
            logs,
            details,
            doubts: Vec::new(),
        }
    }

    /// Whether this closes the attempt.
    #[must_use]
    pub fn names(&self, receipt: &Receipt) -> bool {
        self.receipts.binary_search_by_key(&receipt.id(), Receipt::id).is_ok()
    }

    /// Also stores the results of successes and the watches of suspensions, for those attempts that it closes. This
    /// takes a second flush, except for the result of a single success.
    #[must_use]
    pub fn with_promises(
        self,
        settlements: Vec<(Receipt, Settlement)>,
        watches: Vec<(Receipt, Watch)>,
    ) -> Self {
        Self { settlements, watches, ..self }
    }

    /// Also pauses the groups of those of these attempts that it closes. If there are any, this takes a second flush.
    #[must_use]
    pub fn pausing_groups(self, pauses: Vec<(Receipt, Span)>) -> Self {
        Self { pauses, ..self }
    }

    /// Also stores these effects of an attempt, if it closes that attempt.
    #[doc(hidden)]
    pub fn add_effects(&mut self, receipt: Receipt, effects: &Effects) {
        if !self.names(&receipt) {
            return;
        }
        self.settlements.extend(effects.settlement.clone().map(|it| (receipt, it)));
        self.watches.extend(effects.watch.clone().map(|it| (receipt, it)));
        self.pauses.extend(effects.pause.map(|it| (receipt, it)));
        let of_queue = effects.queue_pause.clone();
        self.queue_pauses
            .extend(of_queue.map(|(queue, span)| (receipt, (receipt.job, queue, span))));
        self.logs.extend(effects.logs.clone().map(|it| (receipt, it)));
        self.details.extend(effects.detail.clone().map(|it| (receipt, it)));
        self.doubts.extend(effects.doubt.as_ref().map(|it| (receipt, it.to_json())));
        let counts = if effects.marks_recount { &mut self.recounts } else { &mut self.counts };
        counts.extend(effects.attempts.map(|it| (receipt, (receipt.job, it))));
    }

    /// The path that these attempts take.
    #[must_use]
    pub const fn path(&self) -> Path {
        self.path
    }

    /// Closes these attempts on the general path. Of an attempt named twice, the first ending holds.
    #[must_use]
    pub fn general(mut exits: Vec<Exit>) -> Self {
        exits.sort_by_key(|e| e.receipt.id());
        exits.dedup_by_key(|e| e.receipt.id());
        let receipts = exits.iter().map(|e| e.receipt).collect();
        Self::of(Path::General, exits, receipts)
    }

    /// Leaves this progress to the next attempts.
    fn leaving(self, progress: &[(Receipt, Option<String>)]) -> Self {
        Self { progress: progress.to_vec(), ..self }
    }

    /// The step that stores a lone compact success together with its result.
    fn take_single_result(&mut self) -> Option<CompleteWithResult> {
        let (Path::Compact, &[receipt]) = (self.path, &self.receipts[..]) else { return None };
        let (_, result) = self.settlements.pop_if(|(_, it)| it.receipt == Some(receipt))?;
        Some(CompleteWithResult { receipt, value: result.value })
    }

    /// Whether some effects depend on which attempts were closed.
    const fn needs_second_flush(&self) -> bool {
        !(self.settlements.is_empty()
            && self.watches.is_empty()
            && self.pauses.is_empty()
            && self.queue_pauses.is_empty()
            && self.counts.is_empty()
            && self.recounts.is_empty())
    }
}

fn of_closed<T>(closed: &BTreeSet<ReceiptId>, all: Vec<(Receipt, T)>) -> Vec<T> {
    all.into_iter()
        .filter(|(receipt, _)| closed.contains(&receipt.id()))
        .map(|(_, it)| it)
        .collect()
}

impl Operation for Close {
    type Outcome = Closed;

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<Closed> {
        let with_result = self.take_single_result();
        let commits = !self.needs_second_flush();
        let Self {
            path,
            exits,
            receipts,
            progress,
            claims,
            settlements,
            watches,
            pauses,
            queue_pauses,
            counts,
            recounts,
            logs,
            details,
            doubts,
        } = self;
        let batches = Vec::from_iter(BTreeSet::from_iter(receipts.iter().map(|r| r.batch)));
        if batches.is_empty() {
            return Ok(Closed { path, closed: Vec::new(), left: Vec::new() });
        }
        let fence = if claims.is_empty() {
            (Some(Fence { batches }), None)
        } else {
            (None, Some(FenceClaims { batches, claims }))
        };
        let leave = (
            (!progress.is_empty()).then_some(LeaveProgress { of: progress }),
            (!logs.is_empty()).then_some(LeaveLogs { of: logs }),
            (!details.is_empty()).then_some(LeaveDetails { of: details }),
            (!doubts.is_empty()).then_some(LeaveDoubts { of: doubts }),
        );
        let closed = match (path, with_result) {
            (_, Some(complete)) => exchange(tx, (fence, complete), commits).await?.1,
            (Path::Compact, None) => {
                let complete = CompleteCompact { receipts: receipts.clone() };
                exchange(tx, (fence, complete), commits).await?.1
            }
            (Path::HandBack, None) => {
                let hand_back = HandBack { receipts: receipts.clone() };
                exchange(tx, (fence, leave, hand_back), commits).await?.2
            }
            (Path::General, None) => {
                exchange(tx, (fence, leave, CloseAttempts { exits }), commits).await?.2
            }
        };
        let ids: BTreeSet<ReceiptId> = closed.iter().copied().collect();
        let left: Vec<_> = receipts.iter().filter(|r| !ids.contains(&r.id())).copied().collect();
        let both = len(&closed) + len(&left);
        balance("attempts closed and left, of those named", len(&receipts), both)?;
        if !commits {
            let pauses = pauses.into_iter().map(|(receipt, span)| (receipt.id(), span));
            let attempts: Vec<_> = pauses.filter(|(id, _)| ids.contains(id)).collect();
            let pause = (!attempts.is_empty()).then_some(PauseGroupsOf { attempts });
            let jobs = of_closed(&ids, counts);
            let count = (!jobs.is_empty()).then_some(SetAttempts { jobs });
            let jobs = of_closed(&ids, recounts);
            let recount = (!jobs.is_empty()).then_some(RecountAttempts { jobs });
            let (settle, watch) =
                (settle(of_closed(&ids, settlements)), watch(of_closed(&ids, watches)));
            // Last, because other outcomes of these queues wait from here until the commit.
            let pause_queues = requested_by_handlers(of_closed(&ids, queue_pauses));
            tx.last(((settle, watch, pause, count), recount, pause_queues)).await?;
        }
        Ok(Closed { path, closed, left })
    }
}

/// Closes a batch of finished attempts, a transaction at a time. Run each machine that
/// [`Finish::next`] gives and pass its outcome to [`Finish::take`]; a machine that was refused or
/// lost is given again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Finish {
    compact: Vec<Receipt>,
    /// Attempts to hand back; each with its ending in case that isn't possible.
    interrupted: Vec<Exit>,
    general: Vec<Exit>,
    progress: Vec<(Receipt, Option<String>)>,
    claims: Vec<ClaimId>,
    effects: Vec<(Receipt, Effects)>,
    outcome: FinishOutcome,
}

/// The result of closing a batch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FinishOutcome {
    /// Attempts that were closed as requested, including those that were handed back.
    pub closed: Vec<ReceiptId>,
    /// Attempts that were no longer open: rescued, cancelled, or closed before (H15). An attempt
    /// that the batch named twice is here for its second ending (H14).
    pub stale: Vec<ReceiptId>,
    /// Attempts that the compact or the hand-back path left to the general one, which was not
    /// taken.
    pub left: Vec<ReceiptId>,
}

impl Finish {
    /// Gives each attempt its path (`R026-15`). Of an attempt named twice, the first ending holds.
    #[must_use]
    pub fn new(batch: Vec<Finished>) -> Self {
        Self::on_paths(batch.into_iter().map(|attempt| (attempt.path(), attempt)).collect())
    }

    /// As [`Finish::new`], with a path for each attempt: [`Finished::path`], or the general one for
    /// attempts left to it.
    #[must_use]
    pub fn on_paths(batch: Vec<(Path, Finished)>) -> Self {
        let mut plan = Self {
            compact: Vec::with_capacity(batch.len()),
            interrupted: Vec::new(),
            general: Vec::new(),
            progress: Vec::new(),
            claims: Vec::new(),
            effects: Vec::new(),
            outcome: FinishOutcome::default(),
        };
        let mut seen = BTreeSet::new();
        for (path, Finished { receipt, ending, progress, .. }) in batch {
            if !seen.insert(receipt.id()) {
                plan.outcome.stale.push(receipt.id());
                continue;
            }
            if progress.is_some() && ending != Ending::Completed {
                plan.progress.push((receipt, progress));
            }
            match path {
                Path::Compact => plan.compact.push(receipt),
                Path::HandBack => plan.interrupted.push(Exit { receipt, ending }),
                Path::General => plan.general.push(Exit { receipt, ending }),
            }
        }
        plan
    }

    /// Names the attempts' claims, one for each batch id. An outcome is then stale if a failover lost
    /// its claim, even if another attempt has the same receipt. Without this, it ends that attempt.
    #[must_use]
    pub fn of_claims(self, claims: impl IntoIterator<Item = ClaimId>) -> Self {
        Self { claims: claims.into_iter().collect(), ..self }
    }

    pub(crate) fn with_effects(self, effects: Vec<(Receipt, Effects)>) -> Self {
        Self { effects, ..self }
    }

    /// The next transaction, if anything is left to do.
    #[must_use]
    pub fn next(&self) -> Option<Close> {
        let mut close = Close { claims: self.claims.clone(), ..self.next_path()? };
        for (receipt, effects) in &self.effects {
            close.add_effects(*receipt, effects);
        }
        Some(close)
    }

    fn next_path(&self) -> Option<Close> {
        if !self.compact.is_empty() {
            Some(Close::compact(self.compact.clone()))
        } else if !self.interrupted.is_empty() {
            let receipts = self.interrupted.iter().map(|exit| exit.receipt).collect();
            Some(Close::hand_back(receipts).leaving(&self.progress))
        } else if !self.general.is_empty() {
            Some(Close::general(self.general.clone()).leaving(&self.progress))
        } else {
            None
        }
    }

    /// Records the outcome of the machine that [`Finish::next`] gave.
    pub fn take(&mut self, did: Closed) {
        self.outcome.closed.extend(did.closed);
        match did.path {
            Path::Compact => {
                self.compact.clear();
                let success = |receipt| Exit { receipt, ending: Ending::Completed };
                self.general.extend(did.left.into_iter().map(success));
            }
            Path::HandBack => {
                let left = |exit: &Exit| did.left.contains(&exit.receipt);
                self.general.extend(mem::take(&mut self.interrupted).into_iter().filter(left));
            }
            Path::General => {
                self.general.clear();
                self.outcome.stale.extend(did.left.iter().map(Receipt::id));
            }
        }
    }

    /// The result so far; complete once [`Finish::next`] has nothing more.
    #[must_use]
    pub fn into_outcome(mut self) -> FinishOutcome {
        let only_general_left = self.compact.is_empty() && self.interrupted.is_empty();
        if only_general_left {
            self.outcome.left = self.general.iter().map(|exit| exit.receipt.id()).collect();
        }
        self.outcome
    }
}
