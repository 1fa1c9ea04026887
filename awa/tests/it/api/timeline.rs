//! A job's timeline, and the logs of its attempts.

use std::time::Duration;

use awa::engine::Ring;
use awa::{
    Attempt, AttemptLog, AttemptRecord, Client, Failure, Job, JobId, LogLayer, TimelineEvent,
    Worker, testing,
};
use tracing::Instrument as _;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::prelude::*;

use crate::common::log::log_to;
use crate::common::{Bench, WAIT_MAX, connect_to};

const HOUR: Duration = Duration::from_secs(3_600);

fn worker<Fut>(client: &Client, handler: impl Fn(Attempt) -> Fut + Send + Sync + 'static) -> Worker
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    Worker::new(client.clone()).queue("q", 8).fallback(handler)
}

async fn enqueue(client: &Client, kind: &str) -> JobId {
    client.enqueue(Job::new(kind, &()).queue("q")).await.unwrap()
}

async fn told(client: &Client, job: JobId) -> Vec<String> {
    let text = |event| match event {
        TimelineEvent::Attempt(AttemptRecord { number, end, duration, error, log, .. }) => {
            let timed = if duration.is_some() { " timed" } else { "" };
            format!("{number} {}{timed} {error:?} {:?}", end.as_str(), log.map(|log| log.text))
        }
        TimelineEvent::Step(step) => format!("{} {} {:?}", step.kind, step.name, step.outcome),
        other => format!("{other:?}"),
    };
    client.timeline(job).await.unwrap().into_iter().map(|entry| text(entry.event)).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn attempts_steps_and_the_result_appear_in_order() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let job = client.track(Job::new("k", &()).queue("q")).await.unwrap().id();
    let handler = |attempt: Attempt| async move {
        attempt.log(&format!("attempt {}", attempt.number()));
        attempt.step("z", || async { Ok::<_, Failure>(1) }).await?;
        if attempt.number() == 1 {
            return Err(Failure::retry_after("busy", Duration::ZERO));
        }
        attempt.signal_at("go", "order/1").await?.wait::<u8>(HOUR).await?;
        attempt.step("a", || async { Ok::<_, Failure>(2) }).await?;
        Ok(attempt.set_result(&7)?)
    };
    testing::drain(worker(client, handler)).await.unwrap();
    let first = [
        "Enqueued",
        r#"1 failed timed Some("busy") Some("attempt 1\n")"#,
        "step z Some(Completed)",
        r#"2 deferred None Some("attempt 2\n")"#,
    ];
    assert_eq!(told(client, job).await, [&first[..], &["signal go None"]].concat());

    assert_eq!(client.signal_at("order/1", &1).await.unwrap(), awa::SignalOutcome::Accepted);
    testing::drain(worker(client, handler)).await.unwrap();
    let rest = [
        "signal go Some(Completed)",
        r#"2 succeeded timed None Some("attempt 2\n")"#,
        "step a Some(Completed)",
        r#"Finished { state: Completed, result: Some("7") }"#,
    ];
    assert_eq!(told(client, job).await, [first, rest].concat());
    assert!(client.timeline(JobId(job.0 + 100)).await.unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_follows_its_job_and_only_logging_jobs_leave_the_compact_path() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let [quiet, logs, fails] = [
        enqueue(client, "quiet").await,
        enqueue(client, "logs").await,
        enqueue(client, "fails").await,
    ];
    let handler = |attempt: Attempt| async move {
        if attempt.kind() != "quiet" {
            attempt.log("a\0b\n");
        }
        if attempt.kind() == "fails" { Err(Failure::permanent("no")) } else { Ok(()) }
    };
    let running = worker(client, handler).maintenance(None).start().await.unwrap();
    running.watch().wait_for(|stats| stats.completed + stats.failed == 3).await.unwrap();
    running.shutdown(WAIT_MAX).await.unwrap();
    assert_eq!(
        (bench.rows("receipt_completion_batches").await, bench.rows("done_entries").await),
        (1, 2)
    );
    assert_eq!(told(client, quiet).await[1], "1 succeeded timed None None");
    assert_eq!(told(client, logs).await[1], "1 succeeded timed None Some(\"a\u{fffd}b\\n\")");

    let failure = told(client, fails).await[1].clone();
    client.rotate(Ring::Queue).await.unwrap();
    client.prune_oldest(HOUR).await.unwrap();
    assert!(told(client, logs).await.is_empty());
    client.retry(fails).await.unwrap();
    assert_eq!(told(client, fails).await[2..], ["Retried"]);
    testing::drain(worker(client, handler)).await.unwrap();
    assert_eq!(failure, "1 failed timed Some(\"no\") Some(\"a\u{fffd}b\\n\")");
    assert_eq!(told(client, fails).await[1..4], [failure.clone(), "Retried".into(), failure]);
}

#[tokio::test]
async fn an_attempt_whose_error_was_dropped_does_not_pass_for_a_snooze() {
    let client = testing::client(&["q"]).await.unwrap();
    let job = client.enqueue(Job::new("k", &()).queue("q").max_attempts(17)).await.unwrap();
    let handler = |attempt: Attempt| async move {
        attempt.log("x");
        testing::advance(attempt.client(), Duration::from_millis(5)).await?;
        Err(Failure::retry_after("no", Duration::ZERO))
    };
    testing::drain(worker(&client, handler)).await.unwrap();
    assert_eq!(
        told(&client, job).await[1..3],
        [r#"1 ended None Some("x\n")"#, r#"2 failed timed Some("no") Some("x\n")"#]
    );
}

#[tokio::test]
async fn logs_are_bounded_and_the_newest_are_kept() {
    let client = testing::client(&["q"]).await.unwrap();
    let job = enqueue(&client, "k").await;
    let handler = |attempt: Attempt| async move {
        (0..5_000)
            .for_each(|line| attempt.log(&format!("attempt {} line {line}", attempt.number())));
        if attempt.number() < 6 {
            Err(Failure::retry_after("again", Duration::ZERO))
        } else {
            Ok(())
        }
    };
    testing::drain(worker(&client, handler)).await.unwrap();
    let payload = client.load(job).await.unwrap().unwrap().payload;
    let logs = awa::engine::Payload::parse(payload.as_deref()).logs();
    assert_eq!(Vec::from_iter(logs.iter().map(|log| log.attempt)), [4, 5, 6]);
    assert!(logs.iter().all(|log| log.omitted > 0
        && log.text.len() <= AttemptLog::BYTES_MAX
        && log.text.ends_with("line 4999\n")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_handlers_own_commit_and_a_shutdown_store_the_log() {
    let bench = std::sync::Arc::new(Bench::new().await);
    let client = &bench.client;
    let [commits, hangs] = [enqueue(client, "commits").await, enqueue(client, "hangs").await];
    let (shared, (began, mut has_begun)) = (bench.clone(), tokio::sync::watch::channel(false));
    let handler = move |attempt: Attempt| {
        let (bench, began) = (shared.clone(), began.clone());
        async move {
            attempt.log("begun");
            if attempt.kind() == "hangs" {
                began.send_replace(true);
                std::future::pending::<()>().await;
            }
            let mut connection = connect_to(&bench).await;
            Ok(attempt.begin(&mut connection).await?.commit().await?)
        }
    };
    let running = worker(client, handler).start().await.unwrap();
    running.watch().wait_for(|stats| stats.completed == 1).await.unwrap();
    has_begun.wait_for(|has| *has).await.unwrap();
    running.shutdown(Duration::from_secs(4)).await.unwrap();
    assert_eq!(told(client, commits).await[1], r#"1 succeeded timed None Some("begun\n")"#);
    assert_eq!(told(client, hangs).await[1], r#"1 deferred None Some("begun\n")"#);
}

#[tokio::test]
async fn the_layer_gives_each_attempt_its_own_events() {
    for (level, expected) in [
        (LevelFilter::INFO, "INFO began order=N\nWARN in a task to=\"a\\nb\"\nWARN ended\n"),
        (LevelFilter::WARN, "WARN ended\n"),
    ] {
        let _guard =
            log_to(tracing_subscriber::registry().with(LogLayer::default().with_filter(level)));
        let client = testing::client(&["q"]).await.unwrap();
        let jobs = [enqueue(&client, "k").await, enqueue(&client, "k").await];
        let both = std::sync::Arc::new(tokio::sync::Barrier::new(2));
        let handler = move |attempt: Attempt| {
            let both = both.clone();
            async move {
                tracing::info!(order = attempt.job().0, "began");
                tracing::debug!("filtered");
                both.wait().await;
                tokio::spawn(async { tracing::warn!(to = "a\nb", "in a task") }.in_current_span())
                    .await
                    .unwrap();
                tokio::spawn(async { tracing::warn!("unrelated") }).await.unwrap();
                tracing::warn!("ended");
                Ok(())
            }
        };
        let running = worker(&client, handler).start().await.unwrap();
        running.watch().wait_for(|stats| stats.completed == 2).await.unwrap();
        running.shutdown(WAIT_MAX).await.unwrap();
        for job in jobs {
            let expected = expected.replace("=N", &format!("={job}"));
            assert_eq!(
                told(&client, job).await[1],
                format!("1 succeeded timed None Some({expected:?})")
            );
        }
    }
}
