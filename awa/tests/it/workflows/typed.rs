//! Handlers that are registered with `Worker::workflow`.

use awa::{JobArgs, PromiseOutcome, Selection, State};
use serde::{Deserialize, Serialize};

use super::*;

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "sum", queue = "q", output = Vec<u32>)]
struct Sum(u32);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "import", queue = "q", max_attempts = 3, backoff = |failed| HOUR * failed)]
struct Import {
    failures: usize,
}

async fn sum(attempt: Attempt, Sum(n): Sum) -> Result<Vec<u32>, Failure> {
    if n == 0 {
        return Ok(Vec::new());
    }
    let rest = attempt.spawn("rest", Sum(n - 1)).await?.result().await?;
    Ok([rest, vec![n]].concat())
}

/// Each step fails `failures` times.
async fn import(State(seen): State<Seen>, attempt: Attempt, import: Import) -> Result<(), Failure> {
    for page in ["a", "b", "c", "d"] {
        let fetch = || async {
            seen.push(page);
            if seen.count(page) <= import.failures { Err(Failure::retry("503")) } else { Ok(()) }
        };
        attempt.step(page, fetch).await?;
        if page == "b" {
            attempt.sleep("pause", HOUR).await?;
        }
    }
    Ok(())
}

fn typed(client: &Client, seen: &Seen) -> Worker {
    Worker::new(client.clone()).queue("q", 4).state(seen.clone())
}

#[tokio::test]
async fn the_return_value_is_the_result() {
    on_both(async |client| {
        let job = client.track(Sum(3)).await.unwrap();
        testing::drain(typed(client, &Seen::default()).workflow(sum)).await.unwrap();
        assert_eq!(job.result::<Vec<u32>>(HOUR).await.unwrap(), [1, 2, 3]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn attempts_and_backoff_count_per_step() {
    on_both(async |client| {
        // A handler that is not a workflow shares its attempts.
        for (failures, is_workflow, outcome, calls) in [
            (2, true, PromiseOutcome::Completed, 12),
            (3, true, PromiseOutcome::Failed, 3),
            (1, false, PromiseOutcome::Failed, 5),
        ] {
            let (job, seen) = (client.track(Import { failures }).await.unwrap(), Seen::default());
            // Each step's backoffs are one and two hours, and the sleep is one.
            for _ in 0..14 {
                let worker = typed(client, &seen);
                let worker =
                    if is_workflow { worker.workflow(import) } else { worker.handler(import) };
                testing::drain(worker).await.unwrap();
                testing::advance(client, HOUR).await.unwrap();
            }
            assert_eq!(
                (job.status().await.unwrap().outcome(), seen.all().len()),
                (Some(outcome), calls)
            );
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_new_step_is_not_shown_as_a_manual_retry() {
    on_both(async |client| {
        let (job, seen) = (client.enqueue(Import { failures: 2 }).await.unwrap(), Seen::default());
        // `testing::advance` would backdate the steps, but not the errors.
        for _ in 0..5 {
            client.jobs(Selection::ids([job])).reschedule(None).await.unwrap();
            testing::drain(typed(client, &seen).workflow(import)).await.unwrap();
            let timeline = client.timeline(job).await.unwrap();
            assert!(
                timeline.iter().all(|it| it.event != awa::TimelineEvent::Retried),
                "{timeline:?}"
            );
        }
        assert_eq!(seen.count("b"), 3);
    })
    .await;
}

#[tokio::test]
async fn only_cleanup_steps_begin_after_a_cancellation() {
    async fn order(State(seen): State<Seen>, attempt: Attempt, _: Import) -> Result<(), Failure> {
        let prepare = || async {
            seen.push("prepare");
            while attempt.stop_reason().is_none() {
                crate::common::pause().await;
            }
            Ok::<_, Failure>(())
        };
        attempt.step("prepare", prepare).await?;
        assert!(attempt.spawn("child", Sum(0)).await.is_err());
        let charged = attempt.step("charge", || seen.effect("charge")).await;
        attempt.cleanup_step("release", || seen.effect("release")).await?;
        Ok(charged?)
    }
    on_both(async |client| {
        let (job, seen) = (client.track(Import { failures: 0 }).await.unwrap(), Seen::default());
        let running = typed(client, &seen).workflow(order).start().await.unwrap();
        crate::common::wait::until("the first step", async || seen.count("prepare") == 1).await;
        client.cancel(&[job.id()], HOUR).await.unwrap();
        assert_eq!(job.wait(HOUR).await.unwrap().outcome(), Some(PromiseOutcome::Cancelled));
        assert_eq!(seen.all(), ["prepare", "release"]);
        assert_eq!(client.tree(job.id()).await.unwrap(), []);
        running.shutdown(HOUR).await.unwrap();
    })
    .await;
}
