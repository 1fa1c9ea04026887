//! The worker of workflows.py. It prints a line for each effect of a job, until it receives SIGTERM.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Handle, JobArgs, Worker};
use tokio::signal::unix::{SignalKind, signal};

/// Outlasts the stored database.
const DECADES: Duration = Duration::from_secs(50 * 365 * 86_400);

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "task", queue = "flows")]
struct Task {
    name: String,
    action: Action,
}

#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Complete,
    Fail,
    FailOnce,
    Sleep,
    AwaitSignal,
    AwaitJob(Handle),
    ReadParent,
    ReadBatch,
    ReadFailure,
}

async fn quote(name: &str) -> std::io::Result<u64> {
    println!("{name}: step");
    Ok(17)
}

async fn task(attempt: Attempt, Task { name, action }: Task) -> Result<(), Failure> {
    let result = match action {
        Action::Fail => return Err(Failure::permanent("boom")),
        Action::FailOnce if attempt.number() == 1 => {
            return Err(Failure::retry_after("boom", DECADES));
        }
        Action::Complete | Action::FailOnce => format!("attempt {}", attempt.number()),
        Action::Sleep => {
            let quoted = attempt.step("quote", || quote(&name)).await?;
            attempt.sleep("trial", Duration::from_secs(30)).await?;
            format!("quoted {quoted}")
        }
        Action::AwaitSignal => {
            let paid = attempt.signal("paid").await?;
            let quoted = attempt.step("quote", || quote(&name)).await?;
            let cents = paid.wait::<u64>(DECADES).await?.expect("no timeout");
            format!("quoted {quoted}, paid {cents}")
        }
        Action::AwaitJob(job) => {
            attempt.wait_for("job", job, DECADES).await?.expect("no timeout").value()?
        }
        Action::ReadParent => attempt.parents().await?[0].status().await?.value()?,
        Action::ReadBatch => {
            let members = attempt.batch().await?.expect("a follow-up").progress().await?;
            format!("{} completed, {} failed", members.completed, members.failed)
        }
        Action::ReadFailure => {
            attempt.failed_job().and_then(|job| job.error).expect("a failure hook")
        }
    };
    println!("{name}: {result}");
    Ok(attempt.set_result(&result)?)
}

/// Arguments: the queues to serve.
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    let queues = std::env::args().skip(1);
    let worker = queues.fold(Worker::new(client), |worker, queue| worker.queue(&queue, 8));
    let worker = worker.handler(task).start().await?;
    terminate.recv().await;
    worker.shutdown(Duration::from_secs(25)).await?;
    Ok(())
}
