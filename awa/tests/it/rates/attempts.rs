//! What becomes of an attempt that takes a rate.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use awa::workflow::{StepPolicy, Tried};
use awa::{Attempt, Failure, Job, JobArgs, JobState, Worker};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::*;
use crate::common::connect_to;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "call", queue = "q")]
struct Call {
    cost: u32,
}

async fn call(attempt: Attempt, Call { cost }: Call) -> Result<(), Failure> {
    attempt.take_rate("api", cost).await
}

/// Runs one job, and returns its state, its number of attempts and its errors.
async fn outcome(client: &Client, cost: u32) -> (JobState, i16, String) {
    client.enqueue(Call { cost }).await.unwrap();
    let worker = Worker::new(client.clone()).queue("q", 1).handler(call);
    let row = testing::drain(worker).await.unwrap().pop().unwrap();
    client.cancel_waiting(row.job).await.unwrap();
    (row.state, row.attempt.0, row.payload.unwrap_or_default())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_job_is_retried_failed_or_snoozed_if_it_cannot_have_its_cost() {
    on_both(async |client| {
        let (state, _, errors) = outcome(client, 1).await;
        assert_eq!(state, JobState::Retryable);
        assert!(errors.contains("is not declared in this schema"), "{errors}");

        client.declare_rate("api", hourly(3)).await.unwrap();
        let (state, _, errors) = outcome(client, 4).await;
        assert_eq!(state, JobState::Failed);
        assert!(errors.contains("a cost of 4 exceeds the burst"), "{errors}");

        assert_eq!(outcome(client, 3).await.0, JobState::Completed);
        let (state, attempts, _) = outcome(client, 1).await;
        assert_eq!((state, attempts), (JobState::Scheduled, 0));
    })
    .await;
}

/// An attempt whose next call of cost 1 has to wait for 4 s.
async fn behind_a_call() -> Attempt {
    let attempt = testing::attempt(Call { cost: 1 }).await.unwrap();
    attempt.client().declare_rate("api", Rate::per_minute(15)).await.unwrap();
    attempt.take_rate("api", 1).await.unwrap();
    attempt
}

#[tokio::test(start_paused = true)]
async fn a_call_waits_for_its_start() {
    let attempt = behind_a_call().await;
    let mut taken = Box::pin(attempt.take_rate("api", 1));
    timeout(Duration::from_millis(3_900), &mut taken).await.unwrap_err();
    timeout(Duration::from_millis(200), taken).await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_wait_leaves_time_for_the_call_before_the_deadline() {
    let client = testing::client(&["q"]).await.unwrap();
    client.declare_rate("api", Rate::per_minute(15)).await.unwrap();
    let job = Job::from(Call { cost: 1 }).deadline(Duration::from_secs(6));
    client.enqueue_many([job.clone(), job]).await.unwrap();
    let running = Worker::new(client.clone()).queue("q", 2).handler(call).start().await.unwrap();
    sleep(Duration::from_secs(2)).await;
    let counts = client.counts("q").await.unwrap();
    assert_eq!((counts.completed, counts.scheduled), (1, 1));
    running.shutdown(Duration::from_secs(8)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_cancellation_or_a_shutdown_ends_the_wait() {
    let cancel: fn(&Attempt) = testing::cancel;
    for (stop, expected) in
        [(cancel, Failure::stopped()), (testing::shut_down, Failure::snooze(Duration::ZERO))]
    {
        let attempt = behind_a_call().await;
        let stop_soon = async {
            sleep(Duration::from_secs(1)).await;
            stop(&attempt);
        };
        let (taken, ()) = tokio::join!(attempt.take_rate("api", 1), stop_soon);
        assert_eq!(taken, Err(expected));
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_rate_that_a_transaction_keeps_locked_snoozes_the_job() {
    let bench = Bench::new().await;
    bench.client.declare_rate("api", hourly(3)).await.unwrap();
    let holder = connect_to(&bench).await;
    holder.batch_execute(&bench.spelled("begin; select S.take_rate('api')")).await.unwrap();
    let (state, attempts, _) = outcome(&bench.client, 1).await;
    assert_eq!((state, attempts), (JobState::Scheduled, 0));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_pays_once_and_a_snooze_costs_it_no_try() {
    on_both(async |client| {
        client.declare_rate("api", hourly(1)).await.unwrap();
        let calls = Arc::new(AtomicU32::new(0));
        let worker = || {
            let calls = Arc::clone(&calls);
            Worker::new(client.clone())
                .queue("q", 1)
                .handler(move |attempt: Attempt, _: Call| two_steps(attempt, Arc::clone(&calls)))
        };
        client.enqueue(Call { cost: 1 }).await.unwrap();
        assert_eq!(testing::drain(worker()).await.unwrap()[0].state, JobState::Scheduled);
        assert_eq!(calls.load(Ordering::SeqCst), 1);
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(testing::drain(worker()).await.unwrap()[0].state, JobState::Completed);
        assert_eq!(calls.load(Ordering::SeqCst), 2);
    })
    .await;
}

async fn two_steps(attempt: Attempt, calls: Arc<AtomicU32>) -> Result<(), Failure> {
    let call = || async {
        attempt.take_rate("api", 1).await?;
        Ok::<_, Failure>(calls.fetch_add(1, Ordering::SeqCst))
    };
    attempt.step("first", call).await?;
    match attempt.try_step("second", StepPolicy::new().attempts(1), call).await? {
        Tried::Done(_) => Ok(()),
        other => Err(Failure::permanent(format!("{other:?}"))),
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_chunk_pays_for_its_call_once() {
    on_both(async |client| {
        client.declare_rate("api", hourly(7)).await.unwrap();
        client.enqueue_many([1, 2, 3].map(|cost| Call { cost })).await.unwrap();
        let handler = async |jobs: Vec<(Attempt, Call)>| {
            let cost = jobs.iter().map(|(_, call)| call.cost).sum();
            jobs[0].0.take_rate("api", cost).await
        };
        let worker = Worker::new(client.clone()).queue("q", 3);
        let running =
            worker.chunk_handler(3, Duration::from_secs(5), handler).start().await.unwrap();
        running.watch().wait_for(|stats| stats.completed == 3).await.unwrap();
        running.shutdown(Duration::from_secs(8)).await.unwrap();
        assert_eq!(ask(client, 2, 9).await, "start in 1");
    })
    .await;
}
