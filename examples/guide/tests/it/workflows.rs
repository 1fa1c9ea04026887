//! The compensation, the fan-out and the race of `docs/guide/steps.md`.

use std::time::Duration;

use awa::workflow::{Either, StepPolicy, Tried};
use awa::{Attempt, Failure, Job, PromiseOutcome, Worker, testing};

const DAY: Duration = Duration::from_secs(86_400);

async fn ship(_order: u64) -> Result<u64, Failure> {
    Err(Failure::permanent("out of stock"))
}

async fn refund(_order: u64) -> Result<(), Failure> {
    Ok(())
}

async fn ask_courier(_order: u64) -> Result<(), Failure> {
    Ok(())
}

async fn send_mail(user: u64) -> Result<String, Failure> {
    Ok(format!("message {user}"))
}

/// Tries three times to ship the order, and then refunds it.
async fn fulfil(attempt: Attempt, order: u64) -> Result<(), Failure> {
    let policy = StepPolicy::new().attempts(3).timeout(Duration::from_secs(30));
    match attempt.try_step("ship", policy, || ship(order)).await? {
        Tried::Done(parcel) => attempt.set_result(&parcel)?,
        Tried::Failed(_) => attempt.step("refund", || refund(order)).await?,
        // `Unknown`: the parcel may be on its way.
        _ => attempt.step("ask courier", || ask_courier(order)).await?,
    }
    Ok(())
}

/// Sends eight mails at a time, and returns their message ids.
async fn mail_all(attempt: &Attempt, users: Vec<u64>) -> Result<Vec<String>, Failure> {
    Ok(attempt.map("mail", users, 8, send_mail).await?)
}

/// Returns the payment, or `None` if the order is withdrawn or not paid in time.
async fn payment(attempt: &Attempt, timeout: Duration) -> Result<Option<u64>, Failure> {
    let (paid, withdrawn) = (attempt.signal("paid").await?, attempt.signal("withdrawn").await?);
    let first = attempt.race_either("decision", paid.wait(timeout), withdrawn.wait::<()>(timeout));
    Ok(match first.await? {
        Either::Left(cents) => cents,
        Either::Right(_) => None,
    })
}

#[tokio::test]
async fn each_user_gets_a_mail() -> anyhow::Result<()> {
    let attempt = testing::attempt(Job::new("newsletter", &())).await?;
    assert_eq!(mail_all(&attempt, vec![7, 3]).await.unwrap(), ["message 7", "message 3"]);
    Ok(())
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
