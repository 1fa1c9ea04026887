//! Concurrency limits, rate limits, fairness, ordering, and the pauses that handlers request.

mod changes;
mod declared;
mod expiry;
mod halts;
pub mod killed;
mod move_plans;
mod moves;
mod operating;
mod operators;
mod ordering;
mod prefetching;
mod races;
mod running;
mod seen;
mod selecting;
mod serving;
mod sql;
mod throttled;

use std::time::Duration;

use awa::{
    Attempt, Client, Failure, Job, JobId, JobRow, JobState, Limit, Limits, Rate, WaitReason,
    Worker, testing,
};
use awa_driver::core::ops::{ClaimLimited, Close, LimitedOutcome};
use awa_driver::core::{ClaimedJob, Ending, Exit, QueueName, Refusal, Span, Window};
use serde_json::{Value, json};

use crate::common::Bench;

const HOUR: Duration = Duration::from_secs(3_600);

/// Runs a test in memory and on PostgreSQL, which must agree.
async fn on_both(test: impl AsyncFn(&Client)) {
    test(&testing::client(&["q"]).await.unwrap()).await;
    test(&Bench::new().await.client).await;
}

/// The same as the schema's owner, who can make jobs older.
async fn on_both_as_owner(test: impl AsyncFn(&Client)) {
    test(&testing::client(&["q"]).await.unwrap()).await;
    let bench = Bench::new().await;
    test(&Client::connect(&bench.url, &bench.schema).await.unwrap()).await;
}

/// A job whose kind is its name. In `a1`, `a` is its group and its ordering key.
fn job(name: &str) -> Job {
    Job::new(name, &json!({"tenant": &name[..1], "key": &name[..1]})).queue("q")
}

async fn enqueue(client: &Client, names: &str) -> Vec<JobId> {
    client.enqueue_many(names.split(' ').map(job)).await.unwrap()
}

fn grouped() -> Limits {
    Limits::new().group_by_arg("tenant")
}

fn ordered() -> Limits {
    Limits::new().order_by_arg("key")
}

fn worker<Fut>(client: &Client, handler: impl Fn(Attempt) -> Fut + Send + Sync + 'static) -> Worker
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    Worker::new(client.clone()).queue("q", 8).fallback(handler)
}

fn kinds(rows: &[JobRow]) -> String {
    Vec::from_iter(rows.iter().map(|row| row.kind.as_str())).join(" ")
}

/// Runs all jobs that may start, and returns their names in order.
async fn drain(client: &Client) -> String {
    kinds(&testing::drain(worker(client, |_| async { Ok(()) })).await.unwrap())
}

/// Claims up to `rows` jobs as a worker would, and leaves their attempts open.
async fn claim(client: &Client, rows: i64) -> Vec<ClaimedJob> {
    claim_from(client, "q", rows).await.0
}

/// Also returns how many claims that took.
async fn claim_from(client: &Client, queue: &str, rows: i64) -> (Vec<ClaimedJob>, u32) {
    let (mut jobs, mut claims) = (Vec::new(), 0);
    loop {
        claims += 1;
        let left = rows - jobs.len() as i64;
        let claim =
            ClaimLimited::new(QueueName::new(queue).unwrap(), Window::default(), left, None)
                .unwrap();
        let outcome = client.run(claim.checking_all()).await.unwrap();
        let claim = match outcome {
            Ok(LimitedOutcome::Claimed(claim)) => claim,
            Ok(LimitedOutcome::Unlimited) | Err(Refusal::QueuePaused) => return (jobs, claims),
            other => panic!("an uncontended claim ended with {other:?}"),
        };
        jobs.extend(claim.jobs);
        if !claim.has_chores {
            return (jobs, claims);
        }
    }
}

fn names(jobs: &[ClaimedJob]) -> String {
    Vec::from_iter(jobs.iter().map(|job| job.kind.as_str())).join(" ")
}

async fn end(client: &Client, job: &ClaimedJob, ending: Ending) {
    let closed =
        client.run(Close::general(vec![Exit { receipt: job.receipt, ending }])).await.unwrap();
    assert_eq!(closed.unwrap().closed.len(), 1);
}

async fn complete(client: &Client, jobs: &[ClaimedJob]) {
    client
        .run(Close::compact(jobs.iter().map(|job| job.receipt).collect()))
        .await
        .unwrap()
        .unwrap();
}

async fn reason(client: &Client, job: JobId) -> String {
    client.wait_reason(job).await.unwrap().unwrap().to_string()
}
