//! The jobs of `bench/src/contender/task.rs`.

use std::time::Duration;

use anyhow::Result;
use riverqueue::jiff::Timestamp;
use riverqueue::{BoxError, InsertOpts, Job, UniqueOpts, WorkContext, WorkOutcome};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};
use tokio::task::JoinSet;

use super::River;

const DELAY: Duration = Duration::from_secs(1);
const ERROR: &str = "connection refused: upstream at 10.0.0.7:8443";

#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
enum Role {
    Plain,
    Scheduled,
    Retried,
    Keyed,
    Returns,
}

#[derive(Clone, Copy, Debug, Deserialize, Serialize, riverqueue::JobArgs)]
#[river(kind = "task")]
pub(super) struct Task {
    n: u64,
    role: Role,
    ms: u64,
    group: u64,
    key: u64,
}

impl Task {
    fn options(self) -> InsertOpts {
        let options = InsertOpts::default();
        match self.role {
            Role::Scheduled => options.with_scheduled_at(Timestamp::now() + DELAY),
            Role::Keyed => options.with_unique(UniqueOpts::default().with_by_args(true)),
            Role::Plain | Role::Retried | Role::Returns => options,
        }
    }
}

pub(super) async fn handle(context: WorkContext, job: Job<Task>) -> Result<WorkOutcome, BoxError> {
    if job.args.ms > 0 {
        tokio::time::sleep(Duration::from_millis(job.args.ms)).await;
    }
    match job.args.role {
        Role::Retried if job.row.attempt == 1 => return Err(ERROR.into()),
        Role::Returns => context.record_output(serde_json::json!(job.args.n))?,
        _ => {}
    }
    Ok(WorkOutcome::Complete)
}

impl River {
    /// Enqueues the array of tasks on each line. Single tasks don't wait for one another.
    pub(crate) async fn produce_tasks(self) -> Result<()> {
        let mut lines = BufReader::new(stdin()).lines();
        let mut calls = JoinSet::new();
        while let Some(line) = lines.next_line().await? {
            let tasks: Vec<Task> = serde_json::from_str(&line)?;
            let client = self.client.clone();
            if let [task] = tasks[..] {
                calls.spawn(async move {
                    client.insert(task).opts(task.options()).await?;
                    anyhow::Ok(())
                });
            } else {
                client.insert_many(tasks.into_iter().map(|task| (task, task.options()))).await?;
            }
        }
        calls.join_all().await.into_iter().collect()
    }
}
