//! The expired failures that other jobs need.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::ops::{EndRecord, Related};
use awa_core::promise::PromiseOutcome;
use awa_core::rules::Cutoff;
use awa_core::{Instant, JobId, JobState, Reply, Segment, Slot};

use crate::job::hydrate;
use crate::lock::{Rel, SessionId};
use crate::rows::{Done as DoneRow, Link, PromiseRow};
use crate::table::View;
use crate::{Done, Mutation, World};

impl PromiseRow {
    /// When it failed, if it is a strict batch.
    pub(crate) fn batch_failed_at(&self) -> Option<Instant> {
        self.settled_at
            .filter(|_| self.is_strict && self.promise.outcome == Some(PromiseOutcome::Failed))
    }
}

impl World {
    fn is_expired_failure(&self, d: &DoneRow, cutoff: Option<Cutoff>) -> bool {
        d.state == JobState::Failed && !self.is_carried(d, cutoff)
    }

    /// The jobs and batches that need `of`, and those that it needs.
    fn neighbours(&self, view: &View, of: JobId) -> [BTreeSet<JobId>; 2] {
        let (mut owners, mut targets) = (BTreeSet::new(), BTreeSet::new());
        for link in self.tables.links.seen(view) {
            if let Link::Need { job, on, .. } = *link
                && self.mutation != Mutation::NeedsIgnored
            {
                owners.extend((on == of).then_some(job));
                targets.extend((job == of).then_some(on));
            }
        }
        [owners, targets]
    }

    fn ending(&self, view: &View, job: JobId) -> EndRecord {
        if let Some(at) = self.promise(view, job, "").and_then(|row| row.batch_failed_at()) {
            return EndRecord::FailedBatch { at };
        }
        let rows = self.tables.done.seen(view);
        let rows = rows.filter(|d| d.job == job && d.state != JobState::Completed);
        let stored = |d: &DoneRow| EndRecord::Stored { slot: d.at.slot, at: d.finalized_at };
        rows.max_by_key(|d| d.finalized_at).map_or(EndRecord::None, stored)
    }

    pub(crate) fn survey_needs(
        &mut self,
        s: SessionId,
        slot: Slot,
        cutoff: Option<Cutoff>,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Done])?;
        let view = self.view(s);
        let (bodies, mut expired) = (self.bodies(&view), BTreeMap::new());
        for d in self.tables.done.seen(&view).filter(|d| d.at.slot == slot) {
            if self.is_expired_failure(d, cutoff)
                && self.neighbours(&view, d.job).iter().any(|of| !of.is_empty())
                && hydrate(&bodies, d).is_some()
            {
                *expired.entry(d.job).or_default() += 1;
            }
        }
        let (mut pending, mut found) = (Vec::from_iter(expired.keys().copied()), BTreeMap::new());
        while let Some(job) = pending.pop() {
            let Some(mut node) = self.node(&view, job) else { continue };
            if found.contains_key(&job) || node.outcome == Some(PromiseOutcome::Completed) {
                continue;
            }
            let (ending, [mut owners, targets]) = match (expired.get(&job), node.outcome) {
                (Some(&rows), _) => (EndRecord::Expired { rows }, self.neighbours(&view, job)),
                (None, Some(_)) => (self.ending(&view, job), self.neighbours(&view, job)),
                (None, None) => (EndRecord::None, Default::default()),
            };
            pending.extend(owners.iter().chain(&targets));
            if node.earlier_outcome.is_some() {
                [owners, _] = self.neighbours(&view, job);
            }
            if self.mutation == Mutation::NeedsNeverEnd {
                node.outcome = None;
            }
            found.insert(job, Related { node, ending, owners: Vec::from_iter(owners) });
        }
        Ok(Reply::NeedsSurveyed(found.into_values().collect()))
    }

    pub(crate) fn carry_needed(
        &mut self,
        s: SessionId,
        (from, cutoff): (Slot, Option<Cutoff>),
        to: Segment,
        jobs: &[JobId],
    ) -> Done<Reply> {
        self.carry(s, from, &[to], &|world, d| {
            (world.is_expired_failure(d, cutoff) && jobs.contains(&d.job)).then_some(to)
        })
    }
}
