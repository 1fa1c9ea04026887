//! Shares a reporting API between tenants, and backs off when it throttles one.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Fairness, JobArgs, Limit, Limits, Rate, Worker};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JobArgs)]
#[job(kind = "report", queue = "reports")]
struct Report {
    tenant: String,
    month: u32,
}

async fn report(attempt: Attempt, Report { tenant, month }: Report) -> Result<(), Failure> {
    if (tenant.as_str(), month, attempt.number()) == ("acme", 1, 1) {
        println!("{tenant}, month {month}: 429, pausing the tenant");
        return Err(Failure::retry_after("429", Duration::from_secs(1)).for_group());
    }
    println!("{tenant}, month {month}: done");
    Ok(())
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let url = std::env::var("DATABASE_URL")?;
    awa::migrate(&url, "awa").await?;
    let jobs = Client::connect(&url, "awa").await?;
    jobs.declare_queue("reports", 1).await?;
    let limits = Limits::new()
        .running(1)
        .group_by_arg("tenant")
        .fair_by(Fairness::Running)
        .each_group(Limit::rate(Rate::per_second(20)));
    jobs.declare_limits("reports", limits).await?;
    for (tenant, month) in [("acme", 1), ("acme", 2), ("acme", 3), ("globex", 1)] {
        jobs.enqueue(Report { tenant: tenant.into(), month }).await?;
    }

    let worker = Worker::new(jobs).queue("reports", 8).handler(report).start().await?;
    worker.watch().wait_for(|stats| stats.completed == 4).await?;
    worker.shutdown(Duration::from_secs(8)).await?;
    Ok(())
}
