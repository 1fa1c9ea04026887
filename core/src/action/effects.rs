//! What an action does to each job.

use alloc::string::String;

use crate::ids::JobId;
use crate::state::JobState;
use crate::words::open_words;

open_words! {
    /// What an action does to a job. Each selected job is either changed or [skipped](Effect::is_skip).
    #[non_exhaustive]
    pub enum Effect {
        /// It is retried, discarded, cancelled, erased, moved, rescheduled or rerun.
        Changed = "changed",
        /// Skipped: another job holds its unique key.
        KeyHeld = "key_held",
        /// Skipped: its args are missing.
        ArgsMissing = "args_missing",
        /// Skipped: the action does not apply to its state.
        WrongState = "wrong_state",
        /// Skipped: it is not stored.
        NotFound = "not_found",
        /// Skipped: another session changed it first.
        Raced = "raced",
        /// Skipped by a cancellation: a worker has claimed it, or another session holds its locks.
        MayRun = "may_run",
        /// Skipped by a move: the first job of its ordering key is running or cannot keep its place.
        LeftBehind = "left_behind",
        /// Skipped by a retry: its workflow has abandoned it, and may have compensated.
        GivenUp = "given_up",
        /// It is retried or rescheduled although its workflow has continued without it.
        RunsUnawaited = "runs_unawaited",
        /// It was not selected, but is retried because it is downstream.
        Revived = "revived",
        /// It stays failed or cancelled, although the action concerns the failure that stopped it.
        Stranded = "stranded",
        /// It is retried, but will be cancelled again, because a parent has not succeeded.
        CancelledAgain = "cancelled_again",
        /// It is retried, but will see the same failure of a job that it waits for.
        FailsAgain = "fails_again",
        /// It is retried or unfinished, but a job that it needs is discarded or pruned.
        NeedsLostJob = "needs_lost_job",
        /// It is retried, and will replay a step's stored failure. A job counts once for each.
        Replays = "replays",
        /// Its handler is stopped.
        Stopped = "stopped",
        /// It was cancelled by force, because its worker did not stop it in time.
        Forced = "forced",
        /// It was not selected, but is cancelled as a dependant or a child.
        AlsoCancelled = "also_cancelled",
        /// It has spawned or waits for a job that is cancelled. Waiting for that job makes it fail, unless its handler deals with that.
        SeesCancellation = "sees_cancellation",
        /// It is a descendant that a cancellation does not reach.
        LeftRunning = "left_running",
        /// It is moved out of the order of its key.
        LosesOrder = "loses_order",
        /// It is rescheduled, but cannot start while its group is paused.
        GroupPaused = "group_paused",
        /// It no longer waits for a job that is changed: it is a batch's follow-up, or the next job of an ordering key.
        Starts = "starts",
        /// It runs before the time for which it was scheduled.
        RunsEarly = "runs_early",
        /// It is cancelled, or is a batch that fails, which enqueues its failure hook.
        RunsHook = "runs_hook",
        /// It is retried, and forgets a step or a stored failure. A job counts once for each.
        Forgets = "forgets",
        /// The step that spawned it is forgotten. It is not cancelled.
        Abandons = "abandons",
        /// It is a batch, and is cancelled with its follow-up.
        BatchCancelled = "batch_cancelled",
        /// Skipped by a rerun: the same plan or token has already rerun it, or has enqueued it.
        AlreadyRerun = "already_rerun",
        /// Skipped by a rerun: another selected job does the same work, or is newer and has the same unique key.
        Superseded = "superseded",
        /// It is rerun without its stored steps, so the new job repeats every effect.
        RepeatsEffects = "repeats_effects",
        /// It is rerun without its parents or its batch, so the new job cannot read their results.
        LosesParents = "loses_parents",
        /// It is an unfinished child or member, and a downstream retry withdraws the pending request to cancel it.
        Spared = "spared",
        /// A retry skips it or retries a job that needs it, and a pending request will still cancel it. If a downstream retry would
        /// spare it, the cause is the job to retry.
        CancelPending = "cancel_pending",
        /// It has already failed or been cancelled, and a cancellation withdraws the pending request to retry it.
        RetryWithdrawn = "retry_withdrawn",
        /// It is downstream of a retried job, but stays cancelled, because somebody has cancelled it and it was not selected.
        KeptCancelled = "kept_cancelled",
        /// It is downstream of a retried job, but is not revived, because its failure hook has been enqueued and may compensate.
        /// Or it is erased, and its hook is a separate job with a copy of its error.
        HookHasRun = "hook_has_run",
        /// It is downstream of a retried job, but is not revived. It ended before schema v064, so nothing shows whether somebody
        /// cancelled it, or whether its failure hook has run.
        EndedBeforeUpgrade = "ended_before_upgrade",
        /// It is unfinished and erased, and its failure hook, which may be a compensation, is deleted without running.
        HookDropped = "hook_dropped",
        /// It is erased, but its result or a copy of its error stays, because the cause can still run and needs it.
        StillNeeded = "still_needed",
        /// It is a detached child of an erased job, and is not erased.
        Detached = "detached",
        /// It is pruned and is not erased, but may match the erasure: its args were too large to remember, or v063 has stored its result.
        Undecided = "undecided",
    }
}

impl Effect {
    /// The first 23 variants. [`Self::VARIANTS`] has them all.
    pub const ALL: [Self; 23] = *Self::VARIANTS.first_chunk().expect("no variant is removed");

    /// Whether it is a reason why a selected job stays as it is.
    #[must_use]
    pub const fn is_skip(self) -> bool {
        matches!(
            self,
            Self::KeyHeld
                | Self::ArgsMissing
                | Self::WrongState
                | Self::NotFound
                | Self::Raced
                | Self::MayRun
                | Self::LeftBehind
                | Self::GivenUp
                | Self::AlreadyRerun
                | Self::Superseded
        )
    }

    pub(super) const fn is_change(self) -> bool {
        matches!(self, Self::Changed | Self::Revived | Self::BatchCancelled)
    }

    /// Whether it says if a job is changed. A job gets at most one such note.
    pub(super) const fn is_verdict(self) -> bool {
        self.is_change() || self.is_skip()
    }
}

/// An action's effect on one job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Note {
    /// The effect.
    pub effect: Effect,
    /// The job.
    pub job: JobId,
    /// The job or batch that causes the effect, such as the holder of a key or a failed parent. For a job that has been
    /// rerun, the new job.
    pub cause: Option<JobId>,
    /// The name of the step for [`Effect::Replays`] and [`Effect::Forgets`], the [state](Note::state) of a skipped job, or else a
    /// description.
    pub detail: Option<String>,
}

impl Note {
    #[doc(hidden)]
    #[must_use]
    pub const fn new(
        effect: Effect,
        job: JobId,
        cause: Option<JobId>,
        detail: Option<String>,
    ) -> Self {
        Self { effect, job, cause, detail }
    }

    /// The state that has kept the job from being changed, for [`Effect::WrongState`] and [`Effect::MayRun`].
    #[must_use]
    pub fn state(&self) -> Option<JobState> {
        let detail = self.detail.as_deref().filter(|_| self.effect.is_skip())?;
        JobState::ALL.into_iter().find(|state| state.as_str() == detail)
    }

    #[doc(hidden)]
    #[must_use]
    pub const fn of(effect: Effect, job: JobId) -> Self {
        Self::new(effect, job, None, None)
    }

    pub(super) const fn caused(effect: Effect, job: JobId, cause: JobId) -> Self {
        Self::new(effect, job, Some(cause), None)
    }

    pub(super) fn wrong_state(job: JobId, state: JobState) -> Self {
        Self::new(Effect::WrongState, job, None, Some(state.as_str().into()))
    }
}
