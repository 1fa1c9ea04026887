//! Tests the log lines of failed attempts.

use std::collections::BTreeSet;
use std::io::Write;
use std::sync::{Mutex, PoisonError};
use std::task::{Context, Poll};

use awa_driver::Connector;
use awa_driver::core::ops::{Finished, OUT_OF_TURN};
use awa_driver::core::{
    Attempt as Number, BatchId, ClaimedJob, Ending, Instant, JobId, Place, Receipt, RunLease,
    SchemaName, Slot, WorkerId,
};
use tracing_subscriber::filter::LevelFilter;

use super::report::UNSUPPORTED_KINDS_MAX;
use super::*;
use crate::attempt::cancels::Cancels;
use crate::client::{Client, ClientOptions};

/// A log in memory.
#[derive(Clone, Default)]
struct Paper(Arc<Mutex<Vec<u8>>>);

impl Write for Paper {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

pub(crate) fn job(kind: &str, attempt: i16) -> Arc<HeldJob> {
    let receipt = Receipt {
        claim_slot: Slot(0),
        batch: BatchId(4096),
        index: Place::new(1).unwrap(),
        job: JobId(7),
        run_lease: RunLease(1),
    };
    let job = ClaimedJob {
        receipt,
        kind: kind.to_owned(),
        args: "1".to_owned(),
        attempt: Number(attempt),
        max_attempts: 3,
        run_at: Instant::from_unix_us(0),
        created_at: Instant::from_unix_us(0),
        payload: None,
    };
    Arc::new(HeldJob::new(job, Instant::from_unix_us(0)))
}

fn handlers() -> Handlers {
    let mut handlers = Handlers::default();
    handlers.by_kind("fine", |_, _: i64| async { Ok(()) }).unwrap();
    handlers.by_kind("busy", |_, _: i64| async { Err(Failure::retry("no\nroom")) }).unwrap();
    handlers.by_kind("bad", |_, _: i64| async { Err(Failure::permanent("no")) }).unwrap();
    handlers.by_kind("misfit", |_, _: String| async { Ok(()) }).unwrap();
    handlers.by_kind("panics", |_, _: i64| async { panic!("oh") }).unwrap();
    handlers.by_kind("panics early", |_, n: i64| panics_if(n == 1)).unwrap();
    handlers.by_kind("hangs", |_, _: i64| std::future::pending()).unwrap();
    handlers.by_kind("fine, bad to drop", |_, _: i64| Grudge(true)).unwrap();
    handlers.by_kind("hangs, bad to drop", |_, _: i64| Grudge(false)).unwrap();
    let gives_back = |attempt: Attempt, _: i64| async move {
        attempt.shared().note(OwnEnd::HandedBack);
        Err(Failure::permanent("nobody hears this"))
    };
    handlers.by_kind("gives back", gives_back).unwrap();
    let speaks = |_, _: i64| async {
        tracing::info!("hello");
        Ok(())
    };
    handlers.by_kind("speaks", speaks).unwrap();
    handlers
}

/// A handler's future that panics when it is dropped, finished (`true`) or not.
struct Grudge(bool);

impl Future for Grudge {
    type Output = Result<(), Failure>;

    fn poll(self: std::pin::Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Self::Output> {
        if self.0 { Poll::Ready(Ok(())) } else { Poll::Pending }
    }
}

impl Drop for Grudge {
    fn drop(&mut self) {
        panic!("not yet");
    }
}

/// Panics before there is a future.
fn panics_if(so: bool) -> std::future::Ready<Result<(), Failure>> {
    assert!(!so, "oh");
    std::future::ready(Ok(()))
}

/// A worker's runner, and the ends that it would store.
fn runner(handlers: Handlers, deadline: Option<Duration>) -> (Runner, mpsc::Receiver<Outcome>) {
    let (sender, stored) = mpsc::channel(1);
    let schema = SchemaName::new("awa").unwrap();
    let nowhere = Connector::from_text("host=/nowhere").unwrap();
    let client = Client::unchecked(nowhere, schema, ClientOptions::default()).unwrap();
    let holdings = Holdings::new(client.heartbeats());
    let context = WorkerContext::new(
        client.clone(),
        Cancels::new(WorkerId(7)),
        Default::default(),
        Default::default(),
    );
    let mut worker = crate::Worker::new(client).queue("a", 1).queue("mail", 1).deadline(deadline);
    let ends = Ends { general: sender.clone(), others: sender };
    let runner = Runner { handlers, ..worker.runner(context, ends, holdings) };
    (runner, stored)
}

/// Runs an attempt to its end. Returns the log at `level` and above, and the end if one is to be
/// stored.
async fn said(level: LevelFilter, job: Arc<HeldJob>, stopped: bool) -> (String, Option<Finished>) {
    said_once(level, job, stopped, &Arc::default()).await
}

/// Like [`said`], for a worker that has logged the kinds in `unsupported` already.
async fn said_once(
    level: LevelFilter,
    job: Arc<HeldJob>,
    stopped: bool,
    unsupported: &Arc<Mutex<BTreeSet<String>>>,
) -> (String, Option<Finished>) {
    let paper = Paper::default();
    let written = paper.clone();
    let log = tracing_subscriber::fmt().with_ansi(false).without_time().with_max_level(level);
    let log = log.with_writer(move || written.clone()).finish();
    let (mut runner, mut stored) = runner(handlers(), Some(Duration::from_millis(1)));
    runner.reporter.unsupported = Arc::clone(unsupported);
    {
        // With a single subscriber, another test's thread could decide that nobody wants an event.
        let _second = tracing::Dispatch::new(tracing_subscriber::registry());
        let _scope = tracing::subscriber::set_default(log);
        let (_stop, stopping) = watch::channel(stopped.then_some(StopReason::Shutdown));
        Arc::new(runner).run(QueueNo(1), job, tokio::time::Instant::now(), stopping).await;
    }
    let bytes = paper.0.lock().unwrap().clone();
    (String::from_utf8(bytes).unwrap(), stored.recv().await.map(|outcome| outcome.end))
}

/// Each failed attempt is logged on one line with all that identifies its job. It is a warning if
/// the job failed for good, or if the handler gave no result.
#[tokio::test]
async fn a_failed_attempt_is_told() {
    let once = "this worker can't run this job; more cases of its kind are logged at info";
    let (failed, for_good) = ("an attempt failed", "a job failed permanently");
    for (kind, attempt, level, message, error) in [
        ("busy", 1, "INFO", failed, r"no\nroom"),
        ("busy", 3, "WARN", for_good, r"no\nroom"),
        ("bad", 1, "WARN", for_good, "no"),
        ("misfit", 1, "WARN", once, "args do not fit the handler: invalid type: integer `1`, "),
        ("misfit", 3, "WARN", once, "args do not fit the handler: invalid type: integer `1`, "),
        ("panics", 1, "WARN", failed, "the handler panicked: oh"),
        ("panics early", 2, "WARN", failed, "the handler panicked: oh"),
        ("hangs", 1, "WARN", failed, "the handler did not finish by its deadline"),
        ("new", 1, "WARN", once, r#"no handler is registered for kind \"new\""#),
        ("new", 3, "WARN", once, r#"no handler is registered for kind \"new\""#),
    ] {
        let (line, end) = said(LevelFilter::INFO, job(kind, attempt), false).await;
        let for_good = message == for_good;
        let begins = format!(
            " {level} awa::worker::run: {message} job=7 kind=\"{kind}\" queue=\"mail\" \
             attempt={attempt} max_attempts=3 for_good={for_good} error=\"{error}"
        );
        assert!(line.starts_with(&begins), "{line}{begins}");
        assert_eq!(line.matches('\n').count(), 1, "{line}");
        let end = end.unwrap().ending;
        assert_eq!(matches!(end, Ending::Failed { .. }), for_good, "{end:?}");
        let (warned, _) = said(LevelFilter::WARN, job(kind, attempt), false).await;
        assert_eq!(warned, if level == "WARN" { line } else { String::new() });
    }
}

/// H69: a flood of jobs that this worker can't run gives one warning a kind, and any number of
/// kinds takes bounded memory. Such a job waits for another worker for a minute at least.
#[tokio::test]
async fn a_kind_that_nobody_handles_is_warned_of_once() {
    let told = Arc::default();
    for (kind, warnings) in [("new", 1), ("new", 0), ("newer", 1), ("misfit", 1), ("misfit", 0)] {
        let (warned, end) = said_once(LevelFilter::WARN, job(kind, 1), false, &told).await;
        assert_eq!(warned.matches("can't run this job").count(), warnings, "{warned}");
        let Ending::Snooze { delay, .. } = end.unwrap().ending else { panic!("{kind}") };
        assert_eq!(delay.whole_secs(), 60);
    }
    for n in 0..=UNSUPPORTED_KINDS_MAX {
        said_once(LevelFilter::OFF, job(&format!("kind {n}"), 1), false, &told).await;
    }
    assert_eq!(told.lock().unwrap().len(), UNSUPPORTED_KINDS_MAX);
}

/// H69: a job that no worker can run loses no attempt, and fails once that has lasted for a day.
/// Traces of another run of the job, of a handler that put it off, or of a wait for its turn, don't count.
#[tokio::test]
async fn a_job_that_nobody_can_run_fails_after_a_day() {
    let before = |lease: i64, times: u32, why: &str| {
        let trace =
            format!(r#"{{"snoozed": {{"lease": {lease}, "times": {times}, "why": {why}}}}}"#);
        let mut job = job("new", 3);
        let own = Arc::get_mut(&mut job).unwrap();
        (own.job.receipt.run_lease, own.job.payload) = (RunLease(9), Some(trace));
        job
    };
    for (job, expected) in [
        (before(8, 1, r#""no handler""#), Some(2)),
        (before(8, 99, r#""no handler""#), None),
        (before(7, 99, r#""no handler""#), Some(1)),
        (before(8, 99, "null"), Some(1)),
        (before(8, 99, &format!("{OUT_OF_TURN:?}")), Some(1)),
    ] {
        let (log, end) = said(LevelFilter::WARN, job, false).await;
        let times = match end.unwrap().ending {
            Ending::Snooze { times, .. } => Some(times),
            Ending::Failed { error } => {
                assert!(
                    error.starts_with("no worker could run it for 24 h: no handler"),
                    "{error}"
                );
                assert!(log.contains("a job failed permanently"), "{log}");
                None
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(times, expected);
    }
}

/// A handler that returns just after its deadline, or just after it was to stop, has ended in time.
#[tokio::test]
async fn a_handler_that_returns_a_moment_late_has_ended_in_time() {
    for stopped in [false, true] {
        let (stop, stopping) = watch::channel(None);
        let begun = Arc::new(tokio::sync::Notify::new());
        let mut handlers = Handlers::default();
        let begins = Arc::clone(&begun);
        let late = move |attempt: Attempt, _: i64| {
            let begins = Arc::clone(&begins);
            async move {
                begins.notify_one();
                tokio::time::sleep_until(
                    attempt.deadline().unwrap_or_else(tokio::time::Instant::now),
                )
                .await;
                // Other tasks take their turns before this one can return.
                for _ in 0..10 {
                    tokio::task::yield_now().await;
                }
                Ok(())
            }
        };
        handlers.by_kind("late", late).unwrap();
        let deadline = (!stopped).then_some(Duration::from_millis(1));
        let (runner, mut stored) = runner(handlers, deadline);
        let running =
            Arc::new(runner).run(QueueNo(0), job("late", 1), tokio::time::Instant::now(), stopping);
        let stops = async {
            begun.notified().await;
            if stopped {
                stop.send_replace(Some(StopReason::Shutdown));
            }
        };
        tokio::join!(running, stops);
        let end = stored.recv().await.unwrap().end;
        assert_eq!((end.ending, end.interrupted), (Ending::Completed, false), "{stopped}");
    }
}

/// A job that got its place long after its attempt's deadline, as in a worker that was frozen, runs
/// elsewhere by now. It doesn't begin, and is handed back; a job that is a moment late begins.
#[tokio::test]
async fn a_job_that_a_rescue_may_have_taken_does_not_begin() {
    for (late, begins) in [(0, true), (60, false)] {
        let (runner, mut stored) = runner(handlers(), Some(Duration::from_millis(1)));
        let claimed_at = tokio::time::Instant::now() - Duration::from_secs(late);
        let (_stop, stopping) = watch::channel(None);
        Arc::new(runner).run(QueueNo(0), job("fine", 1), claimed_at, stopping).await;
        assert_eq!(stored.recv().await.unwrap().end.interrupted, !begins, "{late} s");
    }
}

/// Attempts that did not fail are not logged.
#[tokio::test]
async fn what_did_not_fail_is_not_told() {
    for (kind, stopped) in [("fine", false), ("fine", true), ("new", true)] {
        let (line, end) = said(LevelFilter::INFO, job(kind, 1), stopped).await;
        assert_eq!((line.as_str(), end.unwrap().interrupted), ("", stopped), "{kind}");
    }
    // An attempt that its handler handed back has its end already.
    assert_eq!(said(LevelFilter::INFO, job("gives back", 1), false).await, (String::new(), None));
}

/// An attempt's end is stored even if its handler's future panics when it is dropped. Otherwise its
/// place would never be free again, and its job would wait for the rescue.
#[tokio::test]
async fn what_panics_in_being_dropped_takes_no_end_with_it() {
    for (kind, completed) in [("fine, bad to drop", true), ("hangs, bad to drop", false)] {
        let (line, end) = said(LevelFilter::ERROR, job(kind, 1), false).await;
        assert!(line.contains("when it was dropped error=\"not yet\""), "{line}");
        let ending = end.unwrap().ending;
        assert_eq!(ending == Ending::Completed, completed, "{ending:?}");
    }
}

/// Each line that a handler logs says which attempt it is of.
#[tokio::test]
async fn a_handler_runs_in_a_span_of_its_attempt() {
    let (log, _) = said(LevelFilter::INFO, job("speaks", 3), false).await;
    let span = r#"attempt{job=7 kind="speaks" queue="mail" attempt=3}"#;
    assert!(log.contains(span) && log.contains("hello"), "{log}");
}

/// A worker starts 100,000 attempts a second, and each one's future is moved to the heap. Rare paths belong into boxes of their own.
#[test]
fn an_attempt_takes_little_memory() {
    let (runner, _stored) = runner(handlers(), None);
    let (_stop, stopping) = watch::channel(None);
    let run =
        Arc::new(runner).run(QueueNo(0), job("fine", 1), tokio::time::Instant::now(), stopping);
    let bytes = size_of_val(&run);
    assert!(bytes <= 1_536, "{bytes} bytes");
}
