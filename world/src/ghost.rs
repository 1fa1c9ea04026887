//! History variables: what the TLA+ properties need to know that the tables no longer tell.
//! No step reads them.

mod needs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use awa_core::rules::{Cutoff, Floor};
use awa_core::{Instant, JobId, JobState, ReceiptId, Reply, Ring, Segment, Slot, Step, Xid};

use super::World;
use super::json::printed;
use super::lock::SessionId;
use super::rows::{Body, Ready};
use super::table::View;
use needs::Needs;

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
    /// deferred jobs, restored jobs and kept completions.
    pub(super) standalone: BTreeSet<(JobId, Segment)>,
    /// The first commit that lowered the permanent count of failures: from what, and to what.
    pub(super) pruned_failed_fell: Option<(i64, i64)>,
    /// The first ready row that a commit removed without emptying its slot.
    pub(super) left_alone: Option<Ready>,
    /// The first expired failure that a prune carried although nothing needed it.
    pub(super) carried_without_need: Option<JobId>,
    /// Every receipt that was ever closed.
    pub(super) closed: BTreeSet<ReceiptId>,
}

/// A terminal row that a prune dropped.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Gone {
    pub(super) job: JobId,
    pub(super) is_failed: bool,
    pub(super) is_inside_floor: bool,
    /// Whether it is a failure that a repair needed.
    pub(super) was_needed: bool,
    /// Whether the prune surveyed needs. A leader before v063 didn't, and relied on kept bodies.
    pub(super) was_surveyed: bool,
    /// Whether the job came back from its kept body. The rollups still count this row.
    pub(super) is_restored: bool,
}

/// The history variables of an open transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct GhostTxn {
    /// The open segment and the true time when each ring was observed.
    observed: BTreeMap<Ring, (Segment, Instant)>,
    pub(super) prune: Option<PruneTxn>,
    deleted: Vec<JobId>,
    new_args: Vec<(JobId, String)>,
    restored: Vec<JobId>,
    moves_completed: bool,
    /// The cutoff with which a prune surveyed its slot.
    cutoff: Option<Cutoff>,
    needs: Option<Needs>,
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
    /// floor to hold prunes to, in the queue ring and among the dead letters; they may use a longer one.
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
            carried_without_need: None,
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
        let Some(floor) = self.ghost.as_ref().map(|ghost| ghost.floor) else { return };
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
            (Step::CarryFailures { from, to, .. } | Step::CarryWaiting { from, to }, _)
                if Ring::of_history(to.slot) == Ring::Queue =>
            {
                self.record_victim(&mut txn, Ring::Queue, *from).to = *to;
            }
            (Step::DiscardTerminal { .. } | Step::HideCompleted { .. }, Reply::Moved(jobs)) => {
                txn.deleted.extend(jobs.iter().map(|(job, _)| job));
            }
            (
                Step::RetryTerminal { args: Some(args), .. }
                | Step::RetryMixed { args: Some(args), .. },
                Reply::Moved(jobs),
            ) => {
                txn.new_args.extend(jobs.iter().map(|(job, _)| (*job, printed(args))));
            }
            (Step::RestoreDependants { .. }, Reply::Moved(jobs)) => {
                txn.restored.extend(jobs.iter().map(|(job, _)| job));
            }
            (Step::MoveCompleted { .. }, _) => txn.moves_completed = true,
            (Step::SurveyNeeds { slot, cutoff }, _) => {
                let now = txn.prune.map_or(self.now, |prune| prune.now);
                txn.needs = Some(Needs::of(self, &self.view(s), *slot, *cutoff, floor, now));
            }
            (Step::CarryNeeded { from, to, .. }, _) => {
                self.record_victim(&mut txn, Ring::of_history(*from), *from).to = *to;
            }
            (Step::SurveyTerminal { cutoff, .. }, _) => txn.cutoff = *cutoff,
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

    /// Records the transaction that is about to commit.
    pub(super) fn record_commit(&mut self, s: SessionId) {
        let Some(by) = self.own(s) else { return };
        let Some(mut ghost) = self.ghost.take() else { return };
        let txn = self.txn(s).ghost.take().unwrap_or_default();
        let before = self.committed();
        let after = View { own: Some(by), ..before.clone() };
        Arc::make_mut(&mut ghost).record(&Commit { world: self, txn: &txn, by, before, after });
        self.ghost = Some(ghost);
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

/// A transaction, with the committed rows before and after it.
struct Commit<'a> {
    world: &'a World,
    txn: &'a GhostTxn,
    by: Xid,
    before: View,
    after: View,
}

impl Ghost {
    fn record(&mut self, commit: &Commit<'_>) {
        let Commit { world, by, .. } = *commit;
        let tables = &world.tables;
        self.record_jobs(commit);
        self.closed.extend(tables.closures.inserted(by).map(|c| c.receipt));
        self.closed.extend(tables.closure_batches.inserted(by).flat_map(|c| &c.receipts));

        if tables.done.is_changed(by)
            || tables.compact.is_changed(by)
            || tables.hidden.is_changed(by)
        {
            let old = world.terminal_rows(&commit.before);
            let new = world.terminal_rows(&commit.after);
            match commit.txn.prune {
                Some(prune) => self.record_dropped(commit, prune, &old, &new),
                None => self.facts += new.len() as i64 - old.len() as i64,
            }
            self.record_standalone(commit);
        }

        let was = world.rolled_up(&commit.before).failed;
        let is = world.rolled_up(&commit.after).failed;
        if is < was {
            self.pruned_failed_fell.get_or_insert((was, is));
        }
        self.record_left_alone(commit);
    }

    fn record_jobs(&mut self, commit: &Commit<'_>) {
        let Commit { world, txn, by, .. } = *commit;
        let ready = world.tables.ready.inserted(by).map(|r| (r.job, &r.body));
        for (job, body) in ready.chain(world.tables.deferred.inserted(by).map(|d| (d.job, &d.body)))
        {
            self.jobs.entry(job).or_insert_with(|| Arc::clone(body));
        }
        for (job, args) in &txn.new_args {
            self.jobs.entry(*job).and_modify(|body| Arc::make_mut(body).args.clone_from(args));
        }
        self.deleted.extend(&txn.deleted);
        // A job that is restored without having been pruned ends up in two places.
        for job in &txn.restored {
            if let Some(row) = self.gone.iter_mut().rfind(|row| row.job == *job) {
                row.is_restored = true;
            }
        }
    }

    fn record_standalone(&mut self, commit: &Commit<'_>) {
        let Commit { world, txn, by, .. } = *commit;
        let deferred: BTreeSet<_> = world.tables.deferred.removed(by).map(|d| d.job).collect();
        let written = world.tables.done.inserted(by).filter(|row| match row.state {
            JobState::Cancelled => deferred.contains(&row.job) || txn.restored.contains(&row.job),
            JobState::Completed => txn.moves_completed,
            _ => false,
        });
        self.standalone.extend(written.map(|row| (row.job, row.at)));
    }

    fn record_left_alone(&mut self, commit: &Commit<'_>) {
        let ready = &commit.world.tables.ready;
        let mut left = ready.removed(commit.by).peekable();
        if left.peek().is_some() && self.left_alone.is_none() {
            let filled: BTreeSet<Slot> = ready.seen(&commit.after).map(|r| r.at.slot).collect();
            // A discard replaces a row with a blank one.
            let blanked = BTreeSet::from_iter(ready.inserted(commit.by).filter(|r| r.is_blank()));
            let is_gone = |r: &Ready| !blanked.contains(&r.blanked());
            self.left_alone = left.find(|r| filled.contains(&r.at.slot) && is_gone(r)).cloned();
        }
    }

    /// The model's `Dropped`. The floor's rule is restated here, so that a bug in core's is noticed.
    fn record_dropped(
        &mut self,
        commit: &Commit<'_>,
        prune: PruneTxn,
        before: &[Terminal],
        after: &[Terminal],
    ) {
        if !matches!(prune.ring, Ring::Queue | Ring::DeadLetter) {
            return;
        }
        let kept: BTreeSet<JobId> = after.iter().map(|row| row.job).collect();
        let needs = commit.txn.needs.as_ref();
        let needless = needs.and_then(|needs| needs.must_go.intersection(&kept).next());
        self.carried_without_need = self.carried_without_need.or(needless.copied());
        let rows = before.iter().filter(|row| row.at.slot == prune.victim);
        for row in rows.filter(|row| !kept.contains(&row.job)) {
            let is_failed = row.state == JobState::Failed;
            let is_young = is_inside(self.floor, prune.now, row.finalized_at)
                || commit.txn.cutoff.is_some_and(|cutoff| row.finalized_at >= cutoff.0);
            self.gone.push(Gone {
                job: row.job,
                is_failed,
                is_inside_floor: is_failed && is_young,
                was_needed: needs.is_some_and(|needs| needs.must_stay.contains(&row.job)),
                was_surveyed: needs.is_some(),
                is_restored: false,
            });
        }
    }
}

fn is_inside(floor: Floor, now: Instant, finalized_at: Instant) -> bool {
    !floor.span().is_zero() && now.since(finalized_at) <= floor.span()
}
