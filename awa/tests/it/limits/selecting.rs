//! Listing, cancelling, retrying and moving the jobs of one group.

use awa::Selection;

use super::*;
use crate::common::actions::rows_of;

fn all() -> Selection {
    Selection::all().queue("q")
}

fn group(name: &str) -> Selection {
    all().group(name)
}

async fn listed(client: &Client, state: JobState, jobs: Selection) -> String {
    kinds(&rows_of(client.jobs(jobs.state(state)).list(100).oldest_first()).await)
}

/// Gives the groups `a` and `b` these jobs: 1 completed, 2 failed, 3 retryable, 4 running, 5 cancelled, 6 parked, 7 in its
/// lane and 8 scheduled.
async fn in_every_state(client: &Client) {
    client.set_limits("q", grouped()).await.unwrap();
    let ids = enqueue(client, "a1 b1 a2 b2 a3 b3 a4 b4 a5 b5 a6 b6").await;
    for job in claim(client, 8).await {
        let error = "no".to_owned();
        match &job.kind[1..] {
            "1" => complete(client, &[job]).await,
            "2" => end(client, &job, Ending::Failed { error }).await,
            "3" => end(client, &job, Ending::Retry { error, delay: HOUR.into() }).await,
            _ => {}
        }
    }
    client.cancel(&ids[8..10], HOUR).await.unwrap();
    enqueue(client, "a7 b7").await;
    client.enqueue_many(["a8", "b8"].map(|name| job(name).run_in(HOUR))).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_group_is_listed_in_every_state() {
    use JobState::{Available, Cancelled, Completed, Failed, Retryable, Running, Scheduled};
    on_both(async |client| {
        in_every_state(client).await;
        let mut found = Vec::new();
        for state in [Completed, Failed, Retryable, Running, Cancelled, Available, Scheduled] {
            found.push(listed(client, state, group("b")).await);
            assert_eq!(listed(client, state, group("")).await, "");
        }
        assert_eq!(found, ["b1", "b2", "b3", "b4", "b5", "b6 b7", "b8"]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_names_are_those_that_workers_assign() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        let long = "é".repeat(101);
        let values = [json!(42), json!("42"), json!(null), json!(long), json!(long)];
        let args = values.map(|tenant| json!({ "tenant": tenant })).into_iter().chain([json!(7)]);
        client.enqueue_many(args.map(|args| Job::new("k", &args).queue("q"))).await.unwrap();
        claim(client, 0).await;
        let groups = client.list_groups("q", 9).await.unwrap();
        assert_eq!(groups.len(), 3);
        for status in groups {
            assert_eq!(listed(client, JobState::Available, group(&status.name)).await, "k k");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn bulk_operations_leave_other_groups_alone() {
    on_both(async |client| {
        in_every_state(client).await;
        let of_a = |state| client.jobs(group("a").state(state));
        assert_eq!(of_a(JobState::Failed).count().await.unwrap(), 1);
        let retried = of_a(JobState::Failed).retry().await.unwrap();
        assert_eq!((retried.matched(), retried.changed()), (1, 1));
        assert_eq!(of_a(JobState::Retryable).reschedule(None).await.unwrap().changed(), 1);
        assert_eq!(listed(client, JobState::Available, all()).await, "a2 a3 a6 b6 a7 b7");

        assert_eq!(of_a(JobState::Available).count().await.unwrap(), 4);
        assert_eq!(of_a(JobState::Available).cancel(HOUR).await.unwrap().matched(), 4);
        assert_eq!(listed(client, JobState::Available, all()).await, "b6 b7");

        assert_eq!(of_a(JobState::Cancelled).discard().limit(3).await.unwrap().changed(), 3);
        assert_eq!(listed(client, JobState::Cancelled, all()).await, "b5 a6 a7");

        for (name, matched) in [("a", 0), ("b", 1), ("b", 0)] {
            let done = client.jobs(group(name)).dead_letter().await.unwrap();
            assert_eq!((done.matched(), done.changed()), (matched, matched));
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_of_a_large_group_takes_every_page() {
    let client = &Bench::new().await.client;
    client.set_limits("q", grouped()).await.unwrap();
    client.enqueue_many((0..2_100).map(|n| job(["a", "b"][n % 2]))).await.unwrap();
    assert_eq!(client.jobs(all()).cancel(HOUR).await.unwrap().matched(), 2_100);
    let done = client.jobs(group("b").state(JobState::Cancelled)).retry().await.unwrap();
    assert_eq!((done.matched(), done.changed()), (1_050, 1_050));
    assert_eq!(listed(client, JobState::Cancelled, group("b")).await, "");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_group_moves_with_its_waiting_jobs_in_order() {
    on_both(async |client| {
        in_every_state(client).await;
        client.declare_queue("r", 1).await.unwrap();
        let jobs = client.jobs(group("a"));
        assert_eq!(jobs.move_to(None, None).await.unwrap().changed(), 0);
        assert_eq!(jobs.move_to(Some("r"), None).await.unwrap().changed(), 4);
        assert_eq!(listed(client, JobState::Available, all()).await, "b6 b7");
        let worker = Worker::new(client.clone()).queue("r", 1).fallback(|_| async { Ok(()) });
        assert_eq!(kinds(&testing::drain(worker).await.unwrap()), "a6 a7");
        let counts = client.counts("r").await.unwrap();
        assert_eq!((counts.retryable, counts.scheduled), (1, 1));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_queue_without_groups_is_rejected_and_unchanged() {
    on_both(async |client| {
        let ids = enqueue(client, "a1").await;
        for step in 0..3 {
            match step {
                1 => client.set_limits("q", ordered()).await.unwrap(),
                2 => {
                    client.set_limits("q", grouped()).await.unwrap();
                    client.remove_limits("q").await.unwrap();
                }
                _ => {}
            }
            let jobs = client.jobs(group(""));
            let available = client.jobs(group("").state(JobState::Available));
            for error in [
                available.list(100).await.unwrap_err(),
                available.list(100).in_steps(HOUR).await.unwrap_err(),
                jobs.cancel(HOUR).await.unwrap_err(),
                jobs.retry().await.unwrap_err(),
                jobs.count().await.unwrap_err(),
                jobs.move_to(None, Some(1)).await.unwrap_err(),
            ] {
                assert!(error.to_string().contains("queue \"q\" has no groups"), "{error}");
            }
        }
        let anywhere = client.jobs(Selection::all().group("a")).cancel(HOUR);
        assert!(anywhere.await.unwrap_err().to_string().contains("also select that queue"));
        let by_id = client.jobs(Selection::ids(ids.clone()).group("a")).retry();
        assert!(by_id.await.unwrap_err().to_string().contains("leave out the other terms"));
        let row = client.load(ids[0]).await.unwrap().unwrap();
        assert_eq!((row.state, row.priority.0), (JobState::Available, 2));
    })
    .await;
}
