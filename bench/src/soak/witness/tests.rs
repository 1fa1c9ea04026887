//! Each check accepts what Awa may do, and reports a history that breaks its guarantee.

use std::time::Duration;

use super::*;

const RESCUED: &str = "the attempt was not over by its deadline";

fn at(second: i64) -> At {
    At(second * 1_000_000)
}

/// The violations of transactions, one per second from second 0, and of observations.
fn audit(commits: Vec<Vec<Change>>, events: &[Event]) -> Vec<(Option<i64>, Wrong)> {
    let (mut witness, mut violations) = (Witness::default(), Vec::new());
    for (changes, second) in commits.into_iter().zip(0..) {
        violations.extend(witness.commit(&Commit { at: at(second), changes }));
    }
    violations.extend(witness.finish(events).0);
    violations.into_iter().map(|violation| (violation.job, violation.wrong)).collect()
}

fn ready(job: i64, kind: &str) -> Change {
    Change::Ready { job, lane: 1, slot: 1, seq: job, moved: false, kind: kind.to_owned() }
}

fn claimed(job: i64, worker: i64, deadline: i64) -> Change {
    let (worker, deadline) = (Some(worker), Some(at(deadline)));
    Change::Claimed {
        job,
        seq: job,
        slot: 1,
        receipt: job,
        claim_slot: 1,
        attempt: 1,
        deadline,
        worker,
    }
}

fn ended(job: i64, end: End, error: &str) -> Change {
    let error = Some(error.to_owned());
    Change::Ended { job, slot: 1, seq: job, end, at: at(0), attempt: 1, in_batch: false, error }
}

/// A handler of a key with a deadline of 5 s. Without `stopped`, its process was killed.
fn ran(job: i64, key: i64, started: i64, stopped: Option<i64>) -> Vec<Event> {
    let run = Run { started: at(started), job, deadline: at(started + 5) };
    let stopped = stopped.map(|second| Event::Stopped { run, at: at(second) });
    [Event::Started { run, turn: Some(key) }].into_iter().chain(stopped).collect()
}

#[test]
fn a_change_that_no_handler_saw_is_found() {
    let updates = || [1, 2].map(|version| vec![Change::Updated { key: 7, version }]).to_vec();
    let saw = |key, version| Event::Saw { key, version };
    assert_eq!(audit(updates(), &[saw(7, 2), saw(7, 1)]), []);
    let missed = |seen| [(None, Wrong::MissedChange { key: 7, version: 2, seen })];
    assert_eq!(audit(updates(), &[saw(7, 1), saw(8, 2)]), missed(1));
    assert_eq!(audit(updates(), &[]), missed(0));
}

#[test]
fn overlapping_turns_are_found_unless_a_frozen_worker_was_overdue() {
    let overlaps = |runs: &[Vec<Event>]| audit(Vec::new(), &runs.concat());
    let first = || ran(1, 7, 0, Some(4));
    assert_eq!(overlaps(&[first(), ran(2, 7, 4, Some(5)), ran(3, 8, 1, Some(2))]), []);
    assert_eq!(overlaps(&[ran(1, 7, 0, Some(12)), ran(2, 7, 10, Some(11))]), [], "frozen");
    assert_eq!(overlaps(&[ran(1, 7, 0, None), ran(2, 7, 1, Some(2))]), [], "killed");
    let with_first = |job| (Some(job), Wrong::Overlapped { key: 7, other: 1 });
    let inside = [ran(3, 7, 3, None), ran(2, 7, 1, Some(2)), first()];
    assert_eq!(overlaps(&inside), [with_first(2), with_first(3)]);
}

#[test]
fn a_token_that_stored_a_job_twice_is_found() {
    let stored = |token, part, job| Event::Token { token, part, job };
    let once = [stored(7, 0, 1), stored(7, 0, 1), stored(7, 1, 2), stored(8, 0, 3)];
    assert_eq!(audit(Vec::new(), &once), []);
    let twice = [stored(7, 0, 1), stored(7, 0, 4)];
    assert_eq!(audit(Vec::new(), &twice), [(Some(4), Wrong::StoredTwice { token: 7, other: 1 })]);
}

#[test]
fn a_row_must_commit_once_and_with_its_completion() {
    let after_enqueue = |mut commits: Vec<Vec<Change>>| {
        commits.insert(0, vec![ready(1, TRANSACTS), ready(2, KIND)]);
        audit(commits, &[])
    };
    let (row, done) = (|| Change::Applied { job: 1 }, |job| ended(job, End::Completed, ""));
    let torn = |rows, completed| [(Some(1), Wrong::Torn { rows, completed })];
    assert_eq!(after_enqueue(vec![vec![done(1), row()], vec![done(2)]]), []);
    assert_eq!(after_enqueue(vec![vec![ended(1, End::Failed, "no")]]), []);
    assert_eq!(after_enqueue(vec![vec![done(1)]]), torn(0, true));
    assert_eq!(after_enqueue(vec![vec![row()], vec![done(1)]]), torn(1, false));
    assert_eq!(after_enqueue(vec![vec![row(), done(1)], vec![row()]]), torn(2, true));
}

#[test]
fn a_start_after_a_confirmed_cancellation_is_found() {
    let cancelled = Event::Cancelled { job: 1, at: at(3) };
    let with = |events: Vec<Event>| audit(Vec::new(), &[events, vec![cancelled]].concat());
    assert_eq!(with([ran(1, 7, 2, Some(4)), ran(2, 8, 4, None)].concat()), []);
    let overdue = Run { started: at(20), job: 1, deadline: at(20) };
    assert_eq!(with(vec![Event::Started { run: overdue, turn: None }]), [], "frozen");
    let late = Duration::from_secs(1);
    assert_eq!(with(ran(1, 7, 4, None)), [(Some(1), Wrong::StartedCancelled { late })]);
}

#[test]
fn only_the_killer_may_fail_for_a_death() {
    // Job 1 kills worker 10 at second 3. Job 3 runs elsewhere, and job 4 is overdue by then.
    let failing = |job, error: &str| {
        let enqueued = [1, 2, 3, 4].map(|job| ready(job, KIND)).to_vec();
        let claims =
            vec![claimed(1, 10, 6), claimed(2, 10, 6), claimed(3, 11, 6), claimed(4, 10, 2)];
        let commits = vec![enqueued, claims, vec![ended(job, End::Failed, error)]];
        audit(commits, &[Event::Killing { job: 1, at: at(3) }])
    };
    assert_eq!(failing(1, &format!("the job probably kills its worker; {RESCUED}")), []);
    assert_eq!(failing(2, "its handler's own error"), []);
    assert_eq!(failing(3, RESCUED), []);
    assert_eq!(failing(4, RESCUED), []);
    for error in [RESCUED, "its worker fell silent: process 1 on host a"] {
        assert_eq!(failing(2, error), [(Some(2), Wrong::FailedForAnother { killer: 1 })]);
    }
    assert_eq!(failing(1, RESCUED), [(Some(1), Wrong::Unexplained { error: RESCUED.to_owned() })]);
}

#[test]
fn a_run_that_tests_nothing_has_gaps() {
    assert!(Witness::default().finish(&[]).1.has_gaps());
}
