//! Shows operators what a job has recorded and what it waits for.

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::ask::{CountMembers, ReadAwaited, ReadDependants, ReadJournal, ReadParents};
use awa_driver::core::promise::{BatchProgress, Handle, Promise, PromiseKind};

use super::JobResult;
use super::relations::first_batch;
use crate::client::Client;

/// A job's promises and its neighbours in the dependency graph. See [`Client::workflow`].
///
/// It contains handles and signal tokens, so show it only to those who may use them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Workflow {
    /// The job's own outcome, if it is tracked, has used a step, or has set a result.
    pub own: Option<Promise>,
    /// Its steps, signals, waits and sleeps, by name.
    pub steps: Vec<Promise>,
    /// What it is suspended for: one of its signals, another job or a batch.
    pub awaited: Option<Promise>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs and batches that it depends on; for a batch, its members.
    pub parents: Vec<Promise>,
    /// The first [`Workflow::NEIGHBOURS_MAX`] jobs that depend on it, after the batch that it is a member of.
    pub dependants: Vec<Promise>,
    /// The batch that it is, belongs to or waits for.
    pub batch: Option<(Handle, BatchProgress)>,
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

impl Client {
    /// Reads the promises of a job, or of the batch with this id. All fields are empty for a plain
    /// job. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn workflow(&self, job: JobId) -> Result<Workflow, Error> {
        let (_, mut steps) = self.run_settled(ReadJournal { job, name: None }).await?;
        if steps.is_empty() {
            return Ok(Workflow::default());
        }
        let own =
            steps.iter().position(|promise| promise.name.is_empty()).map(|at| steps.remove(at));
        let limit = Workflow::NEIGHBOURS_MAX as i64;
        let reads =
            (ReadAwaited { job }, ReadParents { job, limit }, ReadDependants { job, limit });
        let ((_, mut awaited), (_, parents), (_, dependants)) = self.run_settled(reads).await?;
        let itself =
            own.iter().find(|own| own.kind == PromiseKind::Batch).and_then(|own| own.handle);
        let related =
            || [&dependants, &awaited, &parents].into_iter().find_map(|all| first_batch(all));
        let batch = match itself.or_else(related) {
            Some(batch) => Some((batch, self.run_settled(CountMembers { batch }).await?)),
            None => None,
        };
        Ok(Workflow { own, steps, awaited: awaited.pop(), parents, dependants, batch })
    }
}
