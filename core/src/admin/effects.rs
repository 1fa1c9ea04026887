//! Decides what an action on some jobs means for the jobs that are related to them.

use alloc::format;
use alloc::string::String;

use crate::ids::JobId;
use crate::words::words;
use crate::workflow::graph::{Bond, Need, Node, Waited};
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

words! {
    /// What an action does to a job. Each selected job is either changed or [skipped](Effect::is_skip).
    #[non_exhaustive]
    pub enum Effect {
        /// It is retried, discarded, cancelled, moved or rescheduled.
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
        /// Skipped by a downstream retry, unless it is selected by id: its workflow has continued without it, and may have compensated.
        GivenUp = "given_up",
        /// It is retried although its workflow has continued without it.
        RunsUnawaited = "runs_unawaited",
        /// It was not selected, but is retried because it is downstream.
        Revived = "revived",
        /// It stays failed or cancelled, although the action concerns the failure that stopped it.
        Stranded = "stranded",
        /// It is retried, but will be cancelled again, because a parent has not succeeded.
        CancelledAgain = "cancelled_again",
        /// It is retried, but will see the same failure of a job that it waits for.
        FailsAgain = "fails_again",
        /// It is retried, but cannot succeed, because a job that it needs was discarded or pruned.
        NeedsLostJob = "needs_lost_job",
        /// It is retried, and will replay a step's stored failure. A job counts once for each.
        Replays = "replays",
        /// Its handler is stopped.
        Stopped = "stopped",
        /// It was cancelled by force, because its worker did not stop it in time.
        Forced = "forced",
        /// It was not selected, but is cancelled as a dependant or a child.
        AlsoCancelled = "also_cancelled",
        /// It waits for a job that is cancelled, and fails unless its handler deals with that.
        SeesCancellation = "sees_cancellation",
        /// It is a descendant that a cancellation does not reach.
        LeftRunning = "left_running",
        /// It is moved out of the order of its key.
        LosesOrder = "loses_order",
        /// It is rescheduled, but cannot start while its group is paused.
        GroupPaused = "group_paused",
    }
}

impl Effect {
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
        )
    }
}

/// An action's effect on one job.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Note {
    /// The effect.
    pub effect: Effect,
    /// The job.
    pub job: JobId,
    /// The job or batch that causes the effect, such as the holder of a key or a failed parent.
    pub cause: Option<JobId>,
    /// The name of the step for [`Effect::Replays`], the state for [`Effect::WrongState`], or else a description of the cause.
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
}

/// Whether the target's failure has ended the owner.
fn has_stopped(Need { owner, gates, wait, .. }: &Need) -> bool {
    let has_failed = *wait == Some(Waited::Failed)
        && owner.outcome != Some(PromiseOutcome::Completed)
        && owner.outcome != Some(PromiseOutcome::Cancelled);
    owner.kind == PromiseKind::Job && (*gates && owner.is_stopped || has_failed)
}

/// What is left undone if only one end of a need is retried. A batch is retried if its members are.
/// The owner of an [`Effect::Stranded`] may still be unfinished, because an untracked job stores no failure.
pub fn after_retry(need: &Need, is_retried: impl Fn(JobId) -> bool) -> Option<Note> {
    let (job, Node { id, kind, outcome, .. }) = (need.owner.id, need.target);
    if is_retried(id) {
        return after_discard(need, is_retried);
    }
    let state = outcome.filter(|outcome| *outcome != PromiseOutcome::Completed)?;
    let effect = match (need.gates, need.wait) {
        _ if !is_retried(job) || need.owner.kind != PromiseKind::Job => return None,
        (true, _) => Effect::CancelledAgain,
        (false, Some(Waited::Failed)) => Effect::FailsAgain,
        (false, Some(Waited::Begun | Waited::Handled) | None) => return None,
    };
    Some(Note::new(effect, job, Some(id), Some(format!("{kind} {id} is still {state}"))))
}

/// The same for a discard.
pub fn after_discard(need: &Need, is_taken: impl Fn(JobId) -> bool) -> Option<Note> {
    let (job, cause) = (need.owner.id, need.target.id);
    (is_taken(cause) && !is_taken(job) && has_stopped(need))
        .then(|| Note::new(Effect::Stranded, job, Some(cause), None))
}

/// The unfinished job or batch that a cancellation reaches through a need, with the effect and its cause. A strict batch only
/// sees a member's cancellation: it fails, which stops its dependants but not its other members.
pub fn after_cancel(
    need: &Need,
    is_cancelled: impl Fn(JobId) -> bool,
) -> Option<(Effect, Node, JobId)> {
    let Need { owner, target, gates, child, wait } = *need;
    let (effect, reached, cause) = match (is_cancelled(owner.id), is_cancelled(target.id)) {
        (true, false) if child == Some(Bond::Attached) || owner.kind == PromiseKind::Batch => {
            (Effect::AlsoCancelled, target, owner.id)
        }
        (false, true) if gates && owner.kind == PromiseKind::Job => {
            (Effect::AlsoCancelled, owner, target.id)
        }
        (false, true) if owner.is_strict || wait == Some(Waited::Begun) => {
            (Effect::SeesCancellation, owner, target.id)
        }
        _ => return None,
    };
    reached.outcome.is_none().then_some((effect, reached, cause))
}
