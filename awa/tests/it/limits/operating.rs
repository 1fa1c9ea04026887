//! Parked jobs are available jobs to every reader and operator.

use awa::{Effect, Selection};

use super::*;
use crate::common::actions::rows_of;

#[tokio::test]
#[ignore = "slow tier"]
async fn parked_jobs_are_counted_listed_and_loaded_as_available() {
    on_both(async |client| {
        client.set_limits("q", ordered()).await.unwrap();
        let ids = enqueue(client, "a1 a2 b1").await;
        let unparked = client.load(ids[1]).await.unwrap();
        claim(client, 0).await;
        enqueue(client, "c1").await;
        assert_eq!(client.load(ids[1]).await.unwrap(), unparked);
        let status =
            client.queues().await.unwrap().into_iter().find(|it| it.queue.as_str() == "q").unwrap();
        for counts in [client.counts("q").await.unwrap(), status.counts.unwrap()] {
            assert_eq!((counts.available, counts.scheduled, counts.waiting_external), (4, 0, 0));
        }
        assert_eq!(status.oldest_job, Some(ids[0]));
        for (state, listed) in [(JobState::Available, "c1 b1 a2 a1"), (JobState::Scheduled, "")] {
            let rows = rows_of(client.jobs(Selection::all().state(state)).list(9)).await;
            assert_eq!(kinds(&rows), listed);
        }
        client.cancel(&[ids[1]], Duration::ZERO).await.unwrap();
        assert_eq!(client.load(ids[1]).await.unwrap().unwrap().run_at, unparked.unwrap().run_at);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn no_command_lets_a_parked_job_lose_its_place_or_bypass_its_limit() {
    on_both(async |client| {
        client.set_limits("q", ordered()).await.unwrap();
        let ids = enqueue(client, "a1 a2 a3").await;
        claim(client, 0).await;
        let parked = client.jobs(Selection::ids([ids[1]]));
        let skipped = parked.reschedule(None).await.unwrap();
        assert_eq!(skipped.sample(Effect::WrongState)[0].state(), Some(JobState::Available));
        let skipped = parked.move_to(Some("q"), None).await.unwrap();
        assert_eq!(skipped.sample(Effect::WrongState)[0].detail.as_deref(), Some("already there"));
        assert_eq!(parked.move_to(None, Some(4)).await.unwrap().changed(), 1);
        assert_eq!(client.load(ids[1]).await.unwrap().unwrap().priority.0, 4);
        assert_eq!(drain(client).await, "a1 a2 a3");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn bulk_moves_and_cancellations_include_parked_jobs() {
    on_both(async |client| {
        client.declare_queue("other", 1).await.unwrap();
        client.set_limits("q", ordered()).await.unwrap();
        enqueue(client, "a1 a2 b1").await;
        claim(client, 0).await;
        enqueue(client, "a3").await;
        let jobs = client.jobs(Selection::all().queue("q"));
        assert_eq!(jobs.move_to(Some("other"), None).await.unwrap().changed(), 4);
        let other = Worker::new(client.clone())
            .queue("other", 1)
            .fallback(|_| async { Ok::<_, Failure>(()) });
        assert_eq!(kinds(&testing::drain(other).await.unwrap()), "a1 a2 b1 a3");
        enqueue(client, "a4 a5").await;
        claim(client, 0).await;
        assert_eq!(
            client.jobs(Selection::all()).cancel(Duration::ZERO).await.unwrap().matched(),
            2
        );
        enqueue(client, "a6").await;
        assert_eq!(drain(client).await, "a6");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_parked_job_holds_its_unique_key_and_a_paused_queue_serves_nothing() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        let first = client.enqueue(job("a1").key("once")).await.unwrap();
        claim(client, 0).await;
        assert_eq!(client.enqueue(job("a1").key("once")).await.unwrap(), first);
        client.pause(Some("q"), "test", "test", None).await.unwrap();
        assert_eq!(drain(client).await, "");
        client.resume(Some("q")).await.unwrap();
        assert_eq!(drain(client).await, "a1");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn attempts_that_ended_in_a_paused_queue_are_not_reported_as_running() {
    on_both(async |client| {
        client.set_limits("q", grouped().each_group(Limit::running(1))).await.unwrap();
        let ids = enqueue(client, "a1 a2 b1").await;
        let running = claim(client, 9).await;
        client.pause(Some("q"), "test", "test", None).await.unwrap();
        complete(client, &running).await;
        let groups = client.list_groups("q", 9).await.unwrap();
        assert_eq!(
            Vec::from_iter(groups.iter().map(|it| (&*it.name, it.waiting, it.running))),
            [("a", 1, 0)]
        );
        assert_eq!(client.wait_reason(ids[1]).await.unwrap(), None);
    })
    .await;
}
