//! The effects that need a race, a dead worker, a stopped leader or damage.

use std::future::pending;
use std::time::Duration;

use awa::{Attempt, Client, Effect, JobId, JobState, Selection, Worker, testing};
use awa_core::Asked;
use awa_core::ask::AppendRequests;
use futures_util::FutureExt;
use tokio::task::unconstrained;

use super::handler::HOUR;
use super::report::Report;
use crate::common::{Bench, job};

pub const EFFECTS: [Effect; 9] = [
    Effect::EndedBeforeUpgrade,
    Effect::AlreadyRerun,
    Effect::Raced,
    Effect::MayRun,
    Effect::Forced,
    Effect::ArgsMissing,
    Effect::Spared,
    Effect::CancelPending,
    Effect::RetryWithdrawn,
];

/// Claims the next job for a worker that then dies. In memory, nothing but the handler has to wait.
fn claim(client: &Client) {
    let worker = Worker::new(client.clone()).queue("q", 1).fallback(|_: Attempt| pending());
    assert!(unconstrained(testing::drain(worker)).now_or_never().is_none());
}

/// A listener that calls `disturb` once, when an action has found its jobs.
fn once(disturb: impl FnOnce() + Send) -> impl FnMut(u64, Option<u64>) + Send {
    let mut disturb = Some(disturb);
    move |found, _| {
        if let Some(disturb) = disturb.take_if(|_| found > 0) {
            disturb();
        }
    }
}

fn notes(report: &awa::ActionReport) -> Vec<(Effect, JobId)> {
    let notes = report.effects().flat_map(|effect| report.sample(effect));
    notes.map(|note| (note.effect, note.job)).collect()
}

async fn drain_without_handlers(client: &Client) {
    let worker = Worker::new(client.clone()).queue("q", 1);
    testing::drain(worker.fallback(|_: Attempt| async { panic!("no job may run") })).await.unwrap();
}

async fn state(client: &Client, job: JobId) -> JobState {
    client.load(job).await.unwrap().unwrap().state
}

#[tokio::test]
async fn a_move_skips_a_job_that_is_claimed_meanwhile() {
    let client = testing::client(&["q"]).await.unwrap();
    let ids = client.enqueue_many([job(0), job(1)]).await.unwrap();
    let action = client.jobs(Selection::all().kind("k")).move_to(Some("default"), None);
    let report = action.on_progress(once(|| claim(&client))).await.unwrap();
    assert_eq!(notes(&report), [(Effect::Changed, ids[1]), (Effect::Raced, ids[0])]);
    assert_eq!(client.counts("default").await.unwrap().available, 1);
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_of_waiting_jobs_spares_a_claimed_job_and_its_dependant() {
    let client = testing::client(&["q"]).await.unwrap();
    let first = client.track(job(0)).await.unwrap();
    client.track(job(1).after([&first])).await.unwrap();
    let second = client.enqueue(job(2)).await.unwrap();
    let action = client.jobs(Selection::all().state(JobState::Available)).cancel(HOUR);
    let report = action.on_progress(once(|| claim(&client))).await.unwrap();
    assert_eq!(notes(&report), [(Effect::Changed, second), (Effect::MayRun, first.id())]);
    assert_eq!(state(&client, first.id()).await, JobState::Running);
}

#[tokio::test(start_paused = true)]
async fn a_dead_workers_job_is_cancelled_by_force() {
    let driver = testing::driver(testing::World::default());
    let client = Client::with_driver(driver, "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    let id = client.enqueue(job(0)).await.unwrap();
    claim(&client);
    let report = Report::perform(client.jobs(Selection::all()).cancel(Duration::ZERO)).await;
    assert_eq!(notes(&report.unwrap().summary), [(Effect::Changed, id), (Effect::Forced, id)]);
    assert_eq!(state(&client, id).await, JobState::Cancelled);
}

#[tokio::test]
async fn a_downstream_retry_spares_a_child_that_no_leader_has_cancelled_yet() {
    let client = testing::client(&["q"]).await.unwrap();
    let parent = client.enqueue(job(0)).await.unwrap();
    let spawn = |attempt: Attempt| async move {
        attempt.spawn_job::<()>("child", job(1).run_in(HOUR)).await?.result().await?;
        Ok(())
    };
    testing::drain(Worker::new(client.clone()).queue("q", 1).fallback(spawn)).await.unwrap();
    let child = client.tree(parent).await.unwrap()[0].id;
    client.cancel(&[parent], HOUR).await.unwrap();

    let retry = || client.jobs(Selection::ids([parent])).retry_downstream();
    let plan = Report::plan(retry()).await.unwrap();
    assert_eq!(notes(&plan.summary), [(Effect::Changed, parent), (Effect::Spared, child)]);
    Report::perform(retry()).await.unwrap().agrees_with(&plan, None).unwrap();
    testing::drain(Worker::new(client.clone()).queue("q", 1).fallback(spawn)).await.unwrap();
    assert_eq!(state(&client, child).await, JobState::Scheduled);
}

#[tokio::test]
async fn a_retry_warns_that_a_job_which_it_skips_will_be_cancelled() {
    let client = testing::client(&["q"]).await.unwrap();
    let id = client.enqueue(job(0)).await.unwrap();
    let asked = vec![(id, Asked::Cancel { grace: HOUR.into() })];
    client.run(AppendRequests { asked }).await.unwrap().unwrap();

    let retry = || client.jobs(Selection::ids([id])).retry();
    let plan = Report::plan(retry()).await.unwrap();
    assert_eq!(notes(&plan.summary), [(Effect::WrongState, id), (Effect::CancelPending, id)]);
    Report::perform(retry()).await.unwrap().agrees_with(&plan, None).unwrap();
    drain_without_handlers(&client).await;
    assert_eq!(state(&client, id).await, JobState::Cancelled);
}

#[tokio::test]
async fn a_cancellation_withdraws_the_pending_retry_of_a_job_that_it_skips() {
    let client = testing::client(&["q"]).await.unwrap();
    let id = client.enqueue(job(0)).await.unwrap();
    client.cancel(&[id], HOUR).await.unwrap();
    client.run(AppendRequests { asked: vec![(id, Asked::Retry)] }).await.unwrap().unwrap();

    let cancel = || client.jobs(Selection::ids([id])).cancel(HOUR);
    let plan = Report::plan(cancel()).await.unwrap();
    assert_eq!(notes(&plan.summary), [(Effect::WrongState, id), (Effect::RetryWithdrawn, id)]);
    Report::perform(cancel()).await.unwrap().agrees_with(&plan, None).unwrap();
    drain_without_handlers(&client).await;
    assert_eq!(state(&client, id).await, JobState::Cancelled);
}

#[tokio::test]
async fn a_retry_skips_a_job_whose_args_were_deleted() {
    let bench = Bench::new().await;
    let ids = bench.fail(2).await;
    bench.execute(&format!("delete from S.ready_entries where job_id = {}", ids[0])).await;
    let retry = || bench.client.jobs(Selection::ids(ids.clone())).retry();
    let plan = Report::plan(retry()).await.unwrap();
    assert_eq!(notes(&plan.summary), [(Effect::Changed, ids[1]), (Effect::ArgsMissing, ids[0])]);
    Report::perform(retry()).await.unwrap().agrees_with(&plan, None).unwrap();
    assert_eq!(bench.client.counts("q").await.unwrap().available, 1);
}

#[tokio::test]
async fn concurrent_confirmations_rerun_each_job_once() {
    let bench = Bench::new().await;
    bench.client.enqueue_many((0..20).map(|at| job(at).key(&at.to_string()))).await.unwrap();
    bench.enqueue(20).await;
    let worker = Worker::new(bench.client.clone()).queue("q", 1);
    testing::drain(worker.fallback(|_: Attempt| async { Ok(()) })).await.unwrap();

    let plan = bench.client.jobs(Selection::all()).rerun().plan().await.unwrap();
    let confirm = |size| bench.client.confirm(&plan).page_size(size).into_future();
    let reports = futures_util::future::try_join_all([3, 7, 40].map(confirm)).await.unwrap();
    let total = |effect| reports.iter().map(|report| report.count(effect)).sum::<u64>();
    assert_eq!([Effect::Changed, Effect::AlreadyRerun].map(total), [40, 80]);
    assert_eq!(bench.client.counts("q").await.unwrap().available, 40);
}
