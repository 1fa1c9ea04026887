//! Results, signals, steps, dependencies, hooks and batches.

mod abandoned;
mod addresses;
mod bad_items;
mod batches;
mod children;
mod concurrent;
mod default_retries;
mod deliberate;
mod dependencies;
mod deploys;
mod doubt;
pub mod erasures;
mod error_texts;
mod failed_tries;
mod failed_writes;
mod fan_outs;
mod fresh_starts;
mod kept_bodies;
mod keys;
pub mod killed;
mod leftovers;
mod mailboxes;
mod overviews;
mod pending_requests;
mod races;
mod repairs;
mod replays;
mod running;
mod scrubs;
mod signals;
mod sql;
mod steps;
mod stops;
mod surveys;
mod tries;
mod typed;
mod unpolled;
mod wrapped_failures;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobId, JobRow, JobState, Worker, testing};

use crate::common::Bench;
use crate::common::actions::changed_by;

const HOUR: Duration = Duration::from_secs(3_600);
const DAY: Duration = Duration::from_secs(86_400);

/// Runs a test in memory and on PostgreSQL, which must agree.
async fn on_both(test: impl AsyncFn(&Client)) {
    test(&testing::client(&["q"]).await.unwrap()).await;
    test(&Bench::new().await.client).await;
}

fn job(kind: &str) -> Job {
    Job::new(kind, &()).queue("q").max_attempts(1)
}

fn worker<Fut>(client: &Client, handler: impl Fn(Attempt) -> Fut + Send + Sync + 'static) -> Worker
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    Worker::new(client.clone()).queue("q", 4).fallback(handler)
}

/// Runs all due jobs, and returns each as it was after its attempt.
async fn drain<Fut>(
    client: &Client,
    handler: impl Fn(Attempt) -> Fut + Send + Sync + 'static,
) -> Vec<JobRow>
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    testing::drain(worker(client, handler)).await.unwrap()
}

/// Fails jobs of the kind `bad`. Others succeed, with their kind as the result.
async fn by_kind(attempt: Attempt) -> Result<(), Failure> {
    attempt.set_result(attempt.kind())?;
    if attempt.kind() == "bad" { Err(Failure::permanent("it broke")) } else { Ok(()) }
}

async fn row(client: &Client, job: JobId) -> JobRow {
    client.load(job).await.unwrap().unwrap()
}

/// A job's last error as operators see it.
fn shown_error(job: &JobRow) -> String {
    awa::engine::Payload::shown_error_of(job).unwrap()
}

fn states(rows: &[JobRow]) -> Vec<(&str, JobState)> {
    rows.iter().map(|row| (row.kind.as_str(), row.state)).collect()
}

async fn succeed(_: Attempt) -> Result<(), Failure> {
    Ok(())
}

/// Retries a job without what its failure has stopped.
async fn retry_alone(client: &Client, job: JobId) {
    client.jobs(awa::Selection::ids([job])).retry().only_selected().await.unwrap();
}

/// Retries jobs with all that is downstream of them, and returns the retried jobs.
async fn retry_downstream(client: &Client, jobs: &[JobId]) -> Vec<JobId> {
    changed_by(client.jobs(awa::Selection::ids(jobs.iter().copied())).retry_downstream()).await
}

/// Stores a request, as the SQL functions `cancel` and `retry` do.
async fn request(client: &Client, job: JobId, asked: awa_core::Asked) {
    let asked = vec![(job, asked)];
    client.run(awa_core::ask::AppendRequests { asked }).await.unwrap().unwrap();
}

/// Runs a suspended job early, as an older program's `reschedule` does.
async fn promote(client: &Client, job: JobId) {
    client.run(awa_core::ask::PromoteJob { job }).await.unwrap().unwrap();
}

/// Drops all history except retryable failures.
async fn prune(client: &Client) {
    client.rotate(awa_core::Ring::Queue).await.unwrap();
    client.prune_oldest(100 * DAY).await.unwrap();
}

/// The token of the signal that a job is suspended for.
async fn token(client: &Client, job: JobId) -> String {
    client.workflow(job).await.unwrap().awaited.unwrap().handle.unwrap().to_string()
}

/// Sends one of a job's signals.
async fn send(client: &Client, job: JobId, name: &str, value: serde_json::Value) {
    let steps = client.workflow(job).await.unwrap().steps;
    let token = steps.iter().find(|step| step.name == name).unwrap().handle.unwrap().to_string();
    assert_eq!(client.signal(&token, &value).await.unwrap(), awa::SignalOutcome::Accepted);
}

/// Drains with a handler that records what it does.
async fn drain_seen<Fut>(
    client: &Client,
    seen: &Seen,
    handler: fn(Attempt, Seen) -> Fut,
) -> Vec<JobRow>
where
    Fut: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let seen = seen.clone();
    drain(client, move |attempt| handler(attempt, seen.clone())).await
}

/// What handlers have observed, in order.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<Vec<String>>>);

impl Seen {
    fn push(&self, text: impl ToString) {
        self.0.lock().unwrap().push(text.to_string());
    }

    /// The body of a step that succeeds.
    async fn effect(&self, text: &str) -> Result<(), Failure> {
        self.push(text);
        Ok(())
    }

    fn count(&self, text: &str) -> usize {
        self.all().iter().filter(|seen| *seen == text).count()
    }

    fn all(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}
