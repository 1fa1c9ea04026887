//! Lists the jobs and batches that a job has spawned.

use std::collections::BTreeMap;

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::action::{Extent, IdSet, Tree, find_abandoned, left_running, walk_tree};
use awa_driver::core::promise::{PromiseKind, PromiseOutcome};

use crate::client::Client;
use crate::jobs::Reads;

/// A child, a member of a batch, or one of their descendants. See [`Client::tree`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Descendant {
    /// The job or batch.
    pub id: JobId,
    /// Whether it is a batch.
    pub is_batch: bool,
    /// The job that spawned it, or its batch.
    pub parent: JobId,
    /// 1 for the root's own children.
    pub depth: usize,
    /// Whether it outlives its parent's cancellation.
    pub is_detached: bool,
    /// `None` while it is pending, also during a manual retry.
    pub outcome: Option<PromiseOutcome>,
}

impl Client {
    /// Lists all that a job has [spawned](crate::Attempt::spawn), or the members of a batch, each followed by its own
    /// descendants. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn tree(&self, root: JobId) -> Result<Vec<Descendant>, Error> {
        let roots = IdSet::from_iter([root]);
        let mut seen = roots.clone();
        let mut children = BTreeMap::<JobId, Vec<Descendant>>::new();
        let extent = Extent::whole(Tree::WithDetached);
        walk_tree(&mut Reads::new(self), &roots, extent, &mut |branch| {
            if seen.insert(branch.node.id) {
                children.entry(branch.parent.id).or_default().push(Descendant {
                    id: branch.node.id,
                    is_batch: branch.node.kind == PromiseKind::Batch,
                    parent: branch.parent.id,
                    depth: branch.depth,
                    is_detached: branch.is_detached,
                    outcome: branch.node.outcome,
                });
            }
        })
        .await?;
        let mut below = |job| children.remove(&job).unwrap_or_default().into_iter().rev();
        let mut tree = Vec::new();
        let mut next = Vec::from_iter(below(root));
        while let Some(child) = next.pop() {
            tree.push(child);
            next.extend(below(child.id));
        }
        Ok(tree)
    }

    /// For each of these jobs that has any, the unfinished attached descendants that [`Client::cancel`] leaves running: a
    /// cancellation is not passed down through a job that has completed or failed. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn left_running(&self, jobs: &[JobId]) -> Result<BTreeMap<JobId, Vec<JobId>>, Error> {
        self.left_among(jobs, usize::MAX).await
    }

    /// Returns those of these jobs that a workflow has abandoned, each with that workflow. A child is abandoned if it was
    /// replaced, its failure was caught, its wait timed out or it lost a race. Its members and attached descendants are too.
    /// This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn abandoned(&self, jobs: &[JobId]) -> Result<BTreeMap<JobId, JobId>, Error> {
        find_abandoned(&mut Reads::new(self), jobs).await
    }

    /// Reads about `width` descendants of each level.
    pub(super) async fn left_among(
        &self,
        jobs: &[JobId],
        width: usize,
    ) -> Result<BTreeMap<JobId, Vec<JobId>>, Error> {
        let mut db = Reads::new(self);
        db.page_size = db.page_size.min(width);
        let mut left = BTreeMap::<_, Vec<_>>::new();
        let roots = jobs.iter().copied().collect();
        left_running(&mut db, &roots, width, &mut |root, job| {
            left.entry(root).or_default().push(job)
        })
        .await?;
        Ok(left)
    }
}
