//! Signals, sleeps and waits for other jobs.

use JobState::{Completed, Failed, Scheduled, WaitingExternal};
use awa::Handle;
use awa::SignalOutcome::{Accepted, Duplicate, JobCancelled, JobCompleted, TimedOut, UnknownToken};

use super::*;

async fn wait_for_payment(attempt: Attempt) -> Result<(), Failure> {
    let paid = attempt.signal("paid").await?.wait::<u32>(DAY).await?;
    Ok(attempt.set_result(&paid)?)
}

/// H81
#[tokio::test]
async fn a_suspended_job_uses_no_attempt_and_receives_the_first_signal() {
    on_both(async |client| {
        let order = client.track(job("order")).await.unwrap();
        assert_eq!(states(&drain(client, wait_for_payment).await), [("order", WaitingExternal)]);
        let token = token(client, order.id()).await;
        let forged = format!("{}ffffffff", &token[..token.len() - 8]);
        for wrong in ["", "signal_1", &forged, &order.handle().to_string(), &token.to_uppercase()] {
            assert_eq!(client.signal(wrong, &1).await.unwrap(), UnknownToken, "{wrong}");
        }
        let error = client.signal(&token, &"x".repeat(64 << 10)).await.unwrap_err();
        assert!(error.to_string().contains("at most 65536"), "{error}");
        assert!(drain(client, wait_for_payment).await.is_empty());

        assert_eq!(client.signal(&token, &7).await.unwrap(), Accepted);
        assert_eq!(client.signal(&token, &8).await.unwrap(), Duplicate);
        let ran = drain(client, wait_for_payment).await;
        assert_eq!((states(&ran), ran[0].attempt.0), (vec![("order", Completed)], 1));
        assert_eq!(order.result::<Option<u32>>(HOUR).await.unwrap(), Some(7));
        assert_eq!(client.signal(&token, &9).await.unwrap(), Duplicate);
    })
    .await;
}

/// H81
#[tokio::test]
#[ignore = "slow tier"]
async fn a_signal_that_arrives_while_the_handler_runs_is_kept() {
    on_both(async |client| {
        let jobs =
            [client.track(job("before")).await.unwrap(), client.track(job("after")).await.unwrap()];
        let sender = client.clone();
        let handler = move |attempt: Attempt| {
            let sender = sender.clone();
            async move {
                let paid = attempt.signal("paid").await?;
                if attempt.kind() == "before" {
                    assert_eq!(sender.signal(paid.token(), &1).await?, Accepted);
                }
                let value = paid.wait::<u32>(DAY).await;
                if value.is_err() {
                    // Between the wait and the suspension's commit.
                    assert_eq!(sender.signal(paid.token(), &1).await?, Accepted);
                }
                Ok(attempt.set_result(&value?)?)
            }
        };
        assert_eq!(drain(client, handler).await.len(), 3);
        for job in jobs {
            assert_eq!(job.result::<u32>(Duration::ZERO).await.unwrap(), 1);
        }
    })
    .await;
}

/// H81
#[tokio::test]
#[ignore = "slow tier"]
async fn a_timeout_counts_from_the_first_wait_and_beats_a_late_signal() {
    on_both(async |client| {
        let order = client.track(job("order")).await.unwrap();
        drain(client, wait_for_payment).await;
        let token = token(client, order.id()).await;
        testing::advance(client, 23 * HOUR).await.unwrap();
        promote(client, order.id()).await;
        assert_eq!(states(&drain(client, wait_for_payment).await), [("order", WaitingExternal)]);
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain(client, wait_for_payment).await), [("order", Completed)]);
        assert_eq!(order.result::<Option<u32>>(HOUR).await.unwrap(), None);
        assert_eq!(client.signal(&token, &7).await.unwrap(), TimedOut);
    })
    .await;
}

#[tokio::test]
async fn a_value_of_the_wrong_type_fails_the_job() {
    on_both(async |client| {
        let id = client.enqueue(job("order").max_attempts(5)).await.unwrap();
        drain(client, wait_for_payment).await;
        assert_eq!(client.signal(&token(client, id).await, "seven").await.unwrap(), Accepted);
        let ran = drain(client, wait_for_payment).await;
        assert_eq!(states(&ran), [("order", Failed)]);
        assert!(
            ran[0].last_error.as_ref().unwrap().contains(r#"signal "paid": value doesn't fit"#)
        );
    })
    .await;
}

#[tokio::test]
async fn sleeps_are_durable() {
    on_both(async |client| {
        client.enqueue(job("drip")).await.unwrap();
        // Through another error type, as a service would return it.
        async fn drip(attempt: Attempt) -> anyhow::Result<()> {
            attempt.sleep("first", HOUR).await?;
            Ok(attempt.sleep("second", DAY).await?)
        }
        let handler = async |attempt| drip(attempt).await.map_err(awa::IntoFailure::into_failure);
        for (passes, expected) in [
            (Duration::ZERO, Some(Scheduled)),
            (HOUR, Some(Scheduled)),
            (HOUR, None),
            (DAY, Some(Completed)),
        ] {
            testing::advance(client, passes).await.unwrap();
            assert_eq!(drain(client, handler).await.pop().map(|row| row.state), expected);
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_wait_for_another_job_remembers_its_winner_and_leaves_that_job_alone() {
    on_both(async |client| {
        let slow = client.track(job("slow").run_in(2 * HOUR)).await.unwrap();
        let waiter =
            |hours: u32| client.track(Job::new("waiter", &(slow.handle(), hours)).queue("q"));
        let (impatient, patient) = (waiter(1).await.unwrap(), waiter(3).await.unwrap());
        let handler = async |attempt: Attempt| {
            let Ok((other, hours)) = serde_json::from_str::<(Handle, u32)>(attempt.args()) else {
                return by_kind(attempt).await;
            };
            let ended = attempt.wait_for("other", other, hours * HOUR).await?;
            attempt.sleep("replay", DAY).await?;
            Ok(attempt.set_result(&ended.map(|ended| ended.value::<String>()).transpose()?)?)
        };
        for passes in [Duration::ZERO, HOUR, HOUR, DAY] {
            testing::advance(client, passes).await.unwrap();
            drain(client, handler).await;
        }
        assert_eq!(impatient.result::<Option<String>>(Duration::ZERO).await.unwrap(), None);
        assert_eq!(patient.result::<String>(Duration::ZERO).await.unwrap(), "slow");
    })
    .await;
}

/// The value has 65,536 bytes as it is sent, and a fifth more as `jsonb` prints it.
#[tokio::test]
#[ignore = "slow tier"]
async fn the_largest_value_passes_through_a_signal_a_step_and_a_result() {
    async fn relay(attempt: Attempt) -> Result<(), Failure> {
        let ids = attempt.signal("paid").await?.wait::<Vec<u32>>(DAY).await?;
        let ids = attempt.step("copy", async || Ok::<_, Failure>(ids)).await?;
        Ok(attempt.set_result(&ids)?)
    }
    on_both(async |client| {
        let ids = vec![1234; 13_107];
        let order = client.track(job("order")).await.unwrap();
        drain(client, relay).await;
        assert_eq!(client.signal(&token(client, order.id()).await, &ids).await.unwrap(), Accepted);
        assert_eq!(states(&drain(client, relay).await), [("order", Completed)]);
        assert_eq!(order.result::<Vec<u32>>(HOUR).await.unwrap(), ids);

        assert_eq!(client.signal_at("order/1", &ids).await.unwrap(), Accepted);
        let error = client.signal_at("order/2", &[ids, vec![1]].concat()).await.unwrap_err();
        assert!(matches!(error.as_user_error(), Some(awa::UserError::TooLong { .. })), "{error}");
    })
    .await;
}

#[tokio::test]
async fn a_job_that_has_ended_or_is_being_cancelled_accepts_no_signal() {
    on_both(async |client| {
        let tracked = client.track(job("waits")).await.unwrap().id();
        let others =
            client.enqueue_many(["waits", "waits", "hasty", "bad"].map(job)).await.unwrap();
        drain(client, async |attempt: Attempt| {
            let paid = attempt.signal("paid").await?;
            if attempt.kind() == "waits" {
                paid.wait::<u32>(DAY).await?;
            }
            by_kind(attempt).await
        })
        .await;
        let send = async |job| {
            let token = client.workflow(job).await.unwrap().steps[0].handle.unwrap();
            client.signal(&token.to_string(), &1).await.unwrap()
        };
        client.cancel(&[tracked, others[0]], HOUR).await.unwrap();
        assert_eq!([send(tracked).await, send(others[0]).await], [JobCancelled; 2]);
        assert_eq!([send(others[2]).await, send(others[3]).await], [JobCompleted, Accepted]);

        // A rejected value is not stored, and a retried job accepts one again.
        client.retry(tracked).await.unwrap();
        assert_eq!([send(tracked).await, send(others[1]).await], [Accepted; 2]);
    })
    .await;
}

#[tokio::test]
async fn a_discarded_job_accepts_no_signal() {
    on_both(async |client| {
        let tracked = client.track(job("tracked")).await.unwrap().id();
        let plain = client.enqueue(job("plain")).await.unwrap();
        drain(client, async |attempt: Attempt| {
            attempt.signal_at("paid", attempt.kind()).await?;
            Err(Failure::permanent("it broke"))
        })
        .await;
        for (job, address) in [(tracked, "tracked"), (plain, "plain")] {
            let token = client.workflow(job).await.unwrap().steps[0].handle.unwrap();
            client.jobs(awa::Selection::ids([job])).discard().await.unwrap();
            assert_eq!(client.signal(&token.to_string(), &1).await.unwrap(), JobCancelled);
            assert_eq!(client.signal_at(address, &1).await.unwrap(), JobCancelled);
        }
    })
    .await;
}

#[tokio::test]
async fn a_requested_cancellation_rejects_signals_before_a_worker_has_executed_it() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let order = client.enqueue(job("order")).await.unwrap();
    drain(client, async |attempt: Attempt| {
        attempt.signal_at("paid", "order/1").await?.wait::<u32>(DAY).await?;
        Ok(())
    })
    .await;
    let token = token(client, order).await;
    bench.execute(&format!("select S.cancel({order})")).await;
    assert_eq!(client.signal(&token, &1).await.unwrap(), JobCancelled);
    assert_eq!(client.signal_at("order/1", &1).await.unwrap(), JobCancelled);
}
