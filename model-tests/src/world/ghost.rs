//! History variables: what the TLA+ properties need to know that the tables no longer tell.
//! No step reads them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use awa_core::rules::Floor;
use awa_core::{Instant, JobId, JobState, ReceiptId, Reply, Ring, Segment, Slot, Step};

use super::World;
use super::json::printed;
use super::lock::SessionId;
use super::rows::{Body, Ready};
use super::table::View;

/// The history variables of committed transactions.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Ghost {
    /// The model's constant `Floor`.
    pub(super) floor: Floor,
    /// Every job that was enqueued, with the body that it was given.
    pub(super) jobs: BTreeMap<JobId, Arc<Body>>,
    /// Jobs that an operator deleted.
    pub(super) deleted: Vec<JobId>,
    /// The model's `facts`: terminal rows ever written, less those that were retried or deleted.
    pub(super) facts: i64,
    /// The model's `gone`: terminal rows that a prune dropped.
    pub(super) gone: Vec<Gone>,
    /// Where terminal rows that have no ready row by design were written: those of cancelled
    /// deferred jobs, and kept completions.
    pub(super) standalone: BTreeSet<(JobId, Segment)>,
    /// The first commit that lowered the permanent count of failures: from what, and to what.
    pub(super) pruned_failed_fell: Option<(i64, i64)>,
    /// The first ready row that a commit removed without emptying its slot.
    pub(super) left_alone: Option<Ready>,
    /// Every receipt that was ever closed.
    pub(super) closed: BTreeSet<ReceiptId>,
}

/// A terminal row that a prune dropped.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Gone {
    pub(super) job: JobId,
    pub(super) is_failed: bool,
    pub(super) is_inside_floor: bool,
}

/// The history variables of an open transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct GhostTxn {
    /// The open segment and the true time when each ring was observed.
    observed: BTreeMap<Ring, (Segment, Instant)>,
    pub(super) prune: Option<PruneTxn>,
    deleted: Vec<JobId>,
    new_args: Vec<(JobId, String)>,
    writes_standalone: bool,
}

/// The model's `tx`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct PruneTxn {
    pub(super) ring: Ring,
    pub(super) victim: Slot,
    pub(super) to: Segment,
    now: Instant,
}

/// A row of the model's `done`: retryable history, or a compact success that isn't hidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Terminal {
    pub(super) job: JobId,
    pub(super) at: Segment,
    pub(super) state: JobState,
    finalized_at: Instant,
}

impl World {
    /// Starts to record the history that [`World::check_property`] needs. `floor` is the retention
    /// floor to hold prunes to; they may use a longer one.
    ///
    /// # Panics
    /// A job was enqueued, or a transaction is open.
    pub fn record_history(&mut self, floor: Floor) {
        assert!(self.enqueued == 0 && self.sessions.is_empty(), "the history has already begun");
        self.ghost = Some(Arc::new(Ghost {
            floor,
            jobs: BTreeMap::new(),
            deleted: Vec::new(),
            facts: 0,
            gone: Vec::new(),
            standalone: BTreeSet::new(),
            pruned_failed_fell: None,
            left_alone: None,
            closed: BTreeSet::new(),
        }));
    }

    /// Whether [`World::record_history`] was called.
    #[must_use]
    pub const fn records_history(&self) -> bool {
        self.ghost.is_some()
    }

    /// Records a statement that succeeded.
    pub(super) fn record_step(&mut self, s: SessionId, step: &Step, reply: &Reply) {
        if !self.records_history() {
            return;
        }
        let mut txn = self.txn(s).ghost.take().unwrap_or_default();
        match (step, reply) {
            (_, Reply::RingObserved(view)) => {
                txn.observed.entry(view.ring).or_insert((view.current, self.now));
            }
            // Moving kept completions excludes writers too, but observes no ring.
            (Step::ExcludeWriters { slot, .. }, _) if !txn.observed.is_empty() => {
                self.record_victim(&mut txn, Ring::of_history(*slot), *slot);
            }
            (Step::Exclude { ring, slot, .. } | Step::Truncate { ring, slot }, _) => {
                self.record_victim(&mut txn, *ring, *slot);
            }
            (
                Step::CarryFailures { from, to, .. }
                | Step::CarryForward { from, to, .. }
                | Step::CarryWaiting { from, to },
                _,
            ) if Ring::of_history(to.slot) == Ring::Queue => {
                self.record_victim(&mut txn, Ring::Queue, *from).to = *to;
            }
            (Step::DiscardTerminal { .. } | Step::HideCompleted { .. }, Reply::Moved(jobs)) => {
                txn.deleted.extend(jobs.iter().map(|(job, _)| job));
            }
            (Step::RetryTerminal { args: Some(args), .. }, Reply::Moved(jobs)) => {
                txn.new_args.extend(jobs.iter().map(|(job, _)| (*job, printed(args))));
            }
            (Step::CancelDeferred { .. } | Step::MoveCompleted { .. }, _) => {
                txn.writes_standalone = true;
            }
            _ => {}
        }
        self.txn(s).ghost = Some(txn);
    }

    fn record_victim<'a>(
        &self,
        txn: &'a mut GhostTxn,
        ring: Ring,
        victim: Slot,
    ) -> &'a mut PruneTxn {
        let observed = txn.observed.get(&ring).copied();
        let (to, now) = observed.unwrap_or_else(|| (self.open(&self.committed(), ring), self.now));
        let prune = txn.prune.get_or_insert(PruneTxn { ring, victim, to, now });
        (prune.ring, prune.victim) = (ring, victim);
        prune
    }

    /// Records the commit that led here from `before`.
    pub(super) fn record_commit(&mut self, before: &Self, txn: &GhostTxn) {
        let Some(mut shared) = self.ghost.take() else { return };
        let ghost = Arc::make_mut(&mut shared);
        let (old_view, view) = (before.committed(), self.committed());
        let ready = self.tables.ready.seen(&view).map(|r| (r.job, &r.body));
        for (job, body) in ready.chain(self.tables.deferred.seen(&view).map(|d| (d.job, &d.body))) {
            ghost.jobs.entry(job).or_insert_with(|| Arc::clone(body));
        }
        for (job, args) in &txn.new_args {
            ghost.jobs.entry(*job).and_modify(|body| Arc::make_mut(body).args.clone_from(args));
        }
        ghost.deleted.extend(&txn.deleted);
        ghost.closed.extend(self.closed(&view));

        let (old, new) = (before.terminal_rows(&old_view), self.terminal_rows(&view));
        match txn.prune {
            Some(prune) => ghost.record_dropped(prune, &old, &new),
            None => ghost.facts += new.len() as i64 - old.len() as i64,
        }
        if txn.writes_standalone {
            let written = new.iter().filter(|row| !old.contains(row));
            ghost.standalone.extend(written.map(|row| (row.job, row.at)));
        }

        let (was, is) = (before.rolled_up(&old_view).failed, self.rolled_up(&view).failed);
        if is < was {
            ghost.pruned_failed_fell.get_or_insert((was, is));
        }
        let kept: BTreeSet<&Ready> = self.tables.ready.seen(&view).collect();
        let mut left = before.tables.ready.seen(&old_view).filter(|r| !kept.contains(r));
        if let Some(row) = left.find(|r| kept.iter().any(|x| x.at.slot == r.at.slot)) {
            ghost.left_alone.get_or_insert_with(|| row.clone());
        }
        self.ghost = Some(shared);
    }

    pub(super) fn terminal_rows(&self, view: &View) -> Vec<Terminal> {
        let hidden: BTreeSet<_> =
            self.tables.hidden.seen(view).map(|t| (t.at, t.lane, t.seq)).collect();
        let mut rows = Vec::new();
        for d in self.tables.done.seen(view) {
            let (job, at, state, finalized_at) = (d.job, d.at, d.state, d.finalized_at);
            rows.push(Terminal { job, at, state, finalized_at });
        }
        for c in self.tables.compact.seen(view) {
            let (at, state, finalized_at) = (c.at, JobState::Completed, c.finalized_at);
            let shown = c.jobs.iter().filter(|(t, _)| !hidden.contains(&(at, c.lane, t.seq)));
            rows.extend(shown.map(|(t, _)| Terminal { job: t.job, at, state, finalized_at }));
        }
        rows
    }

    pub(super) fn rolled_up(&self, view: &View) -> RolledUp {
        let rollups = || self.tables.rollups.seen(view);
        RolledUp {
            other: rollups().map(|r| r.other).sum(),
            failed: rollups().map(|r| r.failed).sum(),
        }
    }
}

/// The model's `rolled`: the permanent counts of all lanes.
#[derive(Clone, Copy, Debug)]
pub(super) struct RolledUp {
    pub(super) other: i64,
    pub(super) failed: i64,
}

impl Ghost {
    /// The model's `Dropped`. The floor's rule is restated here, so that a bug in core's is noticed.
    fn record_dropped(&mut self, prune: PruneTxn, before: &[Terminal], after: &[Terminal]) {
        if !matches!(prune.ring, Ring::Queue | Ring::DeadLetter) {
            return;
        }
        let floor = self.floor.span();
        let dropped = before.iter().filter(|row| row.at.slot == prune.victim);
        for row in dropped.filter(|row| after.iter().all(|kept| kept.job != row.job)) {
            let is_failed = row.state == JobState::Failed;
            let is_young = !floor.is_zero() && prune.now.since(row.finalized_at) <= floor;
            self.gone.push(Gone {
                job: row.job,
                is_failed,
                is_inside_floor: is_failed && is_young,
            });
        }
    }
}
