use awa_core::limits::{ERROR_BYTES_MAX, RESCUE_ROWS_MAX};
use awa_core::ops::{
    Close, Closed, Finish, FinishOutcome, Finished, Path, Replay, Rescue, Rescued, Turn,
};
use awa_core::rules::jittered_backoff;
use awa_core::{
    Attempt, BatchId, Ending, Exit, Fault, Field, OverdueAttempt, Place, Receipt, ReceiptId,
    Refusal, Reply, Span, Step, UserError,
};

use super::script::{claimed_job, fault, outcome, plan, receipt, withstands};

fn ids(numbers: &[i64]) -> Vec<ReceiptId> {
    numbers.iter().copied().map(ReceiptId).collect()
}

/// R026-08, law 8: one fence a batch, ascending, each once, before the statement that decides.
#[test]
fn successes_are_closed_compactly() {
    let receipts = vec![receipt(8192, 1), receipt(4096, 2), receipt(4096, 1), receipt(4096, 2)];
    let machine = Close::compact(receipts);
    let script = vec![vec![Reply::Locked, Reply::Closed(ids(&[4096, 8192]))]];
    let text = plan(machine.clone(), script.clone());
    let steps = "turn 1, last, with COMMIT\n  fence batch 4096, batch 8192\n  complete 3 attempts compactly\n";
    assert!(text.starts_with(steps), "{text}");
    let closed =
        Closed { path: Path::Compact, closed: ids(&[4096, 8192]), left: vec![receipt(4096, 2)] };
    assert_eq!(outcome(machine.clone(), script.clone()), Ok(closed));
    withstands(&machine, &script, Result::is_err);
}

fn failed(receipt: Receipt) -> Exit {
    Exit { receipt, ending: Ending::Failed { error: "no".to_owned() } }
}

#[test]
fn anything_is_closed_on_the_general_path() {
    let machine = Close::general(vec![failed(receipt(8192, 1)), failed(receipt(4096, 1))]);
    let script = vec![vec![Reply::Locked, Reply::Closed(ids(&[8192]))]];
    let text = plan(machine.clone(), script.clone());
    let steps = "turn 1, last, with COMMIT\n  fence batch 4096, batch 8192\n  close 2 attempts\n";
    assert!(text.starts_with(steps), "{text}");
    withstands(&machine, &script, Result::is_err);
    let left = outcome(machine, script).expect("closed").left;
    assert_eq!(left, vec![receipt(4096, 1)]);
}

/// H14: of two endings of one attempt the first holds, wherever they stand in the batch.
#[test]
fn the_general_path_closes_an_attempt_once() {
    let success = Exit { receipt: receipt(4096, 1), ending: Ending::Completed };
    let exits = vec![failed(receipt(4096, 2)), success.clone(), failed(receipt(4096, 1))];
    let Turn::Last(steps) = Replay::new(Close::general(exits)).turn() else { panic!("no steps") };
    let exits = vec![success, failed(receipt(4096, 2))];
    assert_eq!(steps[1], Step::CloseAttempts { exits });
}

#[test]
fn closing_what_was_not_named_is_a_fault() {
    for closed in [ids(&[4096, 5000]), ids(&[4096, 4096])] {
        let machine = Close::compact(vec![receipt(4096, 1)]);
        let what = "attempts closed and left, of those named";
        assert_eq!(
            fault(machine, vec![vec![Reply::Locked, Reply::Closed(closed)]]),
            Fault::Unbalanced { what, expected: 1, found: 2 }
        );
    }
}

#[test]
fn closing_nothing_asks_nothing() {
    for machine in [Close::compact(vec![]), Close::general(vec![])] {
        let done = outcome(machine, vec![]).expect("nothing");
        assert!(done.closed.is_empty() && done.left.is_empty());
    }
    assert_eq!(Finish::new(vec![]).next(), None);
}

/// Finishes a batch against a database that closes exactly these attempts: on the compact path, by
/// handing back, on the general path.
fn finish(batch: Vec<Finished>, closes: [&[i64]; 3]) -> (Vec<String>, FinishOutcome) {
    let mut plan_of_batch = Vec::new();
    let mut finish = Finish::new(batch);
    while let Some(close) = finish.next() {
        let mut close = Replay::new(close);
        assert!(plan_of_batch.len() < 3, "more than three transactions: {plan_of_batch:?}");
        let Turn::Last(steps) = close.turn() else { panic!("no steps") };
        let end = steps.last().expect("a way out");
        plan_of_batch.push(end.to_string());
        let names = ["CompleteCompact", "HandBack", "CloseAttempts"];
        let path = names.iter().position(|name| *name == end.name()).expect("a way out");
        let turn = close.resume(vec![Reply::Locked, Reply::Closed(ids(closes[path]))]);
        let Turn::Commit(Ok(did)) = turn else { panic!("{turn:?}") };
        finish.take(did);
    }
    (plan_of_batch, finish.into_outcome())
}

fn success(receipt: Receipt) -> Finished {
    Finished::completed(&claimed_job(receipt, 1))
}

#[test]
fn a_batch_of_plain_successes_is_one_transaction() {
    let batch = (1..=3).map(|i| success(receipt(4096, i))).collect();
    let (steps, done) = finish(batch, [&[4096, 4097, 4098], &[], &[]]);
    assert_eq!(steps, ["complete 3 attempts compactly"]);
    assert_eq!(
        done,
        FinishOutcome { closed: ids(&[4096, 4097, 4098]), stale: vec![], left: vec![] }
    );
}

/// R026-27 to R026-29: attempts that the compact path left go to the general path; H15: attempts
/// that the general path leaves are stale, and nothing else is reported.
#[test]
fn what_the_compact_path_left_goes_the_general_way() {
    let batch = (1..=3).map(|i| success(receipt(4096, i))).collect();
    let (steps, done) = finish(batch, [&[4096], &[], &[4098]]);
    assert_eq!(steps, ["complete 3 attempts compactly", "close 2 attempts"]);
    assert_eq!(
        done,
        FinishOutcome { closed: ids(&[4096, 4098]), stale: ids(&[4097]), left: vec![] }
    );
}

/// H14: an attempt named twice in one batch ends once, with its first ending.
#[test]
fn an_attempt_named_twice_ends_once() {
    let job = claimed_job(receipt(4096, 1), 3);
    let batch = vec![Finished::failed(&job, b"no", None), Finished::completed(&job)];
    let (steps, done) = finish(batch, [&[], &[], &[4096]]);
    assert_eq!(steps, ["close 1 attempts"]);
    assert_eq!(done, FinishOutcome { closed: ids(&[4096]), stale: ids(&[4096]), left: vec![] });
}

/// A refusal costs nothing: the same transaction is given again.
#[test]
fn a_refused_transaction_is_given_again() {
    let finish = Finish::new(vec![success(receipt(4096, 1))]);
    let mut first = Replay::new(finish.next().expect("work"));
    let refused = first.resume(vec![Reply::Locked, Reply::Refused(Refusal::Conflict)]);
    assert_eq!(refused, Turn::Rollback(Err(Refusal::Conflict)));
    assert_eq!(finish.next(), Some(Close::compact(vec![receipt(4096, 1)])));
}

/// H18, H19, H20: the last attempt ends the job, an asked-for delay doesn't prolong it.
#[test]
fn a_failure_is_retried_until_its_attempts_are_used_up() {
    let ending = |attempt, delay| {
        let job = claimed_job(receipt(4096, 1), attempt);
        Finished::failed(&job, b"no", delay).ending
    };
    let error = || "no".to_owned();
    let backoff = jittered_backoff(receipt(4096, 1).job, Attempt(1));
    let minute = Span::from_secs(60);
    assert_eq!(ending(1, None), Ending::Retry { error: error(), delay: backoff });
    assert_eq!(ending(2, Some(minute)), Ending::Retry { error: error(), delay: minute });
    assert_eq!(ending(3, None), Ending::Failed { error: error() });
    assert_eq!(ending(3, Some(minute)), Ending::Failed { error: error() });
    let job = claimed_job(receipt(4096, 1), 1);
    assert_eq!(Finished::failed_for_good(&job, b"no").ending, Ending::Failed { error: error() });
}

/// No error text keeps a terminal fact from being stored.
#[test]
fn any_error_text_is_made_storable() {
    let job = claimed_job(receipt(4096, 1), 3);
    let hostile = [b"a\0b\xff".as_slice(), &[b'x'; 3 * ERROR_BYTES_MAX]].concat();
    for finished in
        [Finished::failed(&job, &hostile, None), Finished::failed_for_good(&job, &hostile)]
    {
        let Ending::Failed { error } = finished.ending else { panic!("{finished:?}") };
        assert!(!error.contains('\0') && error.len() <= ERROR_BYTES_MAX, "{} bytes", error.len());
    }
}

// --- rescue ---

fn overdue(batch: i64, index: u16, attempt: i16) -> OverdueAttempt {
    let receipt = receipt(batch, index);
    OverdueAttempt { receipt, attempt: Attempt(attempt), max_attempts: 3, fenced: true }
}

fn rescue(limit: i64) -> Rescue {
    Rescue::new(limit).expect("in range")
}

/// R026-08, H11: a rescue takes the fence that every other way out holds, and decides under it.
#[test]
fn overdue_attempts_are_ended_under_their_fences() {
    let found = vec![overdue(8192, 1, 1), overdue(4096, 2, 1), overdue(4096, 1, 1)];
    let script = vec![
        vec![Reply::Marked, Reply::Overdue(found)],
        vec![Reply::Marked, Reply::Closed(ids(&[4096, 8192]))],
    ];
    assert_eq!(
        plan(rescue(10), script.clone()),
        "\
turn 1, ask
  set a short lock timeout
  find up to 10 overdue attempts
turn 2, last, with COMMIT
  confirm that 3 attempts are overdue, and attach their progress
  close 3 attempts
commit: Ok(Rescued { closed: [ReceiptId(4096), ReceiptId(8192)], found: 3, free: {BatchId(4096), BatchId(8192)}, held: {}, failed: [] })
"
    );
    withstands(&rescue(10), &script, Result::is_err);
}

/// H06, H18: a rescued attempt failed like any other: retried with backoff, and terminal with the
/// last attempt.
#[test]
fn a_rescued_attempt_counts_as_one_that_failed() {
    let mut machine = Replay::new(rescue(10));
    let found = vec![overdue(8192, 1, 3), overdue(4096, 1, 2)];
    let Turn::Last(steps) = machine.resume(vec![Reply::Marked, Reply::Overdue(found)]) else {
        panic!("no steps")
    };
    let error = || "the attempt was not over by its deadline".to_owned();
    let delay = jittered_backoff(receipt(4096, 1).job, Attempt(2));
    let retry = Ending::Retry { error: error(), delay };
    let exits = vec![
        Exit { receipt: receipt(4096, 1), ending: retry },
        Exit { receipt: receipt(8192, 1), ending: Ending::Failed { error: error() } },
    ];
    assert_eq!(steps[1..], [Step::CloseAttempts { exits }]);
    // The last attempt of the second job may have been completed just before.
    for (closed, failed) in [(&[4096, 8192][..], vec![receipt(8192, 1).job]), (&[4096], vec![])] {
        let closed = vec![Reply::Marked, Reply::Closed(ids(closed))];
        let Turn::Commit(Ok(rescued)) = machine.clone().resume(closed) else { panic!("no end") };
        assert_eq!(rescued.failed, failed);
    }
}

#[test]
fn nothing_overdue_writes_nothing() {
    let text = plan(rescue(10), vec![vec![Reply::Marked, Reply::Overdue(vec![])]]);
    assert!(
        text.ends_with(
            "roll back: Ok(Rescued { closed: [], found: 0, free: {}, held: {}, failed: [] })\n"
        ),
        "{text}"
    );
    let none = vec![vec![Reply::Marked, Reply::Overdue(vec![])]];
    assert_eq!(outcome(rescue(1), none), Ok(Rescued::default()));
}

/// H88: claims whose fence is held are left alone, and however many there are, the others are
/// found.
#[test]
fn held_fences_keep_no_other_attempt_from_being_rescued() {
    let held = |batch| OverdueAttempt { fenced: false, ..overdue(batch, 1, 1) };
    let script = vec![
        vec![Reply::Marked, Reply::Overdue(vec![held(4096), held(8192)])],
        vec![Reply::Marked, Reply::Overdue(vec![overdue(12_288, 1, 1)])],
        vec![Reply::Marked, Reply::Closed(ids(&[12_288]))],
    ];
    let text = plan(rescue(2), script.clone());
    assert!(text.contains("find up to 2 overdue attempts except batch 4096, batch 8192"), "{text}");
    let rescued = outcome(rescue(2), script).expect("it goes on");
    assert_eq!(rescued.held, [BatchId(4096), BatchId(8192)].into());
    assert_eq!(rescued.closed, ids(&[12_288]));
}

/// H88: attempts that only one look has found are left to the next.
#[test]
fn only_ripe_claims_are_ended() {
    let found = vec![overdue(4096, 1, 1), overdue(8192, 1, 1)];
    let ripe = rescue(9).only([BatchId(8192)].into(), [BatchId(12_288)].into());
    let script = vec![
        vec![Reply::Marked, Reply::Overdue(found.clone())],
        vec![Reply::Marked, Reply::Closed(ids(&[8192]))],
    ];
    let text = plan(ripe.clone(), script.clone());
    assert!(text.contains("find up to 9 overdue attempts except batch 12288"), "{text}");
    assert!(text.contains("close 1 attempts"), "{text}");
    assert_eq!(outcome(ripe, script).expect("one is ripe").free.len(), 2);
    let none = rescue(9).only([].into(), [].into());
    let looked = outcome(none, vec![vec![Reply::Marked, Reply::Overdue(found)]]).expect("none is");
    assert_eq!((looked.found, looked.closed), (2, vec![]));
}

#[test]
fn a_rescue_is_bounded() {
    for (limit, fits) in
        [(1, true), (RESCUE_ROWS_MAX, true), (0, false), (RESCUE_ROWS_MAX + 1, false)]
    {
        assert_eq!(Rescue::new(limit).is_ok(), fits, "{limit}");
    }
    let two = vec![overdue(4096, 1, 1), overdue(4096, 2, 1)];
    let what = "overdue attempts beyond the limit";
    let beyond = Fault::Unbalanced { what, expected: 0, found: 1 };
    assert_eq!(fault(rescue(1), vec![vec![Reply::Marked, Reply::Overdue(two)]]), beyond);
    let what = "attempts ended beyond those found";
    let script = vec![
        vec![Reply::Marked, Reply::Overdue(vec![overdue(4096, 1, 1)])],
        vec![Reply::Marked, Reply::Closed(ids(&[4096, 4097]))],
    ];
    assert_eq!(fault(rescue(9), script), Fault::Unbalanced { what, expected: 0, found: 1 });
}

/// H60: a job that a worker hands back goes to its lane again, whatever attempt it was; it takes no
/// other off its own path, and costs a transaction of its own.
#[test]
fn what_is_handed_back_goes_to_its_lane_again() {
    for attempt in [1, 25, 32_767] {
        let job = claimed_job(receipt(4096, 2), attempt);
        let batch =
            vec![success(receipt(4096, 1)), Finished::handed_back(&job, "the worker shut down")];
        let (steps, done) = finish(batch, [&[4096], &[4097], &[]]);
        assert_eq!(steps, ["complete 1 attempts compactly", "release 1 attempts"]);
        assert_eq!(done.closed, ids(&[4096, 4097]), "attempt {attempt}");
        assert!(done.stale.is_empty());
    }
}

/// H60, H30: an attempt that can't be handed back is stale, or its body is gone: the general path
/// finds out which.
#[test]
fn what_could_not_be_handed_back_takes_the_general_path() {
    let back = |index, attempt| {
        let job = claimed_job(receipt(4096, index), attempt);
        Finished::handed_back(&job, "the worker shut down")
    };
    let batch = || vec![back(1, 1), back(2, 32_766), back(3, 32_767)];
    let (steps, done) = finish(batch(), [&[], &[4096], &[4097]]);
    assert_eq!(steps, ["release 3 attempts", "close 2 attempts"]);
    assert_eq!((done.closed, done.stale), (ids(&[4096, 4097]), ids(&[4098])));

    let mut plan = Finish::new(batch());
    plan.take(Closed {
        path: Path::HandBack,
        closed: vec![],
        left: vec![receipt(4096, 2), receipt(4096, 3)],
    });
    let general = Replay::new(plan.next().expect("two are left"));
    let Turn::Last(steps) = general.turn() else { panic!("no steps") };
    let error = || "the worker shut down".to_owned();
    let retry = Ending::Retry { error: error(), delay: Span::ZERO };
    let exits = vec![
        Exit { receipt: receipt(4096, 2), ending: retry },
        Exit { receipt: receipt(4096, 3), ending: Ending::Failed { error: error() } },
    ];
    assert_eq!(steps[1], Step::CloseAttempts { exits });
}

/// R026-06: a place outside a batch is refused where it is made, so that no receipt can name an attempt of
/// another batch.
#[test]
fn a_place_lies_within_a_batch() {
    for place in [1, 4096] {
        let receipt = Receipt { index: Place::new(place).expect("in range"), ..receipt(8192, 1) };
        assert_eq!(receipt.id(), ReceiptId(8192 + place - 1));
    }
    for place in [0, 4097, -1, i64::MIN, i64::MAX] {
        let (field, value) = (Field::Place, place);
        let refused = UserError::OutOfRange { field, value, min: 1, max: 4096 };
        assert_eq!(Place::new(place), Err(refused));
    }
}

#[test]
fn a_job_that_is_out_of_turn_pauses_for_1_to_30_seconds() {
    let job = claimed_job(receipt(4096, 1), 1);
    let pause = |times| match Finished::out_of_turn(&job, times).ending {
        Ending::Snooze { delay, .. } => delay.whole_secs(),
        other => panic!("{other:?}"),
    };
    assert_eq!([1, 2, 5, 6, u32::MAX].map(pause), [1, 2, 16, 30, 30]);
}
