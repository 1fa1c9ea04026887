//! Findings about jobs, limits, schedules and the ring.

use std::time::Duration;

use awa::engine::ops::ClaimLimited;
use awa::engine::{QueueName, Ring, Window};
use awa::{Attempt, Failure, Job, Limits, RunningWorker, Worker, testing};
use serde_json::json;

use super::clinic::{Checked, Clinic};
use crate::common::WAIT_MAX;
use crate::common::wait::{soon, until};

const HOUR: Duration = Duration::from_secs(3_600);

fn job() -> Job {
    Job::new("k", &json!({ "tenant": "acme" })).queue("q")
}

/// A worker that runs one job and never finishes it.
async fn stuck_worker(c: &Clinic) -> RunningWorker {
    let worker = Worker::new(c.client.clone()).queue("q", 1).claim_ahead(false).maintenance(None);
    worker.fallback(|_| std::future::pending::<Result<(), Failure>>()).start().await.unwrap()
}

async fn until_running(c: &Clinic) {
    until("a job runs", async || c.client.counts("q").await.unwrap().running == 1).await;
}

async fn fail(c: &Clinic, jobs: usize, error: &'static str) {
    c.client.enqueue_many(vec![job(); jobs]).await.unwrap();
    let worker = Worker::new(c.client.clone()).queue("q", 512).maintenance(None);
    let worker = worker.fallback(move |_| async move { Err::<(), _>(Failure::permanent(error)) });
    let worker = worker.start().await.unwrap();
    soon("failures", worker.watch().wait_for(|stats| stats.failed == jobs as u64)).await.unwrap();
    worker.shutdown(WAIT_MAX).await.unwrap();
}

pub async fn a_backlog(c: Clinic) -> Checked {
    c.client.enqueue_many([job(), job()]).await.unwrap();
    // The columns up to the age of the oldest job, and from the number of workers on.
    c.shows("urgent", "has no workers", &["q 2 0 0 0 0 ", "s 0"]).await;
    c.client.pause(Some("q"), "ada", "repairs", None).await.unwrap();
    c.shows("note", "the queue is paused", &["paused by ada", "repairs"]).await;
    assert_eq!(c.bench.run(&["doctor", "--waiting-s=0"]).code, Some(0), "a pause is no fault");
    c.client.resume(Some("q")).await.unwrap();

    let worker = stuck_worker(&c).await;
    until_running(&c).await;
    c.shows("warning", "although the queue has 1 worker", &["q 1 0 0 1 0 ", "s 1"]).await;
    worker.shutdown(Duration::ZERO).await.unwrap();

    c.client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
    c.client.pause_group("q", "acme", None).await.unwrap();
    let worker = stuck_worker(&c).await;
    let checked = c.shows("note", "its group is paused", &["group \"acme\" is paused"]).await;
    worker.shutdown(Duration::ZERO).await.unwrap();
    checked
}

pub async fn an_unknown_kind(c: Clinic) -> Checked {
    let id = c.client.enqueue(job()).await.unwrap();
    let worker = Worker::new(c.client.clone()).queue("q", 1);
    testing::drain(worker.handler_of("other", |_, _: i64| async { Ok(()) })).await.unwrap();
    c.shows("warning", "no handler is registered", &[&format!("{id} scheduled q p2 k ")]).await
}

pub async fn expiring_failures(mut c: Clinic) -> Checked {
    c.flags.push("--failed-retention-s=1800".to_owned());
    fail(&c, 1, "broken").await;
    let found = c.finds("warning", "1 failed job").await;
    let checked = c.fixes("warning", "1 failed job").await;
    assert_eq!(c.bench.count("available"), 1);
    // Run late, the command leaves newer failures alone.
    c.bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    c.run(&found).await;
    assert_eq!((c.bench.count("available"), c.bench.count("failed")), (0, 1));
    checked
}

pub async fn copied_failures(c: Clinic) -> Checked {
    fail(&c, 9_999, "broken").await;
    assert!(c.look("").is_none());
    fail(&c, 1, "broken").await;
    c.fixes("note", "Queue \"q\" has 10,000 failed jobs in the job ring").await
}

pub async fn numeric_errors(c: Clinic) -> Checked {
    fail(&c, 10, "40001").await;
    c.shows("warning", "kind \"k\": 40001.", &["40001"]).await;
    fail(&c, 11, "123456789").await;
    c.shows("warning", "is only a number", &["123456789"]).await
}

/// Returns the id of a job that runs in the oldest slot of a full ring.
async fn fill_ring(c: &Clinic) -> (RunningWorker, awa::JobId) {
    let (id, worker) = (c.client.enqueue(job()).await.unwrap(), stuck_worker(c).await);
    until_running(c).await;
    for _ in 1..16 {
        c.client.rotate(Ring::Queue).await.unwrap();
    }
    (worker, id)
}

pub async fn a_full_ring(c: Clinic) -> Checked {
    let (worker, _) = fill_ring(&c).await;
    let checked = c.shows("urgent", "no free slot", &["slot 0 is in use"]).await;
    worker.shutdown(Duration::ZERO).await.unwrap();
    checked
}

pub async fn a_blocked_slot(c: Clinic) -> Checked {
    let (worker, id) = fill_ring(&c).await;
    let checked =
        c.shows("warning", "has been running", &[&format!("job {id} state running")]).await;
    let refused = c.bench.run(&["prune"]);
    assert!(refused.out.contains(&format!("job {id} in queue q is running")), "{refused:?}");
    worker.shutdown(Duration::ZERO).await.unwrap();
    checked
}

pub async fn an_invalid_schedule(c: Clinic) -> Checked {
    c.execute(r#"select S.set_schedule('s', '61 * * * *', '{"kind":"k","queue":"q"}')"#).await;
    let worker = Worker::new(c.client.clone()).queue("q", 1);
    let worker = worker.fallback(async |_| Ok::<_, Failure>(())).start().await.unwrap();
    let checked = c.shows("warning", "is invalid", &["s: 61 * * * * in UTC; invalid: "]).await;
    worker.shutdown(WAIT_MAX).await.unwrap();
    checked
}

pub async fn an_unfired_schedule(c: Clinic) -> Checked {
    c.client.set_schedule("s", awa::NewSchedule::new("0 3 1 1 *", "UTC", job())).await.unwrap();
    c.shows("warning", "no live worker", &["No workers are running"]).await;
    c.execute("update S.schedules set next_at = '2020-01-01T03:00Z'").await;
    c.shows("urgent", "has been due", &["next 2020-01-01T03:00"]).await
}

pub async fn a_head_that_awaits_its_successor(c: Clinic) -> Checked {
    c.client.set_limits("q", Limits::new().order_by_arg("tenant")).await.unwrap();
    c.client.enqueue(job()).await.unwrap();
    let next = c.client.track(job()).await.unwrap().handle();
    let waits = move |attempt: Attempt| async move {
        attempt.wait_for("next", next, HOUR).await?;
        Ok::<_, Failure>(())
    };
    testing::drain(Worker::new(c.client.clone()).queue("q", 1).fallback(waits)).await.unwrap();
    c.shows("warning", "same ordering key", &[&format!("waiting_for job {}", next.id())]).await
}

pub async fn deleted_limits(c: Clinic) -> Checked {
    c.client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
    c.client.enqueue(job()).await.unwrap();
    // These park the job and start nothing.
    for _ in 0..3 {
        let claim = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 0, None);
        c.client.run(claim.unwrap()).await.unwrap().unwrap();
    }
    c.execute("delete from S.queue_limits").await;
    c.shows("urgent", "are missing", &["Queue q has no limits"]).await
}

pub async fn a_mistyped_argument(c: Clinic) -> Checked {
    let limits = Limits::new().group_by_arg("tennant").order_by_path(&["order", "id"]);
    c.client.set_limits("q", limits).await.unwrap();
    assert!(c.look("").is_none(), "the queue has no jobs");
    c.client.enqueue(job()).await.unwrap();
    c.shows("note", "grouped by the argument \"tennant\"", &["has the argument \"tennant\""]).await;
    let checked = c.shows("note", "is ordered by", &["has the argument \"order.id\""]).await;
    c.client.set_limits("q", Limits::new().group_by_arg("tenant")).await.unwrap();
    assert!(c.look("").is_none());
    checked
}
