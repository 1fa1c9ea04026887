//! The property test of prune plans, and mutants that show what it catches.

use awa_core::ops::{NoPlan, Prune, PruneRun, SlotFacts};
use awa_core::rules::Cutoff;
use awa_core::{Gate, Segment, Step};
use proptest::prelude::*;
use proptest::sample::select;

use super::check::Planned;
use super::*;
use crate::random_tests::try_run;

/// Jobs of all kinds of queues, with ages that cluster around the floor.
fn jobs() -> impl Strategy<Value = Jobs> {
    use JobState::{Available, Cancelled, Completed, Failed};
    let state = select(&[Failed, Failed, Completed, Cancelled, Available][..]);
    (1..700_i64, state, 0..4_u64, 0..2_u64, 1..4_i64).prop_map(|(count, state, s, us, lane)| Jobs {
        count,
        state,
        age: Span::from_us(s * 1_000_000 + us),
        lane: LaneId(lane),
        needed: None,
    })
}

/// Slots anywhere in any ring.
fn slots() -> BoxedStrategy<SealedSlot> {
    let ring = prop_oneof![Just(Ring::Queue), select(&Ring::ALL[..])];
    let place = (ring, 2..17_i32, 0..16_i32, 0..16_i32);
    (0..3_u64, any::<bool>(), place, proptest::collection::vec(jobs(), 0..8), 0..8_u8)
        .prop_map(|(floor, is_floor_stored, (ring, size, oldest, sealed), mut jobs, damage)| {
            for (id, jobs) in (1..).zip(&mut jobs).filter(|(_, jobs)| jobs.count % 4 == 0) {
                (jobs.count, jobs.needed) = (1, Some(JobId(id)));
            }
            let mut slot = SealedSlot {
                ring: ring_view(ring, size, oldest % size, 1 + sealed % (size - 1)),
                slot: Slot(ring.first_slot().0 + oldest % size),
                is_floor_stored,
                ..SealedSlot::new(Floor::new(Span::from_secs(floor)))
            };
            match ring {
                Ring::Queue => (slot.jobs, slot.lacks_bodies) = (jobs, damage == 7),
                Ring::DeadLetter => {
                    let finished = jobs.into_iter().filter(|jobs| jobs.is_finished());
                    slot.jobs = finished.map(|jobs| Jobs { lane: PLAIN, ..jobs }).collect();
                }
                Ring::Claim => slot.receipts = (0..jobs.len() as i64).map(ReceiptId).collect(),
                Ring::Lease => {}
            }
            slot
        })
        .boxed()
}

fn facts(slot: &SealedSlot) -> SlotFacts {
    let held = slot.receipts.first().map(|first| (Gate::OpenClaims(slot.slot), first.0));
    SlotFacts {
        held: held.into_iter().collect(),
        receipts: slot.receipts.clone(),
        ..slot.contents().into()
    }
}

fn decide(slot: &SealedSlot) -> Result<PrunePlan, NoPlan> {
    let prune = Prune::oldest(slot.ring.ring, slot.floor).with_backlog().with_receipts();
    let prune = if slot.is_floor_stored { prune.with_stored_retention() } else { prune };
    PruneRun::new(prune).decide(slot.ring(), &facts(slot))
}

/// R032-02, R032-05, R032-06: a slot has a correct plan, unless it is damaged or holds dead letters inside the floor.
#[test]
fn plans_keep_the_invariants() {
    let checked = try_run(8_000, None, &slots(), |slot| {
        let cannot_carry = slot.lacks_bodies || slot.ring.ring == Ring::DeadLetter;
        let must_stay = cannot_carry && slot.survey().carried > 0;
        match decide(&slot) {
            Ok(plan) if !must_stay => slot.check(&plan).map_err(|found| found.to_string()),
            Err(NoPlan::Skip(_)) if must_stay => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    checked.unwrap_or_else(|failure| panic!("{failure}"));
}

#[test]
fn a_plain_prune_leaves_a_slot_whose_jobs_it_may_not_move() {
    let checked = try_run(1_000, None, &slots(), |slot| {
        let (prune, survey) = (Prune::oldest(slot.ring.ring, slot.floor), slot.survey());
        match PrunePlan::decide(&prune, slot.ring(), &survey, slot.waiting().as_ref()) {
            Ok(plan) if survey.kept > 0 || slot.waiting().is_some() => Err(plan.to_string()),
            _ => Ok(()),
        }
    });
    checked.unwrap_or_else(|failure| panic!("{failure}"));
}

fn omit(plan: &mut Planned, name: &str) {
    plan.steps.retain(|step| step.name() != name);
}

fn swap(plan: &mut Planned, names: [&str; 2]) {
    if let [Some(a), Some(b)] =
        names.map(|name| plan.steps.iter().position(|step| step.name() == name))
    {
        plan.steps.swap(a, b);
    }
}

fn change_carry(plan: &mut Planned, change: fn(&mut Segment, &mut Cutoff)) {
    for step in &mut plan.steps {
        if let Step::CarryFailures { to, cutoff, .. } = step {
            change(to, cutoff);
        }
    }
}

type Mutant = fn(&mut Planned, &mut SealedSlot);

const MUTANTS: &[(&str, Mutant)] = &[
    ("EachJobInOnePlace", |plan, _| omit(plan, "CarryWaiting")),
    ("EachJobInOnePlace", |plan, _| swap(plan, ["Exclude", "Truncate"])),
    ("EachJobInOnePlace", |plan, _| omit(plan, "CountEvidence")),
    ("LocksInOrder", |plan, _| swap(plan, ["Exclude", "CarryWaiting"])),
    ("ExactCounts", |plan, _| plan.failed += plan.carried),
    ("CountersMatchRows", |plan, _| plan.deltas = None),
    ("SplitIsExact", |plan, _| plan.completed += std::mem::take(&mut plan.failed)),
    ("FailedInsideFloorSurvives", |plan, _| {
        change_carry(plan, |_, cutoff| cutoff.0 = cutoff.0.after(Span::from_us(1)))
    }),
    ("TerminalHasRetainedReadyBody", |plan, _| swap(plan, ["CarryFailures", "Truncate"])),
    ("WideBodyIsItsOwn", |_, slot| slot.lacks_bodies = true),
    ("OnlyFailedIsCarried", |plan, slot| plan.carried += slot.in_state(JobState::Cancelled)),
    ("DestinationIsCurrent", |plan, _| change_carry(plan, |to, _| to.generation.0 -= 1)),
    ("RingIsSound", |plan, _| omit(plan, "Truncate")),
    ("PrunedFailedNeverFalls", |plan, _| plan.failed -= plan.carried),
    ("LocksInOrder", |plan, _| swap(plan, ["LockRing", "LockSlot"])),
    ("LocksInOrder", |plan, _| swap(plan, ["FoldRollup", "Exclude"])),
    ("LocksInOrder", |plan, _| plan.locks[2..].reverse()),
    ("LocksInOrder", |plan, _| plan.preparation.reverse()),
    ("RingIsSound", |plan, slot| {
        let at = plan.steps.len() - 2;
        plan.steps[at] = Step::Truncate { ring: Ring::Queue, slot: slot.slot };
    }),
    ("FailedInsideFloorSurvives", |plan, _| omit(plan, "ReadRetention")),
    ("FailedInsideFloorSurvives", |plan, _| swap(plan, ["LockRetention", "ReadRetention"])),
    ("FailedInsideFloorSurvives", |plan, _| plan.preparation.clear()),
    ("EachJobInOnePlace", |plan, _| omit(plan, "CarryReceipts")),
    ("EachJobInOnePlace", |plan, _| omit(plan, "CountClaims")),
    ("EachJobInOnePlace", |plan, _| omit(plan, "ProbeHeldLeases")),
    ("DestinationIsCurrent", |plan, _| omit(plan, "ObserveRing")),
    ("DestinationIsCurrent", |_, slot| slot.jobs.iter_mut().for_each(|jobs| jobs.lane = KEEPS_ALL)),
    ("ExactCounts", |plan, _| plan.transfers.truncate(1)),
    ("EachJobInOnePlace", |plan, _| plan.unverified += 1),
    ("NeededFailureSurvives", |plan, _| omit(plan, "CarryNeeded")),
    ("DestinationIsCurrent", |plan, slot| {
        plan.carried_to = plan.carried_to.map(|_| (slot.ring.current, plan.carried));
    }),
    ("NoCopyInVain", |plan, _| omit(plan, "AwaitHolders")),
];

#[test]
fn each_invariant_catches_its_mutant() {
    for (invariant, mutate) in MUTANTS {
        let checked = try_run(1_000, None, &slots(), |mut slot| {
            let Ok(plan) = decide(&slot) else { return Ok(()) };
            let mut plan = Planned::of(&plan);
            mutate(&mut plan, &mut slot);
            if slot.violations(&plan).0.contains(invariant) { Err("caught".into()) } else { Ok(()) }
        });
        assert!(checked.is_err_and(|failure| failure.contains("caught")), "{invariant}");
    }
}

#[test]
fn every_invariant_of_the_specification_has_a_mutant() {
    let config = concat!(env!("CARGO_MANIFEST_DIR"), "/../correctness/storage/AwaShardedPrune.cfg");
    let config = std::fs::read_to_string(config).unwrap();
    let names = config.split_once("INVARIANTS").unwrap().1.split_whitespace();
    let unchecked = names.filter(|name| MUTANTS.iter().all(|(invariant, _)| invariant != name));
    // No step can remove only some of a slot's ready rows.
    assert_eq!(unchecked.collect::<Vec<_>>(), ["PROPERTIES", "ReadyLeavesBySlot"]);
}
