//! The compensation, the fan-out and the races of `docs/guide/steps.md` and `docs/guide/children.md`.

use std::time::Duration;

use awa::workflow::{Either, StepPolicy, Tried};
use awa::{Attempt, Failure, Job, JobArgs, PromiseOutcome, Worker, testing};
use serde::{Deserialize, Serialize};

const DAY: Duration = Duration::from_secs(86_400);
const GRACE: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "order")]
struct Order {
    id: u64,
}

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "ship", output = u64)]
struct Ship {
    order: u64,
}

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
async fn fulfil(attempt: Attempt, Order { id: order }: Order) -> Result<(), Failure> {
    let policy = StepPolicy::new().attempts(3).timeout(Duration::from_secs(30));
    match attempt.try_step("ship", policy, || ship(order)).await? {
        Tried::Done(_parcel) => {}
        Tried::Failed(_) => attempt.step("refund", || refund(order)).await?,
        // The parcel may be on its way.
        Tried::Unknown(_) => attempt.step("ask courier", || ask_courier(order)).await?,
        _ => return Err(Failure::unsupported("a new kind of outcome")),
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

/// Stops a shipment that takes longer than a day, and refunds the order only if nothing was shipped.
async fn ship_in_time(attempt: Attempt, Order { id: order }: Order) -> Result<(), Failure> {
    let child = attempt.spawn("ship", Ship { order }).await?;
    let limit = attempt.sleep("limit", DAY);
    let first = attempt.race_either("in time", child.clone().try_result(), limit).await?;
    if let Either::Right(()) = first {
        let stop = async || attempt.client().cancel(&[child.id()], GRACE).await.map(drop);
        attempt.step("stop", stop).await?;
    }
    match child.try_result().await? {
        Tried::Done(_) => {}
        Tried::Failed(_) => attempt.step("refund", || refund(order)).await?,
        Tried::Unknown(_) => attempt.step("ask courier", || ask_courier(order)).await?,
        _ => return Err(Failure::unsupported("a new kind of outcome")),
    }
    Ok(())
}

/// Ships all orders, and refunds those that have certainly failed.
async fn ship_all(attempt: &Attempt, orders: &[u64]) -> Result<(), Failure> {
    let children = attempt.spawn_all("ship", orders.iter().map(|&order| Ship { order })).await?;
    let mut jobs = Vec::new();
    for (&order, outcome) in orders.iter().zip(children.outcomes().await?) {
        match outcome {
            Tried::Done(_) => {}
            Tried::Failed(_) => jobs.push(Job::new("refund", &order)),
            Tried::Unknown(_) => jobs.push(Job::new("ask_courier", &order)),
            _ => return Err(Failure::unsupported("a new kind of outcome")),
        }
    }
    attempt.spawn_batch("resolve", jobs).await?;
    Ok(())
}

async fn ship_by_number(Ship { order }: Ship) -> Result<u64, Failure> {
    match order {
        1 => Ok(9_001),
        2 => ship(order).await,
        _ => Err(Failure::snooze(DAY * 9)),
    }
}

#[tokio::test]
async fn a_late_shipment_is_not_refunded() -> anyhow::Result<()> {
    let jobs = testing::client(&["default"]).await?;
    let worker = || Worker::new(jobs.clone()).queue("default", 1).workflow(ship_by_number);
    for (id, last) in [(1, "in time"), (2, "refund"), (3, "ask courier")] {
        let order = jobs.enqueue(Order { id }).await?;
        while !testing::drain(worker().workflow(ship_in_time)).await?.is_empty() {
            testing::advance(&jobs, DAY * 2).await?;
        }
        assert_eq!(
            jobs.workflow(order).await?.step_names().iter().rfind(|it| **it != "limit"),
            Some(&last)
        );
    }
    Ok(())
}

#[tokio::test]
async fn only_the_failed_children_are_refunded() -> anyhow::Result<()> {
    let jobs = testing::client(&["default"]).await?;
    jobs.enqueue(Order { id: 0 }).await?;
    let both = async |attempt: Attempt, _: Order| ship_all(&attempt, &[1, 2]).await;
    let worker = Worker::new(jobs.clone()).queue("default", 1).workflow(ship_by_number);
    let worker = worker.workflow(both).handler_of("refund", |_, order| refund(order));
    let ran = testing::drain(worker).await?;
    let refunds = ran.iter().filter(|job| job.kind.as_str() == "refund");
    assert_eq!(Vec::from_iter(refunds.map(|job| job.args.as_deref())), [Some("2")]);
    Ok(())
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
    let order = jobs.enqueue(Order { id: 17 }).await?;
    testing::drain(Worker::new(jobs.clone()).queue("default", 1).workflow(fulfil)).await?;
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
