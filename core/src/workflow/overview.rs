//! What operators read about batches and workflows: lists of them, and the jobs that hold one up.

use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::JobId;
use crate::state::JobState;
use crate::time::Instant;
use crate::words::words;
use crate::workflow::promise::Promise;

words! {
    /// How far a batch or a workflow has got. Lists have this order.
    #[non_exhaustive]
    pub enum WorkflowState {
        /// A job that failed and can be retried, or a batch that failed or finished with a failed member.
        Failed = "failed",
        /// It has no outcome yet.
        Unfinished = "unfinished",
        /// It has any other outcome.
        Finished = "finished",
    }
}

words! {
    /// What one job or batch is to another.
    #[non_exhaustive]
    pub enum Relation {
        /// The other depends on it, or has it as a member.
        Parent = "parent",
        /// It depends on the other, or is its batch.
        Dependant = "dependant",
        /// It has spawned the other.
        Spawner = "spawner",
        /// The other has spawned it.
        Child = "child",
    }
}

/// A job or batch that is directly related to another.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Relative {
    /// What it is to the other.
    pub relation: Relation,
    /// Its registration, without its result.
    pub promise: Promise,
    /// Whether the child of the two outlives its spawner's cancellation.
    pub is_detached: bool,
}

impl Relative {
    /// See the fields.
    #[must_use]
    pub const fn new(relation: Relation, promise: Promise, is_detached: bool) -> Self {
        Self { relation, promise, is_detached }
    }
}

/// The reply to [`Step::FindWorkflows`](crate::Step::FindWorkflows).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct FoundWorkflows {
    /// Their registrations, without results, highest id first.
    pub found: Vec<Promise>,
    /// The lowest id in the range that was searched; `None` if the range was empty.
    pub reached: Option<JobId>,
}

/// What a stored job is, without its args.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct JobSummary {
    /// Its id.
    pub id: JobId,
    /// Its kind.
    pub kind: String,
    /// Its state.
    pub state: JobState,
    /// When it was enqueued.
    pub created_at: Instant,
}

impl JobSummary {
    /// See the fields.
    #[must_use]
    pub const fn new(id: JobId, kind: String, state: JobState, created_at: Instant) -> Self {
        Self { id, kind, state, created_at }
    }
}
