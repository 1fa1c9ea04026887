//! Jobs that expire before they start.

use std::sync::{Arc, Mutex};

use awa::Until;
use awa_driver::core::flow::ReadHint;
use tokio::time::sleep;

use super::*;
use crate::common::{MAINTAINER, as_role};

const MINUTE: Duration = Duration::from_secs(60);

async fn state(client: &Client, job: JobId) -> JobState {
    client.load(job).await.unwrap().unwrap().state
}

#[tokio::test]
async fn a_job_expires_after_it_was_first_due_and_runs_if_it_is_retried_by_hand() {
    on_both_as_owner(async |client| {
        let in_an_hour = client.database_time().await.unwrap().after(HOUR.into());
        let jobs = [job("a"), job("b").run_in(HOUR), job("c").run_at_instant(in_an_hour)];
        let expiring = || jobs.clone().map(|job| job.expires_in(10 * MINUTE));
        let ids = client.enqueue_many(expiring()).await.unwrap();
        testing::advance(client, HOUR + 9 * MINUTE).await.unwrap();
        drain(client).await;
        let expired = client.load(ids[0]).await.unwrap().unwrap();
        assert_eq!(expired.state, JobState::Cancelled);
        assert!(expired.last_error.unwrap().starts_with("it expired at "));
        assert_eq!(
            [state(client, ids[1]).await, state(client, ids[2]).await],
            [JobState::Completed; 2]
        );

        client.retry(ids[0]).await.unwrap();
        drain(client).await;
        assert_eq!(state(client, ids[0]).await, JobState::Completed);

        let in_an_hour = client.database_time().await.unwrap().after(HOUR.into());
        let late = [job("b").run_in(HOUR), job("c").run_at_instant(in_an_hour)];
        let ids = client.enqueue_many(late.map(|job| job.expires_in(10 * MINUTE))).await.unwrap();
        testing::advance(client, HOUR + 11 * MINUTE).await.unwrap();
        drain(client).await;
        assert_eq!(
            [state(client, ids[0]).await, state(client, ids[1]).await],
            [JobState::Cancelled; 2]
        );
    })
    .await;
}

#[tokio::test]
async fn a_retry_expires_unless_the_job_has_stored_some_work() {
    on_both_as_owner(async |client| {
        let jobs = ["plain", "checkpoint", "step"].map(|kind| job(kind).expires_in(MINUTE));
        let ids = client.enqueue_many(jobs).await.unwrap();
        let fails = |attempt: Attempt| async move {
            match attempt.kind() {
                "checkpoint" => attempt.set_checkpoint(&1)?,
                "step" => attempt.step("first", async || Ok::<_, Failure>(())).await?,
                _ => {}
            }
            Err(Failure::retry_after("busy", HOUR))
        };
        testing::drain(worker(client, fails)).await.unwrap();
        testing::advance(client, 2 * HOUR).await.unwrap();
        drain(client).await;
        assert_eq!(state(client, ids[0]).await, JobState::Cancelled);
        assert_eq!(
            [state(client, ids[1]).await, state(client, ids[2]).await],
            [JobState::Completed; 2]
        );
    })
    .await;
}

/// Each claim takes several expired jobs, and exactly one live job gets the rate's single start.
#[tokio::test]
async fn expired_jobs_use_none_of_a_rate() {
    let rate = Rate::per_hour(1);
    let of_groups = grouped().each_group(Limit::rate(rate));
    for limits in [Limits::new().rate(rate), grouped().rate(rate), of_groups] {
        on_both_as_owner(async |client| {
            client.set_limits("q", limits.clone()).await.unwrap();
            client.enqueue_many(vec![job("a0").expires_in(MINUTE); 6]).await.unwrap();
            enqueue(client, "a1 a2").await;
            // This parks the jobs of a queue with groups.
            claim(client, 0).await;
            testing::advance(client, 2 * MINUTE).await.unwrap();
            let mut hint = ReadHint::default();
            let mut claimed = Vec::new();
            for _ in 0..2 {
                let claim =
                    ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 9, None);
                let Ok(LimitedOutcome::Claimed(claim)) =
                    client.run(claim.unwrap().hinted(hint)).await.unwrap()
                else {
                    panic!("the queue is limited")
                };
                hint = claim.hint;
                claimed.extend(claim.jobs);
            }
            assert_eq!(names(&claimed), "a0 a0 a0 a0 a0 a0 a1", "{limits}");
        })
        .await;
    }
}

/// A refund for an expired job would give away the start that a live job has just used.
#[tokio::test(start_paused = true)]
async fn an_overloaded_queue_spends_exactly_its_rate_on_live_jobs() {
    let client =
        &Client::with_driver(testing::driver(testing::World::default()), "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    client.set_limits("q", Limits::new().rate(Rate::per_second(2))).await.unwrap();
    let calls = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&calls);
    let call = move |attempt: Attempt| {
        assert!(Some(attempt.claimed_at()) < attempt.expires_at());
        *counted.lock().unwrap() += 1;
        async { Ok(()) }
    };
    let running = worker(client, call).start().await.unwrap();
    for _ in 0..300 {
        client.enqueue(job("a").expires_in(Duration::from_secs(3))).await.unwrap();
        sleep(Duration::from_millis(100)).await;
    }
    let calls = *calls.lock().unwrap();
    assert!((57..=61).contains(&calls), "{calls} calls in 30 s");
    running.shutdown(HOUR).await.unwrap();
}

#[tokio::test]
async fn a_job_with_a_refresh_key_cannot_expire() {
    let bench = Bench::new().await;
    for (until, name) in [(Until::Started, "started"), (Until::InTurn, "in_turn")] {
        let keyed = job("a").key("k");
        for job in
            [keyed.clone().unique(until).expires_in(HOUR), keyed.expires_in(HOUR).unique(until)]
        {
            assert!(job.check().unwrap_err().to_string().contains("cannot expire"));
        }
        let call =
            format!("select S.enqueue_expiring('1 h', 'q', 'k', key => 'k', until => '{name}')");
        let error = bench.sql.batch_execute(&bench.spelled(&call)).await.unwrap_err();
        assert!(error.as_db_error().unwrap().message().contains("cannot expire"));
    }
}

#[tokio::test]
async fn a_role_that_cannot_age_jobs_cannot_advance_past_an_expiry() {
    let bench = Bench::new().await;
    // Behind a pooler, the library's client is the owner.
    let client = &Client::connect(&as_role(&bench.url, MAINTAINER), &bench.schema).await.unwrap();
    testing::advance(client, HOUR).await.unwrap();
    client.enqueue(job("a").expires_in(MINUTE)).await.unwrap();
    let error = testing::advance(client, HOUR).await.unwrap_err();
    assert!(format!("{error:#}").contains("only the schema's owner"), "{error:#}");
}
