//! The worker of deploys.py. It declares limits and schedules, and prints a line for each job until it receives SIGTERM.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobArgs, Limits, Until, Worker};
use tokio::signal::unix::{SignalKind, signal};

/// Outlasts the stored database.
const DECADES: Duration = Duration::from_secs(50 * 365 * 86_400);
const LEAP_DAY: &str = "0 0 29 2 *";

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "task", queue = "flows")]
struct Task {
    name: String,
}

async fn task(attempt: Attempt, Task { name }: Task) -> Result<(), Failure> {
    match name.as_str() {
        "import" => {
            let Some(page) = attempt.checkpoint::<u64>().expect("a number") else {
                attempt.set_checkpoint(&17)?;
                return Err(Failure::retry_after("busy", DECADES));
            };
            println!("{name}: page {page}");
        }
        "report" => {
            println!("{name}: failed");
            return Err(Failure::permanent("boom"));
        }
        _ => println!("{name}: done"),
    }
    Ok(())
}

/// Argument: the deploy. Only the `first` declares the schedule `removed`.
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    client.declare_limits("flows", Limits::new().running(4)).await?;
    let job = |name: &str| Job::from(Task { name: name.into() });
    let report = job("report").key("report").unique(Until::Done).on_failure(job("alert"));
    let mut worker = Worker::new(client).queue("flows", 8).handler(task);
    worker = worker.cron("report", LEAP_DAY, "UTC", report);
    if std::env::args().nth(1).expect("a deploy") == "first" {
        worker = worker.cron("removed", LEAP_DAY, "UTC", job("removed"));
    }
    let worker = worker.start().await?;
    terminate.recv().await;
    worker.shutdown(Duration::from_secs(25)).await?;
    Ok(())
}
