//! A repair restarts the timers of undecided races, and no others.

use awa::Selection;
use awa::workflow::Either;

use super::*;

async fn ship(seen: &Seen) -> Result<(), Failure> {
    if seen.count("fixed") == 0 {
        return Err(Failure::permanent("the key has expired"));
    }
    seen.effect("ship").await
}

/// The job's kind names the shipment and the timer that race, and any variations.
async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let has = |word| attempt.kind().split('_').any(|it| it == word);
    if has("ship") {
        return ship(&seen).await;
    }
    let never = attempt.spawn_job::<()>("never", job("never").run_in(999 * DAY)).await?;
    let signal = attempt.signal("withdrawn").await?;
    let shipment = async {
        if has("step") {
            attempt.sleep("packing", HOUR / 60).await?;
            attempt.step("ship", || ship(&seen)).await
        } else if has("batch") {
            attempt.spawn_batch("ship", [job("ship")]).await?.result().await
        } else {
            attempt.spawn_job("ship", job("ship")).await?.result().await
        }
    };
    let limit = async {
        if has("signal") {
            signal.wait::<()>(HOUR).await.map(drop)
        } else if has("wait") {
            attempt.wait_for("limit", &never, HOUR).await.map(drop)
        } else if has("nested") {
            attempt.race("inner", attempt.sleep("a", HOUR), attempt.sleep("b", 2 * HOUR)).await
        } else {
            attempt.sleep("limit", HOUR).await
        }
    };
    match attempt.race_either("in time", Box::pin(limit), Box::pin(shipment)).await {
        Ok(Either::Left(())) => attempt.step("refund", || seen.effect("refund")).await?,
        Ok(Either::Right(())) => {}
        Err(error) if has("patient") => return Err(Failure::retry_after(error.to_string(), DAY)),
        Err(error) => {
            if has("caught") {
                attempt.step("note", || seen.effect("note")).await?;
            }
            return Err(error.into());
        }
    }
    Ok(())
}

async fn run_orders(client: &Client, seen: &Seen) -> Vec<JobRow> {
    let mut ran = drain_seen(client, seen, order).await;
    testing::advance(client, HOUR / 30).await.unwrap();
    ran.extend(drain_seen(client, seen, order).await);
    ran
}

async fn repair(client: &Client, kind: &str, how: &str) {
    let seen = Seen::default();
    let id = client.enqueue(job(kind).max_attempts(3)).await.unwrap();
    let ran = run_orders(client, &seen).await;
    let child = ran.iter().find(|row| row.kind == "ship").map(|row| row.job);
    let parent = || client.jobs(Selection::ids([id]));
    for action in how.split(", ") {
        testing::advance(client, DAY / 4).await.unwrap();
        seen.push("fixed");
        let done = match action {
            "downstream" => parent().retry_downstream().await,
            "default" => parent().retry().await,
            "parent" => parent().retry().only_selected().await,
            "child" => client.jobs(Selection::ids(child)).retry().only_selected().await,
            "forget" => parent().retry().forget_failures().await,
            "rewind" => parent().retry_downstream().from_step("ship result").await,
            "filter" => client.jobs(Selection::all().kind(kind)).retry_downstream().await,
            _ => unreachable!("{action}"),
        };
        drop(done.unwrap());
        run_orders(client, &seen).await;
    }
    testing::advance(client, DAY).await.unwrap();
    drain_seen(client, &seen, order).await;
    let outcome = (seen.count("ship"), seen.count("refund"), row(client, id).await.state);
    assert_eq!(outcome, (1, 0, JobState::Completed), "{kind}: {how}");
}

#[tokio::test]
#[ignore = "large"]
async fn a_repaired_order_ships_and_is_not_refunded() {
    on_both(async |client| {
        for (kind, how) in [
            ("child_sleep", "default"),
            ("child_sleep", "downstream"),
            ("child_signal", "child, parent"),
            ("child_wait", "parent, child, parent"),
            ("batch_nested", "filter"),
            ("step_sleep", "parent"),
            ("child_sleep", "rewind"),
            ("child_caught", "forget"),
            ("child_caught", "rewind"),
            ("child_patient", "child"),
            ("batch_patient", "child"),
        ] {
            repair(client, kind, how).await;
        }
    })
    .await;
}

/// No worker runs between the child's end and the limit. A parent that runs before the repair stores both.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_timer_that_expired_behind_a_failure_restarts() {
    let handler = async |attempt: Attempt| {
        if attempt.kind() == "order" {
            let child = attempt.spawn_job::<()>("ship", job("ship").run_in(DAY)).await?;
            let signal = attempt.signal("withdrawn").await?;
            // The deploy that repairs the order adds a step.
            if attempt.payload().is_some_and(|payload| payload.contains("errors")) {
                attempt.step("new key", async || Ok::<_, Failure>(())).await?;
                attempt.sleep("key", HOUR / 60).await?;
            }
            let first = attempt.race_either("in time", signal.wait::<()>(HOUR), child.result());
            attempt.set_result(&matches!(first.await?, Either::Right(())))?;
        }
        Ok(())
    };
    on_both(async |client| {
        for parent_runs in [true, false] {
            let order = client.track(job("order")).await.unwrap();
            drain(client, handler).await;
            let child = client.tree(order.id()).await.unwrap()[0].id;
            client.cancel(&[child], HOUR).await.unwrap();
            testing::advance(client, 2 * HOUR).await.unwrap();
            if parent_runs {
                assert_eq!(states(&drain(client, handler).await), [("order", JobState::Failed)]);
            }
            retry_downstream(client, &[child]).await;
            drain(client, handler).await;
            testing::advance(client, HOUR / 30).await.unwrap();
            drain(client, handler).await;
            assert!(order.result::<bool>(Duration::ZERO).await.unwrap(), "{parent_runs}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn only_timers_that_can_still_decide_a_race_restart_and_only_once() {
    async fn handler(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        attempt.race("decided", attempt.sleep("won", HOUR), attempt.sleep("lost", DAY)).await?;
        let outside = async {
            attempt.sleep("outside", DAY).await?;
            attempt.step("beside", || seen.effect("beside")).await
        };
        let reminder = async {
            attempt.sleep("acted on", HOUR).await?;
            attempt.step("remind", || seen.effect("remind")).await?;
            attempt.sleep("limit", DAY).await
        };
        tokio::try_join!(outside, attempt.race("open", reminder, attempt.sleep("long", 2 * DAY)))?;
        Ok(())
    }
    on_both(async |client| {
        let seen = Seen::default();
        let id = client.enqueue(job("order")).await.unwrap();
        let run_after = async |time| {
            testing::advance(client, time).await.unwrap();
            drain_seen(client, &seen, handler).await;
            row(client, id).await.state
        };
        for _ in 0..3 {
            run_after(HOUR).await;
        }
        client.cancel(&[id], HOUR).await.unwrap();
        retry_downstream(client, &[id]).await;
        assert_eq!(run_after(3 * DAY).await, JobState::Scheduled);
        assert_eq!(seen.all(), ["remind", "beside"]);
        assert_eq!(run_after(DAY).await, JobState::Completed);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_unreadable_list_of_timers_defers_its_job() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let seen = Seen::default();
    let id = client.enqueue(job("step_sleep")).await.unwrap();
    run_orders(client, &seen).await;
    testing::advance(client, DAY).await.unwrap();
    client.retry(id).await.unwrap();
    bench.execute("update S.promises set value = '7' where name like '_timers_read'").await;
    let ran = drain_seen(client, &seen, order).await;
    assert_eq!(states(&ran), [("step_sleep", JobState::Scheduled)]);
    assert!(awa::engine::Payload::reason_of(&ran[0]).unwrap().contains("which timers"));
    assert_eq!(seen.count("refund"), 0);
}

/// Another job has used the address since the signal timed out.
#[tokio::test]
#[ignore = "slow tier"]
async fn a_restarted_signal_takes_its_address_again() {
    let handler = async |attempt: Attempt| {
        let signal = attempt.signal_at("paid", "order/1").await?;
        if attempt.kind() == "order" {
            let paid = async {
                let paid = signal.wait::<u32>(HOUR).await?;
                attempt
                    .step("check", async || paid.ok_or_else(|| Failure::permanent("unpaid")))
                    .await
            };
            let first = attempt.race_either("in time", Box::pin(paid), attempt.sleep("limit", DAY));
            attempt.set_result(&matches!(first.await?, Either::Left(7)))?;
        }
        Ok(())
    };
    on_both(async |client| {
        let order = client.track(job("order")).await.unwrap();
        drain(client, handler).await;
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain(client, handler).await), [("order", JobState::Failed)]);
        client.enqueue(job("other")).await.unwrap();
        assert_eq!(states(&drain(client, handler).await), [("other", JobState::Completed)]);
        client.retry(order.id()).await.unwrap();
        drain(client, handler).await;
        assert_eq!(client.signal_at("order/1", &7).await.unwrap(), awa::SignalOutcome::Accepted);
        drain(client, handler).await;
        assert!(order.result::<bool>(Duration::ZERO).await.unwrap());
    })
    .await;
}
