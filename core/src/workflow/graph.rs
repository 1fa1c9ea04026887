//! How jobs and batches are related: by dependency, membership, waiting and spawning.

use crate::ids::JobId;
use crate::words::words;
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

words! {
    /// How a child is tied to the job that spawned it.
    #[non_exhaustive]
    pub enum Bond {
        /// It is cancelled with its parent.
        Attached = "attached",
        /// It outlives its parent's cancellation.
        Detached = "detached",
    }
}

words! {
    /// What a handler has made of another job's outcome.
    #[non_exhaustive]
    pub enum Waited {
        /// It is waiting, or has seen a success.
        Begun = "begun",
        /// It has seen a failure and begun no step since, so a replay waits for a retry's outcome.
        Failed = "failed",
        /// It has gone on after that failure or a timeout. Or, since it spawned the job, it has abandoned it, caught another failure or
        /// decided a race.
        Handled = "handled",
    }
}

words! {
    /// The evidence that a workflow has continued without one of its children.
    #[doc(hidden)]
    #[non_exhaustive]
    pub enum Abandoned {
        /// The step that spawned the child was forgotten.
        Replaced = "replaced",
        /// The workflow saw the child's failure, and then began a step or completed.
        Caught = "caught",
        /// Every wait for the child has timed out.
        TimedOut = "timed_out",
        /// The wait for the child lost a race, was dropped for a caught failure, or was pending when the workflow completed.
        Dropped = "dropped",
    }
}

/// A job or batch at one end of a [`Need`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Node {
    /// Its id.
    pub id: JobId,
    /// Whether it is a job or a batch.
    pub kind: PromiseKind,
    /// `None` while it is pending, and for an untracked job that failed.
    pub outcome: Option<PromiseOutcome>,
    /// How it ended before the manual retry that is under way.
    pub earlier_outcome: Option<PromiseOutcome>,
    /// Whether it is a batch that fails unless all its members succeed.
    pub is_strict: bool,
    /// Whether it was cancelled because a parent did not succeed.
    pub is_stopped: bool,
    /// Whether its body is kept for a retry after a prune: it was cancelled while another job needed it, or is a needed failure that was pruned before v063.
    pub is_kept: bool,
    /// Whether it is cancelled or unfinished, and somebody has asked to cancel this very job since its last retry.
    pub is_deliberate: bool,
    /// Whether its failure or cancellation has enqueued its hook. `None` for any other outcome, and if it ended before v064.
    pub has_run_hook: Option<bool>,
}

impl Node {
    /// A pending job or batch.
    #[must_use]
    pub const fn new(id: JobId, kind: PromiseKind) -> Self {
        Self {
            id,
            kind,
            outcome: None,
            earlier_outcome: None,
            is_strict: false,
            is_stopped: false,
            is_kept: false,
            is_deliberate: false,
            has_run_hook: None,
        }
    }

    /// Whether somebody has cancelled it, so that a retry revives it only if it is selected.
    pub(crate) const fn stays_cancelled(&self) -> bool {
        self.is_deliberate && matches!(self.outcome, Some(PromiseOutcome::Cancelled))
    }

    /// Whether it is a dependant that nothing but the outcome of a parent has cancelled.
    pub(crate) const fn is_only_stopped(&self) -> bool {
        self.is_stopped && !self.is_deliberate
    }
}

/// One job's or batch's need for another's outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Need {
    /// The dependant, the batch, or the job that waits or has spawned.
    pub owner: Node,
    /// The parent, the member, or the awaited or spawned job or batch.
    pub target: Node,
    /// Whether the owner cannot start or finish without the target.
    pub gates: bool,
    /// Set if the owner has spawned the target.
    pub child: Option<Bond>,
    /// `None` if the owner's handler has not waited for the target.
    pub wait: Option<Waited>,
    /// Set only for a child. `wait` is then [`Waited::Handled`].
    #[doc(hidden)]
    pub abandoned: Option<Abandoned>,
}

impl Need {
    /// See the fields.
    #[must_use]
    pub const fn new(owner: Node, target: Node, gates: bool) -> Self {
        Self { owner, target, gates, child: None, wait: None, abandoned: None }
    }
}

/// Whether the owner spawned the target, and its journal shows that it has continued without this very child. A retry by filter
/// skips such a child.
#[doc(hidden)]
#[must_use]
pub const fn is_abandoned(need: &Need) -> bool {
    need.abandoned.is_some()
}

/// Whether the owner spawned the target and may have continued without it: it has abandoned the child, or has since caught any
/// failure or decided any race. A downstream retry does not extend to such a child.
#[doc(hidden)]
#[must_use]
pub fn has_given_up(need: &Need) -> bool {
    need.child.is_some() && need.wait == Some(Waited::Handled)
}
