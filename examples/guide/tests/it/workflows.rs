//! The compensation and the race of `docs/guide/steps.md`.

use std::time::Duration;

use awa::{Attempt, Failure, Job, PromiseOutcome, Worker, testing};

const DAY: Duration = Duration::from_secs(86_400);

async fn ship(_order: u64) -> Result<(), Failure> {
    Err(Failure::permanent("out of stock"))
}

async fn refund(order: u64) -> Result<u64, Failure> {
    Ok(order)
}

/// Ships the order, or else refunds it.
async fn fulfil(attempt: Attempt, order: u64) -> Result<(), Failure> {
    match attempt.step("ship", || ship(order)).await {
        Err(error) if error.failure().is_permanent() => {
            attempt.step("refund", || refund(order)).await?;
            Err(error.into())
        }
        shipped => Ok(shipped?),
    }
}

/// Returns the payment, or `None` if the order is withdrawn or not paid in time.
async fn payment(attempt: &Attempt, timeout: Duration) -> Result<Option<u64>, Failure> {
    let (paid, withdrawn) = (attempt.signal("paid").await?, attempt.signal("withdrawn").await?);
    let withdrawn = async { withdrawn.wait::<()>(timeout).await.map(|_| None) };
    Ok(attempt.race("decision", paid.wait(timeout), withdrawn).await?)
}

#[tokio::test]
async fn an_order_that_cannot_be_shipped_is_refunded() -> anyhow::Result<()> {
    let jobs = testing::client(&["default"]).await?;
    let order = jobs.enqueue(Job::new("order", &17)).await?;
    testing::drain(Worker::new(jobs.clone()).queue("default", 1).handler_of("order", fulfil))
        .await?;
    let steps = jobs.workflow(order).await?.steps;
    let steps = Vec::from_iter(steps.iter().map(|step| (step.name.as_str(), step.outcome)));
    assert_eq!(
        steps,
        [("refund", Some(PromiseOutcome::Completed)), ("ship", Some(PromiseOutcome::Failed))]
    );
    Ok(())
}

#[tokio::test]
async fn a_payment_wins_the_race() -> anyhow::Result<()> {
    let jobs = testing::client(&["default"]).await?;
    let order = jobs.track(Job::new("order", &())).await?;
    let pay =
        |attempt: Attempt| async move { Ok(attempt.set_result(&payment(&attempt, DAY).await?)?) };
    let drain = || testing::drain(Worker::new(jobs.clone()).queue("default", 1).fallback(pay));
    drain().await?;
    let steps = jobs.workflow(order.id()).await?.steps;
    let token = steps.iter().find(|step| step.name == "paid").unwrap().handle.unwrap();
    assert_eq!(jobs.signal(&token.to_string(), &250).await?, awa::SignalOutcome::Accepted);
    drain().await?;
    assert_eq!(order.result::<Option<u64>>(Duration::ZERO).await?, Some(250));
    Ok(())
}
