//! What a stop does to a handler and its steps.

use std::ops::ControlFlow::Continue;

use awa::workflow::StepPolicy;
use awa::{RunningWorker, StepError};
use tokio::time::sleep;

use super::*;
use crate::common::wait::until;

const TICK: Duration = Duration::from_millis(10);

/// Waits for a stop in the way that `how` names, and returns as if its work were done.
async fn leave_early(attempt: &Attempt, seen: &Seen, how: &str) -> Result<(), Failure> {
    seen.push("begun");
    let has_fired = || match how {
        "is_stopping" => attempt.is_stopping(),
        "is_cancelled" => attempt.is_cancelled(),
        "is_shutting_down" => attempt.is_shutting_down(),
        _ => attempt.stop_reason().is_some(),
    };
    match how {
        "stopping" => _ = attempt.stopping().await,
        "cancelled" => attempt.cancelled().await,
        _ => {
            while !has_fired() {
                sleep(TICK).await;
            }
        }
    }
    Ok(())
}

/// Starts a job and a worker, and returns once the handler has begun its work.
async fn begin<Fut>(
    client: &Client,
    job: Job,
    handler: fn(Attempt, Seen) -> Fut,
) -> (JobId, Seen, RunningWorker)
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let id = client.enqueue(job).await.unwrap();
    let seen = Seen::default();
    let log = seen.clone();
    let running = worker(client, move |attempt| handler(attempt, log.clone()));
    let running = running.start().await.unwrap();
    until("the work begins", async || seen.count("begun") == 1).await;
    (id, seen, running)
}

#[tokio::test(start_paused = true)]
async fn a_handler_that_has_seen_a_stop_is_not_completed() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        leave_early(&attempt, &seen, attempt.kind()).await
    }
    for (how, stop, expected) in [
        ("is_stopping", "shutdown", JobState::Available),
        ("stopping", "shutdown", JobState::Available),
        ("is_stopping", "deadline", JobState::Failed),
        ("stopping", "cancel", JobState::Cancelled),
        ("is_cancelled", "cancel", JobState::Cancelled),
        ("cancelled", "cancel", JobState::Cancelled),
        ("is_shutting_down", "shutdown", JobState::Completed),
        ("stop_reason", "shutdown", JobState::Completed),
        ("stop_reason", "cancel", JobState::Completed),
    ] {
        let client = testing::client(&["q"]).await.unwrap();
        let job = match stop {
            "deadline" => job(how).deadline(TICK * 100),
            _ => job(how).max_attempts(2),
        };
        let (id, _, running) = begin(&client, job, handle).await;
        match stop {
            "cancel" => drop(client.cancel(&[id], HOUR).await.unwrap()),
            "deadline" => sleep(TICK * 200).await,
            _ => {}
        }
        running.shutdown(TICK * 400).await.unwrap();
        assert_eq!(row(&client, id).await.state, expected, "{how} at a {stop}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_that_has_seen_a_stop_is_not_stored() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let work = || leave_early(&attempt, &seen, "is_stopping");
        let ended = match attempt.kind() {
            "step" => attempt.step("work", work).await,
            "cleanup" => attempt.cleanup_step("work", work).await,
            "try" => attempt.try_step("work", StepPolicy::new(), work).await.map(drop),
            "map" => attempt.map("work", [0], 1, |_| work()).await.map(drop),
            _ => {
                let work = async {
                    work().await.unwrap();
                    Ok::<_, StepError>(())
                };
                attempt.race("work", work, std::future::pending()).await
            }
        };
        seen.push(if ended.is_ok() { "stored" } else { "stopped" });
        Ok(ended?)
    }
    for kind in ["step", "try", "map", "race", "cleanup"] {
        let client = testing::client(&["q"]).await.unwrap();
        let (id, seen, running) = begin(&client, job(kind), handle).await;
        client.cancel(&[id], HOUR).await.unwrap();
        running.shutdown(HOUR).await.unwrap();
        assert_eq!(
            seen.all(),
            ["begun", if kind == "cleanup" { "stored" } else { "stopped" }],
            "{kind}"
        );
        assert_eq!(row(&client, id).await.state, JobState::Cancelled, "{kind}");
    }
}

#[tokio::test]
async fn only_the_transaction_that_completes_the_job_commits_after_a_stop() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let seen = Seen::default();
    let url = bench.url.to_string();
    let log = seen.clone();
    let running = worker(client, move |attempt| {
        let url = url.clone();
        let seen = log.clone();
        async move {
            let mut postgres = awa::connect(url.as_str()).await?;
            if let Continue(step) = attempt.begin_step::<(), _>("work", &mut postgres).await? {
                leave_early(&attempt, &seen, "is_stopping").await?;
                seen.push(if step.commit(()).await.is_ok() { "stored" } else { "stopped" });
            }
            Ok(attempt.begin(&mut postgres).await?.commit().await?)
        }
    });
    let id = client.enqueue(job("k")).await.unwrap();
    let running = running.start().await.unwrap();
    until("the work begins", async || seen.count("begun") == 1).await;
    client.cancel(&[id], HOUR).await.unwrap();
    running.shutdown(HOUR).await.unwrap();
    assert_eq!(seen.all(), ["begun", "stopped"]);
    assert_eq!(row(client, id).await.state, JobState::Completed);
}

#[tokio::test(start_paused = true)]
async fn a_plain_handler_begins_only_cleanup_steps_after_a_cancellation() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        leave_early(&attempt, &seen, "stop_reason").await?;
        let spawned = attempt.spawn_job::<()>("child", job("child").run_in(DAY)).await;
        seen.push(format!("spawned: {}", spawned.is_ok()));
        let charged = attempt.step("charge", || seen.effect("charge")).await;
        attempt.cleanup_step("release", || seen.effect("release")).await?;
        Ok(charged?)
    }
    let client = testing::client(&["q"]).await.unwrap();
    let (id, seen, running) = begin(&client, job("order"), order).await;
    client.cancel(&[id], HOUR).await.unwrap();
    running.shutdown(HOUR).await.unwrap();
    assert_eq!(seen.all(), ["begun", "spawned: false", "release"]);
    assert_eq!(row(&client, id).await.state, JobState::Cancelled);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_fails_a_job_with_one_attempt_only_if_it_cuts_work_off() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let hang = std::future::pending::<Result<(), Failure>>;
        seen.push("begun");
        match attempt.kind() {
            "hangs" => hang().await,
            "stops" => leave_early(&attempt, &Seen::default(), "is_stopping").await,
            "step" => Ok(attempt.step("pay", hang).await?),
            "step beside a sleep" => {
                tokio::try_join!(attempt.step("pay", hang), attempt.sleep("limit", DAY))?;
                Ok(())
            }
            "waits" => {
                Ok(attempt.signal("paid").await?.wait_in_place::<()>(DAY).await.map(drop)?)
            }
            _ => {
                attempt.stopping().await;
                Err(Failure::snooze(HOUR))
            }
        }
    }
    for (kind, expected) in [
        ("hangs", JobState::Failed),
        ("stops", JobState::Failed),
        ("step", JobState::Failed),
        ("step beside a sleep", JobState::Failed),
        ("waits", JobState::Available),
        ("snoozes", JobState::Scheduled),
    ] {
        let client = testing::client(&["q"]).await.unwrap();
        let (id, _, running) = begin(&client, job(kind), handle).await;
        running.shutdown(TICK * 400).await.unwrap();
        assert_eq!(row(&client, id).await.state, expected, "{kind}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_with_one_attempt_is_not_kept_prefetched() {
    let client = testing::client(&["q"]).await.unwrap();
    let seen = Seen::default();
    let short = vec![job("short").max_attempts(2); 100];
    client.enqueue_many(short.into_iter().chain(vec![job("hangs"); 20])).await.unwrap();
    let log = seen.clone();
    let running = worker(&client, move |attempt| {
        log.push(attempt.kind());
        async move { if attempt.kind() == "short" { Ok(()) } else { std::future::pending().await } }
    });
    let running = running.start().await.unwrap();
    until("the worker is full", async || seen.count("hangs") == 4).await;
    // Other prefetched jobs would wait for a second.
    sleep(TICK * 30).await;
    assert_eq!(client.counts("q").await.unwrap().running, 4);
    assert_eq!(running.shutdown(TICK * 400).await.unwrap().failed, 4);
}
