//! Released methods for named jobs, which `Client::jobs` supersedes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::ask::SurveyJobs;
use awa_driver::core::internal::Effect;
use awa_driver::core::internal::action::{self, RetryOptions, Tally, Tree, Verb};
use awa_driver::core::ops::{
    CancelOutcome, DeadLetterOutcome, FindDownstream, MoveOutcome, RescheduleOutcome,
    RetryFailedOutcome, Rewound,
};
use serde::Serialize;

use crate::client::Client;
use crate::jobs::execute::pauses_of;
use crate::jobs::scope::PAGE;
use crate::jobs::{ActionReport, Jobs, Outcomes, Reads, Selection};
use crate::workflow::Descendant;

impl Client {
    fn by_id(&self, jobs: &[JobId]) -> Jobs<'_> {
        self.jobs(Selection::ids(jobs.iter().copied()))
    }

    #[doc(hidden)]
    pub async fn retry_with<A: Serialize + ?Sized>(
        &self,
        job: JobId,
        args: &A,
    ) -> Result<RetryFailedOutcome, Error> {
        Ok(Outcomes::of(self.by_id(&[job]).retry().args(args)).await?.retry())
    }

    #[doc(hidden)]
    pub async fn retry_downstream(&self, jobs: &[JobId]) -> Result<RetryFailedOutcome, Error> {
        Ok(Outcomes::of(self.by_id(jobs).retry_downstream()).await?.retry())
    }

    #[doc(hidden)]
    pub async fn downstream(&self, jobs: &[JobId]) -> Result<Vec<JobId>, Error> {
        self.run_settled(FindDownstream::new(jobs.to_vec())).await
    }

    #[doc(hidden)]
    pub async fn dead_letter(&self, jobs: &[JobId]) -> Result<DeadLetterOutcome, Error> {
        Ok(Outcomes::of(self.by_id(jobs).dead_letter()).await?.dead_letter())
    }

    #[doc(hidden)]
    pub async fn cancel_tree(
        &self,
        root: JobId,
        grace: Duration,
    ) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
        let mut outcomes = Outcomes::of(self.by_id(&[root]).cancel_tree(grace)).await?.cancels();
        outcomes.entry(root).or_insert(CancelOutcome::NotFound);
        Ok(outcomes)
    }

    #[doc(hidden)]
    pub async fn reschedule(
        &self,
        job: JobId,
        run_at: Option<SystemTime>,
    ) -> Result<RescheduleOutcome, Error> {
        let row = self.run_settled(SurveyJobs { jobs: vec![job] }).await?.pop();
        let done = Outcomes::of(self.by_id(&[job]).reschedule(run_at)).await?;
        Ok(match (done.notes.first().map(|note| (note.effect, note.state())), row) {
            (Some((Effect::Changed, _)), Some(row)) => RescheduleOutcome::Rescheduled(row.lane),
            (Some((Effect::WrongState, Some(state))), _) => RescheduleOutcome::NotDeferred(state),
            (Some((Effect::NotFound, _)), _) => RescheduleOutcome::NotFound,
            _ => RescheduleOutcome::KeptMoving,
        })
    }

    #[doc(hidden)]
    pub async fn move_job(
        &self,
        job: JobId,
        queue: Option<&str>,
        priority: Option<i64>,
    ) -> Result<MoveOutcome, Error> {
        let done = Outcomes::of(self.by_id(&[job]).move_to(queue, priority)).await?;
        Ok(match done.notes.first().map(|note| (note.effect, note.state())) {
            Some((Effect::Changed | Effect::WrongState, None)) => MoveOutcome::Moved,
            Some((Effect::WrongState, Some(state))) => MoveOutcome::NotWaiting(state),
            Some((Effect::NotFound, _)) => MoveOutcome::NotFound,
            _ => MoveOutcome::KeptMoving,
        })
    }

    #[doc(hidden)]
    pub async fn review_retry(&self, done: &RetryFailedOutcome) -> Result<ActionReport, Error> {
        self.review(done, &[]).await
    }

    #[doc(hidden)]
    pub async fn preview_rewind(&self, plan: &Rewound) -> Result<ActionReport, Error> {
        Ok(ActionReport { is_plan: true, ..self.review(&plan.retry, &plan.abandoned).await? })
    }

    async fn review(
        &self,
        done: &RetryFailedOutcome,
        replaced: &[JobId],
    ) -> Result<ActionReport, Error> {
        let mut db = Reads::new(self);
        let mut tally = Tally::default();
        action::review(&mut db, done, replaced, &mut |note| tally.add_note(note)).await?;
        let mut queues = BTreeSet::new();
        for jobs in done.retried.chunks(PAGE) {
            let rows = self.run_settled(SurveyJobs { jobs: jobs.to_vec() }).await?;
            queues.extend(rows.into_iter().map(|row| row.queue));
        }
        let pauses = pauses_of(&db, &Vec::from_iter(queues)).await?;
        let selection = Selection::ids(done.retried.clone());
        Ok(ActionReport {
            pauses,
            ..ActionReport::new(Verb::Retry(RetryOptions::default()), selection, tally)
        })
    }
}

/// A job's unfinished descendants, from the top down. Superseded by [`Jobs::cancel_tree`].
#[doc(hidden)]
#[derive(Debug)]
pub struct TreeLevels {
    root: JobId,
    with_detached: bool,
    seen: BTreeSet<JobId>,
    by_depth: BTreeMap<usize, Vec<Descendant>>,
}

impl TreeLevels {
    /// # Errors
    /// Fails on a database error.
    pub async fn read(client: &Client, root: JobId, with_detached: bool) -> Result<Self, Error> {
        let mut levels =
            Self { root, with_detached, seen: BTreeSet::new(), by_depth: BTreeMap::new() };
        levels.refresh(client).await?;
        Ok(levels)
    }

    /// After the last level, this reads the tree again, because running jobs may have spawned more.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn next(&mut self, client: &Client) -> Result<Option<Vec<Descendant>>, Error> {
        if self.by_depth.is_empty() {
            self.refresh(client).await?;
        }
        Ok(self.by_depth.pop_first().map(|(_, level)| level))
    }

    async fn refresh(&mut self, client: &Client) -> Result<(), Error> {
        let tree = if self.with_detached { Tree::WithDetached } else { Tree::Attached };
        for node in client.descendants(self.root, tree).await? {
            if node.outcome.is_none() && self.seen.insert(node.id) {
                self.by_depth.entry(node.depth).or_default().push(node);
            }
        }
        Ok(())
    }
}
