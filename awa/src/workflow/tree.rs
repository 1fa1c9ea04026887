//! Lists the jobs and batches that a job has spawned.

use std::collections::{BTreeMap, BTreeSet};

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::ask::ReadNeeds;
use awa_driver::core::graph::{Bond, Need};
use awa_driver::core::promise::{PromiseKind, PromiseOutcome};

use crate::client::Client;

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

pub(super) fn descendant(Need { owner, target, child, .. }: &Need) -> Option<Descendant> {
    (child.is_some() || owner.kind == PromiseKind::Batch).then_some(Descendant {
        id: target.id,
        is_batch: target.kind == PromiseKind::Batch,
        parent: owner.id,
        depth: 1,
        is_detached: *child == Some(Bond::Detached),
        outcome: target.outcome,
    })
}

impl Client {
    /// Lists all that a job has [spawned](crate::Attempt::spawn), or the members of a batch, each followed by its own
    /// descendants. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn tree(&self, root: JobId) -> Result<Vec<Descendant>, Error> {
        self.descendants(root, true).await
    }

    pub(super) async fn descendants(
        &self,
        root: JobId,
        with_detached: bool,
    ) -> Result<Vec<Descendant>, Error> {
        let (mut jobs, mut seen) = (vec![root], BTreeSet::from([root]));
        let mut children = BTreeMap::<JobId, Vec<Descendant>>::new();
        while !jobs.is_empty() {
            let needs =
                self.run_settled(ReadNeeds { jobs, on_them: false, limit: i64::MAX }).await?;
            jobs = Vec::new();
            // The holder of a unique key can be the child of several jobs.
            let found = needs
                .iter()
                .filter_map(descendant)
                .filter(|child| with_detached || !child.is_detached);
            for child in found.filter(|child| seen.insert(child.id)) {
                jobs.push(child.id);
                children.entry(child.parent).or_default().push(child);
            }
        }
        let mut below = |job, depth| {
            let all = children.remove(&job).unwrap_or_default();
            all.into_iter().rev().map(move |child| Descendant { depth, ..child })
        };
        let (mut tree, mut next) = (Vec::new(), Vec::from_iter(below(root, 1)));
        while let Some(child) = next.pop() {
            tree.push(child);
            next.extend(below(child.id, child.depth + 1));
        }
        Ok(tree)
    }
}
