//! Predicts what the graph of needs will show once a job has forgotten part of its journal.
//!
//! This follows `sqlgen/sql/leaf/page_of_needs.sql`, which a retry still consults under its locks.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::action::IdSet;
use crate::ids::JobId;
use crate::time::Instant;
use crate::workflow::graph::{Abandoned, Bond, Need, Waited};
use crate::workflow::promise::PromiseOutcome::{Cancelled, Completed, Failed, TimedOut};
use crate::workflow::promise::{Handle, Promise, PromiseKind};

/// What is left of a journal.
pub(crate) struct Remains {
    pub(super) entries: Vec<Promise>,
    /// The job or batch of each wait, by name.
    targets: BTreeMap<String, JobId>,
    /// When each handle was first stored.
    spawns: BTreeMap<JobId, Option<Instant>>,
    /// The handles of forgotten steps.
    lost: IdSet,
    last_step: Option<Instant>,
    /// The time of the last stored failure or decided race.
    last_caught: Option<Instant>,
}

/// The job or batch whose handle a step holds.
pub(super) fn held_by(entry: &Promise) -> Option<JobId> {
    let handle = entry.value.as_ref()?.trim_matches('"').parse::<Handle>().ok()?;
    (entry.kind == PromiseKind::Step && handle.kind() != PromiseKind::Signal).then_some(handle.id())
}

const fn has_seen_failure(entry: &Promise) -> bool {
    matches!((entry.kind, entry.outcome), (PromiseKind::Wait, Some(Failed | Cancelled)))
}

fn is_before(first: Option<Instant>, second: Option<Instant>) -> bool {
    first.is_some() && first < second
}

impl Remains {
    pub(super) fn new(
        entries: Vec<Promise>,
        gone: &[Promise],
        targets: BTreeMap<String, JobId>,
    ) -> Self {
        let mut spawns = BTreeMap::new();
        for (child, at) in entries.iter().filter_map(|it| Some((held_by(it)?, it.settled_at))) {
            let first = spawns.entry(child).or_insert(at);
            *first = at.min(*first);
        }
        let last = |is_wanted: fn(&&Promise) -> bool| {
            entries.iter().filter(is_wanted).filter_map(|entry| entry.settled_at).max()
        };
        let last_step = last(|entry| entry.kind == PromiseKind::Step);
        let last_caught = last(|entry| entry.name.contains('\t'));
        let lost = gone.iter().filter_map(held_by).collect();
        Self { entries, targets, spawns, lost, last_step, last_caught }
    }

    pub(super) fn target_of(&self, wait: &Promise) -> Option<JobId> {
        self.targets.get(&wait.name).copied()
    }

    /// The failures that the job still replays.
    pub(super) fn failures(&self) -> impl Iterator<Item = &Promise> {
        self.entries.iter().filter(|entry| entry.failed_step().is_some() || self.is_caught(entry))
    }

    fn is_caught(&self, wait: &Promise) -> bool {
        has_seen_failure(wait) && is_before(wait.settled_at, self.last_step)
    }

    /// What becomes of one of the job's needs, other than a dependency.
    pub(super) fn foresee(&self, need: Need) -> Need {
        let target = need.target.id;
        let waits = self.entries.iter().filter(|entry| self.target_of(entry) == Some(target));
        let waits = Vec::from_iter(waits);
        let has = |outcome| waits.iter().any(|wait| wait.outcome == outcome);
        let is_caught = waits.iter().any(|wait| self.is_caught(wait));
        let has_failed = waits.iter().copied().any(has_seen_failure);
        let spawned_at = need.child.and_then(|_| *self.spawns.get(&target)?);
        let is_replaced = spawned_at.is_none() && self.lost.contains(target);

        let abandoned = need.child.and_then(|_| {
            if has_failed || has(Some(Completed)) {
                is_caught.then_some(Abandoned::Caught)
            } else if has(None) {
                self.has_dropped_waits(&waits, spawned_at).then_some(Abandoned::Dropped)
            } else if spawned_at.is_none() {
                Some(Abandoned::Replaced)
            } else if has(Some(TimedOut)) {
                Some(Abandoned::TimedOut)
            } else {
                self.has_dropped_child(target).then_some(Abandoned::Dropped)
            }
        });
        let wait = if abandoned.is_some() || is_caught {
            Some(Waited::Handled)
        } else if has_failed {
            Some(Waited::Failed)
        } else if is_before(spawned_at, self.last_caught) {
            Some(Waited::Handled)
        } else if has(Some(Completed)) || has(None) {
            Some(Waited::Begun)
        } else {
            has(Some(TimedOut)).then_some(Waited::Handled)
        };
        let child = need.child.map(|bond| if is_replaced { Bond::Detached } else { bond });
        Need { child, wait, abandoned, ..need }
    }

    /// A marker's value is a JSON object with the name and the target of each wait that was dropped.
    fn markers(&self) -> impl Iterator<Item = &Promise> {
        self.entries.iter().filter(|entry| entry.kind == PromiseKind::Step && entry.is_marker())
    }

    fn has_dropped_waits(&self, waits: &[&Promise], spawned_at: Option<Instant>) -> bool {
        let is_listed = |wait: &&Promise| {
            let key = format!("\"{}\":", wait.name.replace('\\', r"\\").replace('"', r#"\""#));
            self.markers().filter_map(|it| it.value.as_ref()).any(|list| list.contains(&key))
        };
        // A marker without a value, as stored before v063, may mean any wait.
        self.markers().any(|it| it.value.is_none() && is_before(spawned_at, it.settled_at))
            || waits.iter().filter(|wait| wait.outcome.is_none()).all(is_listed)
    }

    fn has_dropped_child(&self, child: JobId) -> bool {
        let lists = self.markers().filter_map(|marker| marker.value.as_ref());
        let members = lists.flat_map(|list| list.split([',', '}']));
        members
            .filter_map(|it| it.rsplit_once("\":"))
            .any(|(_, id)| id.trim().parse() == Ok(child.0))
    }
}
