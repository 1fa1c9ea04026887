//! Progress that attempts leave to the next ones.

use std::time::Duration;

use awa::{Attempt, Client, Failure, UserError, Worker, WorkerStats};
use awa_core::limits;
use awa_devpg::proxy::Direction::ToServer;
use awa_devpg::proxy::Flow::Pass;
use awa_devpg::proxy::Message;

use crate::common;
use crate::common::Bench;
use crate::common::faults::{Faulty, impatient, soon};

const GRACE: Duration = Duration::from_secs(30);

fn worker(bench: &Bench) -> Worker {
    Worker::new(bench.client.clone()).queue("q", 8)
}

/// H06: a worker dies, and another one goes on with what it had stored. A job that is stopped by a shutdown goes on, too.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn progress_outlives_its_worker() {
    let bench = Bench::new().await;
    let hangs = |attempt: Attempt, _: i64| async move {
        let done: i64 = attempt.checkpoint()?.unwrap_or_default();
        if done == 2 {
            return Ok(());
        }
        attempt.progress(&(done + 1))?;
        std::future::pending().await
    };
    let begins =
        async || worker(&bench).maintenance(None).handler_of("k", hangs).start().await.unwrap();
    let saved = async |lease: i64| {
        let query = format!("select count(*) from S.attempt_progress where run_lease = {lease}");
        bench.until(&query, |n| n == 1).await;
    };
    let working = begins().await;
    let job = bench.enqueue(1).await[0];
    saved(1).await;
    assert_eq!(
        bench.client.progress(job).await.unwrap(),
        Some(1),
        "others see it while the job runs"
    );
    drop(working);
    bench.execute("update S.lease_claim_batches set deadline_at = now()").await;
    let rescue = awa_core::ops::Rescue::new(10).unwrap();
    assert_eq!(bench.client.run(rescue).await.unwrap().unwrap().closed.len(), 1);
    bench.execute("update S.deferred_jobs set run_at = now()").await;
    assert_eq!(bench.client.promote_due(10).await.unwrap(), 1);

    let working = begins().await;
    saved(2).await;
    assert_eq!(working.shutdown(Duration::ZERO).await.unwrap().handed_back, 1);

    let working = begins().await;
    let completed = |s: &WorkerStats| s.completed == 1;
    soon("the job succeeds", working.watch().wait_for(completed)).await.unwrap();
    working.shutdown(GRACE).await.unwrap();
}

/// However often handlers report, the server is told once a second, for all of them together.
#[tokio::test(flavor = "multi_thread")]
async fn progress_is_written_once_a_second() {
    let faulty = Faulty::new().await;
    let is_write = |m: &Message<'_>| {
        m.tag() == 'B' && m.sql().contains("into \"tested_schema\".attempt_progress")
    };
    let writes = faulty.proxy.on_each(ToServer, is_write, Pass);
    let reports = |attempt: Attempt, _: i64| async move {
        let begun = tokio::time::Instant::now();
        while begun.elapsed() < Duration::from_secs(2) {
            attempt.progress(&begun.elapsed().as_millis())?;
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        Ok(())
    };
    let begun = tokio::time::Instant::now();
    let client = faulty.client().await;
    let working = Worker::new(client).queue("q", 8).handler_of("k", reports);
    let working = soon("the worker starts", working.start()).await.unwrap();
    faulty.bench.enqueue(8).await;
    let completed = |s: &WorkerStats| s.completed == 8;
    soon("the jobs succeed", working.watch().wait_for(completed)).await.unwrap();
    soon("the end", working.shutdown(GRACE)).await.unwrap();
    // Slow machines need longer, and write more.
    let most = begun.elapsed().as_secs() + 2;
    assert!((1..=most).contains(&writes.times()), "{} writes", writes.times());
    assert_eq!(faulty.bench.number("select count(*) from S.attempt_progress").await, 0);
}

/// Jobs that end within the second leave nothing to store or to delete, however many there are.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn progress_of_short_jobs_leaves_no_work() {
    const JOBS: u64 = 3_000;
    let faulty = Faulty::new().await;
    let is_write = |m: &Message<'_>| {
        m.tag() == 'B' && m.sql().contains("into \"tested_schema\".attempt_progress")
    };
    let writes = faulty.proxy.on_each(ToServer, is_write, Pass);
    faulty.bench.enqueue(JOBS as usize).await;
    let url = format!("{} application_name=short", faulty.url);
    let client = Client::connect_with(url.as_str(), common::SCHEMA, impatient()).await.unwrap();
    let working = Worker::new(client).queue("q", 8);
    let reports = |attempt: Attempt, n: i64| async move { Ok(attempt.progress(&n)?) };
    let working =
        soon("the worker starts", working.handler_of("k", reports).start()).await.unwrap();
    let completed = |s: &WorkerStats| s.completed == JOBS;
    soon("the jobs succeed", working.watch().wait_for(completed)).await.unwrap();
    soon("the end", working.shutdown(GRACE)).await.unwrap();
    let then = writes.times();
    // All of the worker's tasks are gone once its connections are.
    let sessions = "select count(*) from pg_stat_activity
                     where datname = current_database() and application_name = 'short'";
    faulty.bench.until(sessions, |n| n == 0).await;
    assert!(writes.times() <= then + 2, "{} writes after the end", writes.times() - then);
    assert_eq!(faulty.bench.number("select count(*) from S.attempt_progress").await, 0);
}

/// A value that can't be stored is refused, and the one before stays.
#[tokio::test(flavor = "multi_thread")]
async fn progress_is_bounded() {
    let bench = Bench::new().await;
    let reports = |attempt: Attempt, _: i64| async move {
        if let Some(text) = attempt.checkpoint::<String>()? {
            return if text.len() == limits::PROGRESS_BYTES_MAX - 2 {
                Ok(())
            } else {
                Err(Failure::permanent("other"))
            };
        }
        attempt.progress(&"x".repeat(limits::PROGRESS_BYTES_MAX - 2))?;
        let long = attempt.progress(&"x".repeat(limits::PROGRESS_BYTES_MAX - 1));
        let nul = attempt.progress("\0");
        match (long, nul) {
            (Err(UserError::TooLong { .. }), Err(UserError::Json { .. })) => {
                Err(Failure::retry_after("again", Duration::ZERO))
            }
            other => Err(Failure::permanent(format!("{other:?}"))),
        }
    };
    let working = worker(&bench).handler_of("k", reports).start().await.unwrap();
    bench.enqueue(1).await;
    let over = |s: &WorkerStats| s.completed + s.failed >= 2;
    soon("two attempts end", working.watch().wait_for(over)).await.unwrap();
    assert_eq!(working.shutdown(GRACE).await.unwrap().completed, 1);
}
