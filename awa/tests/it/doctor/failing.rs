//! Queues in which many attempts fail.

use std::time::Duration;

use awa::{Attempt, Failure, JobState, JobTimes, Problem, Selection, Severity, Worker, WorkerId};
use awa_core::ask::ReportAttempts;
use awa_core::{KindOutcomes, KindTimes, Span};

use super::{awa_on, finding, findings, reads, soon};
use crate::common::{Bench, WAIT_MAX};

const HOUR: Duration = Duration::from_secs(3_600);

/// Runs 100 jobs, and shuts the worker down, which sends its report.
async fn work(bench: &Bench, handle: fn(i64) -> Result<(), Failure>) {
    bench.enqueue(100).await;
    drain(bench, move |attempt| handle(attempt.job().0)).await;
}

/// Like [`work`], for the jobs that are available.
async fn drain(
    bench: &Bench,
    handle: impl Fn(&Attempt) -> Result<(), Failure> + Copy + Send + Sync + 'static,
) {
    let worker = Worker::new(bench.client.clone()).queue("q", 8).maintenance(None);
    let worker = worker.fallback(move |attempt: Attempt| async move { handle(&attempt) });
    let working = worker.start().await.unwrap();
    let is_busy = async || {
        let counts = bench.client.counts("q").await.unwrap();
        counts.available + counts.running > 0
    };
    soon("all attempts", async { while is_busy().await {} }).await;
    working.shutdown(WAIT_MAX).await.unwrap();
}

/// Stores a report that is `age_s` old.
async fn report(bench: &Bench, worker: i64, age_s: i64, completed: i64, failed: i64) {
    let mut outcomes = KindOutcomes::default();
    (outcomes.completed, outcomes.failed) = (completed, failed);
    outcomes.errors.extend((failed > 0).then(|| (format!("error of {worker}"), failed)));
    store(bench, worker, age_s, "k", outcomes).await;
}

async fn store(bench: &Bench, worker: i64, age_s: i64, kind: &str, outcomes: KindOutcomes) {
    let times = KindTimes { queue: "q".into(), kind: kind.into(), times: JobTimes::default() };
    let (span, of) = (Span::from_secs(60), vec![(times, outcomes)]);
    let report = ReportAttempts { worker: WorkerId(worker), report: age_s, span, of };
    bench.client.run(report).await.unwrap().unwrap();
    let age = "update S.time_reports set reported_at = now() - report * interval '1 s'";
    bench.execute(age).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn retried_and_permanent_failures_are_reported_with_their_most_common_error() {
    let bench = Bench::new().await;
    work(&bench, |job| match job % 4 {
        0 => Err(Failure::permanent(format!("no column {}", "x".repeat(job as usize)))),
        _ => Err(Failure::retry_after(
            format!("HTTP 503 for user{job}@example.org\n  at send"),
            HOUR,
        )),
    })
    .await;
    let found = finding(&bench.client, Problem::AttemptsFail).await;
    let start = "In queue \"q\", 100% of the latest attempts failed: 100 of 100 reported since";
    reads(&found, Severity::Urgent, start, "in jobs of kind \"k\": HTTP 503 for ….");
    assert_eq!((&*found.subject, found.quoted_kind()), ("q", Some("k")));
    assert!(found.without_quote().starts_with(start) && !found.without_quote().contains("HTTP"));
    assert_eq!(found.mend, Some(format!("{}list --state=retryable --queue=q", awa_on(&bench))));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_queue_whose_retries_have_succeeded_is_only_noted() {
    let bench = Bench::new().await;
    work(&bench, |_| Err(Failure::retry_after("HTTP 503", HOUR))).await;
    bench.client.jobs(Selection::all().state(JobState::Retryable)).reschedule(None).await.unwrap();
    assert_eq!(finding(&bench.client, Problem::AttemptsFail).await.severity, Severity::Urgent);
    work(&bench, |_| Ok(())).await;
    // The failures and the repair fall into one minute.
    bench.execute("update S.time_reports set reported_at = now()").await;
    let found = finding(&bench.client, Problem::AttemptsFail).await;
    assert_eq!((found.severity, &found.mend), (Severity::Note, &None));
    for sentence in [&found.to_string(), found.without_quote()] {
        assert!(sentence.contains("100 of 300") && sentence.ends_with("no retry is pending."));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_repaired_error_is_not_blamed() {
    let bench = Bench::new().await;
    let found = async || {
        bench.execute("update S.time_reports set reported_at = now()").await;
        finding(&bench.client, Problem::AttemptsFail).await
    };
    work(&bench, |job| Err(Failure::permanent(format!("courier: 503 for order {job}")))).await;
    reads(&found().await, Severity::Urgent, "", ": courier: 503 for order ….");

    bench.client.jobs(Selection::all().queue("q")).retry().await.unwrap();
    drain(&bench, |attempt| match attempt.job().0 % 5 {
        0 => Err(Failure::retry_after("no address", HOUR)),
        _ => Ok(()),
    })
    .await;
    let rest = found().await;
    reads(&rest, Severity::Warning, "", "remaining error, in jobs of kind \"k\": no address.");
    assert!(!rest.without_quote().contains("address"), "{rest:?}");
    assert_eq!(rest.mend, Some(format!("{}list --state=retryable --queue=q", awa_on(&bench))));

    bench.client.jobs(Selection::all().state(JobState::Retryable)).reschedule(None).await.unwrap();
    drain(&bench, |_| Ok(())).await;
    reads(&found().await, Severity::Note, "", "no retry is pending.");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn checkpointing_jobs_are_failing_only_once_they_are_stuck() {
    let bench = Bench::new().await;
    bench.enqueue(30).await;
    for (severity, words) in
        [(Severity::Note, "errors: 30 of 30"), (Severity::Warning, "failed: 30 of 60")]
    {
        drain(&bench, |attempt| {
            attempt.set_checkpoint(&1)?;
            Err(Failure::retry_after("timeout", HOUR))
        })
        .await;
        bench.execute("update S.time_reports set reported_at = now()").await;
        let found = finding(&bench.client, Problem::AttemptsFail).await;
        assert!(found.severity == severity && found.to_string().contains(words), "{found:?}");
        bench
            .client
            .jobs(Selection::all().state(JobState::Retryable))
            .reschedule(None)
            .await
            .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn snoozes_are_not_failures() {
    let bench = Bench::new().await;
    work(&bench, |_| Err(Failure::snooze(HOUR))).await;
    assert!(bench.number("select count(*) from S.time_reports").await > 0);
    assert_eq!(findings(&bench.client, Problem::AttemptsFail).await, []);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_a_high_and_recent_share_is_reported() {
    let bench = Bench::new().await;
    // Without any job, the failures would count as repaired.
    bench.enqueue(1).await;
    // Each report has a worker, an age in seconds, and its completed and failed attempts.
    for (case, reports, severity) in [
        ("a busy queue", &[(1, 5, 10_000, 500)][..], None),
        ("two failures", &[(1, 5, 0, 2)], None),
        ("a few among successes", &[(1, 5, 16, 4)], None),
        ("most of a few", &[(1, 5, 1, 3)], Some(Severity::Warning)),
        ("all of a few", &[(1, 5, 0, 9)], Some(Severity::Warning)),
        ("long past", &[(1, 1_000, 0, 500)], None),
        ("recovered", &[(1, 200, 0, 5_000), (1, 130, 20, 0)], None),
        ("one bad worker of many", &[(1, 5, 0, 50), (2, 20, 200, 0), (3, 50, 200, 0)], None),
        ("a third", &[(1, 5, 200, 100)], Some(Severity::Warning)),
        ("a quiet queue", &[(1, 5, 0, 4), (1, 300, 0, 4), (1, 600, 1, 4)], Some(Severity::Warning)),
        ("just begun", &[(1, 5, 2, 98), (1, 70, 100_000, 0)], Some(Severity::Urgent)),
    ] {
        bench.execute("delete from S.time_reports").await;
        for &(worker, age_s, completed, failed) in reports {
            report(&bench, worker, age_s, completed, failed).await;
        }
        let found = findings(&bench.client, Problem::AttemptsFail).await;
        assert_eq!(found.first().map(|found| found.severity), severity, "{case}");
    }
    report(&bench, 2, 9, 0, 99).await;
    let found = finding(&bench.client, Problem::AttemptsFail).await;
    assert!(found.to_string().ends_with("error of 2."), "{found}");
}

/// No worker reports these attempts, as if they were long past.
#[tokio::test]
async fn failed_jobs_are_noted_and_a_high_share_of_them_is_a_warning() {
    let bench = Bench::new().await;
    let found = async || finding(&bench.client, Problem::JobsFailed).await;
    bench.fail(1).await;
    reads(&found().await, Severity::Note, "Queue \"q\" has 1 failed job.", "");
    bench.fail(2).await;
    bench.enqueue(21).await;
    bench.complete(1).await;
    reads(&found().await, Severity::Warning, "In queue \"q\", 3 of 4 finished jobs", "");
    bench.complete(20).await;
    reads(&found().await, Severity::Note, "Queue \"q\" has 3 failed jobs.", "");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn many_recent_failed_tries_are_reported_apart_from_attempts() {
    let bench = Bench::new().await;
    // Each report has a kind, an age in seconds, and its completed attempts and failed tries.
    for (case, reports, expected) in [
        ("a busy kind", &[("k", 5, 10_000, 500)][..], None),
        ("a few tries", &[("k", 5, 0, 4)], None),
        ("all of a few", &[("k", 5, 0, 9)], Some(9)),
        ("long past", &[("k", 1_000, 0, 500)], None),
        ("recovered", &[("k", 200, 0, 5_000), ("k", 130, 20, 0)], None),
        ("all refunded", &[("k", 5, 60, 180)], Some(180)),
        ("all backing off", &[("k", 200, 0, 60), ("k", 5, 0, 0)], Some(60)),
        ("beside plain jobs", &[("k", 200, 4, 12), ("plain", 5, 10_000, 0)], Some(12)),
        ("a quiet kind", &[("k", 5, 1, 4), ("k", 300, 1, 4), ("k", 600, 1, 4)], Some(12)),
        ("just begun", &[("k", 5, 2, 98), ("k", 70, 100_000, 7)], Some(98)),
    ] {
        bench.execute("delete from S.time_reports").await;
        for &(kind, age_s, completed, tries) in reports {
            let mut outcomes = KindOutcomes::default();
            outcomes.completed = completed;
            for nth in 0..tries {
                outcomes.count_try_error(if nth == 0 { "busy" } else { "down" }.to_owned());
            }
            store(&bench, 1, age_s, kind, outcomes).await;
        }
        let found = findings(&bench.client, Problem::TriesFail).await;
        assert_eq!(found.len(), usize::from(expected.is_some()), "{case}");
        if let Some(tries) = expected {
            let start = format!("In queue \"q\", {tries} tries of steps failed since");
            reads(&found[0], Severity::Warning, &start, "in jobs of kind \"k\": down.");
        }
    }
    assert_eq!(findings(&bench.client, Problem::AttemptsFail).await, []);
}
