//! Walks down from jobs to their children, and from batches to their members.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::action::graph::Walk;
use crate::action::survey::read_rows;
use crate::action::{IdSet, Reader, Tree};
use crate::ids::JobId;
use crate::state::JobState;
use crate::workflow::graph::{Bond, Need, Node};
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// A descendant.
#[derive(Clone, Copy, Debug)]
pub struct Branch {
    /// The job or batch.
    pub node: Node,
    /// The job that spawned it, or its batch.
    pub parent: Node,
    /// Where the walk began.
    pub root: JobId,
    /// 1 for the root's own children.
    pub depth: usize,
    /// Whether it outlives its parent's cancellation.
    pub is_detached: bool,
    /// Whether a cancellation of the root, or an earlier one, is passed down to it.
    is_reached: bool,
}

/// How much of a tree to read.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    tree: Tree,
    /// A level ends with the page that reaches this many descendants.
    width: usize,
}

impl Extent {
    /// All of it.
    #[must_use]
    pub const fn whole(tree: Tree) -> Self {
        Self { tree, width: usize::MAX }
    }
}

/// Visits the descendants of the roots, level by level. Where trees overlap, a job can be visited again.
pub async fn walk_tree<R: Reader>(
    db: &mut R,
    roots: &IdSet,
    extent: Extent,
    visit: &mut (dyn FnMut(&Branch) + Send),
) -> Result<(), R::Error> {
    // The holder of a unique key can be the detached child of several jobs, even of its own descendants.
    let mut detached = IdSet::default();
    let mut walk = Walk::to_targets(roots.clone());
    // For each job of the last level: its root, and whether a cancellation reaches its children.
    let mut above = BTreeMap::new();
    for depth in 1.. {
        let mut level = BTreeMap::new();
        while level.len() < extent.width
            && let Some(mut needs) = walk.next(db).await?
        {
            needs.retain(|need| match need.child {
                Some(Bond::Attached) => true,
                Some(Bond::Detached) => {
                    extent.tree == Tree::WithDetached && detached.insert(need.target.id)
                }
                None => need.owner.kind == PromiseKind::Batch,
            });
            if depth == 1 {
                above = describe_roots(db, &needs).await?;
            }
            for Need { owner: parent, target: node, child, .. } in needs {
                let (root, is_reached) = above[&parent.id];
                let is_detached = child == Some(Bond::Detached);
                visit(&Branch { node, parent, root, depth, is_detached, is_reached });
                let is_open = node.kind == PromiseKind::Batch || node.outcome.is_none();
                let is_cancelled = node.outcome == Some(PromiseOutcome::Cancelled);
                level.insert(node.id, (root, is_cancelled || is_reached && is_open));
            }
        }
        if level.is_empty() {
            break;
        }
        walk = Walk::to_targets(level.keys().copied().collect());
        above = level;
    }
    Ok(())
}

/// A root may be untracked, so only its row shows whether it has completed or failed.
async fn describe_roots<R: Reader>(
    db: &mut R,
    needs: &[Need],
) -> Result<BTreeMap<JobId, (JobId, bool)>, R::Error> {
    let roots = Vec::from_iter(needs.iter().map(|need| need.owner.id));
    let rows = read_rows(db, roots.clone()).await?;
    let passes_down = |root| {
        rows.get(&root)
            .is_some_and(|row| !matches!(row.state, JobState::Completed | JobState::Failed))
    };
    Ok(roots.into_iter().map(|root| (root, (root, passes_down(root)))).collect())
}

/// Passes each root and unfinished attached descendant that the root's cancellation does not reach, because it is not passed down
/// through a job that has completed or failed. Reads about `width` descendants of each level.
pub async fn left_running<R: Reader>(
    db: &mut R,
    roots: &IdSet,
    width: usize,
    visit: &mut (dyn FnMut(JobId, JobId) + Send),
) -> Result<(), R::Error> {
    walk_tree(db, roots, Extent { tree: Tree::Attached, width }, &mut |branch| {
        let node = branch.node;
        if node.kind == PromiseKind::Job && node.outcome.is_none() && !branch.is_reached {
            visit(branch.root, node.id);
        }
    })
    .await
}
