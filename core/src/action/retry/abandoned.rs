//! Finds the jobs that a workflow has continued without.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;

use crate::action::graph::Walk;
use crate::action::{IdSet, Reader};
use crate::ids::JobId;
use crate::workflow::graph::{Bond, is_abandoned};
use crate::workflow::promise::PromiseKind;

/// Returns those of the jobs that are abandoned children, or their members or attached descendants, each with its workflow.
pub async fn find_abandoned<R: Reader>(
    db: &mut R,
    jobs: &[JobId],
) -> Result<BTreeMap<JobId, JobId>, R::Error> {
    Ok(find_children(db, jobs).await?.1)
}

/// Returns those of the jobs that descend from a workflow, and those that are abandoned.
pub(super) async fn find_children<R: Reader>(
    db: &mut R,
    jobs: &[JobId],
) -> Result<(IdSet, BTreeMap<JobId, JobId>), R::Error> {
    let mut children = IdSet::default();
    let mut abandoned = BTreeMap::new();
    // The ancestors that the search has climbed to, each with the jobs below it. Spawning cannot form a cycle.
    let mut level = BTreeMap::from_iter(jobs.iter().map(|job| (*job, Vec::from([*job]))));
    while !level.is_empty() {
        let below = mem::take(&mut level);
        let mut walk = Walk::to_owners(below.keys().copied().collect());
        while let Some(needs) = walk.next(db).await? {
            for need in needs {
                let jobs = below.get(&need.target.id).into_iter().flatten().copied();
                if need.child.is_some() {
                    children.extend(jobs.clone());
                }
                if is_abandoned(&need) {
                    abandoned.extend(jobs.map(|job| (job, need.owner.id)));
                } else if need.child == Some(Bond::Attached)
                    || need.owner.kind == PromiseKind::Batch
                {
                    level.entry(need.owner.id).or_default().extend(jobs);
                }
            }
        }
    }
    Ok((children, abandoned))
}
