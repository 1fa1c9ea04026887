//! Rescues of workers that fell silent.

use awa_core::death::{Casualty, Deaths, Involvement};
use awa_core::ops::{FindSilentAttempts, Replay, RescueSilent, Turn};
use awa_core::rules::jittered_backoff;
use awa_core::{
    Attempt, Ending, Exit, Instant, OverdueAttempt, ReceiptId, Reply, SilentWorker, Span, Step,
    WorkerId,
};

use super::script::{Script, outcome, plan, receipt, withstands};

fn worker() -> SilentWorker {
    SilentWorker {
        worker: WorkerId(7),
        beat_at: Instant::from_unix_us(5),
        silent_for: Span::from_secs(31),
        host: "web-3".to_owned(),
        process: 4711,
    }
}

fn found(batch: i64) -> Vec<Reply> {
    let (receipt, attempt) = (receipt(batch, 1), Attempt(1));
    let attempt = OverdueAttempt { receipt, attempt, max_attempts: 3, fenced: true };
    vec![Reply::Marked, Reply::Overdue(vec![attempt])]
}

fn locked(locked: bool) -> Vec<Reply> {
    vec![Reply::Tried { locked }]
}

/// The replies to the lock and to the read of an attempt's earlier deaths.
fn locked_and_read(locked: bool) -> Vec<Reply> {
    let first =
        Casualty::new(ReceiptId(4096), WorkerId(7), Involvement::Unexplained, Deaths::default());
    vec![Reply::Tried { locked }, Reply::DeathsRead(vec![first])]
}

fn rescue() -> RescueSilent {
    RescueSilent::new(worker(), 10).expect("in range")
}

/// H06, H11: it takes the fences, asks again whether the worker is silent, and ends its attempts as
/// failed ones. The error names the process.
#[test]
fn attempts_of_a_silent_worker_are_ended_under_their_fences() {
    let closed = vec![Reply::Marked, Reply::Closed(vec![ReceiptId(4096)])];
    let script: Script = vec![found(4096), locked_and_read(true), closed, vec![Reply::Marked]];
    let text = plan(rescue(), script.clone());
    let steps = "\
turn 1, ask
  set a short lock timeout
  find up to 10 open attempts of worker 7
turn 2, ask
  lock worker 7 if it is still unresponsive
  read the worker deaths of 1 attempts
turn 3, ask
  attach the progress of 1 attempts
  close 1 attempts
turn 4, last, with COMMIT
  record the worker deaths of 1 jobs
";
    assert!(text.starts_with(steps), "{text}");
    withstands(&rescue(), &script, Result::is_err);

    let mut machine = Replay::new(rescue());
    let Turn::Ask(_) = machine.resume(found(4096)) else { panic!("it asks again") };
    let Turn::Ask(steps) = machine.resume(locked_and_read(true)) else { panic!("no steps") };
    let error = "its worker fell silent: process 4711 on host web-3".to_owned();
    let ending = Ending::Retry { error, delay: jittered_backoff(receipt(4096, 1).job, Attempt(1)) };
    let exits = vec![Exit { receipt: receipt(4096, 1), ending }];
    assert_eq!(steps[1..], [Step::CloseAttempts { exits }]);
}

/// H11: the worker closed the attempt just before the rescue took its fence.
#[test]
fn an_attempt_that_ended_by_itself_records_no_death() {
    let none_closed = vec![Reply::Marked, Reply::Closed(vec![])];
    let text = plan(rescue(), vec![found(4096), locked_and_read(true), none_closed]);
    assert!(text.contains("close 1 attempts\ncommit: Ok("), "{text}");
}

/// H17: the worker has sent a heartbeat since the leader looked.
#[test]
fn a_worker_that_came_back_keeps_its_attempts() {
    let rescued = outcome(rescue(), vec![found(4096), locked_and_read(false)]).expect("it ends");
    assert_eq!((rescued.found, rescued.closed.len(), rescued.is_clear()), (1, 0, false));
}

#[test]
fn a_worker_is_removed_once_it_has_no_attempt() {
    let nothing = vec![Reply::Marked, Reply::Overdue(vec![])];
    assert!(outcome(rescue(), vec![nothing.clone()]).expect("it ends").is_clear());
    let script = vec![nothing.clone(), locked(true), vec![Reply::Marked]];
    let text = plan(rescue().and_remove(), script.clone());
    assert!(text.contains("turn 3, last, with COMMIT\n  remove worker 7\n"), "{text}");
    withstands(&rescue().and_remove(), &script, Result::is_err);
    outcome(rescue().and_remove(), vec![nothing, locked(false)]).expect("it stays");
}

/// H17, H87: before attempts are ended one by one, it is asked again whether the worker is silent.
#[test]
fn attempts_of_a_worker_that_came_back_are_not_found() {
    for is_silent in [true, false] {
        let find = FindSilentAttempts { worker: worker(), limit: 10 };
        let script = vec![found(4096), locked(is_silent)];
        let found = outcome(find, script).expect("it ends");
        assert_eq!(found.len(), usize::from(is_silent));
    }
}
