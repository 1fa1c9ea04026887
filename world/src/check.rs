//! Invariants of committed rows; and inserts of rows that no step can write, for tests of how the
//! engine handles them.

use std::collections::{BTreeMap, BTreeSet};

use awa_core::limits::ATTEMPTS_MAX;
use awa_core::{
    Attempt, Bucket, JobId, JobState, LaneId, LaneSeq, Location, QueueCounts, QueueName, Receipt,
    ReceiptId, Ring, Segment, Slot, SlotState, Window,
};

use super::World;
use super::job::ready_of;
use super::rows::{Delta, Done as DoneRow, Lease, Progress, Ready};
use super::table::{SETTLED, View};
use crate::Broken;
use crate::workflow::repair::is_failure;

/// The names of the invariants.
pub mod invariant {
    crate::names! {
        /// A narrow or compact terminal fact has its ready row beside it (`R026-02`, `R026-20`).
        TERMINAL_HAS_RETAINED_READY_BODY = "TerminalHasRetainedReadyBody";
        /// A job is in one place at most.
        NO_JOB_TWICE = "NoJobTwice";
        /// Trusted counters and pending deltas equal a scan (`R026-26`), row by row.
        COUNTS_EXACT = "CountsExact";
        /// A receipt closes once (law 9).
        CLOSED_ONCE = "ClosedOnce";
        /// A ring has one open slot, the cursor's.
        ONE_OPEN_SLOT = "OneOpenSlot";
        /// A pruned slot holds what stale producers put there and what followed, nothing else (law 6).
        PRUNED_IS_EMPTY_OF_LIVE = "PrunedIsEmptyOfLive";
        /// The enqueued jobs equal those that are live, in the history, pruned or deleted, less those that were restored (H36).
        CONSERVATION = "Conservation";
        /// Nothing at or below a window's low bound or outside its only segment can be claimed (see
        /// [`super::World::check_window`]), nor anything up to where evidence says that all is spent.
        NOTHING_PASSED_OVER = "NothingPassedOver";
        /// A lease belongs to an open attempt, which has no other (`R026-28`).
        LEASE_HAS_OPEN_RECEIPT = "LeaseHasOpenReceipt";
        /// The registration of a job that waits or runs has no failure or cancellation.
        LIVE_JOB_IS_PENDING = "LiveJobIsPending";
    }
}

fn holds(holds: bool, name: &'static str, detail: impl FnOnce() -> String) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken { name, detail: detail() }) }
}

impl World {
    /// Checks all invariants of committed rows. For windows see [`World::check_window`].
    ///
    /// # Errors
    /// The first that doesn't hold.
    pub fn check_invariants(&self) -> Result<(), Broken> {
        let view = self.committed();
        self.check_spent(&view)?;
        self.check_bodies(&view)?;
        self.check_closures(&view)?;
        if let Some(detail) = self.stray_lease(&view) {
            return Err(Broken { name: invariant::LEASE_HAS_OPEN_RECEIPT, detail });
        }
        self.check_places(&view)?;
        self.check_counts(&view)?;
        for ring in Ring::ALL {
            self.check_ring(&view, ring)?;
        }
        Ok(())
    }

    /// Checks that no job of the lane was passed over by a claimer with this window that has
    /// committed every claim.
    ///
    /// # Errors
    /// The first job that was passed over.
    pub fn check_window(&self, lane: LaneId, window: &Window) -> Result<(), Broken> {
        let view = self.committed();
        let low = window.low(&view.snapshot);
        let spent = self.covered(&view, lane);
        let only = window.only().filter(|open| *open == self.opening());
        let elsewhere = |slot: Slot| only.is_some_and(|open| open.segment.slot != slot);
        let rows = self.tables.ready.seen(&view).filter(|r| r.lane == lane);
        let mut rows = rows.filter(|r| r.seq <= low || elsewhere(r.at.slot));
        let Some(passed) = rows.find(|r| !spent.has(r.seq.0)) else { return Ok(()) };
        let (seq, at) = (passed.seq, passed.at);
        let detail =
            format!("{lane} {seq} in {at} is unclaimed, the window is {window}, its bound {low}");
        Err(Broken { name: invariant::NOTHING_PASSED_OVER, detail })
    }

    fn check_spent(&self, view: &View) -> Result<(), Broken> {
        let mut bounds: BTreeMap<LaneId, LaneSeq> = BTreeMap::new();
        for e in self.tables.evidence.seen(view) {
            let bound = bounds.entry(e.lane).or_insert(e.spent_to);
            *bound = e.spent_to.max(*bound);
        }
        for (lane, bound) in bounds {
            let spent = self.covered(view, lane);
            let mut rows =
                self.tables.ready.seen(view).filter(|r| r.lane == lane && r.seq <= bound);
            let passed = rows.find(|r| !spent.has(r.seq.0)).map(|r| r.seq);
            holds(passed.is_none(), invariant::NOTHING_PASSED_OVER, || {
                format!(
                    "{lane} {passed:?} is unclaimed, evidence says that all up to {bound} is spent"
                )
            })?;
        }
        Ok(())
    }

    pub(super) fn check_bodies(&self, view: &View) -> Result<(), Broken> {
        let bodies = self.bodies(view);
        let narrow = self.tables.done.seen(view).filter(|d| d.body.is_none());
        let compact = self.tables.compact.seen(view);
        let facts = narrow.map(|d| (d.at, d.lane, d.seq));
        let facts =
            facts.chain(compact.flat_map(|c| c.jobs.iter().map(|(t, _)| (c.at, c.lane, t.seq))));
        for (at, lane, seq) in facts {
            let body = ready_of(&bodies, at, lane, seq);
            holds(body.is_some(), invariant::TERMINAL_HAS_RETAINED_READY_BODY, || {
                format!("{lane} {seq} in {at} has no ready row")
            })?;
        }
        Ok(())
    }

    fn check_places(&self, view: &View) -> Result<(), Broken> {
        let mut at: BTreeMap<JobId, Location> = BTreeMap::new();
        for place in self.places(view) {
            let other = at.insert(place.job, place.at);
            holds(other.is_none(), invariant::NO_JOB_TWICE, || {
                format!("job {} is at {other:?} and at {:?}", place.job, place.at)
            })?;
            let outcome = self.promise(view, place.job, "").and_then(|row| row.promise.outcome);
            let is_sound = place.state.is_terminal() || !is_failure(outcome);
            holds(is_sound, invariant::LIVE_JOB_IS_PENDING, || {
                format!("job {} is {}, but its outcome is {outcome:?}", place.job, place.state)
            })?;
        }
        let pruned: i64 = self.tables.rollups.seen(view).map(|r| r.other + r.failed).sum();
        let Self { enqueued, deleted, .. } = *self;
        let stored = at.len() as i64;
        let restored = self.restored();
        holds(enqueued == stored + pruned + deleted - restored, invariant::CONSERVATION, || {
            format!(
                "{enqueued} enqueued, but {stored} stored, {pruned} pruned, {deleted} deleted and {restored} restored"
            )
        })
    }

    pub(super) fn check_counters(&self, view: &View) -> Result<(), Broken> {
        if !self.trusts(view) {
            return Ok(());
        }
        let (mut told, scanned) = (self.told_counters(view), self.scan_counters(view));
        told.retain(|_, n| *n != 0);
        holds(told == scanned, invariant::COUNTS_EXACT, || {
            format!("told {told:?}, scanned {scanned:?}")
        })
    }

    fn check_counts(&self, view: &View) -> Result<(), Broken> {
        if !self.trusts(view) {
            return Ok(());
        }
        self.check_counters(view)?;
        let queues: Vec<QueueName> =
            self.tables.queues.seen(view).map(|q| q.queue.clone()).collect();
        for queue in queues {
            let [told, scanned] = [true, false].map(|trusted| self.counts(view, &queue, trusted));
            holds(told == scanned, invariant::COUNTS_EXACT, || {
                format!("{queue}: told {told:?}, scanned {scanned:?}")
            })?;
        }
        Ok(())
    }

    pub(super) fn check_closures(&self, view: &View) -> Result<(), Broken> {
        let mut closed: BTreeSet<ReceiptId> = BTreeSet::new();
        let batches = self.tables.closure_batches.seen(view).flat_map(|c| c.receipts.clone());
        for receipt in batches.chain(self.tables.closures.seen(view).map(|c| c.receipt)) {
            let once = closed.insert(receipt);
            holds(once, invariant::CLOSED_ONCE, || format!("{receipt} is closed twice"))?;
        }
        Ok(())
    }

    pub(super) fn check_open_slot(&self, view: &View, ring: Ring) -> Result<(), Broken> {
        let slots = self.tables.slots.seen(view).filter(|r| r.ring == ring);
        let open = slots.filter(|r| r.state == SlotState::Open);
        let open: Vec<_> =
            open.map(|r| Segment { slot: r.slot, generation: r.generation }).collect();
        holds(open == [self.open(view, ring)], invariant::ONE_OPEN_SLOT, || {
            format!("{ring}: open {open:?}, the cursor is at {:?}", self.open(view, ring))
        })
    }

    fn check_ring(&self, view: &View, ring: Ring) -> Result<(), Broken> {
        self.check_open_slot(view, ring)?;
        self.check_pruned_slots(view, ring)
    }

    pub(super) fn check_pruned_slots(&self, view: &View, ring: Ring) -> Result<(), Broken> {
        let slots = self.tables.slots.seen(view).filter(|r| r.ring == ring);
        for r in slots.filter(|r| r.state == SlotState::Pruned) {
            let stray = self.stray(view, ring, r.slot);
            holds(stray.is_none(), invariant::PRUNED_IS_EMPTY_OF_LIVE, || {
                format!("{} of the {ring} ring is pruned but holds {stray:?}", r.slot)
            })?;
        }
        Ok(())
    }

    /// Finds a row in a slot that came there neither from a stale producer nor after one.
    fn stray(&self, view: &View, ring: Ring, slot: Slot) -> Option<String> {
        let t = &self.tables;
        let rows: BTreeSet<(LaneId, LaneSeq)> =
            t.ready.seen(view).filter(|r| r.at.slot == slot).map(|r| (r.lane, r.seq)).collect();
        let done = t.done.seen(view).filter(|d| d.at.slot == slot);
        let done = done.filter(|d| !rows.contains(&(d.lane, d.seq))).map(|d| format!("{d:?}"));
        let compact = t.compact.seen(view).filter(|c| c.at.slot == slot);
        let compact = compact
            .filter(|c| c.jobs.iter().any(|(t, _)| !rows.contains(&(c.lane, t.seq))))
            .map(|c| format!("{c:?}"));
        let evidence = t.evidence.seen(view).filter(|e| e.at.slot == slot);
        let evidence = evidence
            .filter(|e| !rows.iter().any(|(lane, seq)| *lane == e.lane && e.ranges.has(seq.0)))
            .map(|e| format!("{e:?}"));
        let leases = t.leases.seen(view).filter(|l| l.at.slot == slot).map(|l| format!("{l:?}"));
        let claims = t.claims.seen(view).filter(|c| c.slot == slot).map(|c| format!("{c:?}"));
        match ring {
            Ring::Queue => done.chain(compact).chain(evidence).next(),
            Ring::Lease => leases.into_iter().next(),
            Ring::Claim => claims.into_iter().next(),
            // A flush that had looked up the slot before it was sealed may write there at any time.
            Ring::DeadLetter => None,
        }
    }

    /// The exact counts of a queue by a scan of what is committed; `None` if it isn't declared.
    #[must_use]
    pub fn scanned_counts(&self, queue: &QueueName) -> Option<QueueCounts> {
        self.counts(&self.committed(), queue, false)
    }

    /// The state of each job that is kept, as committed.
    #[must_use]
    pub fn states(&self) -> BTreeMap<JobId, JobState> {
        self.places(&self.committed()).into_iter().map(|place| (place.job, place.state)).collect()
    }

    /// Those of the `wanted` jobs that are committed and have their body. Takes no locks.
    #[must_use]
    pub fn job_rows(&self, wanted: impl Fn(JobId) -> bool) -> Vec<awa_core::JobRow> {
        self.places_of(&self.committed(), &wanted)
            .into_iter()
            .filter_map(|place| place.row)
            .collect()
    }

    /// Jobs ever enqueued, and jobs that an operator deleted, committed.
    #[must_use]
    pub const fn tally(&self) -> (i64, i64) {
        (self.enqueued, self.deleted)
    }

    /// Inserts a materialised lease of an open attempt, and its progress.
    pub fn plant_lease(&mut self, at: Segment, receipt: &Receipt, state: JobState) {
        let view = self.committed();
        let claim = self.tables.claims.seen(&view).find(|c| c.batch == receipt.batch).cloned();
        let Some(claim) = claim else { return };
        let (job, run_lease) = (receipt.job, receipt.run_lease);
        self.tables.progress.insert(SETTLED, Progress { job, run_lease });
        let lease = Lease {
            at,
            claim_slot: receipt.claim_slot,
            job,
            run_lease,
            receipt: receipt.id(),
            ready: claim.ready,
            lane: claim.lane,
            seq: claim.jobs[usize::from(receipt.index.get()) - 1].seq,
            state,
            deadline_at: None,
        };
        self.tables.leases.insert(SETTLED, lease);
    }

    /// Inserts a narrow failure that no attempt left, with its delta: an orphan (H30), or one that
    /// occupies the key that a carry needs (H31).
    pub fn plant_failure(&mut self, at: Segment, lane: LaneId, seq: LaneSeq, job: JobId) {
        let ends = (JobState::Failed, self.now);
        let kind = "planted".to_owned();
        let row = DoneRow { attempt: Attempt(1), kind, ..DoneRow::new((at, lane, seq), ends, job) };
        self.delta(SETTLED, &row, 1);
        self.tables.done.insert(SETTLED, row);
    }

    /// Changes the job's ready row as if all attempts that can be counted were made (H87).
    pub fn use_up_attempts(&mut self, job: JobId) {
        let view = self.committed();
        for row in self.tables.ready.take(&view, SETTLED, |r| r.job == job) {
            self.tables.ready.insert(SETTLED, Ready { attempt: Attempt(ATTEMPTS_MAX), ..row });
        }
    }

    /// Inserts a pending delta that counts `by` failures that don't exist (H75).
    pub fn miscount_failures(&mut self, at: Segment, lane: LaneId, by: i64) {
        let (bucket, state) = (Bucket(0), JobState::Failed);
        self.tables.deltas.insert(SETTLED, Delta { at, lane, bucket, state, delta: by });
    }
}
