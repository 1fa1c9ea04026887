//! Durable steps.

use std::ops::ControlFlow;

use JobState::{Completed, Failed, Retryable};
use awa::Until;

use super::*;

#[tokio::test]
async fn retries_skip_finished_steps() {
    on_both(async |client| {
        let (id, seen) =
            (client.enqueue(job("order").max_attempts(2)).await.unwrap(), Seen::default());
        let log = seen.clone();
        let handler = move |attempt: Attempt| {
            let log = log.clone();
            async move {
                let charge = async || {
                    log.push("charge");
                    Ok::<_, Failure>(log.all().len())
                };
                let receipt = attempt.step("charge", charge).await?;
                let ship = async || {
                    log.push(format!("ship {receipt}"));
                    if log.all().len() < 4 { Err(std::io::Error::other("busy")) } else { Ok(()) }
                };
                Ok(attempt.step("ship", ship).await?)
            }
        };
        assert_eq!(states(&drain(client, handler.clone()).await), [("order", Retryable)]);
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(states(&drain(client, handler.clone()).await), [("order", Failed)]);
        // The steps of a job that can be retried outlast the usual retention.
        for _ in 0..2 {
            testing::advance(client, 8 * DAY).await.unwrap();
            drain(client, handler.clone()).await;
        }
        client.retry(id).await.unwrap();
        assert_eq!(states(&drain(client, handler.clone()).await), [("order", Completed)]);
        assert_eq!(seen.all(), ["charge", "ship 1", "ship 1", "ship 1"]);
        assert_eq!(client.workflow(id).await.unwrap().steps.len(), 2);
        testing::advance(client, 8 * DAY).await.unwrap();
        drain(client, handler).await;
        assert_eq!(client.workflow(id).await.unwrap(), awa::Workflow::default());
    })
    .await;
}

async fn misuse(attempt: Attempt) -> Result<(), Failure> {
    let step = async |name: &str, size| {
        attempt.step(name, async || Ok::<_, Failure>("x".repeat(size))).await
    };
    match attempt.kind() {
        "repeated" => step("a", 1).await.and(step("a", 1).await),
        "large" => step("a", 64 << 10).await,
        "unnamed" => step("", 1).await,
        "result" => attempt.set_result(&"x".repeat(64 << 10)).map(|()| String::new()),
        _ => step("a", 1).await,
    }?;
    Ok(())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn misuse_fails_the_job_permanently_with_a_clear_error() {
    on_both(async |client| {
        for (job, words, steps) in [
            (job("repeated"), r#"step name "a" is given twice"#, 1),
            (job("large"), "value is 65538 bytes long", 0),
            (job("unnamed"), "step name must not be empty", 0),
            (job("result"), "result is 65538 bytes long", 0),
            (job("coalesced").key("k").unique(Until::InTurn), "cannot use steps", 0),
        ] {
            let id = client.enqueue(job.max_attempts(5)).await.unwrap();
            let ran = drain(client, misuse).await.remove(0);
            assert!(
                ran.state == Failed && ran.last_error.as_ref().unwrap().contains(words),
                "{ran:?}"
            );
            assert_eq!(client.workflow(id).await.unwrap().steps.len(), steps, "{words}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_failed_step_can_be_retried_in_the_same_run_and_a_job_has_1000_steps() {
    let client = testing::client(&["q"]).await.unwrap();
    let id = client.enqueue(job("many")).await.unwrap();
    let handler = async |attempt: Attempt| {
        assert!(attempt.step("0", async || Err::<(), _>("busy")).await.is_err());
        for number in 0..=1_000 {
            attempt.step(&number.to_string(), async || Ok::<_, Failure>(())).await?;
        }
        Ok(())
    };
    let ran = drain(&client, handler).await.remove(0);
    assert!(ran.last_error.unwrap().contains("steps and waits is 1001"));
    assert_eq!(client.workflow(id).await.unwrap().steps.len(), 1_000);
}

#[tokio::test]
async fn a_step_in_a_transaction_takes_effect_once_and_only_in_an_open_attempt() {
    let bench = Bench::new().await;
    bench.execute("create table public.debits (attempt int)").await;
    let order = bench.client.track(job("order").max_attempts(5)).await.unwrap();
    let (url, client, seen) = (bench.url.clone(), bench.client.clone(), Seen::default());
    let log = seen.clone();
    let handler = move |attempt: Attempt| {
        let (url, client, log) = (url.clone(), client.clone(), log.clone());
        async move {
            let mut postgres = awa::connect(&url).await?;
            let run = log.all().len() as i32;
            log.push(run);
            let debited = match attempt.begin_step("debit", &mut postgres).await? {
                ControlFlow::Break(stored) => stored,
                ControlFlow::Continue(step) => {
                    step.execute("insert into public.debits values ($1)", &[&run]).await?;
                    match run {
                        0 => return Err(Failure::retry("the step fails")),
                        1 => assert!(client.hand_back(&attempt, "as in a rescue").await?),
                        _ => {}
                    }
                    step.commit(run).await?
                }
            };
            if run == 2 {
                return Err(Failure::retry("the handler fails after the step"));
            }
            attempt.set_result(&debited)?;
            Ok(attempt.begin(&mut postgres).await?.commit().await?)
        }
    };
    for _ in 0..3 {
        drain(&bench.client, handler.clone()).await;
        testing::advance(&bench.client, HOUR).await.unwrap();
    }
    assert_eq!((order.result::<i32>(Duration::ZERO).await.unwrap(), seen.all().len()), (2, 4));
    assert_eq!(bench.number("select sum(10 + attempt) from public.debits").await, 12);
}

/// Uses every kind of promise.
async fn everything(attempt: Attempt, client: Client, parent: awa::Handle) -> Result<(), Failure> {
    let signal = attempt.signal("signal").await?;
    let number = attempt
        .step("step", || async { client.signal(signal.token(), &1).await.map(|_| 1) })
        .await?;
    assert_eq!(signal.wait(DAY).await?, Some(number));
    assert_eq!(signal.wait_in_place(DAY).await?, Some(number));
    attempt
        .race("race", attempt.sleep("long", DAY), attempt.sleep("sleep", Duration::ZERO))
        .await?;
    assert!(attempt.wait_for("wait", parent, DAY).await?.is_some());
    assert!(attempt.parents().await?.is_empty() && attempt.batch().await?.is_some());
    Ok(attempt.add_members("add", [job("added"), job("added")]).await?)
}

#[tokio::test]
#[ignore = "large"]
async fn handlers_that_are_interrupted_and_repeated_add_their_members_once() {
    let bench = Bench::new().await;
    let client = bench.client.clone();
    let parent = client.track(job("parent")).await.unwrap().handle();
    let batch = client.batch(vec![job("member"); 20]).await.unwrap();
    let sender = client.clone();
    let handler = move |attempt: Attempt| {
        let client = sender.clone();
        async move {
            if attempt.kind() == "member" {
                everything(attempt, client, parent).await
            } else {
                Ok(())
            }
        }
    };
    let worker = testing::disturb(worker(&client, handler), 1).start().await.unwrap();
    let progress = batch.wait(HOUR / 30).await.unwrap();
    assert_eq!((progress.completed, progress.total()), (60, 60));
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_that_are_stored_together_keep_their_own_values() {
    let handler = async |attempt: Attempt| {
        let mut sum = 0;
        for step in 0..10 {
            let value = || async { Ok::<_, Failure>(attempt.job().0 * step) };
            sum += attempt.step(&format!("step {step}"), value).await?;
        }
        Ok(attempt.set_result(&sum)?)
    };
    let bench = Bench::new().await;
    let batch = bench.client.batch(vec![job("k"); 64]).await.unwrap();
    let running =
        Worker::new(bench.client.clone()).queue("q", 64).fallback(handler).start().await.unwrap();
    assert_eq!(batch.wait(HOUR).await.unwrap().completed, 64);
    running.shutdown(HOUR).await.unwrap();
    for member in batch.members(None, 100).await.unwrap() {
        assert_eq!(member.value::<i64>().unwrap(), member.id().0 * 45);
    }
    assert!(
        bench.number("select count(distinct xmin::text) from S.promises where kind = 'step'").await
            < 640
    );
}
