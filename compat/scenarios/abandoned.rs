//! The worker of abandoned.py. It prints a line for each effect of a job, until it receives SIGTERM.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, StepError, Worker};
use tokio::signal::unix::{SignalKind, signal};

/// Outlasts the stored database.
const DECADES: Duration = Duration::from_secs(50 * 365 * 86_400);

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "task", queue = "flows", output = ())]
struct Task {
    name: String,
    action: Action,
}

#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Ship,
    Race,
    Catch,
    Ignore,
}

/// Waits for a signal at the address `JOB/SIGNAL`.
async fn receive(attempt: &Attempt, job: &str, name: &str) -> Result<(), StepError> {
    let signal = attempt.signal_at(name, &format!("{job}/{name}")).await?;
    signal.wait::<u64>(DECADES).await?.expect("no timeout");
    Ok(())
}

async fn task(attempt: Attempt, Task { name, action }: Task) -> Result<(), Failure> {
    let child = Task { name: format!("{name}/child"), action: Action::Ship };
    let result = match action {
        Action::Ship => {
            receive(&attempt, &name, "ship").await?;
            println!("{name}: ship");
            return Err(Failure::permanent("no stock"));
        }
        Action::Race => {
            let child = attempt.spawn("child", child).await?;
            attempt.race("decision", child.result(), receive(&attempt, &name, "withdraw")).await?;
            "withdrawn"
        }
        Action::Catch => {
            let error = attempt.spawn("child", child).await?.result().await.unwrap_err();
            if !error.failure().is_permanent() {
                return Err(error.into());
            }
            let refund = async || {
                println!("{name}: refund");
                Ok::<_, Failure>(())
            };
            attempt.step("refund", refund).await?;
            "refunded"
        }
        Action::Ignore => {
            attempt.spawn("child", child).await?;
            "ignored"
        }
    };
    receive(&attempt, &name, "finish").await?;
    println!("{name}: {result}");
    Ok(())
}

/// Argument: the queue to serve.
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    let queue = std::env::args().nth(1).expect("a queue");
    let worker = Worker::new(client).queue(&queue, 8).workflow(task).start().await?;
    terminate.recv().await;
    worker.shutdown(Duration::from_secs(25)).await?;
    Ok(())
}
