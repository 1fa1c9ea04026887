//! Steps and waits under `join!`, `try_join!`, `select!` and `Attempt::race`.

use JobState::{Completed, Scheduled, WaitingExternal};
use serde_json::json;
use tokio::sync::Notify;

use super::*;

#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_beside_sleeps_runs_once() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        // The step ends only after a short sleep has passed and a long one has begun.
        let charge = attempt.step("charge", async || {
            seen.push("charge");
            while attempt.client().workflow(attempt.job()).await?.steps.len() < 2 {
                // The clock of the in-memory database stands still.
                testing::advance(attempt.client(), Duration::from_millis(20)).await?;
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Ok::<_, Failure>(())
        });
        let pauses = async {
            attempt.sleep("short", Duration::from_millis(20)).await?;
            attempt.sleep("long", HOUR).await
        };
        tokio::try_join!(pauses, charge)?;
        Ok(())
    }
    on_both(async |client| {
        let (_, seen) = (client.enqueue(job("order")).await.unwrap(), Seen::default());
        assert_eq!(states(&drain_seen(client, &seen, order).await), [("order", Scheduled)]);
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain_seen(client, &seen, order).await), [("order", Completed)]);
        assert_eq!(seen.all(), ["charge"]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn any_of_its_waits_wakes_a_job() {
    on_both(async |client| {
        client.declare_queue("unserved", 1).await.unwrap();
        for winner in ["paid", "withdrawn", "child", "reminder"] {
            let child = client.track(job("child").queue("unserved")).await.unwrap().handle();
            let order = client.track(job("order")).await.unwrap();
            let handler = move |attempt: Attempt| async move {
                let (paid, withdrawn) =
                    (attempt.signal("paid").await?, attempt.signal("withdrawn").await?);
                let first = tokio::select! {
                    biased;
                    got = paid.wait::<()>(DAY) => got.map(|_| "paid"),
                    got = withdrawn.wait::<()>(DAY) => got.map(|_| "withdrawn"),
                    got = attempt.wait_for("child", child, DAY) => got.map(|_| "child"),
                    got = attempt.sleep("reminder", HOUR) => got.map(|()| "reminder"),
                };
                Ok(attempt.set_result(first?)?)
            };
            assert_eq!(states(&drain(client, handler).await), [("order", WaitingExternal)]);
            match winner {
                "child" => drop(client.cancel(&[child.id()], Duration::ZERO).await.unwrap()),
                "reminder" => testing::advance(client, HOUR).await.unwrap(),
                signal => send(client, order.id(), signal, json!(null)).await,
            }
            assert_eq!(states(&drain(client, handler).await), [("order", Completed)], "{winner}");
            assert_eq!(order.result::<String>(Duration::ZERO).await.unwrap(), winner);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_race_replays_its_winner() {
    async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let (paid, withdrawn) = (attempt.signal("paid").await?, attempt.signal("withdrawn").await?);
        let first = attempt.race("decision", paid.wait::<String>(DAY), withdrawn.wait(DAY)).await?;
        seen.push(first.unwrap());
        Ok(attempt.sleep("pause", HOUR).await?)
    }
    on_both(async |client| {
        let (id, seen) = (client.enqueue(job("order")).await.unwrap(), Seen::default());
        assert_eq!(states(&drain_seen(client, &seen, order).await), [("order", WaitingExternal)]);
        send(client, id, "withdrawn", json!("withdrawn")).await;
        assert_eq!(states(&drain_seen(client, &seen, order).await), [("order", Scheduled)]);
        send(client, id, "paid", json!("paid")).await;
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain_seen(client, &seen, order).await), [("order", Completed)]);
        assert_eq!(seen.all(), ["withdrawn", "withdrawn"]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn a_step_that_contains_a_wait_or_depends_on_it_does_not_block_the_job() {
    async fn order(attempt: Attempt, _: Seen) -> Result<(), Failure> {
        let (sleep, slept) = (attempt.sleep("pause", DAY), Notify::new());
        if attempt.kind() == "contains" {
            return Ok(attempt.step("outer", || sleep).await?);
        }
        let dependent = attempt.step("dependent", async || {
            slept.notified().await;
            Ok::<_, Failure>(())
        });
        tokio::try_join!(dependent, async { sleep.await.map(|()| slept.notify_one()) })?;
        Ok(())
    }
    for kind in ["contains", "depends"] {
        let (client, seen) = (testing::client(&["q"]).await.unwrap(), Seen::default());
        client.enqueue(job(kind)).await.unwrap();
        assert_eq!(states(&drain_seen(&client, &seen, order).await), [(kind, Scheduled)]);
        testing::advance(&client, HOUR).await.unwrap();
        let early = drain_seen(&client, &seen, order).await.len();
        assert_eq!(
            early,
            usize::from(kind == "depends"),
            "only a dropped step resumes its job early"
        );
        testing::advance(&client, DAY).await.unwrap();
        assert_eq!(states(&drain_seen(&client, &seen, order).await), [(kind, Completed)]);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn hundreds_of_waits_suspend_their_job() {
    async fn order(attempt: Attempt) -> Result<(), Failure> {
        let mut signals = Vec::new();
        for number in 0..200 {
            signals.push(attempt.signal(&number.to_string()).await?);
        }
        let waits = signals.iter().map(|signal| Box::pin(signal.wait::<()>(DAY)));
        let (first, number, _) = futures_util::future::select_all(waits).await;
        first?;
        Ok(attempt.set_result(&number)?)
    }
    let client = Bench::new().await.client;
    let tracked = client.track(job("order")).await.unwrap();
    assert_eq!(states(&drain(&client, order).await), [("order", WaitingExternal)]);
    send(&client, tracked.id(), "137", json!(null)).await;
    drain(&client, order).await;
    assert_eq!(tracked.result::<u32>(Duration::ZERO).await.unwrap(), 137);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_wait_inside_a_steps_transaction_rolls_it_back_and_suspends() {
    let bench = Bench::new().await;
    let (id, url) = (bench.client.enqueue(job("order")).await.unwrap(), bench.url.clone());
    let handler = move |attempt: Attempt| {
        let url = url.clone();
        async move {
            let mut postgres = awa::connect(&url).await?;
            let _open = attempt.begin_step::<(), _>("debit", &mut postgres).await?;
            Ok(attempt.sleep("pause", DAY).await?)
        }
    };
    assert_eq!(states(&drain(&bench.client, handler).await), [("order", Scheduled)]);
    let waits = "select count(*) from S.deferred_jobs where run_at > now() + interval '23 hours'";
    assert_eq!(bench.number(&format!("{waits} and job_id = {id}")).await, 1);
}
