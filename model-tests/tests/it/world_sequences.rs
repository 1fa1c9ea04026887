//! Every job runs after sequences went back and were repaired. The mutants are leaders that skip a
//! part of the repair.

use std::ops::ControlFlow;

use awa_core::ask::{AdvanceSequences, RestoreOpenSegment};
use awa_core::ops::{CompareSequences, EnqueueAll, PruneOutcome, RepairSequences};
use awa_core::runtime::Tick;
use awa_core::runtime::sequence_repair::{SequenceAction, SequenceRepair, SequencesRepaired};
use awa_core::sequences::{Repaired, Witness};
use awa_core::{NewJob, Ring, Span, Step};
use awa_model_tests::drive::{Driving, Progress, run};
use awa_model_tests::world::World;

use crate::world_common::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Leader {
    Correct,
    /// Advances the sequences and requeues nothing.
    OnlyAdvances,
    /// Repairs once, although older transactions are open.
    DropsWitness,
}

fn named(name: &str) -> NewJob {
    job_of(LANE, &format!("\"{name}\""))
}

fn produce(w: &mut World, name: &str) {
    run(w, C, EnqueueAll::new(vec![named(name)], vec![]).unwrap()).unwrap().unwrap();
}

/// Runs the jobs that a claim finds, and records their names.
fn work(w: &mut World, ran: &mut Vec<String>) {
    let jobs = claim_all(w);
    if !jobs.is_empty() {
        assert_eq!(complete(w, &jobs), jobs.len());
    }
    ran.extend(jobs.iter().map(|job| job.args.trim_matches('"').to_owned()));
}

/// Runs a repair, and calls `between` before each of its transactions.
fn repair(
    w: &mut World,
    witness: Option<Witness>,
    between: &mut impl FnMut(&mut World),
) -> Repaired {
    let mut repair = RepairSequences::new(witness);
    loop {
        between(w);
        match run(w, B, repair).unwrap().unwrap() {
            ControlFlow::Continue(next) => repair = next,
            ControlFlow::Break(repaired) => return repaired,
        }
    }
}

/// Four jobs have run in the first slot. Then the sequences go back.
fn switched_over() -> (World, Vec<String>) {
    let (mut w, mut ran) = (world(), Vec::new());
    for name in ["a", "b", "c", "d"] {
        produce(&mut w, name);
    }
    work(&mut w, &mut ran);
    rotate(&mut w, Ring::Queue);
    w.set_sequences_back();
    (w, ran)
}

/// A leader tends the sequences for three minutes. One producer commits before that, and another
/// stays open until `commits_at` transactions of repairs have run, or the first repair has ended.
fn history(leader: Leader, commits_at: usize) -> (World, Vec<String>) {
    let (mut w, mut ran) = switched_over();
    produce(&mut w, "early");
    w.begin(A);
    say(&mut w, A, &Step::EnqueueReady { jobs: vec![named("late")] });
    work(&mut w, &mut ran);
    assert_eq!(ran.len(), 4, "the new job is passed over");

    let mut transactions = 0;
    let mut between = |w: &mut World| {
        if transactions == commits_at && w.is_open(A) {
            w.commit(A);
        }
        transactions += 1;
    };
    let mut policy = SequenceRepair::default();
    for minute in 0..3 {
        let now = Tick::default().after(Span::from_secs(60 * minute));
        while let Some(action) = policy.poll(now) {
            let SequenceAction::Repair(witness) = action else {
                policy.handle_compared(
                    !run(&mut w, B, CompareSequences).unwrap().unwrap().is_empty(),
                );
                continue;
            };
            let repaired = if leader == Leader::OnlyAdvances {
                let (_, advanced) =
                    run(&mut w, B, (RestoreOpenSegment, AdvanceSequences)).unwrap().unwrap();
                Repaired { advanced, ..Repaired::default() }
            } else {
                repair(&mut w, witness, &mut between)
            };
            let report = SequencesRepaired {
                advanced: !repaired.advanced.is_empty(),
                undecided: !repaired.undecided.is_empty(),
                witness: repaired.witness.filter(|_| leader != Leader::DropsWitness),
            };
            policy.handle_repaired(report, now);
        }
        if w.is_open(A) {
            w.commit(A);
        }
        work(&mut w, &mut ran);
    }
    produce(&mut w, "next");
    work(&mut w, &mut ran);
    ran.sort();
    (w, ran)
}

const ALL: [&str; 7] = ["a", "b", "c", "d", "early", "late", "next"];

/// H73.
#[test]
fn every_job_runs_once_whenever_an_open_producer_commits() {
    // A repair has fewer than 30 transactions.
    for commits_at in 0..30 {
        let (mut w, ran) = history(Leader::Correct, commits_at);
        assert_eq!(ran, ALL, "the producer commits before transaction {commits_at}");
        w.check_invariants().unwrap();
        rotate(&mut w, Ring::Queue);
        for _ in 0..2 {
            let pruned = prune(&mut w, Ring::Queue, floor(0));
            assert!(matches!(pruned, PruneOutcome::Pruned { .. }), "{pruned:?}");
        }
    }
}

#[test]
fn a_leader_that_skips_a_part_of_the_repair_loses_jobs() {
    let mutants: [(_, &[&str]); 2] =
        [(Leader::OnlyAdvances, &["early", "late"]), (Leader::DropsWitness, &["late"])];
    for (leader, lost) in mutants {
        let (_, ran) = history(leader, usize::MAX);
        let missing: Vec<_> =
            ALL.into_iter().filter(|name| !ran.iter().any(|r| r == name)).collect();
        assert_eq!(missing, lost, "{leader:?}");
    }
}

/// H73.
#[test]
fn two_repairs_requeue_a_job_once_and_report_nothing_as_undecided() {
    // The first repair stops after each number of acts, and the second runs as far as it can.
    for acts in 0..60 {
        let (mut w, mut ran) = switched_over();
        produce(&mut w, "early");
        let mut repairs = [B, D].map(|s| Some(Driving::new(s, RepairSequences::new(None))));
        let mut results = Vec::new();
        let order = std::iter::repeat_n(0, acts).chain([1; 200]).chain([0, 1].repeat(200));
        for at in order {
            let Some(driving) = &mut repairs[at] else { continue };
            match driving.step(&mut w) {
                Progress::Stepped | Progress::Waits { .. } => {}
                Progress::Done(Ok(ControlFlow::Continue(next))) => {
                    *driving = Driving::new(driving.session(), next);
                }
                Progress::Done(Ok(ControlFlow::Break(repaired))) => {
                    results.push(repaired);
                    repairs[at] = None;
                }
                stopped => panic!("{stopped:?}"),
            }
        }
        let [one, other] = &results[..] else { panic!("{results:?}") };
        assert_eq!(one.requeued.len() + other.requeued.len(), 1, "after {acts} acts");
        assert!(one.undecided.is_empty() && other.undecided.is_empty(), "after {acts} acts");
        work(&mut w, &mut ran);
        assert_eq!(ran[4..], ["early"]);
    }
}
