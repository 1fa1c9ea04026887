//! A call that its handler stops polling, as a stream does while its consumer is busy, blocks no other work.

use std::future::poll_fn;
use std::task::Poll;

use awa::workflow::StepPolicy;
use awa::{ClientOptions, JobArgs};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use super::*;
use crate::common::faults::soon;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "child", queue = "q")]
struct Child;

const CALLS: &str = "step cleanup_step try_step map spawn spawn_all sleep signal signal_at mailbox wait_in_place race extend parents batch add_members";

async fn done() -> Result<(), Failure> {
    Ok(())
}

/// Makes the call that the job's kind names.
async fn call(attempt: &Attempt, name: &str) -> Result<(), Failure> {
    let (zero, sleep) =
        (Duration::ZERO, |side| attempt.sleep(&format!("{name} {side}"), Duration::ZERO));
    match attempt.kind() {
        "step" => attempt.step(name, done).await?,
        "cleanup_step" => attempt.cleanup_step(name, done).await?,
        "try_step" => drop(attempt.try_step(name, StepPolicy::new(), done).await?),
        "map" => drop(attempt.map(name, 0..3, 2, |_| done()).await?),
        "spawn" => {
            let child = attempt.spawn_job::<()>(name, job("child").run_in(DAY)).await?;
            attempt.wait_for(&format!("{name} end"), &child, zero).await?;
        }
        "spawn_all" => drop(attempt.spawn_all(name, [Child]).await?),
        "sleep" => sleep(0).await?,
        "signal" => drop(attempt.signal(name).await?.wait::<String>(zero).await?),
        "signal_at" => drop(attempt.signal_at(name, name).await?),
        "mailbox" => {
            let mut mailbox = attempt.mailbox(name).await?;
            mailbox.next::<String>(&format!("{name} next"), zero).await?;
            mailbox.close::<String>().await?;
        }
        "wait_in_place" => drop(
            attempt.signal(name).await?.wait_in_place::<String>(Duration::from_millis(50)).await?,
        ),
        "race" => attempt.race(name, sleep(1), sleep(2)).await?,
        "extend" => attempt.extend(HOUR).await?,
        "parents" => drop(attempt.parents().await?),
        "batch" => drop(attempt.batch().await?),
        "add_members" => attempt.add_members(name, [Child]).await?,
        kind => assert_eq!(kind, "child"),
    }
    Ok(())
}

/// Leaves the call unpolled at each of its await points, and meanwhile uses the attempt's lock and the pool's only connection.
async fn neglect(attempt: Attempt) -> Result<(), Failure> {
    let mut pending = Box::pin(call(&attempt, "call"));
    for point in 0.. {
        if let Poll::Ready(done) =
            poll_fn(|context| Poll::Ready(pending.as_mut().poll(context))).await
        {
            assert!(point > 0 || attempt.kind() == "child");
            return done;
        }
        soon("a step", attempt.step(&format!("other {point}"), done)).await?;
        let other =
            soon("an enqueue", attempt.client().track(job("child").run_in(DAY)).into_future())
                .await?;
        soon("a poll for a result", other.wait(Duration::ZERO)).await?;
    }
    unreachable!()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn no_call_holds_a_connection_or_a_lock_at_any_await_point() {
    let bench = Bench::new().await;
    let options = ClientOptions { connections: 1, answer_within: HOUR, ..ClientOptions::default() };
    let client = Client::connect_with(bench.url.as_str(), &bench.schema, options).await.unwrap();
    client.batch(CALLS.split(' ').map(job)).await.unwrap();
    let rows = drain(&client, neglect).await;
    assert_eq!(rows.len(), CALLS.split(' ').count() + 2);
    for row in rows {
        assert_eq!((row.state, row.last_error), (JobState::Completed, None), "{}", row.kind);
    }
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_step_that_is_dropped_while_it_is_stored_runs_once() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        attempt.step("first", done).await?;
        for name in ["repeated", "repeated", "last"] {
            let mut step = Box::pin(attempt.step(name, || seen.effect(name)));
            if seen.count(name) == 0 {
                assert!(
                    poll_fn(|context| Poll::Ready(step.as_mut().poll(context))).await.is_pending()
                );
            } else {
                step.await?;
            }
        }
        Ok(())
    }
    on_both(async |client| {
        let (id, seen) = (client.enqueue(job("k")).await.unwrap(), Seen::default());
        assert_eq!(drain_seen(client, &seen, handle).await[0].last_error, None);
        assert_eq!(seen.all(), ["repeated", "last"]);
        assert_eq!(client.workflow(id).await.unwrap().steps.len(), 3);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_consumer_of_a_stream_can_suspend_its_job() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        let (attempt, seen) = (&attempt, &seen);
        let send = |n: u32| {
            attempt.step(&format!("send {n}"), move || async move {
                seen.effect("sent").await.map(|()| n)
            })
        };
        let mut sent = stream::iter(0..3).map(send).buffer_unordered(3);
        while let Some(n) = sent.try_next().await? {
            let slept = attempt.sleep(&format!("pause {n}"), DAY).await;
            seen.push(format!("stopping: {}", attempt.is_stopping()));
            slept?;
        }
        Ok(())
    }
    let (client, seen) = (testing::client(&["q"]).await.unwrap(), Seen::default());
    let id = client.enqueue(job("k")).await.unwrap();
    while !drain_seen(&client, &seen, handle).await.is_empty() {
        testing::advance(&client, DAY).await.unwrap();
    }
    assert_eq!(row(&client, id).await.state, JobState::Completed);
    assert_eq!((seen.count("sent"), seen.count("stopping: true")), (3, 0));
}

#[tokio::test]
async fn a_slow_child_does_not_hold_up_the_rest_of_a_stream() {
    async fn handle(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
        if attempt.kind() == "child" {
            return seen.effect("child").await;
        }
        let attempt = &attempt;
        let one = |n: u32| async move {
            let child = job("child").run_in(DAY * u32::from(n == 0));
            attempt.spawn_job::<()>(&format!("child {n}"), child).await?.result().await
        };
        Ok(stream::iter(0..5).map(one).buffer_unordered(2).try_collect::<()>().await?)
    }
    on_both(async |client| {
        let (_, seen) = (client.enqueue(job("parent")).await.unwrap(), Seen::default());
        drain_seen(client, &seen, handle).await;
        assert_eq!(seen.count("child"), 4);
    })
    .await;
}
