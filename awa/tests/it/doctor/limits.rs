//! Limited queues: throttled, stalled, blocked by their own order, or without their settings.

use std::time::Duration;

use awa::{Attempt, Failure, Job, Limit, Limits, Problem, Rate, Severity, Worker, testing};
use awa_core::ops::ClaimLimited;
use awa_core::{QueueName, Window};
use serde_json::json;

use super::{awa_on, finding, findings, reads, soon};
use crate::common::{self, Bench};

const HOUR: Duration = Duration::from_secs(3_600);

fn job(kind: &str) -> Job {
    Job::new(kind, &json!({ "tenant": "acme" })).queue("q")
}

fn grouped() -> Limits {
    Limits::new().group_by_arg("tenant")
}

/// Parks the queue's jobs and starts none.
async fn park(bench: &Bench) {
    for _ in 0..3 {
        let claim = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 0, None);
        bench.client.run(claim.unwrap()).await.unwrap().unwrap();
    }
}

/// Waits until the finding about the oldest job ends with these words.
async fn becomes(bench: &Bench, severity: Severity, end: &str) {
    let found = async {
        loop {
            let found = finding(&bench.client, Problem::OldestJobWaits).await;
            if found.to_string().ends_with(end) {
                return found;
            }
            common::pause().await;
        }
    };
    reads(&soon(end, found).await, severity, "Job ", end);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_throttled_queue_is_a_note_unless_it_lacks_workers() {
    let bench = Bench::new().await;
    let (client, hourly) = (&bench.client, Rate::per_hour(1));
    client.set_limits("q", grouped().rate(hourly).each_group(Limit::rate(hourly))).await.unwrap();
    client.enqueue_many([job("k"), job("k")]).await.unwrap();
    client.pause_group("q", "acme", None).await.unwrap();
    park(&bench).await;
    becomes(&bench, Severity::Urgent, ", or `awa work`.").await;

    let worker = Worker::new(client.clone()).queue("q", 1);
    let worker = worker.fallback(|_| std::future::pending::<Result<(), Failure>>());
    let worker = worker.start().await.unwrap();
    becomes(&bench, Severity::Note, "because its group is paused.").await;
    client.resume_group("q", "acme").await.unwrap();
    becomes(&bench, Severity::Note, "because its group is at its rate limit.").await;
    for (limits, severity, end) in [
        (grouped().rate(hourly), Severity::Note, "the queue is at its rate limit."),
        (grouped().running(1), Severity::Note, "the queue is at its concurrency limit."),
        (
            grouped().each_group(Limit::running(1)),
            Severity::Note,
            "group is at its concurrency limit.",
        ),
        // The limit has room, and the worker has none.
        (
            grouped().running(2),
            Severity::Warning,
            "although the queue has 1 worker process. Check for slow or stuck jobs, or add workers or concurrency.",
        ),
        (grouped().order_by_arg("tenant"), Severity::Note, "its ordering key has not finished."),
    ] {
        client.set_limits("q", limits).await.unwrap();
        becomes(&bench, severity, end).await;
    }
    worker.shutdown(Duration::ZERO).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_head_that_awaits_its_successor_is_reported() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", Limits::new().order_by_arg("tenant")).await.unwrap();
    let head = |kind: &str| Job::new(kind, &json!({ "tenant": kind })).queue("q");
    let heads = client.enqueue_many(["job", "batch", "other"].map(head)).await.unwrap();
    let successor = client.track(head("job")).await.unwrap().handle();
    let batch = client.batch([head("batch")]).await.unwrap().handle();
    let waits = move |attempt: Attempt| async move {
        let awaited = if attempt.kind() == "batch" { batch } else { successor };
        attempt.wait_for("next", awaited, HOUR).await?;
        Ok::<_, Failure>(())
    };
    let worker = Worker::new(client.clone()).queue("q", 1).fallback(waits);
    assert_eq!(testing::drain(worker).await.unwrap().len(), 3);

    // The third head awaits a job of another key.
    let found = findings(client, Problem::OrderBlocked).await;
    let mut commands = Vec::from_iter(found.iter().map(|found| found.mend.clone().unwrap()));
    commands.sort();
    assert_eq!(commands, [0, 1].map(|n| format!("{}show {}", awa_on(&bench), heads[n])));
    assert!(found.iter().all(|found| found.severity == Severity::Warning && found.subject == "q"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn parked_jobs_without_limits_are_reported_and_run_once_limits_are_set() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", grouped()).await.unwrap();
    client.enqueue(job("k")).await.unwrap();
    park(&bench).await;
    assert_eq!(findings(client, Problem::LimitsMissing).await, []);
    bench.execute("delete from S.queue_limits").await;
    let found = finding(client, Problem::LimitsMissing).await;
    reads(&found, Severity::Urgent, "The limits of queue \"q\"", "`awa limit set`.");

    client.set_limits("q", Limits::new().running(1)).await.unwrap();
    let worker = Worker::new(client.clone()).queue("q", 1);
    let ran = testing::drain(worker.fallback(|_| async { Ok::<_, Failure>(()) })).await.unwrap();
    assert_eq!(ran.len(), 1);
}
