//! Tests the harness with mutations: each is detected by name, and the same history is right
//! without it.

mod commit;
mod dead_letters;
mod keys;
mod leases;
mod moves;
mod order;
mod silence;

use awa_core::action::RetryPage;
use awa_core::ask::LoadJob;
use awa_core::limits::PROMISE_CHECKED_AFTER;
use awa_core::ops::{Cancel, DiscardFailed, LaneLock, Prune, PruneOutcome, Record, SweepPromises};
use awa_core::promise::{Entry, PromiseKind};
use awa_core::{
    AttemptId, Generation, JobFilter, JobId, LaneSeq, Refusal, Ring, Segment, Slot, Span, Step,
    TerminalFilter, Window,
};
use awa_model_tests::drive::{Driving, Failure, Producing, Progress, run};
use awa_model_tests::ledger;
use awa_model_tests::world::{Mutation, World, invariant};

use crate::world_common::*;

/// The violation that is found at the end of a history, if any.
type Verdict = Option<String>;

fn checked(w: &World) -> Verdict {
    w.check_invariants().err().map(|broken| broken.name.to_owned())
}

fn passed_over(w: &World, window: &Window) -> Verdict {
    w.check_window(LANE, window).err().map(|broken| broken.name.to_owned()).or_else(|| checked(w))
}

fn steps(w: &mut World, p: &mut Producing, n: usize) {
    for _ in 0..n {
        assert_eq!(p.step(w), Progress::Stepped);
    }
}

fn commit(w: &mut World, p: &mut Producing) {
    assert_eq!(p.next(), None);
    assert!(matches!(p.step(w), Progress::Done(_)));
}

/// A producer has inserted and is open while a claim finds nothing.
fn open_while_claimed(w: &mut World) -> Verdict {
    let mut p = Producing::new(A, vec![job()]);
    steps(w, &mut p, 4);
    let (jobs, window) = claim(w, Window::default(), 10);
    assert!(jobs.is_empty());
    commit(w, &mut p);
    passed_over(w, &window)
}

/// A producer begins in the middle of a claim.
fn begins_while_claimed(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let mut c = Driving::new(C, claim_machine(Window::default(), 10));
    for _ in 0..3 {
        assert_eq!(c.step(w), Progress::Stepped);
    }
    let mut p = Producing::new(A, vec![job()]);
    steps(w, &mut p, 4);
    let (jobs, window) = took(finish(w, &mut c));
    assert_eq!(ids(&jobs), [1]);
    commit(w, &mut p);
    passed_over(w, &window)
}

/// A producer has a position; another one is faster and is claimed.
fn overtaken(w: &mut World) -> Verdict {
    let mut p = Producing::new(A, vec![job()]);
    steps(w, &mut p, 3);
    let mut faster = Producing::new(B, vec![job()]);
    steps(w, &mut faster, 4);
    commit(w, &mut faster);
    let (jobs, window) = claim(w, Window::default(), 10);
    assert_eq!(ids(&jobs), [2]);
    steps(w, &mut p, 1);
    commit(w, &mut p);
    passed_over(w, &window)
}

/// A producer read the cursor. Before it appends, the ring turns and is claimed from.
fn appends_late(w: &mut World) -> Verdict {
    let mut p = Producing::new(D, vec![job()]);
    steps(w, &mut p, 1);
    rotate(w, Ring::Queue);
    enqueue(w, 1);
    let (jobs, window) = claim(w, Window::default(), 10);
    assert_eq!(jobs.len(), 1);
    steps(w, &mut p, 3);
    commit(w, &mut p);
    passed_over(w, &window)
}

/// The ring turns between two claims of one claimer.
fn turned_between_claims(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let (_, window) = claim(w, Window::default(), 10);
    rotate(w, Ring::Queue);
    enqueue(w, 1);
    let (jobs, window) = claim(w, window, 10);
    jobs.is_empty().then(|| "LeftBehind".to_owned()).or_else(|| passed_over(w, &window))
}

/// Two claimers, one after the other; the second begins before the first commits.
fn two_claimers(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let mut one = Driving::new(B, claim_machine(Window::default(), 10));
    let mut two = Driving::new(C, claim_machine(Window::default(), 10));
    until(w, &mut one, "ReadOwnXid");
    for _ in 0..3 {
        if let Progress::Waits { on } = two.step(w) {
            assert_eq!(on, [B]);
        }
    }
    finish(w, &mut one).unwrap();
    finish(w, &mut two).unwrap();
    checked(w)
}

/// A claim that doesn't wait runs while another one has the lane.
fn tries_a_busy_lane(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let mut one = Driving::new(B, claim_machine(Window::default(), 10));
    let mut two = Driving::new(C, claim_machine(Window::default(), 10).locking(LaneLock::Try));
    until(w, &mut one, "ReadOwnXid");
    until(w, &mut two, "ReadOwnXid");
    finish(w, &mut one).unwrap();
    assert_eq!(finish(w, &mut two).err(), Some(Refusal::LaneBusy));
    checked(w)
}

/// A row under an old label in a slot that was pruned and opened again.
fn old_label(w: &mut World) -> Verdict {
    let mut p = Producing::new(A, vec![job()]);
    steps(w, &mut p, 1);
    for _ in 0..3 {
        rotate(w, Ring::Queue);
        prune(w, Ring::Queue, floor(0));
    }
    steps(w, &mut p, 3);
    commit(w, &mut p);
    rotate(w, Ring::Queue);
    prune(w, Ring::Queue, floor(0));
    checked(w)
}

/// A producer commits between the gates and the exclusion.
fn commits_between_gates(w: &mut World) -> Verdict {
    let mut p = Producing::new(A, vec![job()]);
    steps(w, &mut p, 4);
    rotate(w, Ring::Queue);
    let mut d = Driving::new(B, Prune::oldest(Ring::Queue, floor(0)));
    until(w, &mut d, "ExcludeWriters");
    commit(w, &mut p);
    finish(w, &mut d).unwrap();
    checked(w)
}

/// A late job is claimed between two gates of a prune, and completed once the prune has folded.
fn claimed_between_gates(w: &mut World) -> Verdict {
    let mut p = Producing::new(A, vec![job()]);
    steps(w, &mut p, 4);
    rotate(w, Ring::Queue);
    let mut d = Driving::new(B, Prune::oldest(Ring::Queue, floor(0)));
    until(w, &mut d, "ExcludeWriters");
    commit(w, &mut p);
    until(w, &mut d, "ProbePendingReady");
    let jobs = claim_all(w);
    while d.next_step().is_none_or(|step| step.name() != "Exclude") {
        if let Progress::Done(_) = d.step(w) {
            return checked(w);
        }
    }
    complete(w, &jobs);
    finish(w, &mut d).unwrap();
    checked(w)
}

/// An operator discards a failure that prune has folded already.
fn discards_while_pruned(w: &mut World) -> Verdict {
    failed(w);
    rotate(w, Ring::Queue);
    let mut d = Driving::new(B, Prune::oldest(Ring::Queue, floor(0)));
    until(w, &mut d, "Exclude");
    let piece = DiscardFailed::new(TerminalFilter::Failed(JobFilter::of_queue(queue())), 10)
        .unwrap()
        .next()
        .unwrap();
    let mut discard = Driving::new(A, piece);
    let waits = loop {
        match discard.step(w) {
            Progress::Stepped => {}
            Progress::Waits { on } => break on == [B],
            Progress::Done(outcome) => break outcome.is_err(),
            Progress::Failed(failure) => panic!("{failure:?}"),
        }
    };
    finish(w, &mut d).unwrap();
    if waits {
        finish(w, &mut discard).unwrap();
    }
    checked(w)
}

/// A stale producer's row lies in a pruned slot.
fn in_a_pruned_slot(w: &mut World) -> Verdict {
    let mut p = Producing::new(A, vec![job()]);
    steps(w, &mut p, 1);
    rotate(w, Ring::Queue);
    prune(w, Ring::Queue, floor(0));
    steps(w, &mut p, 3);
    commit(w, &mut p);
    let left = claim_all(w).is_empty() && w.scanned_counts(&queue()).unwrap().available > 0;
    left.then(|| "LeftBehind".to_owned()).or_else(|| checked(w))
}

fn limited(w: &mut World) -> Verdict {
    enqueue(w, 2);
    let (_, window) = claim(w, Window::default(), 1);
    passed_over(w, &window)
}

/// The claimer's COMMIT is lost.
fn crashes_at_commit(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let mut c = Driving::new(C, claim_machine(Window::default(), 10));
    let mut known = Window::default();
    for _ in 0..5 {
        if let Progress::Done(outcome) = c.step(w) {
            known = took(outcome).1;
        }
    }
    c.crash(w);
    passed_over(w, &known)
}

fn failed(w: &mut World) {
    enqueue(w, 1);
    let jobs = claim_all(w);
    assert_eq!(fail(w, &jobs[0]), 1);
}

/// The Ledger's verdict on a prune that reports what became of one failure.
fn judged(w: &mut World, secs: u64, passes: u64) -> Verdict {
    let at = ledger::Lane { queue: 1, priority: 1, shard: 0 };
    let new =
        ledger::NewJob { job: 1, lane: at, kind: 1, body: 1, max_attempts: 3, run_at_us: None };
    let mut l = ledger::Ledger::default();
    l.begin_enqueue(1).unwrap();
    l.commit_enqueue(1, &[new]).unwrap();
    let taken = ledger::Claimed { job: 1, attempt: 1, run_lease: 1, body: 1 };
    l.claim(at, &[taken], 10, true).unwrap();
    l.fail(1, 1, w.now.unix_us(), Some(ledger::State::Failed)).unwrap();
    failed(w);
    rotate(w, Ring::Queue);
    w.now = w.now.after(Span::from_secs(passes));
    let PruneOutcome::Pruned { folded_failed, folded_other, carried_failed_rows, .. } =
        prune(w, Ring::Queue, floor(secs))
    else {
        panic!("not pruned")
    };
    let vanished = if folded_failed > 0 { vec![1] } else { vec![] };
    let (other, failed, carried) = (folded_other, folded_failed, carried_failed_rows);
    let report = ledger::Pruned { vanished, other, failed, carried };
    objects(l.prune(w.now.unix_us(), Some(secs), &report)).or_else(|| checked(w))
}

/// The rule that the Ledger finds broken.
fn objects(word: ledger::Judged) -> Verdict {
    word.err().map(|v| format!("{v:?}").split('(').next().unwrap().to_owned())
}

/// The Ledger's verdict on a claim of one job, of two that were enqueued one after the other; if it
/// has no objection, the World's.
fn one_of_two(w: &mut World) -> Verdict {
    let mut l = ledger::Ledger::default();
    let lane = ledger::Lane { queue: 1, priority: 1, shard: 0 };
    for job in [1, 2] {
        enqueue(w, 1);
        let new = ledger::NewJob { job, lane, kind: 1, body: 1, max_attempts: 3, run_at_us: None };
        l.begin_enqueue(job).unwrap();
        l.commit_enqueue(job, &[new]).unwrap();
    }
    let (jobs, window) = claim(w, Window::default(), 1);
    let taken = ids(&jobs).into_iter().map(|job| ledger::Claimed {
        job: job.unsigned_abs(),
        attempt: 1,
        run_lease: 1,
        body: 1,
    });
    let taken: Vec<_> = taken.collect();
    passed_over(w, &window).or_else(|| objects(l.claim(lane, &taken, 1, true)))
}

fn retried(w: &mut World) -> Verdict {
    failed(w);
    let page = RetryPage::of(w.states().into_keys().collect());
    run(w, A, page).unwrap().unwrap();
    checked(w)
}

/// An untracked workflow is retried while the sweep is settling its failure.
fn retried_while_swept(w: &mut World) -> Verdict {
    let jobs = enqueue(w, 1);
    let job = claim_all(w).remove(0);
    let register =
        Record::new(AttemptId::new(job.receipt, w.now), Entry::new("", PromiseKind::Job));
    run(w, C, register).unwrap().unwrap().unwrap();
    fail(w, &job);
    w.now = w.now.after(PROMISE_CHECKED_AFTER);
    let mut sweep = Driving::new(B, SweepPromises::default());
    until(w, &mut sweep, "SettleJobs");
    let mut retry = Driving::new(A, RetryPage::of(jobs));
    let waits = loop {
        match retry.step(w) {
            Progress::Stepped => {}
            Progress::Waits { .. } => break true,
            Progress::Done(_) => break false,
            Progress::Failed(failure) => panic!("{failure:?}"),
        }
    };
    finish(w, &mut sweep).unwrap();
    if waits {
        finish(w, &mut retry).unwrap();
    }
    checked(w)
}

fn completed(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let jobs = claim_all(w);
    complete(w, &jobs);
    checked(w)
}

fn rotated(w: &mut World) -> Verdict {
    rotate(w, Ring::Queue);
    checked(w)
}

fn completed_and_pruned(w: &mut World) -> Verdict {
    completed(w).or_else(|| {
        rotate(w, Ring::Queue);
        prune(w, Ring::Queue, floor(0));
        checked(w)
    })
}

/// Checks that a failure that is pruned is counted as one.
fn past_the_floor(w: &mut World) -> Verdict {
    judged(w, 60, 120).or_else(|| {
        let counted = w.scanned_counts(&queue()).unwrap().pruned_failed;
        (counted != 1).then(|| "WrongCount".to_owned())
    })
}

/// Checks that a carried failure keeps its args.
fn carried_whole(w: &mut World) -> Verdict {
    inside_the_floor(w).or_else(|| {
        let row = run(w, A, LoadJob { job: JobId(1) }).unwrap().unwrap().unwrap();
        (row.args.as_deref() != Some(r#"{"to": "x"}"#)).then(|| "BodyChanged".to_owned())
    })
}

fn at_the_cutoff(w: &mut World) -> Verdict {
    judged(w, 60, 60)
}

fn inside_the_floor(w: &mut World) -> Verdict {
    judged(w, 60, 1)
}

fn cancelled(w: &mut World) -> Verdict {
    enqueue(w, 1);
    run(w, A, Cancel::new(JobId(1))).unwrap().unwrap();
    rotate(w, Ring::Queue);
    let carried = match prune(w, Ring::Queue, floor(60)) {
        PruneOutcome::Pruned { carried_failed_rows, .. } => carried_failed_rows,
        outcome => panic!("{outcome}"),
    };
    (carried > 0).then(|| "WrongCarry".to_owned()).or_else(|| checked(w))
}

/// A job waits in the slot that is pruned, and a younger one in the open slot.
fn taken_along(w: &mut World) -> Verdict {
    enqueue(w, 1);
    rotate(w, Ring::Queue);
    enqueue(w, 1);
    let along = Prune::oldest(Ring::Queue, floor(60)).with_waiting();
    match run(w, B, along).unwrap().unwrap() {
        PruneOutcome::Pruned { carried_waiting: 1, .. } => {}
        outcome => panic!("{outcome}"),
    }
    let jobs = claim_all(&mut w.clone());
    let out_of_order = || (ids(&jobs) == [2, 1]).then(|| "OutOfOrder".to_owned());
    checked(w).or_else(out_of_order).or_else(|| left_behind(&jobs, 2))
}

/// A job is claimed after a prune has copied it.
fn claimed_after_its_copy(w: &mut World) -> Verdict {
    enqueue(w, 1);
    rotate(w, Ring::Queue);
    let mut d = Driving::new(B, Prune::oldest(Ring::Queue, floor(60)).with_backlog());
    until(w, &mut d, "Exclude");
    let jobs = claim_all(w);
    assert_eq!(complete(w, &jobs), 1);
    finish(w, &mut d).unwrap();
    (!claim_all(w).is_empty()).then(|| "RunsTwice".to_owned()).or_else(|| checked(w))
}

fn left_behind(jobs: &[awa_core::ClaimedJob], due: usize) -> Verdict {
    (jobs.len() != due).then(|| "LeftBehind".to_owned())
}

fn completed_twice(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let jobs = claim_all(w);
    complete(w, &jobs);
    complete(w, &jobs);
    checked(w)
}

type History = fn(&mut World) -> Verdict;

const CAUGHT: &[(Mutation, History, &[&str])] = &[
    (Mutation::PauseUnseen, silence::claimed_while_paused, &["ClaimedWhilePaused"]),
    (Mutation::ScheduleNotCompared, silence::fired_twice, &["FiredTwice"]),
    (Mutation::XmaxAsWitness, open_while_claimed, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::PositionAfterXid, begins_while_claimed, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::XidAfterPosition, overtaken, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::StrayUncounted, appends_late, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::RotationUnseen, turned_between_claims, &["LeftBehind"]),
    (Mutation::LockInSameStatement, two_claimers, &[invariant::NO_JOB_TWICE]),
    (Mutation::BusyLaneClaimed, tries_a_busy_lane, &[invariant::NO_JOB_TWICE]),
    (Mutation::LaneLockForgotten, two_claimers, &[invariant::NO_JOB_TWICE]),
    (Mutation::GateByGeneration, old_label, &[invariant::CONSERVATION]),
    (Mutation::NoSecondGate, commits_between_gates, &[invariant::CONSERVATION]),
    (Mutation::GatesSwapped, claimed_between_gates, &[invariant::CONSERVATION]),
    (Mutation::WritersNotExcluded, discards_while_pruned, &[invariant::CONSERVATION]),
    (Mutation::ClaimSkipsPruned, in_a_pruned_slot, &["LeftBehind"]),
    (Mutation::SpentPastSettled, overtaken, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::FrontierForgotten, limited, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::WindowBeforeCommit, crashes_at_commit, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::CutoffFlipped, at_the_cutoff, &["InsideFloor"]),
    (Mutation::CarryForgetsDelta, inside_the_floor, &[invariant::COUNTS_EXACT]),
    (Mutation::CarriesCancelled, cancelled, &["WrongCarry"]),
    (Mutation::CarriesNarrow, inside_the_floor, &[invariant::TERMINAL_HAS_RETAINED_READY_BODY]),
    (Mutation::ClosesTwice, completed_twice, &[invariant::CLOSED_ONCE]),
    (Mutation::HostClock, inside_the_floor, &["InsideFloor"]),
    (Mutation::YoungestFirst, one_of_two, &["OutOfOrder"]),
    (Mutation::LimitForgotten, one_of_two, &["OverLimit"]),
    (Mutation::RetryKeepsFailure, retried, &[invariant::NO_JOB_TWICE]),
    (
        Mutation::RetrySkipsPendingRegistration,
        retried_while_swept,
        &[invariant::LIVE_JOB_IS_PENDING],
    ),
    (Mutation::ClosesBothWays, completed, &[invariant::CLOSED_ONCE]),
    (Mutation::CursorStays, rotated, &[invariant::ONE_OPEN_SLOT]),
    (
        Mutation::TruncateForgetsEvidence,
        completed_and_pruned,
        &[invariant::PRUNED_IS_EMPTY_OF_LIVE],
    ),
    (Mutation::FoldForgotten, completed_and_pruned, &[invariant::CONSERVATION]),
    (Mutation::FoldsFailedAsOther, past_the_floor, &["WrongCount"]),
    (Mutation::WaitingGoesBehind, taken_along, &["OutOfOrder"]),
    (Mutation::WaitingLeftBehind, taken_along, &[invariant::CONSERVATION]),
    (Mutation::EvidenceUncounted, claimed_after_its_copy, &["RunsTwice"]),
    (Mutation::CarryForgetsArgs, carried_whole, &["BodyChanged"]),
    (Mutation::CommitUnfenced, commit::rescued_meanwhile, &[invariant::CLOSED_ONCE]),
    (Mutation::AttemptLockForgotten, commit::committed_twice, &[invariant::CLOSED_ONCE]),
    (Mutation::MoveKeepsPosition, moves::moved, &[invariant::NOTHING_PASSED_OVER]),
    (Mutation::MoveLeavesJobBehind, moves::moved, &[invariant::NO_JOB_TWICE]),
    (Mutation::SilenceNotAskedAgain, silence::beats_while_rescued, &["TakenFromLiveWorker"]),
    (Mutation::RotatedLeaseStays, leases::extended_twice, &[invariant::LEASE_HAS_OPEN_RECEIPT]),
];

#[test]
fn every_mutation_is_caught_by_name_and_its_history_is_right_without_it() {
    for (mutation, history, names) in CAUGHT.iter().chain(keys::CAUGHT).chain(dead_letters::CAUGHT)
    {
        let mut w = world();
        assert_eq!(history(&mut w), None, "{mutation:?}: the history itself is wrong");
        let mut w = world();
        w.mutation = *mutation;
        let verdict = history(&mut w);
        assert!(
            verdict.as_deref().is_some_and(|v| names.contains(&v)),
            "{mutation:?}: {verdict:?}, not one of {names:?}"
        );
    }
}

#[test]
fn every_invariant_is_broken_first_by_some_mutation() {
    for name in invariant::ALL {
        let alone = CAUGHT.iter().any(|(.., names)| *names == [*name]);
        assert!(alone, "no mutation breaks {name}");
    }
}

/// H31: a carry that finds its key taken fails with an error, and nothing is lost.
#[test]
fn a_carry_that_collides_is_undone_whole() {
    let mut w = world();
    failed(&mut w);
    let at = Segment { slot: slot(1), generation: Generation(2) };
    w.plant_failure(at, LANE, LaneSeq(1), JobId(99));
    rotate(&mut w, Ring::Queue);
    let before = w.dump();
    let stopped = run(&mut w, B, Prune::oldest(Ring::Queue, floor(60)));
    assert!(matches!(stopped, Err(Failure::Raised(_))), "{stopped:?}");
    assert_eq!(w.dump(), before);
}
