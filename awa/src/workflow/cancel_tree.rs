//! Cancels a job with all its descendants, and finds those that a plain cancellation misses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::ReadNeeds;
use awa_driver::core::ops::CancelOutcome;
use awa_driver::core::promise::PromiseOutcome;
use awa_driver::core::{JobId, JobState, limits};

use super::Descendant;
use super::tree::descendant;
use crate::client::Client;

impl Client {
    /// Cancels a job and all its unfinished descendants that are not [detached](crate::workflow::Spawn::detached), also those
    /// below a job that has finished. Returns the outcome for the root and for each of them, as [`Client::cancel`] does.
    ///
    /// # Errors
    /// Fails on a database error. Some jobs may already have been cancelled; call it again for the rest.
    pub async fn cancel_tree(
        &self,
        root: JobId,
        grace: Duration,
    ) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
        let mut levels = TreeLevels::read(self, root, false).await?;
        let mut outcomes = self.cancel(&[root], grace).await?;
        while let Some(level) = levels.next(self).await? {
            let jobs =
                Vec::from_iter(level.iter().filter(|node| !node.is_batch).map(|node| node.id));
            for (job, outcome) in self.cancel(&jobs, grace).await? {
                // The leader has been quicker to pass the cancellation down.
                let is_passed_down = outcome == CancelOutcome::AlreadyEnded(JobState::Cancelled);
                outcomes
                    .insert(job, if is_passed_down { CancelOutcome::Cancelled } else { outcome });
            }
        }
        Ok(outcomes)
    }

    /// For each of these jobs that has any, the unfinished attached descendants that [`Client::cancel`] leaves running: a
    /// cancellation is not passed down through a job that has completed or failed. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn left_running(&self, jobs: &[JobId]) -> Result<BTreeMap<JobId, Vec<JobId>>, Error> {
        self.left_among(jobs, i64::MAX).await
    }

    /// Reads at most `limit` descendants of each level.
    pub(super) async fn left_among(
        &self,
        jobs: &[JobId],
        limit: i64,
    ) -> Result<BTreeMap<JobId, Vec<JobId>>, Error> {
        let mut left = BTreeMap::<_, Vec<_>>::new();
        for page in jobs.chunks(limits::MOVE_ROWS_MAX as usize) {
            let mut children = self.attached_children(page.to_vec(), limit).await?;
            if children.is_empty() {
                continue;
            }
            let parents = BTreeSet::from_iter(children.iter().map(|child| child.parent));
            let stored = self.describe(parents.clone()).await?;
            let passes_down = |root| {
                stored
                    .get(&root)
                    .is_some_and(|job| !matches!(job.state, JobState::Completed | JobState::Failed))
            };
            // For each job of a level: its root, and whether a cancellation reaches its children.
            let mut above = BTreeMap::from_iter(
                parents.into_iter().map(|root| (root, (root, passes_down(root)))),
            );
            while !children.is_empty() {
                let mut level = BTreeMap::new();
                for Descendant { id, is_batch, parent, outcome, .. } in children {
                    let (root, is_reached) = above[&parent];
                    if outcome.is_none() && !is_batch && !is_reached {
                        left.entry(root).or_default().push(id);
                    }
                    let is_cancelled = outcome == Some(PromiseOutcome::Cancelled);
                    level.insert(
                        id,
                        (root, is_cancelled || is_reached && (is_batch || outcome.is_none())),
                    );
                }
                children = self.attached_children(level.keys().copied().collect(), limit).await?;
                above = level;
            }
        }
        Ok(left)
    }

    async fn attached_children(
        &self,
        jobs: Vec<JobId>,
        limit: i64,
    ) -> Result<Vec<Descendant>, Error> {
        let needs = self.run_settled(ReadNeeds { jobs, on_them: false, limit }).await?;
        Ok(needs.iter().filter_map(descendant).filter(|child| !child.is_detached).collect())
    }
}

/// A job's unfinished descendants, from the top down, so that no handler reacts to the cancellation of its child. Intended for
/// `awa-page`.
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
        for node in client.descendants(self.root, self.with_detached).await? {
            if node.outcome.is_none() && self.seen.insert(node.id) {
                self.by_depth.entry(node.depth).or_default().push(node);
            }
        }
        Ok(())
    }
}
