//! Shows operators what a job has recorded and what it waits for.

use awa_driver::core::JobId;
use awa_driver::core::promise::{BatchProgress, Handle, Promise};

use super::{Descendant, JobResult};

/// A job's promises and its neighbours in the dependency graph. See [`Client::workflow`](crate::Client::workflow).
///
/// It contains handles and signal tokens, so show it only to those who may use them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Workflow {
    /// The job's own outcome, if it is tracked, has used a step, or has set a result.
    pub own: Option<Promise>,
    /// Its steps, signals, waits and sleeps, by name. Each failure of a step that is replayed has an entry of its own, with
    /// the error as its value.
    pub steps: Vec<Promise>,
    /// What it is suspended for: one of its signals, another job or a batch.
    pub awaited: Option<Promise>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs and batches that it depends on; for a batch, its members.
    pub parents: Vec<Promise>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs that depend on it, after the batch that it is a member of.
    pub dependants: Vec<Promise>,
    /// The batch that it is, belongs to or waits for.
    pub batch: Option<(Handle, BatchProgress)>,
    /// The job that [spawned](crate::Attempt::spawn) it.
    pub spawner: Option<JobId>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs and batches that it has spawned. [`Client::tree`](crate::Client::tree) lists all.
    pub children: Vec<Descendant>,
}

impl Workflow {
    /// How many parents and dependants are listed.
    pub const NEIGHBOURS_MAX: usize = 100;

    /// The job's result or error.
    #[must_use]
    pub fn result(&self) -> Option<JobResult> {
        self.own.clone().map(JobResult::of)
    }
}
