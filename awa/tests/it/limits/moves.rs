//! Moving a whole ordered queue.

use awa::Selection;

use super::*;

pub(super) async fn two_queues(client: &Client) {
    client.declare_queue("old", 2).await.unwrap();
    client.set_limits("old", ordered()).await.unwrap();
    client.set_limits("q", ordered()).await.unwrap();
}

pub(super) async fn fill(client: &Client, jobs: impl IntoIterator<Item = Job>) -> Vec<JobId> {
    client.enqueue_many(jobs.into_iter().map(|job| job.queue("old"))).await.unwrap()
}

/// Moves all jobs from `old` to `q`, and returns how many have moved.
async fn move_old_queue(client: &Client) -> u64 {
    client.jobs(Selection::all().queue("old")).move_to(Some("q"), None).await.unwrap().changed()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_key_keeps_its_order_across_priorities_shards_and_pages() {
    on_both(async |client| {
        two_queues(client).await;
        fill(client, ["a1", "a2", "a3"].map(job)).await;
        complete(client, &claim_from(client, "old", 1).await.0).await;
        claim_from(client, "old", 0).await;
        client.pause(Some("old"), "test", "moving", None).await.unwrap();
        fill(client, [job("a4").priority(4), job("a5").shard(1), job("a6").priority(1)]).await;
        let others = (0..300).map(|key| Job::new("other", &json!({"key": key})));
        fill(client, others.chain([Job::new("other", &json!({}))])).await;
        assert_eq!(move_old_queue(client).await, 306);
        let mut order = Vec::new();
        for _ in 0..5 {
            let jobs = claim(client, 999).await;
            complete(client, &jobs).await;
            order.extend(jobs.into_iter().filter(|job| job.kind != "other"));
        }
        assert_eq!(names(&order), "a2 a3 a4 a5 a6");
        assert_eq!(client.counts("q").await.unwrap().completed, 306);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_head_in_backoff_keeps_its_place_and_a_running_head_keeps_its_key_behind() {
    on_both(async |client| {
        two_queues(client).await;
        fill(client, ["a1", "a2", "b1", "b2"].map(job)).await;
        let (heads, _) = claim_from(client, "old", 9).await;
        end(client, &heads[0], Ending::Retry { error: "no".into(), delay: HOUR.into() }).await;
        assert_eq!(move_old_queue(client).await, 2);
        assert_eq!(drain(client).await, "");
        complete(client, &heads[1..]).await;
        assert_eq!(move_old_queue(client).await, 1);
        assert_eq!(drain(client).await, "b2");
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(drain(client).await, "a1 a2");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_group_moves_alone_and_in_order() {
    on_both(async |client| {
        client.declare_queue("old", 1).await.unwrap();
        for queue in ["old", "q"] {
            client.set_limits(queue, grouped().order_by_arg("key")).await.unwrap();
        }
        // The later id is the earlier job of its key.
        fill(client, [job("b2").run_in(HOUR), job("b1"), job("a1"), job("c1").run_in(2 * HOUR)])
            .await;
        testing::advance(client, HOUR).await.unwrap();
        client.run(awa_core::ops::Promote::new(9).unwrap()).await.unwrap().unwrap();
        let group = client.jobs(Selection::all().queue("old").group("b"));
        assert_eq!(group.move_to(Some("q"), None).await.unwrap().changed(), 2);
        assert_eq!(drain(client).await, "b1 b2");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_head_that_fails_during_the_move_stays_until_its_attempt_is_released() {
    on_both(async |client| {
        two_queues(client).await;
        fill(client, ["a1", "a2"].map(job)).await;
        let (head, _) = claim_from(client, "old", 9).await;
        claim(client, 0).await;
        end(client, &head[0], Ending::Retry { error: "no".into(), delay: HOUR.into() }).await;
        let (queues, mut lanes) =
            (["old", "q"].map(|name| QueueName::new(name).unwrap()), Vec::new());
        for queue in queues.clone() {
            let found = client.run(awa_core::ask::FindLanes { queue }).await.unwrap().unwrap();
            lanes.push(found.iter().find(|lane| lane.priority.0 == 2).unwrap().lane);
        }
        let page =
            awa_core::ops::MoveOrdered::new(queues.into(), [(lanes[0], lanes[1])].into(), None);
        assert_eq!(client.run(page).await.unwrap().unwrap().unwrap().moved, 0);
        assert_eq!(move_old_queue(client).await, 2);
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(drain(client).await, "a1 a2");
    })
    .await;
}
