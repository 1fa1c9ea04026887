//! Decides which expired failures a repair still needs, so that a prune carries them.
//!
//! A workflow can fail a month after its child did, and repairing it then retries both. A need always starts at a job that is
//! stored for a reason of its own, so expired failures never keep each other.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::ids::JobId;
use crate::ring::{Ring, Slot};
use crate::time::Instant;
use crate::workflow::graph::Node;
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// An expired failure of the pruned slot, or a job or batch that is connected to one through others that did not succeed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Related {
    /// Its registration.
    pub node: Node,
    /// Where its failure or cancellation is recorded.
    pub ending: EndRecord,
    /// The jobs and batches that need it, ascending. Empty if it has never ended.
    pub owners: Vec<JobId>,
}

/// The record of how a [`Related`] job or batch ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EndRecord {
    /// It is unfinished, pruned or discarded, or a cancelled batch.
    None,
    /// It is a failure of the pruned slot that is past the floor.
    Expired {
        /// Its number of rows there.
        rows: i64,
    },
    /// It is any other failed or cancelled job.
    Stored {
        /// The slot of its row.
        slot: Slot,
        /// When it ended.
        at: Instant,
    },
    /// It is a strict batch that has failed. It has no row, and gets the retention of the queue ring.
    FailedBatch {
        /// When it failed.
        at: Instant,
    },
}

/// What a prune does with the expired failures that have relatives.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Verdict {
    /// The failures to carry.
    pub(super) needed: Vec<JobId>,
    /// Their number of rows.
    pub(super) rows: i64,
}

impl Related {
    /// The registration of an untracked job doesn't record a failure until the sweep has noticed it.
    const fn outcome(&self) -> Option<PromiseOutcome> {
        match self.ending {
            EndRecord::Expired { .. } => Some(PromiseOutcome::Failed),
            EndRecord::None | EndRecord::Stored { .. } | EndRecord::FailedBatch { .. } => {
                self.node.outcome
            }
        }
    }

    fn has_failed(&self) -> bool {
        self.outcome() == Some(PromiseOutcome::Failed)
    }

    const fn is_being_retried(&self) -> bool {
        self.outcome().is_none() && self.node.earlier_outcome.is_some()
    }

    /// Whether a retry can bring it back.
    fn is_repairable(&self) -> bool {
        self.ending != EndRecord::None || self.node.is_stopped || self.node.is_kept
    }

    /// Whether it is retried along with a job that it needs. A deliberate cancellation is not.
    fn follows_retries(&self) -> bool {
        self.node.is_stopped || self.has_failed() && self.is_repairable()
    }

    /// Whether it is unfinished and can fail for its targets, or is a cancellation that outlasts the prune of `pruned`.
    fn may_be_repaired_later(&self, pruned: Slot) -> bool {
        match (self.outcome(), self.ending) {
            (None, _) => self.node.kind == PromiseKind::Job || self.node.is_strict,
            (Some(PromiseOutcome::Cancelled), EndRecord::Stored { slot, .. }) => slot != pruned,
            (Some(_), _) => false,
        }
    }
}

/// Judges the expired failures of the slot `pruned`. `is_retained` says whether a failure in a ring is inside its retention.
pub(super) fn decide(
    related: &[Related],
    pruned: Slot,
    is_retained: impl Fn(Ring, Instant) -> bool,
) -> Verdict {
    let ids = |matches: &dyn Fn(&Related) -> bool| -> BTreeSet<JobId> {
        related.iter().filter(|job| matches(job)).map(|job| job.node.id).collect()
    };
    let needs = || {
        let targets = related.iter().filter(|job| job.is_repairable() || job.is_being_retried());
        targets.flat_map(|job| job.owners.iter().map(|owner| (*owner, job.node.id)))
    };

    // A retry of a recent failure revives the jobs that it stopped. That can take several transactions, so a job that was
    // retried counts until it ends again.
    let recent = ids(&|job| match job.ending {
        EndRecord::Stored { slot, at } => {
            job.has_failed() && is_retained(Ring::of_history(slot), at)
        }
        EndRecord::FailedBatch { at } => is_retained(Ring::Queue, at),
        EndRecord::None => job.is_being_retried(),
        EndRecord::Expired { .. } => false,
    });
    let followers = ids(&Related::follows_retries);
    let stopped = needs().filter(|(owner, _)| followers.contains(owner));
    let mut repaired = reachable(recent, stopped.map(|(owner, target)| (target, owner)));

    // A job can only be repaired together with the jobs that it needs.
    repaired.append(&mut ids(&|job| job.may_be_repaired_later(pruned)));
    let needed = reachable(repaired, needs());

    let mut verdict = Verdict::default();
    for Related { node, ending, .. } in related {
        let EndRecord::Expired { rows } = ending else { continue };
        if needed.contains(&node.id) {
            verdict.needed.push(node.id);
            verdict.rows += rows;
        }
    }
    verdict
}

/// Extends `jobs` by everything that `edges` lead to from them.
fn reachable(
    mut jobs: BTreeSet<JobId>,
    edges: impl Iterator<Item = (JobId, JobId)>,
) -> BTreeSet<JobId> {
    let mut next: BTreeMap<JobId, Vec<JobId>> = BTreeMap::new();
    edges.for_each(|(from, to)| next.entry(from).or_default().push(to));
    let mut pending = Vec::from_iter(jobs.iter().copied());
    while let Some(job) = pending.pop() {
        pending.extend(next.remove(&job).into_iter().flatten().filter(|to| jobs.insert(*to)));
    }
    jobs
}
