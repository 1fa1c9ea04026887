//! Deadlines that exceed the worker's.

use std::time::Duration;

use awa::{Attempt, Failure, Job, JobArgs, JobRow, JobState, Worker, testing};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::sleep;
use tracing::level_filters::LevelFilter;

use crate::common::log::Log;

const SECOND: Duration = Duration::from_secs(1);
const TWO_HOURS: Duration = Duration::from_secs(7_200);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "import", queue = "q", max_attempts = 1)]
struct Import;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "export", queue = "q", deadline = TWO_HOURS)]
struct Export;

async fn slow<A: JobArgs>(_: A) -> Result<(), Failure> {
    sleep(20 * SECOND).await;
    Ok(())
}

fn long_import() -> Job {
    Job::from(Import).deadline(TWO_HOURS)
}

async fn worker_with(jobs: impl IntoIterator<Item = Job>) -> Worker {
    let client = testing::client(&["q"]).await.unwrap();
    for job in jobs {
        client.enqueue(job).await.unwrap();
    }
    Worker::new(client).queue("q", 1).deadline(Some(15 * SECOND))
}

fn error(job: &JobRow) -> Value {
    serde_json::from_str::<Value>(job.payload.as_ref().unwrap()).unwrap()["errors"][0].take()
}

/// A running worker also leads, so it would rescue an attempt whose claim has kept the default deadline.
#[tokio::test(start_paused = true)]
async fn only_an_explicit_limit_caps_a_jobs_deadline() {
    #[derive(Serialize, Deserialize, JobArgs)]
    #[job(kind = "import", deadline = SECOND)]
    struct Quick;
    async fn long<A: JobArgs>(_: A) -> Result<(), Failure> {
        sleep(TWO_HOURS / 6).await;
        Ok(())
    }
    async fn one_step(attempt: Attempt, _: Import) -> Result<(), Failure> {
        Ok(attempt.step("long", || long(Import)).await?)
    }
    type Setup = fn(Worker) -> Worker;
    let cases: [(Setup, _); 5] = [
        (|worker| worker.handler(long::<Import>), JobState::Completed),
        (|worker| worker.handler(long::<Quick>), JobState::Completed),
        (|worker| worker.workflow(one_step), JobState::Completed),
        (|worker| worker.handler(long::<Import>).max_job_deadline(TWO_HOURS / 7), JobState::Failed),
        (
            |worker| worker.handler(long::<Import>).kind_deadline("import", Some(SECOND)),
            JobState::Failed,
        ),
    ];
    for (nth, (configure, expected)) in cases.into_iter().enumerate() {
        let client = testing::client(&["q"]).await.unwrap();
        let id = client.enqueue(long_import()).await.unwrap();
        let worker = configure(Worker::new(client.clone()).queue("q", 1)).start().await.unwrap();
        worker
            .watch()
            .wait_for(|stats| stats.completed + stats.failed + stats.stale > 0)
            .await
            .unwrap();
        worker.shutdown(SECOND).await.unwrap();
        assert_eq!(client.load(id).await.unwrap().unwrap().state, expected, "case {nth}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_explicit_cap_is_shown_with_the_error() {
    let worker = worker_with([long_import(), long_import()]).await;
    let jobs = testing::drain(worker.handler(slow::<Import>)).await.unwrap();
    let error = error(&jobs[1]);
    assert_eq!(error["error"], "the handler did not finish by its deadline");
    assert!(error["detail"].to_string().contains("from 7200s to 15s"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_job_gets_the_deadline_that_its_worker_allows() {
    let worker = worker_with([long_import(), Import.into()]).await.max_job_deadline(TWO_HOURS);
    let jobs = testing::drain(worker.handler(slow::<Import>)).await.unwrap();
    assert_eq!([jobs[0].state, jobs[1].state], [JobState::Completed, JobState::Failed]);
}

#[tokio::test(start_paused = true)]
async fn a_type_and_a_workflow_of_short_steps_are_not_capped() {
    async fn in_steps(attempt: Attempt, _: Import) -> Result<(), Failure> {
        for name in ["first", "second"] {
            let step = || async {
                sleep(10 * SECOND).await;
                Ok::<_, Failure>(())
            };
            attempt.step(name, step).await?;
        }
        Ok(())
    }
    let worker = worker_with([long_import(), Export.into()]).await;
    let jobs = testing::drain(worker.workflow(in_steps).handler(slow::<Export>)).await.unwrap();
    assert_eq!([jobs[0].state, jobs[1].state], [JobState::Completed; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_capped_type_is_logged_at_startup() {
    let (log, _guard) = Log::start(LevelFilter::WARN);
    for (limit, warnings) in [(TWO_HOURS, 0), (SECOND, 1)] {
        let worker = worker_with([]).await.handler(slow::<Export>);
        let worker = worker.kind_deadline("export", Some(limit)).start().await.unwrap();
        assert_eq!(log.count("kind_deadline cuts"), warnings);
        worker.shutdown(SECOND).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn each_step_gets_the_raised_limit_until_the_jobs_deadline() {
    async fn in_steps(attempt: Attempt, _: Import) -> Result<(), Failure> {
        for name in ["first", "second", "third"] {
            attempt.step(name, || slow(Import)).await?;
        }
        Ok(())
    }
    for (job, max, state) in [
        (long_import(), 25, JobState::Completed),
        (long_import(), 18, JobState::Failed),
        (Job::from(Import).deadline(50 * SECOND), 25, JobState::Failed),
        (Import.into(), 25, JobState::Failed),
    ] {
        let worker = worker_with([job]).await.max_job_deadline(max * SECOND);
        let jobs = testing::drain(worker.workflow(in_steps)).await.unwrap();
        assert_eq!(jobs[0].state, state);
        assert!(!format!("{jobs:?}").contains("cuts the"), "{jobs:?}");
        assert_eq!(format!("{jobs:?}").contains("limits each step"), max == 18, "{jobs:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_extended_attempt_is_not_told_of_a_cap() {
    async fn extending(attempt: Attempt, _: Import) -> Result<(), Failure> {
        attempt.extend(18 * SECOND).await?;
        slow(Import).await
    }
    let jobs = testing::drain(worker_with([long_import()]).await.handler(extending)).await.unwrap();
    let error = error(&jobs[0]);
    assert_eq!(error["error"], "the handler did not finish by its deadline");
    assert_eq!(error["detail"], Value::Null);
}
