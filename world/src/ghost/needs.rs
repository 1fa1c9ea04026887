//! Which expired failures a repair needs. The rule is restated over whole tables, so that a bug in core's decision or in the
//! survey that feeds it is noticed.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::promise::{PromiseKind, PromiseOutcome};
use awa_core::rules::{Cutoff, Floor};
use awa_core::{Instant, JobId, JobState, Ring, Slot};

use super::is_inside;
use crate::World;
use crate::rows::{Done, Link};
use crate::table::View;

/// The expired failures of a slot, judged in the snapshot of its survey.
///
/// No step names the retention in the other ring, which is anything from the recorded floor upwards. A failure is in
/// neither set if its fate depends on that.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Needs {
    pub(super) must_stay: BTreeSet<JobId>,
    pub(super) must_go: BTreeSet<JobId>,
}

impl Needs {
    pub(super) fn of(
        world: &World,
        view: &View,
        slot: Slot,
        cutoff: Option<Cutoff>,
        floor: Floor,
        now: Instant,
    ) -> Self {
        let is_recent = |at| cutoff.is_some_and(|cutoff| at >= cutoff.0);
        let rows = || world.tables.done.seen(view).filter(|row| row.state == JobState::Failed);
        let expired = rows().filter(|row| row.at.slot == slot && !is_recent(row.finalized_at));
        let expired: BTreeSet<JobId> = expired.map(|row| row.job).collect();

        let failures = |matches: &dyn Fn(Ring, Instant) -> bool| -> BTreeSet<JobId> {
            let jobs =
                rows().filter(|row| matches(Ring::of_history(row.at.slot), row.finalized_at));
            let batches = world.tables.promises.seen(view);
            let batches = batches
                .filter(|row| row.batch_failed_at().is_some_and(|at| matches(Ring::Queue, at)));
            jobs.map(|row| row.job).chain(batches.map(|row| row.promise.job)).collect()
        };
        let pruned = Ring::of_history(slot);
        let surely_retained = failures(&|ring, at| {
            if ring == pruned { is_recent(at) } else { is_inside(floor, now, at) }
        });
        let perhaps_retained = failures(&|ring, at| is_recent(at) || ring != pruned);

        let graph = Graph::of(world, view, slot, &expired);
        Self {
            must_stay: &expired & &graph.needed(&surely_retained),
            must_go: &expired - &graph.needed(&perhaps_retained),
        }
    }
}

/// The registered jobs and batches, by their part in the rule.
#[derive(Default)]
struct Graph {
    /// Each owner with a target that it needs.
    needs: Vec<(JobId, JobId)>,
    repairable: BTreeSet<JobId>,
    /// Repairable, and failed or stopped by their parents.
    followers: BTreeSet<JobId>,
    /// Unfinished after a retry.
    retried: BTreeSet<JobId>,
    /// Unfinished, or cancelled in another slot.
    anchors: BTreeSet<JobId>,
}

impl Graph {
    fn of(world: &World, view: &View, slot: Slot, expired: &BTreeSet<JobId>) -> Self {
        let mut graph = Self::default();
        for link in world.tables.links.seen(view) {
            if let Link::Need { job, on, .. } = *link {
                graph.needs.push((job, on));
            }
        }
        let history = world.tables.done.seen(view).filter(|row| row.state != JobState::Completed);
        let history: BTreeMap<JobId, &Done> = history.map(|row| (row.job, row)).collect();
        for row in world.tables.promises.seen(view).filter(|row| row.promise.name.is_empty()) {
            let job = row.promise.job;
            let ended = history.get(&job);
            let has_failed =
                row.promise.outcome == Some(PromiseOutcome::Failed) || expired.contains(&job);
            let is_stopped = row.body.is_some();
            if ended.is_some()
                || is_stopped
                || row.kept_body.is_some()
                || row.is_strict && has_failed
            {
                graph.repairable.insert(job);
                if has_failed || is_stopped {
                    graph.followers.insert(job);
                }
            }
            let is_unfinished = row.promise.outcome.is_none() && !has_failed;
            if is_unfinished && row.earlier.is_some() {
                graph.retried.insert(job);
            }
            if is_unfinished && (row.promise.kind == PromiseKind::Job || row.is_strict)
                || ended.is_some_and(|it| it.state == JobState::Cancelled && it.at.slot != slot)
            {
                graph.anchors.insert(job);
            }
        }
        graph
    }

    /// What is needed if these failures are inside their retention.
    fn needed(&self, retained: &BTreeSet<JobId>) -> BTreeSet<JobId> {
        let upwards = Vec::from_iter(self.needs.iter().map(|&(owner, target)| (target, owner)));
        let revivable = closure(retained | &self.retried, &upwards, &self.followers);
        closure(&revivable | &self.anchors, &self.needs, &self.repairable)
    }
}

/// Follows `edges` from `jobs`, as long as they lead to jobs `within` a set.
fn closure(
    mut jobs: BTreeSet<JobId>,
    edges: &[(JobId, JobId)],
    within: &BTreeSet<JobId>,
) -> BTreeSet<JobId> {
    loop {
        let known = jobs.len();
        for (from, to) in edges {
            if jobs.contains(from) && within.contains(to) {
                jobs.insert(*to);
            }
        }
        if jobs.len() == known {
            return jobs;
        }
    }
}
