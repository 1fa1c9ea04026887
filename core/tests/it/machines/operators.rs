use awa_core::action::{Effect, RetryPage};
use awa_core::limits::MOVE_ROWS_MAX;
use awa_core::ops::{
    Cancel, CancelOutcome, CancelReady, DeleteCompleted, DeleteOutcome, DiscardFailed, MovePiece,
    PieceOutcome, Replay, Turn,
};
use awa_core::{
    Fault, JobFilter, JobId, JobKey, JobState, KeyHolder, Kind, LaneId, LaneSeq, Location,
    ReadyRef, Refusal, Reply, RetakenKey, Slot, Step, TerminalFilter, TerminalRef, UserError,
};

use super::script::{Script, fault, outcome, plan, queue, withstands};

const JOB: JobId = JobId(42);

fn place(lane: i64) -> ReadyRef {
    ReadyRef { slot: Slot(3), lane: LaneId(lane), lane_seq: LaneSeq(42) }
}

fn row(job: i64) -> TerminalRef {
    TerminalRef { job: JobId(job), lane: LaneId(7), lane_seq: LaneSeq(1000 + job) }
}

fn at(location: Location) -> Reply {
    Reply::Located(Some(location))
}

fn ready(lane: i64) -> Reply {
    at(Location::Ready(place(lane)))
}

fn deferred() -> Reply {
    at(Location::Deferred { state: JobState::Scheduled })
}

fn ended(state: JobState) -> Reply {
    at(Location::Terminal { state, row: row(42) })
}

fn moved(jobs: &[i64]) -> Reply {
    Reply::Moved(jobs.iter().map(|job| (JobId(*job), LaneId(7))).collect())
}

// --- cancel ---

/// R026-18, law 10, H13: the job is located, the lane locked, the job located again, and only then
/// cancelled.
#[test]
fn a_waiting_job_is_tombstoned_under_its_lanes_lock() {
    let script = vec![vec![ready(7)], vec![Reply::Locked, ready(7)], vec![moved(&[42])]];
    assert_eq!(
        plan(Cancel::new(JOB), script.clone()),
        "\
turn 1, ask
  locate job 42
turn 2, ask
  lock lane 7
  locate job 42
turn 3, last, with COMMIT
  tombstone lane 7 @42 in slot 3
commit: Ok(Cancelled)
"
    );
    withstands(&Cancel::new(JOB), &script, Result::is_err);
}

/// Jobs of one lane share a transaction, and lanes don't: their locks would be taken in no fixed order.
#[test]
fn waiting_jobs_are_cancelled_lane_by_lane() {
    let found = [ready(7), ready(8), deferred(), ready(7)].map(|reply| match reply {
        Reply::Located(Some(at)) => at,
        reply => panic!("{reply:?}"),
    });
    let [first, second] = &CancelReady::in_each_lane(found)[..] else { panic!("two lanes") };
    let script = vec![vec![Reply::Locked, moved(&[42])]];
    assert_eq!(
        plan(first.clone(), script.clone()),
        "\
turn 1, last, with COMMIT
  lock lane 7
  tombstone lane 7 @42 and others, in all 2 in slot 3
commit: Ok([JobId(42)])
"
    );
    withstands(first, &script, Result::is_err);
    assert_eq!(outcome(second.clone(), vec![vec![Reply::Locked, moved(&[])]]), Ok(vec![]));
}

#[test]
fn a_deferred_job_is_cancelled_where_it_is() {
    let script = vec![vec![deferred()], vec![moved(&[42])]];
    assert_eq!(
        plan(Cancel::new(JOB), script.clone()),
        "\
turn 1, ask
  locate job 42
turn 2, ask
  cancel deferred job 42
commit: Ok(Cancelled)
"
    );
    withstands(&Cancel::new(JOB), &script, Result::is_err);
}

/// Promoted between the look and the cancel: the job is found again in its lane.
#[test]
fn a_job_on_the_move_is_followed() {
    let script = vec![
        vec![deferred()],
        vec![moved(&[])],
        vec![ready(7)],
        vec![Reply::Locked, ready(7)],
        vec![moved(&[42])],
    ];
    assert_eq!(outcome(Cancel::new(JOB), script), Ok(CancelOutcome::Cancelled));
    // Claimed and retried while the lane's lock was waited for.
    let script = vec![vec![ready(7)], vec![Reply::Locked, deferred()], vec![moved(&[42])]];
    assert_eq!(outcome(Cancel::new(JOB), script), Ok(CancelOutcome::Cancelled));
    // Under the lock that is already held, a second look is enough.
    let script = vec![
        vec![ready(7)],
        vec![Reply::Locked, deferred()],
        vec![moved(&[])],
        vec![ready(7)],
        vec![moved(&[42])],
    ];
    assert_eq!(outcome(Cancel::new(JOB), script), Ok(CancelOutcome::Cancelled));
}

/// A cancel gives up after four looks.
#[test]
fn a_job_is_not_followed_for_ever() {
    let mut script: Script = vec![];
    for _ in 0..4 {
        script.push(vec![deferred()]);
        script.push(vec![moved(&[])]);
    }
    assert_eq!(outcome(Cancel::new(JOB), script.clone()), Ok(CancelOutcome::KeptMoving));
    script.truncate(6);
    script.push(vec![ready(7)]);
    assert_eq!(outcome(Cancel::new(JOB), script), Ok(CancelOutcome::KeptMoving));
}

/// Two lane locks in one transaction would be taken in no fixed order.
#[test]
fn a_job_that_changed_lanes_is_let_go() {
    let script = vec![vec![ready(7)], vec![Reply::Locked, ready(8)]];
    assert_eq!(outcome(Cancel::new(JOB), script), Ok(CancelOutcome::KeptMoving));
}

/// H12: the outcome says why a job can't be cancelled.
#[test]
fn what_cannot_be_cancelled_is_named() {
    for (found, expected) in [
        (Reply::Located(None), CancelOutcome::NotFound),
        (at(Location::Running(place(7))), CancelOutcome::Running),
        (at(Location::Compact(place(7))), CancelOutcome::AlreadyEnded(JobState::Completed)),
        (ended(JobState::Completed), CancelOutcome::AlreadyEnded(JobState::Completed)),
        (ended(JobState::Failed), CancelOutcome::AlreadyEnded(JobState::Failed)),
    ] {
        assert_eq!(outcome(Cancel::new(JOB), vec![vec![found.clone()]]), Ok(expected));
        let claimed_meanwhile = vec![vec![ready(7)], vec![Reply::Locked, found]];
        assert_eq!(outcome(Cancel::new(JOB), claimed_meanwhile), Ok(expected));
    }
}

#[test]
fn an_earlier_cancellation_is_confirmed_by_a_commit() {
    let script = vec![vec![ended(JobState::Cancelled)], vec![Reply::Executed]];
    let plan = plan(Cancel::new(JOB), script.clone());
    assert!(plan.contains("last, with COMMIT\n  await the synchronous standby"), "{plan}");
    let expected = CancelOutcome::AlreadyEnded(JobState::Cancelled);
    assert_eq!(outcome(Cancel::new(JOB), script), Ok(expected));
}

#[test]
fn a_position_spent_in_spite_of_the_lock_is_a_fault() {
    let script = |last| vec![vec![ready(7)], vec![Reply::Locked, ready(7)], vec![last]];
    let what = "positions spent under their lane's lock";
    assert_eq!(
        fault(Cancel::new(JOB), script(moved(&[]))),
        Fault::Unbalanced { what, expected: 1, found: 0 }
    );
    let what = "other jobs that a cancel took";
    let other = Fault::Unbalanced { what, expected: 0, found: 1 };
    assert_eq!(fault(Cancel::new(JOB), script(moved(&[41]))), other);
    assert_eq!(fault(Cancel::new(JOB), vec![vec![deferred()], vec![moved(&[41])]]), other);
}

// --- compatibility delete ---

/// R026-17: a compact success is hidden, not reopened.
#[test]
fn a_compact_success_is_hidden() {
    let script = vec![vec![at(Location::Compact(place(7)))], vec![moved(&[42])]];
    assert_eq!(
        plan(DeleteCompleted::new(JOB), script.clone()),
        "\
turn 1, ask
  locate job 42
turn 2, ask
  hide 1 successes in slot 3
commit: Ok(Deleted)
"
    );
    withstands(&DeleteCompleted::new(JOB), &script, Result::is_err);
}

/// R026-22: a success of the general path leaves with its negative delta.
#[test]
fn a_success_of_the_general_path_is_discarded() {
    let script = vec![vec![ended(JobState::Completed)], vec![moved(&[42])]];
    let text = plan(DeleteCompleted::new(JOB), script.clone());
    assert!(text.contains("  discard 1 terminal rows\ncommit: Ok(Deleted)"), "{text}");
    withstands(&DeleteCompleted::new(JOB), &script, Result::is_err);
}

#[test]
fn only_successes_are_deleted() {
    for (found, state) in [
        (ready(7), JobState::Available),
        (deferred(), JobState::Scheduled),
        (at(Location::Deferred { state: JobState::Retryable }), JobState::Retryable),
        (at(Location::Running(place(7))), JobState::Running),
        (ended(JobState::Failed), JobState::Failed),
        (ended(JobState::Cancelled), JobState::Cancelled),
    ] {
        let refused = Ok(DeleteOutcome::NotCompleted(state));
        assert_eq!(outcome(DeleteCompleted::new(JOB), vec![vec![found]]), refused);
    }
    let gone = Ok(DeleteOutcome::NotFound);
    assert_eq!(outcome(DeleteCompleted::new(JOB), vec![vec![Reply::Located(None)]]), gone);
    let mut raced = vec![vec![at(Location::Compact(place(7)))], vec![moved(&[])]];
    let again = raced.clone();
    raced.push(vec![Reply::Located(None)]);
    assert_eq!(outcome(DeleteCompleted::new(JOB), raced), gone);
    assert_eq!(outcome(DeleteCompleted::new(JOB), [again.clone(), again.clone()].concat()), gone);
    // It was moved to the dead letters meanwhile.
    let kept = [again, vec![vec![ended(JobState::Completed)], vec![moved(&[42])]]].concat();
    assert_eq!(outcome(DeleteCompleted::new(JOB), kept), Ok(DeleteOutcome::Deleted));
    let other = vec![vec![at(Location::Compact(place(7)))], vec![moved(&[41])]];
    assert_eq!(
        fault(DeleteCompleted::new(JOB), other),
        Fault::Unbalanced { what: "other jobs that a delete took", expected: 0, found: 1 }
    );
}

// --- retry and discard ---

fn by_queue() -> TerminalFilter {
    TerminalFilter::Failed(JobFilter::of_queue(queue("mail")))
}

fn by_kind() -> TerminalFilter {
    TerminalFilter::Failed(JobFilter::of_kind(Kind::new("mail").expect("a kind")))
}

fn matched(jobs: &[i64]) -> Reply {
    Reply::Matched(jobs.iter().copied().map(row).collect())
}

fn piece(filter: TerminalFilter, limit: i64) -> MovePiece {
    DiscardFailed::new(filter, limit).expect("in range").next().expect("a piece")
}

#[test]
fn a_queue_is_discarded_in_a_piece() {
    let found = vec![matched(&[3, 5]), Reply::PrunedFailed(Some(9))];
    let script = vec![found, vec![moved(&[3, 5])]];
    assert_eq!(
        plan(piece(by_queue(), 100), script.clone()),
        "\
turn 1, ask
  match up to 100 terminal rows of failed jobs of queue mail
  read pruned failures of queue mail
turn 2, last, with COMMIT
  discard 2 terminal rows
commit: Ok(Moved { matched: 2, moved: [(JobId(3), LaneId(7)), (JobId(5), LaneId(7))], next: None })
"
    );
    withstands(&piece(by_queue(), 100), &script, Result::is_err);
}

/// H49: of five jobs one has a key that another job holds, one a key that may go to another, and two the same key. Jobs that are left
/// out of a retry are reported, with the holder if there is one.
#[test]
fn jobs_whose_keys_are_taken_are_left_out() {
    let key = |job, key, holder| RetakenKey { job: JobId(job), key: JobKey([key; 32]), holder };
    let keys = [
        key(2, 1, KeyHolder::Job(JobId(9))),
        key(3, 2, KeyHolder::Undecided),
        key(4, 3, KeyHolder::Nobody),
        key(5, 3, KeyHolder::Nobody),
        // It was retried meanwhile.
        key(6, 4, KeyHolder::Job(JobId(6))),
    ];
    let skipped = |retried: &[i64]| {
        let page = RetryPage::of((1..=6).map(JobId).collect());
        let script = vec![
            vec![Reply::RequestsFound(Vec::new())],
            vec![moved(&[]), matched(&[1, 2, 3, 4, 5, 6])],
            vec![Reply::KeysRetaken(keys.to_vec())],
            vec![moved(retried)],
            // Nothing is left of the jobs that raced.
            vec![Reply::KeysRetaken(Vec::new())],
            vec![matched(&[])],
        ];
        let text = plan(page.clone(), script.clone());
        assert!(text.contains("unique keys of 6 terminal rows again\n"), "{text}");
        assert!(text.contains("  retry 2 terminal rows with or without unique keys\n"), "{text}");
        withstands(&page, &script, Result::is_err);
        let (sent, lanes) = outcome(page, script).expect("moved");
        assert_eq!(lanes, [LaneId(7)]);
        Vec::from_iter(sent.notes.iter().map(|note| (note.effect, note.job, note.cause)))
    };
    let held = |job, holder: Option<i64>| (Effect::KeyHeld, JobId(job), holder.map(JobId));
    let raced = |job| (Effect::Raced, JobId(job), None);
    let sure = [held(2, Some(9)), held(3, None)];
    assert_eq!(skipped(&[1, 4]), [sure[0], sure[1], held(5, Some(4)), raced(6)]);
    // The other job of the key raced, so nobody may have it.
    assert_eq!(skipped(&[1]), [sure[0], sure[1], held(5, None), raced(4), raced(6)]);
}

#[test]
fn discarding_deletes_what_fits() {
    let mut scan = DiscardFailed::new(TerminalFilter::Jobs(vec![JOB]), 1).expect("in range");
    let script = vec![vec![moved(&[]), matched(&[42])], vec![moved(&[42])]];
    let text = plan(scan.next().expect("a piece"), script.clone());
    assert!(text.contains("of job 42\nturn 2, last, with COMMIT\n  discard 1 terminal rows\n"));
    withstands(&scan.next().expect("a piece"), &script, Result::is_err);
    scan.take(outcome(scan.next().expect("a piece"), script).expect("moved")).expect("known");
    assert_eq!((scan.outcome().discarded, scan.outcome().matched), (vec![JOB], 1));
    assert_eq!(scan.next(), None);
}

/// A database with failed jobs `1..=count` of one queue, of which every `stuck`th is matched but
/// never moves, because another session took it. Answers the steps of one piece after another.
fn run(scan: &mut DiscardFailed, count: i64, stuck: i64) -> Vec<String> {
    let mut asked = Vec::new();
    while let Some(piece) = scan.next() {
        assert!(asked.len() < 10, "the scan doesn't end: {asked:?}");
        let mut piece = Replay::new(piece);
        let mut turn = piece.turn();
        let did = loop {
            let steps = match turn {
                Turn::Ask(steps) | Turn::Last(steps) => steps,
                Turn::Commit(Ok(did)) | Turn::Rollback(Ok(did)) => break did,
                other => panic!("{other:?}"),
            };
            let answer = |step: &Step| {
                if let Step::MatchTerminal { after, limit, .. } = step {
                    asked.push(step.to_string());
                    let from = after.map_or(1, |after| after.0 + 1);
                    matched(&(from..=count).take(*limit as usize).collect::<Vec<_>>())
                } else if let Step::DiscardTerminal { rows } = step {
                    let moving = rows.iter().map(|row| row.job.0).filter(|job| job % stuck != 0);
                    moved(&moving.collect::<Vec<_>>())
                } else {
                    Reply::PrunedFailed(Some(6))
                }
            };
            turn = piece.resume(steps.iter().map(answer).collect());
        };
        scan.take(did).expect("a known queue");
    }
    asked
}

/// Law 13: `matched` is counted over the whole scan, and what did not move shows.
#[test]
fn pieces_add_up_to_one_outcome() {
    let mut scan = DiscardFailed::new(by_queue(), i64::MAX).expect("in range");
    let asked = run(&mut scan, 2 * MOVE_ROWS_MAX + 5, 1000);
    assert_eq!(
        asked,
        [
            "match up to 10000 terminal rows of failed jobs of queue mail",
            "match up to 10000 terminal rows of failed jobs of queue mail after job 10000",
            "match up to 10000 terminal rows of failed jobs of queue mail after job 20000",
        ]
    );
    let done = scan.outcome();
    assert_eq!((done.matched, done.discarded.len()), (20_005, 19_985));
}

#[test]
fn the_limit_is_the_callers() {
    let mut scan = DiscardFailed::new(by_queue(), MOVE_ROWS_MAX + 3).expect("in range");
    let asked = run(&mut scan, 3 * MOVE_ROWS_MAX, i64::MAX);
    assert_eq!(
        asked[1..],
        ["match up to 3 terminal rows of failed jobs of queue mail after job 10000"]
    );
    assert_eq!(scan.outcome().matched, 10_003);
    assert!(DiscardFailed::new(by_queue(), 0).is_err());
}

/// A page that is exactly full may be the last: the next finds nothing and writes nothing.
#[test]
fn an_empty_page_ends_the_scan() {
    let mut scan = DiscardFailed::new(by_queue(), i64::MAX).expect("in range");
    assert_eq!(run(&mut scan, MOVE_ROWS_MAX, i64::MAX).len(), 2);
    assert_eq!(scan.outcome().matched, 10_000);
    let empty = vec![vec![matched(&[]), Reply::PrunedFailed(Some(0))]];
    let text = plan(piece(by_queue(), 5), empty);
    assert!(text.contains("roll back: Ok(Moved { matched: 0"), "{text}");
}

/// A refused piece is given again, from the same place.
#[test]
fn a_refused_piece_is_repeated() {
    let scan = DiscardFailed::new(by_kind(), 10).expect("in range");
    let mut first = Replay::new(scan.next().expect("a piece"));
    let refused = first.resume(vec![Reply::Refused(Refusal::Conflict)]);
    assert_eq!(refused, Turn::Rollback(Err(Refusal::Conflict)));
    assert_eq!(scan.next(), Some(piece(by_kind(), 10)));
}

#[test]
fn a_queue_that_was_never_declared_is_the_users_error() {
    let mut scan = DiscardFailed::new(by_queue(), 10).expect("in range");
    let script = vec![vec![matched(&[]), Reply::PrunedFailed(None)]];
    let did = outcome(scan.next().expect("a piece"), script).expect("an outcome");
    let queue = "mail".to_owned();
    assert_eq!(did, PieceOutcome::UnknownQueue { queue: queue.clone() });
    assert_eq!(scan.take(did), Err(UserError::UnknownQueue { queue }));
    assert_eq!(scan.next(), None);
}

/// The scan ends and counts each job once only if pages go up; a job that a page holds twice moves
/// and counts once.
#[test]
fn pages_go_up() {
    let twice = vec![vec![matched(&[3, 3, 5])], vec![moved(&[3, 5])]];
    let text = plan(piece(by_kind(), 100), twice);
    assert!(text.contains("  discard 2 terminal rows\n") && text.contains("matched: 2"), "{text}");
    // It has as many rows as were asked for, so others may follow.
    let full = vec![vec![matched(&[3, 3, 5])], vec![moved(&[3, 5])]];
    let text = plan(piece(by_kind(), 3), full);
    assert!(text.contains("next: Some(JobId(5))"), "{text}");

    let what = "rows matched out of the order of their jobs";
    let falling = vec![vec![matched(&[5, 3])]];
    let fell = Fault::Unbalanced { what, expected: 0, found: 1 };
    assert_eq!(fault(piece(by_kind(), 100), falling), fell);

    let mut scan = DiscardFailed::new(by_kind(), i64::MAX).expect("in range");
    let full: Vec<i64> = (1..=MOVE_ROWS_MAX).collect();
    let script = vec![vec![matched(&full)], vec![moved(&full)]];
    scan.take(outcome(scan.next().expect("a piece"), script).expect("moved")).expect("known");
    let again = vec![vec![matched(&[MOVE_ROWS_MAX])]];
    assert_eq!(fault(scan.next().expect("a piece"), again), fell);
}

#[test]
fn more_than_was_asked_for_is_a_fault() {
    let beyond = Fault::Unbalanced { what: "rows matched beyond the limit", expected: 0, found: 1 };
    assert_eq!(fault(piece(by_kind(), 1), vec![vec![matched(&[3, 5])]]), beyond);
    let what = "jobs moved beyond those that fit";
    let script = vec![vec![matched(&[3])], vec![moved(&[3, 5])]];
    assert_eq!(
        fault(piece(by_kind(), 9), script),
        Fault::Unbalanced { what, expected: 0, found: 1 }
    );
}
