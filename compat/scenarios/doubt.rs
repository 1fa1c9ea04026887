//! The worker of doubt.py. It prints each job's verdict, until it receives SIGTERM.

use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobArgs, Worker};
use tokio::signal::unix::{SignalKind, signal};

const SECOND: Duration = Duration::from_secs(1);
/// Outlasts the stored database.
const DECADES: Duration = Duration::from_secs(50 * 365 * 86_400);

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "task", queue = "flows")]
struct Task {
    name: String,
    action: (Place, String),
}

/// Where the effect runs.
#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
enum Place {
    Handler,
    Child,
    Try,
    Step,
}

async fn ship(fault: &str) -> Result<(), Failure> {
    match fault {
        "none" => Ok(()),
        "hang" => std::future::pending().await,
        "panic" => panic!("after shipping"),
        "exit" => std::process::exit(0),
        _ => Err(Failure::permanent("rejected")),
    }
}

fn word(tried: awa::workflow::Tried<()>) -> &'static str {
    match tried {
        awa::workflow::Tried::Done(()) => "done",
        awa::workflow::Tried::Failed(_) => "failed",
        _ => "unknown",
    }
}

async fn task(
    attempt: Attempt,
    Task { name, action: (place, fault) }: Task,
) -> Result<(), Failure> {
    let receive = async |signal: &str| {
        attempt.signal_at(signal, &format!("{name}/{signal}")).await?.wait::<u64>(DECADES).await
    };
    let verdict = match place {
        Place::Handler => return ship(&fault).await,
        Place::Child => {
            let part = Job::from(Task {
                name: format!("{name}/child"),
                action: (Place::Handler, fault.clone()),
            });
            let part = match fault.as_str() {
                "hang" => part.deadline(SECOND),
                "exit" | "kill" => part.queue(&fault),
                _ => part,
            };
            let child = attempt.spawn_job::<()>("ship", part.max_attempts(1)).await?;
            receive("judge").await?;
            word(child.try_result().await?)
        }
        Place::Try => {
            let policy = awa::workflow::StepPolicy::new().attempts(2).backoff(Duration::ZERO);
            let mut faults = fault.split(',').cycle();
            word(attempt.try_step("ship", policy, || ship(faults.next().unwrap())).await?)
        }
        Place::Step => match attempt.step("ship", || ship(&fault)).await {
            Ok(()) => "done",
            Err(_) => {
                let refund = async || {
                    println!("{name}/refund: done");
                    Ok::<_, Failure>(())
                };
                attempt.step("refund", refund).await?;
                "failed"
            }
        },
    };
    receive("finish").await?;
    println!("{name}: {verdict}");
    Ok(())
}

/// Argument: the queue to serve.
#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let client = Client::connect(&std::env::var("DATABASE_URL")?, "awa").await?;
    let queue = std::env::args().nth(1).expect("a queue");
    let mut worker = Worker::new(client).queue(&queue, 8).handler(task);
    if queue == "exit" {
        // The leader rescues an overdue attempt long before it misses the worker.
        worker = worker.deadline(Some(SECOND)).maintenance(None);
    }
    let worker = worker.start().await?;
    terminate.recv().await;
    worker.shutdown(SECOND * 25).await?;
    Ok(())
}
