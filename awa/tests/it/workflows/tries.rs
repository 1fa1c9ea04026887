//! Steps with their own attempts.

use JobState::{Completed, Failed, Scheduled};
use awa::workflow::{StepPolicy, Tried};
use awa::{Effect, Selection};

use super::*;

/// The job's kind lists how each try ends.
async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let ship = async || {
        seen.push("ship");
        match attempt.kind().split(',').nth(seen.count("ship") - 1) {
            Some("busy") => Err(Failure::retry("503")),
            Some("limited") => Err(Failure::retry_after("429", DAY).for_queue()),
            Some("rejected") => Err(Failure::permanent("no address")),
            Some("snooze") => Err(Failure::snooze(HOUR)),
            Some("nested") => Ok(attempt.sleep("inside", HOUR).await?),
            Some("hang") => std::future::pending().await,
            Some("panic") => panic!("as in a crash"),
            _ => Ok(()),
        }
    };
    let policy = StepPolicy::new().attempts(3).backoff(HOUR).timeout(Duration::from_millis(20));
    let (branch, result) = match attempt.try_step("ship", policy, ship).await? {
        Tried::Done(()) => ("notify", Ok(())),
        Tried::Failed(error) => ("refund", Err(error)),
        _ => ("ask", Ok(())),
    };
    attempt.step(branch, || seen.effect(branch)).await?;
    attempt.sleep("replay", HOUR).await?;
    Ok(result?)
}

async fn finish(client: &Client, seen: &Seen) {
    while !drain_seen(client, seen, order).await.is_empty() {
        testing::advance(client, DAY).await.unwrap();
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_is_compensated_only_if_every_try_has_failed() {
    on_both(async |client| {
        for (tries, expected, state) in [
            ("busy,busy", "ship ship ship notify", Completed),
            ("busy,busy,busy", "ship ship ship refund", Failed),
            ("busy,rejected", "ship ship refund", Failed),
            ("snooze,busy,busy", "ship ship ship ship notify", Completed),
            ("hang,rejected", "ship ship ask", Completed),
            ("hang", "ship ship notify", Completed),
            ("busy,panic,busy", "ship ship ship ask", Completed),
            ("nested", "ship", Failed),
        ] {
            let (id, seen) =
                (client.enqueue(job(tries).max_attempts(2)).await.unwrap(), Seen::default());
            finish(client, &seen).await;
            assert_eq!(
                (&*seen.all().join(" "), row(client, id).await.state),
                (expected, state),
                "{tries}"
            );
        }
    })
    .await;
}

/// Jitter adds up to a quarter.
#[tokio::test]
async fn a_backoff_begins_at_its_setting_and_doubles() {
    on_both(async |client| {
        client.enqueue(job("busy,busy")).await.unwrap();
        let seen = Seen::default();
        for (minutes, tries) in [(0, 1), (55, 1), (21, 2), (115, 2), (36, 3)] {
            testing::advance(client, Duration::from_mins(minutes)).await.unwrap();
            drain_seen(client, &seen, order).await;
            assert_eq!(seen.count("ship"), tries, "after another {minutes} minutes");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_backoff_survives_an_early_run_and_a_forgotten_failure_gets_new_tries() {
    on_both(async |client| {
        let (id, seen) =
            (client.enqueue(job("busy,busy,busy,busy")).await.unwrap(), Seen::default());
        drain_seen(client, &seen, order).await;
        promote(client, id).await;
        assert_eq!(drain_seen(client, &seen, order).await[0].state, Scheduled);
        let steps = client.workflow(id).await.unwrap().steps;
        let steps = Vec::from_iter(steps.iter().map(|step| (&*step.name, step.value.as_deref())));
        assert_eq!(steps, [("ship", None), ("ship", Some(r#""503""#))]);
        client.jobs(Selection::ids([id])).reschedule(None).await.unwrap();
        finish(client, &seen).await;
        assert_eq!(shown_error(&row(client, id).await), r#"step "ship": 503"#);

        assert_eq!(client.retry(id).await.unwrap().replayed[0].step, "ship");
        finish(client, &seen).await;
        assert_eq!(client.retry_forgetting(id, ["ship"]).await.unwrap().forgotten, ["ship"]);
        finish(client, &seen).await;
        assert_eq!(seen.all().join(" "), "ship ship ship refund ship ship notify");
    })
    .await;
}

#[tokio::test]
async fn a_try_can_choose_its_delay_and_pause_the_queue() {
    let (client, seen) = (testing::client(&["q"]).await.unwrap(), Seen::default());
    client.enqueue(job("limited")).await.unwrap();
    drain_seen(&client, &seen, order).await;
    client.enqueue(job("other")).await.unwrap();
    testing::advance(&client, DAY / 2).await.unwrap();
    assert_eq!(drain(&client, succeed).await.len(), 0);
    testing::advance(&client, DAY / 2).await.unwrap();
    assert_eq!(drain(&client, succeed).await.len(), 2);
}

#[tokio::test]
async fn an_invalid_policy_runs_nothing() {
    let (policy, seen) = (StepPolicy::new(), Seen::default());
    for policy in [
        policy.attempts(0),
        policy.attempts(101),
        policy.backoff(2 * DAY),
        policy.timeout(Duration::ZERO),
    ] {
        let attempt = testing::attempt(job("k")).await.unwrap();
        let error = attempt.try_step("ship", policy, || seen.effect("ship")).await.unwrap_err();
        assert!(error.failure().is_permanent() && seen.all().is_empty(), "{error}");
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_a_matched_failure_gives_a_child_up() {
    async fn handle(attempt: Attempt) -> Result<(), Failure> {
        if attempt.kind() == "bad" {
            return by_kind(attempt).await;
        }
        let child = attempt.spawn_job::<()>("child", job("bad")).await?;
        let packed = attempt.try_step("pack", StepPolicy::new(), async || Ok::<_, Failure>(()));
        assert!(matches!(packed.await?, Tried::Done(())));
        if attempt.kind() == "matches" {
            assert!(matches!(child.try_result().await?, Tried::Failed(_)));
        }
        Err(Failure::permanent("over"))
    }
    on_both(async |client| {
        for (kind, expected) in [("matches", (1, 1)), ("ignores", (2, 0))] {
            let id = client.enqueue(job(kind)).await.unwrap();
            drain(client, handle).await;
            assert_eq!(row(client, id).await.last_error.unwrap(), "over");
            let done = client.jobs(Selection::ids([id])).retry_downstream().await.unwrap();
            let retried = done.changed() + done.count(Effect::Revived);
            assert_eq!((retried, done.count(Effect::Replays)), expected);
        }
    })
    .await;
}

#[tokio::test]
async fn a_try_that_is_dropped_before_its_step_begins_does_not_count() {
    let (attempt, seen) = (testing::attempt(job("k")).await.unwrap(), Seen::default());
    attempt.step("first", || seen.effect("first")).await.unwrap();
    let ship = || attempt.try_step("ship", StepPolicy::new().attempts(1), || seen.effect("ship"));
    let mut dropped = Box::pin(ship());
    assert!(futures_util::FutureExt::now_or_never(&mut dropped).is_none());
    attempt.step("second", || seen.effect("second")).await.unwrap();
    drop(dropped);
    assert!(matches!(ship().await.unwrap(), Tried::Done(())));
    assert_eq!(seen.all(), ["first", "second", "ship"]);
}

#[tokio::test]
async fn a_cancelled_member_makes_the_outcome_unknown_in_every_replay() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        if attempt.kind() == "bad" {
            return by_kind(attempt).await;
        }
        let batch = attempt.spawn_batch("parts", [job("bad").run_in(DAY)]).await?;
        seen.push(matches!(batch.try_result().await?, Tried::Unknown(_)));
        Ok(attempt.sleep("replay", HOUR).await?)
    }
    let (client, seen) = (testing::client(&["q"]).await.unwrap(), Seen::default());
    let id = client.enqueue(job("k")).await.unwrap();
    drain_seen(&client, &seen, handle).await;
    let member = client.tree(id).await.unwrap()[1].id;
    client.cancel(&[member], HOUR).await.unwrap();
    drain_seen(&client, &seen, handle).await;
    client.retry(member).await.unwrap();
    testing::advance(&client, HOUR).await.unwrap();
    drain_seen(&client, &seen, handle).await;
    assert_eq!(seen.all(), ["true", "true"]);
}

#[tokio::test]
async fn a_retry_from_a_step_forgets_all_tries_of_its_sibling() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let once = StepPolicy::new().attempts(1);
        let slow = attempt.try_step("slow", once, async || {
            while seen.count("quick") == 0 {
                crate::common::pause().await;
            }
            seen.effect("slow").await
        });
        drop(
            tokio::try_join!(biased; slow, attempt.try_step("quick", once, || seen.effect("quick")))?,
        );
        Err(Failure::permanent("over"))
    }
    let (client, seen) = (testing::client(&["q"]).await.unwrap(), Seen::default());
    let id = client.track(job("k")).await.unwrap().id();
    drain_seen(&client, &seen, handle).await;
    client.retry_from_step(id, "quick").await.unwrap();
    drain_seen(&client, &seen, handle).await;
    assert_eq!((seen.count("slow"), seen.count("quick")), (2, 2));
}
