//! Writes a report each night at 02:30.

use std::time::Duration;

use anyhow::Context;
use awa::{Attempt, Client, JobArgs, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "sales_report", queue = "reports")]
struct SalesReport {}

async fn write_report(attempt: Attempt, _report: SalesReport) -> anyhow::Result<()> {
    let from = attempt.previous_due_at().context("not a scheduled job")?;
    let until = attempt.due_at().context("not a scheduled job")?;
    tracing::info!("adding up the sales from {} until {}", from.utc(), until.utc());
    println!("report written");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("reports", 1).await?;

    let worker = Worker::new(jobs.clone())
        .queue("reports", 1)
        .handler(write_report)
        .cron("nightly-sales", "30 2 * * *", "Europe/London", SalesReport {})
        .start()
        .await?;
    for schedule in jobs.schedules().await? {
        println!("{}: {} in {}", schedule.name, schedule.expression, schedule.zone);
    }
    jobs.run_schedule("nightly-sales").await?; // trigger it now

    worker.watch().wait_for(|stats| stats.completed == 1).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
