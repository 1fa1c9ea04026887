//! H90: simulates a paused queue beside a busy one, and checks the bound on storage.

use awa_core::limits::WAITING_CARRIED_MAX;
use awa_core::{JobId, LaneId, LaneSeq, WaitingJobs};

use super::*;

const ARGS_BYTES: i64 = 40;
const WAITING_BYTES: i64 = 200;
const FINISHED_BYTES: i64 = 350;
const NOMINAL_BYTES: i64 = 16 * (512 << 20);

struct Sim {
    policy: RingPolicy,
    observed: RingObservation,
    waiting: [i64; 16],
    rotations: u64,
    copied: i64,
    /// The slot from which a slow queue claims, so that each move from it aborts.
    head: Option<Segment>,
    wasted: i64,
}

impl Sim {
    fn new() -> Self {
        let (policy, observed) = (queue_policy(), ring(16));
        Self { policy, observed, waiting: [0; 16], rotations: 0, copied: 0, head: None, wasted: 0 }
    }

    /// Runs for some minutes at these rates per minute, and checks the bound after each.
    fn run(&mut self, minutes: i64, (paused, busy): (i64, i64)) {
        for minute in 1..=minutes {
            self.observed.view.now = self.observed.view.now.after(Span::from_secs(60));
            self.append(paused, busy);
            self.tend();
            let stored: i64 = self.observed.loads.iter().map(|load| load.bytes).sum();
            let bound = NOMINAL_BYTES + 3 * self.waiting.iter().sum::<i64>() * WAITING_BYTES;
            assert!(stored <= bound, "{paused}, {busy}: {stored} of {bound} after {minute} min");
        }
    }

    /// Leaves dead rows that the server's statistics miss.
    fn abort(&mut self, segment: Segment) {
        let bytes = self.waiting[segment.slot.0 as usize] * WAITING_BYTES;
        self.observed.loads[self.observed.view.current.slot.0 as usize].bytes += bytes;
        self.wasted += bytes;
        self.policy.handle_aborted_move(segment);
        self.policy.handle_blocked(segment, BlockedReason::Active, self.observed.view.now);
    }

    fn append(&mut self, waiting: i64, finished: i64) {
        let open = self.observed.view.current.slot.0 as usize;
        let load = &mut self.observed.loads[open];
        load.bytes += waiting * WAITING_BYTES + finished * FINISHED_BYTES;
        load.droppable_hint += finished;
        load.has_droppable = true;
        self.waiting[open] += waiting;
    }

    fn prune(&mut self, segment: Segment) {
        let slot = segment.slot.0 as usize;
        let jobs = std::mem::take(&mut self.waiting[slot]);
        self.observed.view.slots[slot].state = SlotState::Pruned;
        self.observed.loads[slot] = ring(16).loads[slot];
        self.append(jobs, 0);
        self.copied += jobs;
        self.policy.handle_pruned(segment);
    }

    fn try_prune(&mut self, segment: Segment) {
        let (all, now) = (self.waiting[segment.slot.0 as usize], self.observed.view.now);
        let found = |jobs| WaitingJobs {
            jobs,
            bytes: jobs * ARGS_BYTES,
            oldest: JobId(1),
            position: LaneSeq(1),
            lane: LaneId(1),
            queue: None,
            since: now,
        };
        let sample = found(all.min(WAITING_CARRIED_MAX + 1));
        self.policy.handle_blocked(segment, BlockedReason::Waiting(sample), now);
        if self.policy.wants_backlog(segment, now) {
            self.policy.handle_backlog(segment, &found(all), now);
        }
    }

    fn tend(&mut self) {
        for _ in 0..40 {
            match self.policy.decide(&self.observed).unwrap() {
                RingAction::Nothing { .. } | RingAction::Full { .. } => return,
                RingAction::Prune { slots, .. } => {
                    slots.into_iter().for_each(|slot| self.try_prune(slot));
                }
                RingAction::PruneWithWaiting { slot } if self.head == Some(slot) => {
                    self.abort(slot)
                }
                RingAction::PruneWithWaiting { slot } => self.prune(slot),
                RingAction::Rotate => {
                    let (now, sealed) = (self.observed.view.now, self.observed.view.current.slot);
                    let next = self.observed.view.next_pruned().unwrap().slot;
                    seal(&mut self.observed, sealed.0 as usize, now);
                    open(&mut self.observed, next.0 as usize, now);
                    self.rotations += 1;
                }
            }
        }
        panic!("the policy spins");
    }
}

/// The rates are per minute. Every slot has waiting jobs, so only moves can turn the ring.
#[test]
fn storage_stays_within_the_nominal_size_and_three_times_the_backlog() {
    for (paused, busy) in [
        (10, 1),
        (10, 600),
        (600, 60),
        (600, 60_000),
        (6_000, 6_000),
        (6_000, 600_000),
        (60_000, 60_000),
    ] {
        let (mut sim, minutes) = (Sim::new(), 7 * 24 * 60);
        sim.run(minutes, (paused, busy));
        assert_eq!(sim.waiting.iter().sum::<i64>(), minutes * paused);
        assert!(sim.rotations > 20, "{paused}, {busy}: {} rotations", sim.rotations);
        // Copies are paid for by new jobs, apart from 64 MiB per rotation by age.
        let written = minutes * (paused * WAITING_BYTES + busy * FINISHED_BYTES);
        let allowed = 2 * written + minutes / 120 * (64 << 20);
        assert!(sim.copied * WAITING_BYTES <= allowed, "{paused}, {busy}: {} copies", sim.copied);
    }
}

/// Fills the ring with waiting jobs, of which each slot has about `mib`.
fn loaded(mib: i64) -> Sim {
    let mut sim = Sim::new();
    let (paused, busy) = ((mib << 20) / WAITING_BYTES, ((520 - mib).max(0) << 20) / FINISHED_BYTES);
    sim.run(14, (paused, busy));
    sim
}

#[test]
fn the_bound_holds_after_a_bulk_load() {
    for mib in [50, 300, 520, 2_000] {
        loaded(mib).run(2 * 24 * 60, (0, 120_000));
    }
}

/// H74: aborted moves neither stop the others nor waste much.
#[test]
fn a_slot_whose_moves_all_abort_does_not_stop_the_ring() {
    for mib in [1, 50, 200] {
        let (mut sim, minutes, busy) = (loaded(mib), 2 * 24 * 60, 120_000);
        sim.head = Some(sim.observed.view.sealed_oldest_first()[0].segment());
        sim.run(minutes, (0, busy));
        let (wasted, written) = (sim.wasted, minutes * busy * FINISHED_BYTES);
        assert!(wasted > 0 && wasted <= written / 3, "{mib} MiB: {wasted} of {written}");
    }
}
