//! Runs a trial subscription as one job, with a durable sleep between two steps.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "trial", queue = "accounts")]
struct Trial {
    email: String,
    length: Duration,
}

async fn trial(attempt: Attempt, trial: Trial) -> Result<(), Failure> {
    println!("attempt {} starts", attempt.number());
    let account = attempt.step("open", || open_account(&trial.email)).await?;
    attempt.sleep("trial", trial.length).await?;
    attempt.step("invoice", || send_invoice(account)).await?;
    Ok(())
}

async fn open_account(email: &str) -> std::io::Result<u64> {
    println!("opening an account for {email}");
    Ok(17)
}

async fn send_invoice(account: u64) -> std::io::Result<()> {
    println!("invoicing account {account}");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("accounts", 1).await?;
    let worker = Worker::new(jobs.clone()).queue("accounts", 8).workflow(trial).start().await?;

    let trial = Trial { email: "ada@example.org".into(), length: Duration::from_secs(1) };
    jobs.track(trial).await?.result::<()>(Duration::from_secs(60)).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
