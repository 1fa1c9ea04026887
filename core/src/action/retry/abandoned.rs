//! Finds the jobs that a workflow has continued without.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

use crate::action::graph::{Walk, is_attached};
use crate::action::{IdSet, Reader};
use crate::ids::JobId;
use crate::workflow::graph::{has_given_up, is_abandoned};
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// Returns those of the jobs that are abandoned children, or their members or attached descendants, each with its workflow.
pub async fn find_abandoned<R: Reader>(
    db: &mut R,
    jobs: &[JobId],
) -> Result<BTreeMap<JobId, JobId>, R::Error> {
    Ok(find_children(db, jobs).await?.abandoned)
}

/// Jobs that descend from workflows.
#[derive(Default)]
pub(super) struct Children {
    pub(super) all: IdSet,
    /// The batches among the jobs and their ancestors.
    pub(super) batches: IdSet,
    /// Each with its workflow.
    pub(super) abandoned: BTreeMap<JobId, JobId>,
    /// Those whose workflows have caught any failure since spawning them, and may have compensated.
    pub(super) doubtful: BTreeMap<JobId, JobId>,
}

pub(super) async fn find_children<R: Reader>(
    db: &mut R,
    jobs: &[JobId],
) -> Result<Children, R::Error> {
    let mut children = Children::default();
    // The ancestors that the search has climbed to, each with the jobs below it. Spawning cannot form a cycle.
    let mut level = BTreeMap::from_iter(jobs.iter().map(|job| (*job, Vec::from([*job]))));
    while !level.is_empty() {
        let below = mem::take(&mut level);
        let mut walk = Walk::to_owners(below.keys().copied().collect());
        while let Some(needs) = walk.next(db).await? {
            for need in needs {
                let jobs = below.get(&need.target.id).into_iter().flatten().copied();
                if need.target.kind == PromiseKind::Batch {
                    children.batches.insert(need.target.id);
                }
                if need.child.is_some() {
                    children.all.extend(jobs.clone());
                }
                if has_given_up(&need) && need.target.outcome != Some(PromiseOutcome::Completed) {
                    children.doubtful.extend(jobs.clone().map(|job| (job, need.owner.id)));
                }
                if is_abandoned(&need) {
                    children.abandoned.extend(jobs.map(|job| (job, need.owner.id)));
                } else if is_attached(&need) {
                    level.entry(need.owner.id).or_default().extend(jobs);
                }
            }
        }
    }
    Ok(children)
}
