//! Shutdowns, deadlines and changed types repeat no step and cause no compensation.

use JobState::{Completed, Failed, Scheduled};
use awa::workflow::StepPolicy;
use awa::{JobArgs, State, StepError};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::*;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "import", queue = "q", max_attempts = 1)]
struct Import(String);

/// Twelve steps of two to three seconds each.
async fn import(
    State(seen): State<Seen>,
    attempt: Attempt,
    Import(shape): Import,
) -> Result<(), Failure> {
    let (seen, attempt) = (&seen, &attempt);
    let work = |n: u32| async move {
        seen.push(n);
        sleep(SECOND * (20 + n * 7 % 10) / 10).await;
        Ok::<_, Failure>(n)
    };
    let step = |n| attempt.step(&format!("part {n}"), move || work(n));
    match &*shape {
        "map" => drop(attempt.map("parts", 0..12, 3, work).await?),
        "stream" => {
            let mut parts = stream::iter(0..12).map(step).buffer_unordered(3);
            while let Some(n) = parts.try_next().await? {
                attempt.step(&format!("report {n}"), async || Ok::<_, Failure>(())).await?;
            }
        }
        _ => {
            for n in [0, 4, 8] {
                drop(attempt.try_step(&format!("try {n}"), StepPolicy::new(), || work(n)).await?);
                tokio::try_join!(step(n + 1), step(n + 2))?;
                let outer = async || {
                    work(n + 3).await?;
                    Ok::<_, Failure>(
                        attempt.step(&format!("inner {n}"), async || Ok::<_, Failure>(())).await?,
                    )
                };
                attempt.step(&format!("outer {n}"), outer).await?;
            }
        }
    }
    Ok(())
}

async fn importer() -> (Client, Seen, impl Fn() -> Worker) {
    let client =
        Client::with_driver(testing::driver(testing::World::default()), "awa").await.unwrap();
    client.declare_queue("q", 1).await.unwrap();
    let seen = Seen::default();
    (client.clone(), seen.clone(), move || {
        Worker::new(client.clone()).queue("q", 1).state(seen.clone()).workflow(import)
    })
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn a_graceful_shutdown_repeats_no_step() {
    for shape in ["sequence", "map", "stream"] {
        for after in 1..=8 {
            let (client, seen, worker) = importer().await;
            let job = client.track(Import(shape.into())).await.unwrap();
            let old = worker().start().await.unwrap();
            sleep(after * SECOND).await;
            old.shutdown(8 * SECOND).await.unwrap();
            let _new = worker().start().await.unwrap();
            job.result::<()>(HOUR).await.unwrap();
            assert_eq!(seen.all().len(), 12, "{shape} after {after} s: {:?}", seen.all());
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow tier"]
async fn only_the_workers_deadline_applies_to_each_step() {
    for (of_job, of_kind, state) in [
        (None, None, Completed),
        (Some(60), None, Completed),
        (Some(10), None, Failed),
        (None, Some(10), Failed),
    ] {
        let (client, _, worker) = importer().await;
        let job = of_job
            .into_iter()
            .fold(Job::from(Import("sequence".into())), |job, limit| job.deadline(limit * SECOND));
        let worker = of_kind
            .into_iter()
            .fold(worker(), |worker, limit| worker.kind_deadline("import", Some(limit * SECOND)));
        let _running = worker.deadline(Some(4 * SECOND)).start().await.unwrap();
        let job = client.track(job).await.unwrap();
        job.wait(HOUR).await.unwrap();
        assert_eq!(row(&client, job.id()).await.state, state, "{of_job:?} {of_kind:?}");
    }
}

async fn ship<T: Default + Serialize + DeserializeOwned + Send>(
    attempt: &Attempt,
) -> Result<(), StepError> {
    let value = async || Ok::<_, Failure>(T::default());
    match attempt.kind() {
        "step" => attempt.step("ship", value).await.map(drop),
        "child" => attempt.spawn_job::<T>("ship", job("carrier")).await?.result().await.map(drop),
        "signal" => attempt.signal("ship").await?.wait::<T>(DAY).await.map(drop),
        "twice" => {
            tokio::try_join!(attempt.step("ship", value), attempt.step("ship", value)).map(drop)
        }
        "nameless" => attempt.step("", value).await.map(drop),
        _ => attempt.step("ship", async || Ok::<_, Failure>(f64::NAN)).await.map(drop),
    }
}

/// Refunds after any error, and then even succeeds.
async fn order<T: Default + Serialize + DeserializeOwned + Send>(
    attempt: Attempt,
    seen: Seen,
) -> Result<(), Failure> {
    if attempt.kind() == "carrier" {
        return Ok(attempt.set_result(&0)?);
    }
    if ship::<T>(&attempt).await.is_err() {
        return attempt.step("refund", || seen.effect("refund")).await.or(Ok(()));
    }
    attempt.step("notify", || seen.effect("notify")).await?;
    Ok(attempt.sleep("review", DAY).await?)
}

#[tokio::test]
#[ignore = "slow tier"]
async fn awas_own_errors_cause_no_compensation() {
    on_both(async |client| {
        let seen = Seen::default();
        for kind in ["step", "child", "signal"] {
            let id = client.enqueue(job(kind)).await.unwrap();
            drain_seen(client, &seen, order::<u32>).await;
            if kind == "signal" {
                send(client, id, "ship", 0.into()).await;
                drain_seen(client, &seen, order::<u32>).await;
            }
            testing::advance(client, DAY).await.unwrap();
            assert_eq!(
                states(&drain_seen(client, &seen, order::<String>).await),
                [(kind, Scheduled)]
            );
            testing::advance(client, HOUR).await.unwrap();
            assert_eq!(states(&drain_seen(client, &seen, order::<u32>).await), [(kind, Completed)]);
        }
        for kind in ["twice", "nameless", "unstorable"] {
            client.enqueue(job(kind)).await.unwrap();
            assert_eq!(states(&drain_seen(client, &seen, order::<u32>).await), [(kind, Failed)]);
        }
        assert_eq!(seen.all(), ["notify"; 3]);
    })
    .await;
}

#[tokio::test]
async fn a_signal_that_has_arrived_is_ready_at_once_and_can_be_read_as_a_second_type() {
    async fn handle(attempt: Attempt) -> Result<(), Failure> {
        let paid = attempt.signal_at("paid", "order").await?;
        assert!(paid.wait::<String>(DAY).await.is_err());
        assert_eq!(futures_util::FutureExt::now_or_never(paid.wait(DAY)).unwrap()?, Some(7));
        Ok(attempt.sleep("replay", HOUR).await?)
    }
    let client = testing::client(&["q"]).await.unwrap();
    assert_eq!(client.signal_at("order", &7).await.unwrap(), awa::SignalOutcome::Accepted);
    client.enqueue(job("k")).await.unwrap();
    drain(&client, handle).await;
    testing::advance(&client, HOUR).await.unwrap();
    assert_eq!(states(&drain(&client, handle).await), [("k", Completed)]);
}
