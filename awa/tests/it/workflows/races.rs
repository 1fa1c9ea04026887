//! The first event wins a race, whenever the job runs.

use awa::SignalOutcome;
use awa::workflow::Either;

use super::*;

async fn order(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    let signal = |name| attempt.signal_at(name, &format!("{name}/{}", attempt.job()));
    let (paid, withdrawn) = (signal("paid").await?, signal("withdrawn").await?);
    let child = attempt.spawn_job::<()>("child", job("child").run_in(9 * DAY)).await?;
    let inner = attempt.race_either("signals", paid.wait::<()>(DAY), withdrawn.wait::<()>(DAY));
    let other = attempt.race_either(
        "others",
        attempt.sleep("hour", HOUR),
        attempt.wait_for("end", &child, DAY),
    );
    seen.push(match attempt.race_either("all", inner, other).await? {
        Either::Left(Either::Left(_)) => "paid",
        Either::Left(Either::Right(_)) => "withdrawn",
        Either::Right(Either::Left(())) => "hour",
        Either::Right(Either::Right(_)) => "child",
    });
    Ok(())
}

async fn cause(client: &Client, job: JobId, event: &str) {
    testing::advance(client, if event == "hour" { HOUR } else { HOUR / 60 }).await.unwrap();
    if event == "child" {
        client.cancel(&[client.tree(job).await.unwrap()[0].id], HOUR).await.unwrap();
    } else if event != "hour" {
        assert_eq!(
            client.signal_at(&format!("{event}/{job}"), &()).await.unwrap(),
            SignalOutcome::Accepted
        );
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn events_that_no_worker_saw_are_ordered_by_their_times() {
    on_both(async |client| {
        let mut events = ["paid", "withdrawn", "hour", "child"];
        for _ in events {
            let (id, seen) = (client.enqueue(job("order")).await.unwrap(), Seen::default());
            drain_seen(client, &seen, order).await;
            for event in events {
                cause(client, id, event).await;
            }
            drain_seen(client, &seen, order).await;
            assert_eq!(seen.all(), events[..1]);
            events.rotate_left(1);
        }
        for early in [["paid", "withdrawn"], ["withdrawn", "paid"]] {
            let (id, seen) = (client.enqueue(job("order")).await.unwrap(), Seen::default());
            for event in early {
                cause(client, id, event).await;
            }
            drain_seen(client, &seen, order).await;
            assert_eq!(seen.all(), early[..1]);
        }
    })
    .await;
}

#[tokio::test]
async fn a_signal_that_has_arrived_wins_before_a_step_begins() {
    let (attempt, seen) = (testing::attempt(job("k")).await.unwrap(), Seen::default());
    assert_eq!(attempt.client().signal_at("stop", &1).await.unwrap(), SignalOutcome::Accepted);
    let stop = attempt.signal_at("stop", "stop").await.unwrap();
    let ship = |name| attempt.step(name, || seen.effect("ship"));
    let first = attempt.race_either("a", stop.wait::<u8>(DAY), ship("1")).await.unwrap();
    let second = attempt.race_either("b", ship("2"), stop.wait::<u8>(DAY)).await.unwrap();
    assert!(matches!((first, second), (Either::Left(_), Either::Right(_))));
    assert_eq!(seen.count("ship"), 0);
    assert_eq!(attempt.race("c", stop.wait(DAY), async { Ok(None) }).await.unwrap(), Some(1));
}
