//! The demo's worker, before and after its handlers are fixed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use awa::{Attempt, Client, Failure, JobId, Worker, WorkerStats};
use serde::de::DeserializeOwned;

use super::handlers;
use super::log::INTENTIONAL;
use super::scene::{QUEUES, Scene};
use crate::output::Failed;

/// Timeout for a batch of jobs. It takes a second or two, but the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(120);
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The version of the handlers that a worker runs.
#[derive(Clone)]
pub(super) enum Version {
    /// Rejects bad input. Only the jobs in `planned` are meant to have any.
    Strict { planned: Arc<BTreeSet<JobId>> },
    /// Accepts the input that the strict version rejects.
    Fixed,
}

impl Version {
    fn outcome(&self, job: JobId, handled: Result<(), String>) -> Result<(), Failure> {
        match (self, handled) {
            (Self::Fixed, _) | (_, Ok(())) => Ok(()),
            (Self::Strict { planned }, Err(error)) if planned.contains(&job) => {
                Err(Failure::permanent(format!("{INTENTIONAL}{error}")))
            }
            (Self::Strict { .. }, Err(error)) => Err(Failure::permanent(error)),
        }
    }

    fn register<Args: DeserializeOwned + Send + 'static>(
        &self,
        worker: Worker,
        kind: &str,
        handler: fn(&Args) -> Result<(), String>,
    ) -> Worker {
        let version = self.clone();
        worker.handler_of(kind, move |attempt: Attempt, args: Args| {
            std::future::ready(version.outcome(attempt.job(), handler(&args)))
        })
    }

    fn worker(&self, client: &Client) -> Worker {
        let worker = Worker::new(client.clone()).maintenance(None);
        let worker = self.register(worker, "digest", handlers::digest);
        let worker = self.register(worker, "parse", handlers::parse);
        let worker = self.register(worker, "render", handlers::render);
        QUEUES.into_iter().fold(worker, |worker, queue| worker.queue(queue, 64))
    }
}

/// Runs a worker until `jobs` attempts have finished.
pub(super) async fn run_jobs(
    scene: &Scene,
    version: &Version,
    jobs: usize,
) -> Result<WorkerStats, Failed> {
    let jobs = jobs as u64;
    let bar = scene.bar("Running", jobs);
    let worker = version.worker(&scene.client).start().await?;
    let mut stats = worker.watch();
    let finished = stats.wait_for(|stats| {
        let finished = stats.completed + stats.failed + stats.stale;
        bar.set_position(finished);
        finished >= jobs
    });
    match tokio::time::timeout(TIMEOUT, finished).await {
        Ok(Ok(_)) => {}
        Ok(Err(_)) => return Err(Failed::other("run the jobs", "the worker stopped early")),
        Err(_) => return Err(Failed::other("run the jobs", "timed out")),
    }
    worker.shutdown(GRACE_PERIOD).await.map_err(|e| Failed::other("shut down", e))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_planned_failures_are_marked_as_intentional() {
        let strict = Version::Strict { planned: Arc::new([JobId(1)].into()) };
        let error = |job| {
            let failure = strict.outcome(JobId(job), Err("bad input".to_owned())).unwrap_err();
            failure.into_error().to_string()
        };
        assert_eq!(error(1), format!("{INTENTIONAL}bad input"));
        assert_eq!(error(2), "bad input");
    }
}
