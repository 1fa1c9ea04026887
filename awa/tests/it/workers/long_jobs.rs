//! Jobs that set checkpoints, and that stop when a shutdown begins.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa::testing::{self, World};
use awa::workflow::{StepPolicy, Tried};
use awa::{Attempt, Client, Failure, Job, JobArgs, JobId, JobRow, JobState, TimelineEvent, Worker};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::{sleep, timeout};

use crate::common::Bench;
use crate::common::faults::soon;

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "import", queue = "q", backoff = |failed| HOUR * failed)]
struct Import {
    pages: u32,
}

fn worker(client: &Client) -> Worker {
    Worker::new(client.clone()).queue("q", 1)
}

fn snooze() -> Failure {
    Failure::snooze(Duration::ZERO)
}

/// Runs the only job until it finishes, with `pause` between attempts. Returns it as it was after each.
async fn run(client: &Client, pause: Duration, worker: impl Fn() -> Worker) -> Vec<JobRow> {
    let mut rows = Vec::new();
    while !rows.last().is_some_and(|row: &JobRow| row.state.is_terminal()) {
        let ran = testing::drain(worker()).await.unwrap();
        assert!(!ran.is_empty(), "the backoff has grown: {:?}", rows.last());
        rows.extend(ran);
        assert!(rows.len() < 100, "the job never ends");
        testing::advance(client, pause).await.unwrap();
    }
    rows
}

fn ending(rows: &[JobRow]) -> (JobState, usize) {
    (rows.last().unwrap().state, rows.len())
}

async fn shown_retries(client: &Client, job: JobId) -> usize {
    let timeline = client.timeline(job).await.unwrap();
    timeline.iter().filter(|entry| entry.event == TimelineEvent::Retried).count()
}

/// Imports a page per attempt, and every other attempt fails.
fn flaky(client: &Client, save: fn(&Attempt, u32)) -> impl Fn() -> Worker {
    let is_up = Arc::new(AtomicBool::new(false));
    move || {
        let is_up = Arc::clone(&is_up);
        worker(client).handler(move |attempt: Attempt, import: Import| {
            let is_up = is_up.fetch_xor(true, Ordering::Relaxed);
            async move {
                if !is_up {
                    return Err(Failure::retry("503"));
                }
                let done = attempt.checkpoint::<u32>()?.unwrap_or(0) + 1;
                save(&attempt, done);
                if done < import.pages { Err(snooze()) } else { Ok(()) }
            }
        })
    }
}

#[tokio::test]
async fn plain_progress_does_not_restart_the_count() {
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(Import { pages: 30 }).await.unwrap();
    let worker = flaky(&client, |attempt, done| attempt.progress(&done).unwrap());
    assert_eq!(ending(&run(&client, HOUR * 25, worker).await), (JobState::Failed, 49));
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_advances_and_then_fails_counts_as_the_first() {
    async fn import(attempt: Attempt, import: Import) -> Result<(), Failure> {
        let done = attempt.checkpoint::<u32>()?.unwrap_or(0) + 1;
        attempt.set_checkpoint(&done)?;
        match done % 3 {
            _ if done == import.pages => Ok(()),
            0 => panic!("a bad page"),
            1 => Err(Failure::retry("503")),
            _ => std::future::pending().await,
        }
    }
    for (max_attempts, expected) in [(1, (JobState::Failed, 1)), (2, (JobState::Completed, 7))] {
        let client = testing::client(&["q"]).await.unwrap();
        let job = Job::from(Import { pages: 7 }).deadline(Duration::from_secs(1));
        let job = client.enqueue(job.max_attempts(max_attempts)).await.unwrap();
        assert_eq!(ending(&run(&client, HOUR, || worker(&client).handler(import)).await), expected);
        assert_eq!(shown_retries(&client, job).await, 0);
    }
}

#[tokio::test]
async fn a_job_that_is_stuck_at_a_checkpoint_fails_and_can_be_retried() {
    async fn import(attempt: Attempt, import: Import) -> Result<(), Failure> {
        let done = attempt.checkpoint::<Value>()?.map_or(0, |it| it["page"].as_u64().unwrap());
        let page = (done + 1).min(import.pages.into());
        // PostgreSQL reorders these keys, and rewrites these numbers.
        attempt.set_checkpoint(&json!({"amounts": [1e16, -0.0, 1e-7], "page": page}))?;
        Err(Failure::retry("a bad page"))
    }
    let bench = Bench::new().await;
    let client = &bench.client;
    let job = client.enqueue(Job::from(Import { pages: 3 }).max_attempts(3)).await.unwrap();
    let counts = async || {
        let rows = run(client, HOUR * 3, || worker(client).handler(import)).await;
        Vec::from_iter(rows.iter().map(|row| row.attempt.0))
    };
    assert_eq!(counts().await, [1, 1, 1, 2, 3]);
    client.retry(job).await.unwrap();
    assert_eq!(counts().await, [1, 2, 3]);
    assert_eq!(shown_retries(client, job).await, 1);
}

#[tokio::test]
async fn a_reordered_set_is_not_a_new_checkpoint() {
    async fn import(attempt: Attempt, import: Import) -> Result<(), Failure> {
        attempt.set_checkpoint(&json!({"done": (0..import.pages).collect::<HashSet<_>>()}))?;
        Err(Failure::retry("a bad page"))
    }
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(Job::from(Import { pages: 100 }).max_attempts(3)).await.unwrap();
    let rows = run(&client, HOUR * 3, || worker(&client).handler(import)).await;
    assert_eq!(ending(&rows), (JobState::Failed, 3));
}

#[tokio::test]
async fn plain_progress_hides_no_manual_retry() {
    async fn import(attempt: Attempt, _: Import) -> Result<(), Failure> {
        attempt.progress(&1)?;
        Err(Failure::permanent("a bad page"))
    }
    let client = testing::client(&["q"]).await.unwrap();
    let job = client.enqueue(Import { pages: 1 }).await.unwrap();
    for retries in 0..2 {
        run(&client, HOUR, || worker(&client).handler(import)).await;
        assert_eq!(shown_retries(&client, job).await, retries);
        client.retry(job).await.unwrap();
        assert_eq!(shown_retries(&client, job).await, retries + 1);
    }
}

#[tokio::test]
async fn checkpoints_neither_invent_nor_hide_a_manual_retry() {
    let bench = Bench::new().await;
    let in_memory = testing::client(&["q"]).await.unwrap();
    for client in [&bench.client, &in_memory] {
        let job = client.enqueue(Job::from(Import { pages: 4 }).max_attempts(2)).await.unwrap();
        let busy = || Failure::retry_after("503", HOUR);
        for (page, failure) in [busy(), busy(), Failure::snooze(HOUR), Failure::permanent("404")]
            .into_iter()
            .enumerate()
        {
            let handler = move |attempt: Attempt| {
                if page > 0 {
                    attempt.set_checkpoint(&page).unwrap();
                }
                std::future::ready(Err::<(), _>(failure.clone()))
            };
            assert_eq!(testing::drain(worker(client).fallback(handler)).await.unwrap().len(), 1);
            assert_eq!(shown_retries(client, job).await, 0, "page {page}");
            testing::advance(client, HOUR * 2).await.unwrap();
        }
        client.retry(job).await.unwrap();
        assert_eq!(shown_retries(client, job).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_crash_keeps_the_checkpoint_and_later_progress_restarts_the_count() {
    let client = Client::with_driver(testing::driver(World::default()), "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    client.enqueue(Job::from(Import { pages: 3 }).max_attempts(2)).await.unwrap();
    let (start, mut started) = unbounded_channel();
    let handler = move |attempt: Attempt| {
        start.send(attempt.clone()).unwrap();
        std::future::pending::<Result<(), Failure>>()
    };
    for (page, number) in [(0, 1), (1, 2), (2, 1)] {
        let working = worker(&client).fallback(handler.clone()).start().await.unwrap();
        let attempt = timeout(HOUR, started.recv()).await.unwrap().unwrap();
        assert_eq!(
            (attempt.checkpoint::<u32>().unwrap().unwrap_or(0), attempt.number()),
            (page, number)
        );
        attempt.set_checkpoint(&(page + 1)).unwrap();
        let notice = tokio::spawn(attempt.shutting_down());
        sleep(Duration::from_secs(2)).await;
        if page == 0 {
            drop(working);
        } else {
            working.shutdown(Duration::ZERO).await.unwrap();
        }
        timeout(HOUR, notice).await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handler_stops_when_a_shutdown_begins_and_loses_no_attempt() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let (start, mut started) = unbounded_channel();
    let handler = move |attempt: Attempt| {
        start.send((attempt.job(), attempt.is_shutting_down())).unwrap();
        async move {
            attempt.shutting_down().await;
            assert!(!attempt.is_stopping());
            attempt.set_checkpoint(&7)?;
            Err(if attempt.kind() == "snoozes" { snooze() } else { Failure::stopped() })
        }
    };
    let worker = Worker::new(client.clone()).queue("q", 2).maintenance(None);
    let working = worker.fallback(handler).start().await.unwrap();
    let mut jobs = Vec::new();
    for kind in ["snoozes", "abandons"] {
        client.track(Job::new(kind, &()).queue("q").max_attempts(2)).await.unwrap();
        let (job, is_shutting_down) = soon("a handler starts", started.recv()).await.unwrap();
        assert!(!is_shutting_down);
        jobs.push(job);
    }
    soon("the shutdown", working.shutdown(HOUR)).await.unwrap();
    let expected = [(JobState::Scheduled, false), (JobState::Available, true)];
    for (job, expected) in jobs.into_iter().zip(expected) {
        let row = client.load(job).await.unwrap().unwrap();
        let payload: Value = serde_json::from_str(&row.payload.unwrap()).unwrap();
        assert_eq!((row.state, payload.get("doubt").is_some()), expected);
        assert_eq!((row.attempt.0, row.last_error), (0, None));
        assert_eq!(client.progress(job).await.unwrap(), Some(7));
    }
}

#[tokio::test]
async fn a_test_can_announce_a_shutdown() {
    let attempt = testing::attempt(Import { pages: 1 }).await.unwrap();
    let notice = tokio::spawn(attempt.shutting_down());
    tokio::task::yield_now().await;
    assert!(!notice.is_finished() && !attempt.is_shutting_down());
    testing::shut_down(&attempt);
    soon("the notice", notice).await.unwrap();
    assert!(attempt.is_shutting_down() && !attempt.is_stopping());
}

#[tokio::test]
async fn a_try_that_is_abandoned_for_a_shutdown_is_interrupted() {
    async fn ship(attempt: Attempt) -> Result<(), Failure> {
        let abandon = || async {
            testing::shut_down(&attempt);
            attempt.shutting_down().await;
            Err::<(), _>(Failure::stopped())
        };
        let tried = attempt.try_step("ship", StepPolicy::new().attempts(1), abandon).await?;
        assert!(matches!(tried, Tried::Unknown(_)), "{tried:?}");
        Ok(())
    }
    let client = testing::client(&["q"]).await.unwrap();
    client.enqueue(Job::new("ship", &()).queue("q").max_attempts(2)).await.unwrap();
    let rows = testing::drain(worker(&client).fallback(ship)).await.unwrap();
    let states = Vec::from_iter(rows.iter().map(|row| row.state));
    assert_eq!(states, [JobState::Available, JobState::Completed]);
}
