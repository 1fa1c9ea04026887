//! Fails steps in several ways, and prints each error text that a program can read.

use std::time::Duration;

use anyhow::Context as _;
use awa::{Attempt, Client, Failure, Job, JobArgs, StepError, Worker};

const TIMEOUT: Duration = Duration::from_secs(240);

#[derive(Clone, Copy, Debug, serde::Serialize, serde::Deserialize)]
enum Case {
    Step,
    Retryable,
    Cleanup,
    Nested,
    Replayed,
    Transaction,
    Context,
    Formatted,
    Parent,
}

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "order", output = ())]
struct Order {
    case: Case,
}

async fn decline() -> Result<(), Failure> {
    Err(Failure::permanent("declined"))
}

async fn pay(attempt: &Attempt, case: Case) -> Result<(), StepError> {
    match case {
        Case::Step | Case::Context | Case::Formatted => attempt.step("pay", decline).await,
        Case::Retryable => attempt.step("pay", async || Err(std::io::Error::other("busy"))).await,
        Case::Cleanup => attempt.cleanup_step("pay", decline).await,
        Case::Nested | Case::Replayed => {
            attempt.step("pay", || attempt.step("card", decline)).await
        }
        // A step in a transaction replays the failure that a plain step has stored under its name.
        Case::Transaction if attempt.number() == 1 => attempt.step("pay", decline).await,
        Case::Transaction => {
            let url = std::env::var("DATABASE_URL").unwrap();
            let (mut postgres, connection) =
                tokio_postgres::connect(&url, tokio_postgres::NoTls).await.unwrap();
            tokio::spawn(connection);
            attempt.begin_step::<(), _>("pay", &mut postgres).await.map(drop)
        }
        Case::Parent => attempt.spawn("pay", Order { case: Case::Nested }).await?.result().await,
    }
}

async fn order(attempt: Attempt, Order { case }: Order) -> anyhow::Result<()> {
    if let Some(failed) = attempt.failed_job() {
        println!("{case:?} hook: {:?}", failed.error);
        return Ok(());
    }
    let error = pay(&attempt, case).await.unwrap_err();
    if error.failure().is_snooze() {
        return Err(error.into());
    }
    if matches!(case, Case::Replayed | Case::Transaction) && attempt.number() == 1 {
        attempt.step("refund", async || anyhow::Ok(())).await?;
        anyhow::bail!(Failure::retry_after("replay", Duration::ZERO).into_error());
    }
    println!("{case:?} error: {error} | {error:#} | {error:?} | {}", error.failure().message());
    match case {
        Case::Context => {
            let report = Err::<(), _>(error).context("order").unwrap_err();
            println!("{case:?} report: {report} | {report:#}");
            Err(report)
        }
        Case::Formatted => anyhow::bail!("{:#}", anyhow::Error::from(error)),
        _ => {
            let failure = Failure::from(error);
            let is_equal = failure == Failure::permanent("declined");
            println!(
                "{case:?} failure: {failure} | {failure:#} | {} | {is_equal}",
                failure.message()
            );
            Err(failure.into_error().into())
        }
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    use Case::*;
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    let mut jobs = Vec::new();
    for case in
        [Step, Retryable, Cleanup, Nested, Replayed, Transaction, Context, Formatted, Parent]
    {
        let job = Job::from(Order { case }).max_attempts(2).on_failure(Order { case });
        jobs.push((case, client.track(job).await?));
    }
    let worker = Worker::new(client.clone()).queue("default", 16).handler(order).start().await?;
    for (case, job) in &jobs {
        println!("{case:?} result: {}", job.result::<()>(TIMEOUT).await.unwrap_err());
        println!("{case:?} status: {:?}", job.status().await?.error());
        println!("{case:?} loaded: {:?}", client.load(job.id()).await?.unwrap().last_error);
    }
    // Only the hooks complete.
    worker.watch().wait_for(|stats| stats.completed as usize == jobs.len()).await?;
    worker.shutdown(TIMEOUT).await?;
    Ok(())
}
