//! The properties of the TLA+ models, checked on random interleavings of core's operations.

use std::collections::BTreeSet;
use std::fs;

use awa_core::action::RetryOptions;
use awa_core::ask::{Fence, KeepDeadLetters, MaterializeLease, SurveyJobs};
use awa_core::ops::{DeadLetterFailed, DeleteCompleted, KeepCompleted};
use awa_core::{JobState, Step};
use awa_model_tests::actions::{PlanRetry, plan_move};
use awa_model_tests::explore::Broken;
use awa_model_tests::history::random::directed_histories;
use awa_model_tests::history::{OnWorld, Player};
use awa_model_tests::world::Property;

use super::*;
use crate::house::root;

/// For each property, mutants that violate it.
const MUTANTS: &[(Property, &[Mutation])] = &[
    (
        Property::EachJobInOnePlace,
        &[Mutation::RetryKeepsFailure, Mutation::WaitingLeftBehind, Mutation::MovedFailureStays],
    ),
    (Property::ExactCounts, &[Mutation::CarryForgetsDelta, Mutation::FoldForgotten]),
    (Property::CountersMatchRows, &[Mutation::CarryForgetsDelta]),
    (Property::SplitIsExact, &[Mutation::FoldsFailedAsOther]),
    (Property::FailedInsideFloorSurvives, &[Mutation::CutoffFlipped, Mutation::HostClock]),
    (Property::TerminalHasRetainedReadyBody, &[Mutation::CarriesNarrow]),
    (Property::WideBodyIsItsOwn, &[Mutation::CarryForgetsArgs]),
    (Property::OnlyFailedIsCarried, &[Mutation::CarriesCancelled]),
    (Property::DestinationIsCurrent, &[Mutation::RingLockForgotten]),
    (Property::RingIsSound, &[Mutation::CursorStays, Mutation::RingLockForgotten]),
    (Property::PrunedFailedNeverFalls, &[Mutation::RollupOverwrites]),
    (Property::ReadyLeavesBySlot, &[Mutation::RetryDeletesReady]),
    (Property::RingNeverStops, &[Mutation::GateIgnoresSlot]),
    (Property::FreeSlotIsPruned, &[Mutation::GateIgnoresSlot]),
    (Property::DeadLetterIsWide, &[Mutation::DeadLetterNarrow]),
    (Property::ReceiptClosedOnce, &[Mutation::ClosesTwice, Mutation::ClosesBothWays]),
    (Property::LeaseHasOpenReceipt, &[Mutation::CompactIgnoresLease]),
    (Property::PruneReclaimsSegment, &[Mutation::TruncateForgetsEvidence]),
    (Property::ClosedReceiptStaysClosed, &[Mutation::RemovalReopensReceipt]),
    (Property::StoredJobIsNotBlank, &[Mutation::ScrubBlanksOtherJobs]),
    (Property::DeletedJobIsBlank, &[Mutation::ScrubMissesEarlierRows]),
];

/// The same for the properties that only workflows can violate.
const WORKFLOW_MUTANTS: &[(Property, &[Mutation])] = &[
    (Property::NeededFailureSurvives, &[Mutation::NeedsIgnored]),
    (Property::PrunedFailureIsGone, &[Mutation::DroppedBodyKept]),
    (Property::ExpiredFailuresAreDropped, &[Mutation::NeedsNeverEnd]),
];

#[derive(Clone, Copy, Debug)]
enum Operation {
    /// An operation of [`Run::begin`].
    Common(u8),
    Enqueue,
    Prune,
    RotateDeadLetters,
    KeepCompleted,
    RetryWithArgs,
    Delete,
    Move,
    Extend,
    DeadLetter,
}

/// A session runs so many statements. If it is idle, it first begins the operation.
#[derive(Clone, Copy, Debug)]
struct Turn {
    session: u8,
    operation: Operation,
    pick: usize,
    statements: usize,
}

#[derive(Clone, Debug)]
struct Execution {
    floor_s: u64,
    patience: Patience,
    keeps_dead_letters: bool,
    turns: Vec<Turn>,
}

fn executions() -> impl Strategy<Value = Execution> {
    let operation = prop_oneof![
        // Prunes (8 and 9) are left out: they must respect the execution's floor.
        28 => prop::sample::select(&[0, 3, 3, 3, 3, 6, 7, 7, 7, 10, 10, 10, 10, 12, 13, 14, 15, 16, 17][..])
            .prop_map(Operation::Common),
        3 => Just(Operation::Enqueue),
        9 => Just(Operation::Prune),
        1 => Just(Operation::RotateDeadLetters),
        1 => Just(Operation::KeepCompleted),
        1 => Just(Operation::RetryWithArgs),
        1 => Just(Operation::Delete),
        1 => Just(Operation::Move),
        2 => prop::sample::select(&[Operation::Extend, Operation::DeadLetter][..]),
    ];
    // Whole operations take the ring through several turns; the others interleave with them.
    let statements = prop_oneof![2 => Just(30), 1 => 1..12usize];
    let turn = (1..=4u8, operation, 0..1000usize, statements).prop_map(
        |(session, operation, pick, statements)| Turn { session, operation, pick, statements },
    );
    let floor_s = prop::sample::select(&[0, 2, 5, 600][..]);
    (floor_s, patience(), prop::bool::weighted(0.25), prop::collection::vec(turn, 1..250)).prop_map(
        |(floor_s, patience, keeps_dead_letters, turns)| Execution {
            floor_s,
            patience,
            keeps_dead_letters,
            turns,
        },
    )
}

impl Execution {
    fn begin(&self, r: &mut Run, w: &World, Turn { session, operation, pick, .. }: Turn) {
        let s = SessionId(session);
        let jobs = w.states();
        let job_in = |state| {
            let jobs: Vec<_> = jobs.iter().filter(|(_, is)| **is == state).collect();
            jobs.get(pick % jobs.len().max(1)).map_or(JobId(1), |(job, _)| **job)
        };
        let args = format!(r#"{{"n":{pick}}}"#);
        let way = match operation {
            Operation::Common(what) => return r.begin(w, s, what, pick),
            Operation::Enqueue => {
                let jobs = vec![job_of(LANE, &args), job()];
                Way::other(s, EnqueueAll::new(jobs, vec![]).unwrap())
            }
            Operation::Prune => Way::Prune(Driving::new(s, self.prune(pick))),
            Operation::RotateDeadLetters => Way::other(s, Rotate::ring(Ring::DeadLetter)),
            Operation::KeepCompleted => {
                Way::other(s, KeepCompleted { slot: slot(pick as i32 % SLOTS) })
            }
            Operation::RetryWithArgs => {
                let options = RetryOptions { args: Some(args), ..RetryOptions::default() };
                let plan = PlanRetry::new(job_in(JobState::Failed), options);
                // Planning fails if it has to wait for a prune.
                let Ok(Ok(planned)) = run(&mut w.clone(), s, plan) else { return };
                let Some(page) = planned.unwrap().page else { return };
                Way::other(s, page)
            }
            Operation::Delete => Way::other(s, DeleteCompleted::new(job_in(JobState::Completed))),
            Operation::Extend => {
                let Some(job) = r.claimed.get(pick % r.claimed.len().max(1)) else { return };
                let (receipt, span) = (job.receipt, Span::from_secs(60));
                let fence = Fence { batches: vec![receipt.batch] };
                Way::other(s, (fence, MaterializeLease { receipt, span, state: None }))
            }
            Operation::DeadLetter => {
                Way::other(s, DeadLetterFailed::jobs(vec![job_in(JobState::Failed)]))
            }
            Operation::Move => {
                let to = [LANE, OTHER][pick % 2];
                let survey = SurveyJobs { jobs: vec![job_in(JobState::Available)] };
                // A survey fails if it has to wait for a prune.
                let Ok(Ok(rows)) = run(&mut w.clone(), s, survey) else { return };
                let planned = rows.first().and_then(|row| plan_move(row, to));
                let Some(planned) = planned else { return };
                Way::other(s, planned)
            }
        };
        r.ways.insert(s, way);
    }

    fn prune(&self, pick: usize) -> Prune {
        let floor = floor(self.floor_s);
        match pick % 9 {
            0 => Prune::oldest(Ring::Claim, floor),
            1 => Prune::oldest(Ring::DeadLetter, floor),
            2 | 3 => Prune::oldest(Ring::Queue, floor).with_backlog(),
            4 => Prune::oldest(Ring::Queue, floor).with_waiting(),
            5 | 6 => Prune::slot(Ring::Queue, slot((pick / 9) as i32 % SLOTS), floor),
            _ => Prune::oldest(Ring::Queue, floor),
        }
    }

    /// Checks safety properties after every statement, and liveness after every tenth turn.
    fn run(&self, mutation: Mutation, properties: &[Property]) -> Result<World, Broken> {
        let mut w = World::new(SLOTS, 2, 2);
        alone(&mut w, A, &Step::DeclareQueue { queue: queue(), shards: 1 });
        let keep = KeepDeadLetters { queue: queue(), on: self.keeps_dead_letters, completed: true };
        run(&mut w, A, keep).unwrap().unwrap();
        (w.mutation, w.patience) = (mutation, self.patience);
        w.record_history(floor(self.floor_s));
        let check = |w: &World, liveness| {
            let mut due = properties.iter().filter(|property| property.is_liveness() == liveness);
            due.try_for_each(|property| w.check_property(*property))
        };
        let mut r = Run::default();
        for (number, turn) in self.turns.iter().enumerate() {
            let s = SessionId(turn.session);
            w.now = w.now.after(Span::from_secs(u64::from(turn.pick.is_multiple_of(7))));
            if !r.ways.contains_key(&s) {
                self.begin(&mut r, &w, *turn);
            } else if turn.pick.is_multiple_of(11) {
                r.crash(&mut w, s);
            }
            for _ in 0..turn.statements {
                let before = w.clone();
                r.act(&mut w, s).map_err(|detail| Broken { name: "NoFault", detail })?;
                // Reads and lock waits often change nothing.
                if w != before {
                    check(&w, false)?;
                }
                if !r.ways.contains_key(&s) {
                    break;
                }
            }
            if number % 10 == 9 {
                check(&w, true)?;
            }
        }
        Ok(w)
    }
}

/// Slots of the queue ring, as in `AwaRingProgress.cfg`.
const SLOTS: i32 = 4;

/// Executions that are the same in every run.
fn samples(count: usize) -> impl Iterator<Item = Execution> {
    let (mut runner, executions) = (TestRunner::deterministic(), executions());
    (0..count).map(move |_| executions.new_tree(&mut runner).unwrap().current())
}

fn properties_hold(cases: u32) {
    let regressions = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tla.regressions");
    random_tests::run(cases, regressions, &executions(), |execution| {
        execution.run(Mutation::None, Property::ALL).map(drop).map_err(|broken| broken.to_string())
    });
}

#[test]
fn every_property_holds_in_any_interleaving() {
    properties_hold(40);
}

/// Only the property in question is checked, so that no other can take the credit.
#[test]
#[ignore = "slow tier"]
fn every_property_catches_its_mutants() {
    let listed: Vec<Property> =
        MUTANTS.iter().chain(WORKFLOW_MUTANTS).map(|(property, _)| *property).collect();
    assert_eq!(listed, Property::ALL);
    for (property, mutants) in MUTANTS {
        assert!(!mutants.is_empty(), "{property:?} has no mutant");
        for mutant in *mutants {
            let (number, execution, broken) = samples(200)
                .enumerate()
                .find_map(|(number, execution)| {
                    let broken = execution.run(*mutant, &[*property]).err()?;
                    (broken.name == property.name()).then_some((number, execution, broken))
                })
                .unwrap_or_else(|| panic!("{property:?} doesn't catch {mutant:?}"));
            println!("{mutant:?}, execution {number}: {broken}");
            assert_eq!(execution.run(Mutation::None, &[*property]).err(), None, "{mutant:?}");
        }
    }
}

#[test]
fn the_directed_histories_catch_the_mutants_of_workflows() {
    for (property, mutants) in WORKFLOW_MUTANTS {
        for mutant in *mutants {
            let is_caught = directed_histories().iter().any(|ops| {
                let mut w = World::new(SLOTS, 2, 3);
                w.mutation = *mutant;
                w.record_history(floor(0));
                let mut player = Player::new(OnWorld::ticking(w)).unwrap();
                ops.iter().any(|op| {
                    player.play(op).unwrap();
                    player.storage.world.check_property(*property).is_err()
                })
            });
            assert!(is_caught, "{property:?} doesn't catch {mutant:?}");
        }
    }
}

#[test]
fn a_player_checks_safety_if_its_world_records() {
    for records in [false, true] {
        let mut w = World::new(SLOTS, 2, 2);
        w.mutation = Mutation::RetryDeletesReady;
        if records {
            w.record_history(floor(0));
        }
        let mut player = Player::new(OnWorld::new(w)).unwrap();
        for line in ["enqueue 1 a/1", "claim a/1 1", "fail job 1", "retry job 1"] {
            player.play(&line.parse().unwrap()).unwrap();
        }
        let wrong = player.check_counts().err();
        assert_eq!(wrong.is_some_and(|wrong| wrong.0.starts_with("ReadyLeavesBySlot")), records);
    }
}

/// The names that a TLC configuration lists as invariants or properties.
fn checked_by(config: &str) -> Vec<String> {
    const CHECKS: [&str; 4] = ["INVARIANT", "INVARIANTS", "PROPERTY", "PROPERTIES"];
    const OTHERS: &str = "SPECIFICATION INIT NEXT CONSTANT CONSTANTS CONSTRAINT CONSTRAINTS \
        ACTION_CONSTRAINT ACTION_CONSTRAINTS SYMMETRY VIEW ALIAS POSTCONDITION CHECK_DEADLOCK";
    let code = config.lines().filter_map(|line| line.split("\\*").next());
    let (mut names, mut is_check) = (Vec::new(), false);
    for word in code.flat_map(str::split_whitespace) {
        if CHECKS.contains(&word) || OTHERS.split(' ').any(|keyword| keyword == word) {
            is_check = CHECKS.contains(&word);
        } else if is_check {
            names.push(word.to_owned());
        }
    }
    names
}

#[test]
fn configurations_are_parsed_in_any_layout() {
    let config = "CONSTANT N = 2\nINVARIANT A B \\* C\nINVARIANTS\n  D\nVIEW E\nPROPERTY F";
    assert_eq!(checked_by(config), ["A", "B", "D", "F"]);
}

#[test]
fn every_property_of_the_models_has_a_check() {
    let read = |path: &str| fs::read_to_string(root().join("correctness").join(path)).unwrap();
    let suite: serde_json::Value = serde_json::from_str(&read("suite.json")).unwrap();
    let mut modelled = BTreeSet::new();
    for model in suite["models"].as_array().unwrap().iter().filter(|m| m["expect"] == "pass") {
        let spec = std::path::Path::new(model["spec"].as_str().unwrap());
        let config = spec.with_file_name(model["config"].as_str().unwrap());
        let names = checked_by(&read(config.to_str().unwrap()));
        assert!(!names.is_empty(), "{} checks nothing", config.display());
        modelled.extend(names);
    }
    let checked = Property::ALL.iter().map(|property| property.name().to_owned()).collect();
    let unmapped: Vec<_> = modelled.symmetric_difference(&checked).collect();
    assert!(unmapped.is_empty(), "not both in a model and a `Property`: {unmapped:?}");

    let mapping = read("storage/MAPPING.md");
    for (property, mutants) in MUTANTS.iter().chain(WORKFLOW_MUTANTS) {
        let row = mapping.lines().find(|line| line.starts_with(&format!("| `{property:?}` |")));
        let is_listed = |mutant| row.is_some_and(|row| row.contains(&format!("`{mutant:?}`")));
        assert!(mutants.iter().all(is_listed), "MAPPING.md's row of {property:?}: {row:?}");
    }
}

mod slow {
    #[test]
    #[ignore = "slow tier"]
    fn every_property_holds_in_any_interleaving() {
        super::properties_hold(300);
    }
}
