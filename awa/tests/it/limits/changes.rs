//! Limits that change while jobs wait and run.

use awa::UserError;
use awa_driver::core::LaneId;
use awa_driver::core::ops::{Claim, ClaimOutcome};

use super::*;

async fn plain_claim(client: &Client, rows: i64) -> Result<Vec<ClaimedJob>, Refusal> {
    let lanes =
        client.run(awa_driver::core::ask::FindLanes { queue: QueueName::new("q").unwrap() }).await;
    let lane: LaneId = lanes.unwrap().unwrap()[1].lane;
    match client
        .run(Claim::new(lane, Window::default(), rows, 1 << 20, None).unwrap())
        .await
        .unwrap()?
    {
        ClaimOutcome::Claimed { jobs, .. } => Ok(jobs),
        ClaimOutcome::Rotated { .. } => panic!("nothing rotates"),
    }
}

#[tokio::test]
async fn the_first_limits_count_running_jobs_and_apply_to_the_backlog() {
    on_both(async |client| {
        enqueue(client, "a1 a2 a3 b1 b2 c1 d1").await;
        let running = plain_claim(client, 2).await.unwrap();
        client.set_limits("q", ordered().running(4)).await.unwrap();
        assert_eq!(plain_claim(client, 2).await, Err(Refusal::QueuePaused));
        assert_eq!(names(&claim(client, 9).await), "b1 c1");
        complete(client, &running[..1]).await;
        assert_eq!(names(&claim(client, 9).await), "d1");
        complete(client, &running[1..]).await;
        assert_eq!(names(&claim(client, 9).await), "a3");
    })
    .await;
}

#[tokio::test]
async fn raising_a_limit_or_resuming_unblocks_a_group() {
    on_both(async |client| {
        let each = |limit| grouped().each_group(limit);
        client.set_limits("q", each(Limit::running(1))).await.unwrap();
        client.pause_group("q", "b", None).await.unwrap();
        let ids = enqueue(client, "a1 a2 a3 a4 a5 b1").await;
        assert_eq!(names(&claim(client, 9).await), "a1");
        assert_eq!(reason(client, ids[5]).await, "group \"b\" is paused");
        client.set_group_limit("q", "a", Limit::running(2)).await.unwrap();
        assert_eq!(names(&claim(client, 9).await), "a2");
        client.set_limits("q", each(Limit::rate(Rate::per_hour(1)))).await.unwrap();
        assert!(client.remove_group_limit("q", "a").await.unwrap());
        assert!(!client.remove_group_limit("q", "a").await.unwrap());
        assert_eq!(names(&claim(client, 9).await), "a3");
        client.set_limits("q", each(Limit::rate(Rate::per_hour(9).burst(2)))).await.unwrap();
        assert_eq!(
            [
                client.resume_group("q", "b").await.unwrap(),
                client.resume_group("q", "b").await.unwrap()
            ],
            [true, false]
        );
        assert_eq!(names(&claim(client, 9).await), "a4 b1");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn new_keys_apply_to_more_parked_jobs_than_one_page() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().running(1).group_by_arg("other")).await.unwrap();
        client
            .enqueue_many((0..1_100).map(|n| job(&format!("a{n}"))).chain([job("b1")]))
            .await
            .unwrap();
        let running = claim(client, 9).await;
        enqueue(client, "b2").await;
        client.set_limits("q", ordered()).await.unwrap();
        assert_eq!(names(&claim(client, 9).await), "b1");
        complete(client, &running).await;
        assert_eq!(names(&claim(client, 9).await), "a1");
        let refused = client.set_limits("q", ordered().group_by_arg("tenant")).await.unwrap_err();
        assert_eq!(refused.as_user_error(), Some(&UserError::HasOrderedJobs { queue: "q".into() }));
        client.set_limits("q", ordered().running(5)).await.unwrap();
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn removed_limits_drain_and_leave_a_plain_queue() {
    on_both(async |client| {
        client.set_limits("q", grouped().order_by_arg("key")).await.unwrap();
        client.pause_group("q", "b", HOUR).await.unwrap();
        enqueue(client, "a1 a2 b1 a3").await;
        let running = claim(client, 9).await;
        client.resume_group("q", "b").await.unwrap();
        assert_eq!(
            [client.remove_limits("q").await.unwrap(), client.remove_limits("q").await.unwrap()],
            [true, false]
        );
        enqueue(client, "a4").await;
        assert_eq!(drain(client).await, "a2 b1 a3 a4");
        complete(client, &running).await;
        assert_eq!(client.limited_queues().await.unwrap(), []);
        assert_eq!(client.list_groups("q", 9).await.unwrap(), []);
    })
    .await;
}

#[tokio::test]
async fn an_invalid_limit_changes_nothing() {
    on_both(async |client| {
        let (valid, rate) = (Limits::new().running(3), Rate::per_second(1));
        client.set_limits("q", valid.clone()).await.unwrap();
        for (limits, says) in [
            (Limits::new(), "no limit, group or ordering is given"),
            (Limits::new().running(0), "running is 0"),
            (Limits::new().rate(Rate::per_second(0)), "rate is 0"),
            (Limits::new().rate(rate.burst(0)), "burst is 0"),
            (Limits::new().rate(Rate::new(1, Duration::ZERO)), "period is 0ns"),
            (Limits::new().each_group(Limit::running(1)), "needs an argument to group by"),
            (Limits::new().group_by_arg(""), "group_by must not be empty"),
            (Limits::new().order_by_path(&["a", ""]), "order_by must not be empty"),
            (Limits::new().order_by_path(&["items", "0"]), "cannot contain a number"),
            (
                Limits::new().running(1).fair_by(awa::Fairness::Running),
                "needs an argument to group by",
            ),
        ] {
            let error = client.set_limits("q", limits).await.unwrap_err().to_string();
            assert!(error.contains(says), "{error}");
        }
        for (result, says) in [
            (client.set_limits("typo", valid.clone()).await, "is not declared"),
            (client.pause_group("q", "a", HOUR).await, "has no groups"),
            (client.pause_group("q", "a", Duration::ZERO).await, "duration is 0ns"),
            (client.set_group_limit("q", "a", Limit::running(1)).await, "has no groups"),
            (client.set_group_limit("q", &"a".repeat(201), Limit::running(1)).await, "201 bytes"),
        ] {
            let error = result.unwrap_err().to_string();
            assert!(error.contains(says), "{error}");
        }
        assert_eq!(client.limited_queues().await.unwrap()[0].limits, Some(valid));
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_carried_attempt_counts_until_it_ends() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().running(1)).await.unwrap();
        enqueue(client, "a1 a2").await;
        let running = claim(client, 9).await;
        crate::workers::carried::carry(client).await;
        assert!(claim(client, 9).await.is_empty());
        // New keys adopt it again.
        client.set_limits("q", ordered()).await.unwrap();
        assert!(claim(client, 9).await.is_empty());
        end(client, &running[0], Ending::Completed).await;
        assert_eq!(names(&claim(client, 9).await), "a2");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_new_grouping_waits_for_pauses_and_ends_overrides() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        client.pause_group("q", "", HOUR).await.unwrap();
        client.set_group_limit("q", "", Limit::running(1)).await.unwrap();
        let paused = UserError::HasPausedGroups { queue: "q".into() };
        for rejected in [
            client.set_limits("q", Limits::new().running(2)).await,
            client.declare_limits("q", Limits::new().group_by_arg("region")).await,
            client.remove_limits("q").await.map(drop),
        ] {
            assert_eq!(rejected.unwrap_err().as_user_error(), Some(&paused));
        }
        testing::advance(client, HOUR).await.unwrap();
        client.set_limits("q", Limits::new().running(2)).await.unwrap();
        assert_eq!(client.list_groups("q", 9).await.unwrap(), []);
        let ids = enqueue(client, "a1 a2 a3").await;
        assert_eq!(names(&claim(client, 9).await), "a1 a2");
        assert_eq!(
            client.wait_reason(ids[2]).await.unwrap(),
            Some(WaitReason::QueueFull { limit: 2 })
        );
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_lower_rate_applies_at_once_to_the_queue_and_to_its_groups() {
    on_both(async |client| {
        let settings: [fn(Rate) -> Limits; 2] =
            [|rate| Limits::new().rate(rate), |rate| grouped().each_group(Limit::rate(rate))];
        for limits in settings {
            client.set_limits("q", limits(Rate::per_hour(1_000).burst(5))).await.unwrap();
            enqueue(client, "a a a a a a1 a2").await;
            complete(client, &claim(client, 5).await).await;
            client.set_limits("q", limits(Rate::per_hour(1))).await.unwrap();
            for expected in ["a1", "a2", ""] {
                testing::advance(client, HOUR).await.unwrap();
                assert_eq!(drain(client).await, expected);
            }
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn jobs_that_were_parked_run_before_those_that_stay_in_their_lanes() {
    on_both(async |client| {
        client.set_limits("q", grouped()).await.unwrap();
        enqueue(client, "a1 a2").await;
        claim(client, 0).await;
        client.set_limits("q", Limits::new().running(1)).await.unwrap();
        client.enqueue_many([job("a3"), job("urgent").priority(1)]).await.unwrap();
        assert_eq!(drain(client).await, "urgent a1 a2 a3");
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_new_ordering_key_does_not_refill_the_rates_of_groups() {
    on_both(async |client| {
        let rate = Limit::rate(Rate::per_hour(1).burst(1));
        client.set_limits("q", grouped().each_group(rate)).await.unwrap();
        enqueue(client, "a1 a2 b1").await;
        assert_eq!(drain(client).await, "a1 b1");
        client.set_limits("q", grouped().each_group(rate).order_by_arg("key")).await.unwrap();
        assert_eq!(drain(client).await, "");
        // The idle group outlasts the usual expiry.
        testing::advance(client, HOUR / 2).await.unwrap();
        assert_eq!(drain(client).await, "");
        enqueue(client, "b2 c1").await;
        assert_eq!(drain(client).await, "c1");
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(claim(client, 5).await.len(), 2);
    })
    .await;
}
