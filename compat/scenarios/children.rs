//! The worker of children.py. It prints a line for each effect of a job, until it receives SIGTERM.

use std::time::Duration;

use awa::{Attempt, Client, Failure, JobArgs, Worker};
use tokio::signal::unix::{SignalKind, signal};

/// Outlasts the stored database.
const DECADES: Duration = Duration::from_secs(50 * 365 * 86_400);

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "task", queue = "flows", output = String)]
struct Task {
    name: String,
    action: Action,
}

#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Complete,
    FailAfterStep,
    AwaitAddress,
    Spawn,
    Compensate,
    Race,
    Relay,
}

async fn effect(name: &str, step: &str, outcome: Result<(), Failure>) -> Result<(), Failure> {
    println!("{name}: {step}");
    outcome
}

/// Waits for a signal at the address `JOB/SIGNAL`.
async fn receive(attempt: &Attempt, job: &str, name: &str) -> Result<String, Failure> {
    let signal = attempt.signal_at(name, &format!("{job}/{name}")).await?;
    let value = signal.wait::<u64>(DECADES).await?.expect("no timeout");
    Ok(format!("{name} {value}"))
}

async fn task(attempt: Attempt, Task { name, action }: Task) -> Result<String, Failure> {
    let result = match action {
        Action::Complete => "done".to_owned(),
        Action::FailAfterStep => {
            attempt.step("quote", || effect(&name, "quote", Ok(()))).await?;
            attempt.log("about to fail");
            return Err(Failure::permanent("boom"));
        }
        Action::AwaitAddress => receive(&attempt, &name, "paid").await?,
        Action::Spawn => {
            let child =
                |role| Task { name: format!("{name}/{role}"), action: Action::AwaitAddress };
            attempt.spawn("detached", child("detached")).detached().await?;
            attempt.spawn("attached", child("attached")).await?.result().await?
        }
        Action::Compensate => {
            let ship = || effect(&name, "ship", Err(Failure::permanent("no stock")));
            assert!(attempt.step("ship", ship).await.is_err());
            attempt.step("refund", || effect(&name, "refund", Ok(()))).await?;
            receive(&attempt, &name, "paid").await?
        }
        Action::Relay => {
            for leg in 0..4 {
                let [fail, undo, child] =
                    ["fail", "undo", "child"].map(|step| format!("{step}{leg}"));
                let failing = || effect(&name, &fail, Err(Failure::permanent("no")));
                assert!(attempt.step(&fail, || attempt.step("inner", failing)).await.is_err());
                attempt.step(&undo, || effect(&name, &undo, Ok(()))).await?;
                let task = Task { name: format!("{name}/{child}"), action: Action::Complete };
                attempt.spawn(&child, task).await?.result().await?;
                receive(&attempt, &name, &format!("go{leg}")).await?;
            }
            "done".to_owned()
        }
        Action::Race => tokio::select! {
            biased;
            first = receive(&attempt, &name, "first") => first?,
            second = receive(&attempt, &name, "second") => second?,
        },
    };
    println!("{name}: {result}");
    Ok(result)
}

/// Arguments: the queues to serve.
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    let queues = std::env::args().skip(1);
    let worker = queues.fold(Worker::new(client), |worker, queue| worker.queue(&queue, 8));
    let worker = worker.workflow(task).start().await?;
    terminate.recv().await;
    worker.shutdown(Duration::from_secs(25)).await?;
    Ok(())
}
