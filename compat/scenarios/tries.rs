//! The worker of tries.py. It prints a line for each effect of a job, until it receives SIGTERM.

use std::time::Duration;

use awa::workflow::{StepPolicy, Tried};
use awa::{Attempt, Client, Failure, JobArgs, Worker};
use tokio::signal::unix::{SignalKind, signal};

/// Outlasts the stored database.
const DECADES: Duration = Duration::from_secs(50 * 365 * 86_400);

#[derive(serde::Serialize, serde::Deserialize, JobArgs)]
#[job(kind = "task", queue = "flows", output = u64)]
struct Task {
    name: String,
    action: Action,
}

#[derive(serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Await,
    FailInMap,
    BackOff,
    FanOut,
    NeedChild,
    GiveUpChild,
}

async fn task(attempt: Attempt, Task { name, action }: Task) -> Result<u64, Failure> {
    let effect = |step: &str, outcome: Result<u64, Failure>| {
        println!("{name}: {step}");
        std::future::ready(outcome)
    };
    let child = |role, action| Task { name: format!("{name}/{role}"), action };
    let go = async {
        let signal = attempt.signal_at("go", &name).await?;
        Ok::<_, Failure>(signal.wait::<u64>(DECADES).await?.expect("no timeout"))
    };
    let result = match action {
        Action::Await => go.await?,
        Action::FailInMap => {
            let send = |_| effect("mail", Err(Failure::permanent("no template")));
            let error = attempt.map("mail", [1], 1, send).await.unwrap_err();
            attempt.step("apologize", || effect("apologize", Ok(0))).await?;
            println!("{name}: failed");
            return Err(error.into());
        }
        Action::BackOff => {
            let ship = || effect("ship", Err(Failure::retry_after("busy", DECADES)));
            let tried = attempt.try_step("ship", StepPolicy::new().attempts(2), ship).await?;
            assert!(matches!(tried, Tried::Failed(_)));
            0
        }
        Action::FanOut => {
            let quotes = attempt.map("quote", [10, 20], 2, |n| effect("quote", Ok(n))).await?;
            let children = [child("a", Action::Await), child("b", Action::Await)];
            let paid = go.await?;
            let results = attempt.spawn_all("parts", children).await?.results().await?;
            paid + quotes.iter().chain(&results).sum::<u64>()
        }
        Action::NeedChild => {
            let child = attempt.spawn("child", child("child", Action::FailInMap)).await?;
            go.await?;
            child.result().await?
        }
        Action::GiveUpChild => {
            let child = attempt.spawn("child", child("child", Action::FailInMap)).await?;
            assert!(matches!(child.try_result().await?, Tried::Failed(_)));
            go.await?
        }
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
