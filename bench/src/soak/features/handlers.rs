//! The handler of the feature jobs, which records what it observes.

use std::time::Duration;

use anyhow::Result;
use awa::{Attempt, Failure};
use rustix::process::{Signal, getpid, kill_process};
use tokio::time::{Instant, sleep};

use super::Task;
use crate::soak::DEADLINE;
use crate::soak::clock::At;
use crate::soak::events::{Event, Run};
use crate::soak::worker::Notes;

/// Ends the process if the event cannot be recorded, which ends the soak.
fn record(event: Event) {
    if let Err(error) = event.write(std::io::stdout()) {
        eprintln!("recording {event:?}: {error:#}");
        std::process::exit(1);
    }
}

/// Records a handler's start, and its end when dropped.
struct Running(Run);

impl Running {
    fn start(attempt: &Attempt, turn: Option<i64>) -> Self {
        // A freeze between these two readings can only make the deadline earlier.
        let started = At::now();
        let left = attempt.deadline().map_or(Duration::MAX, |at| at - Instant::now());
        let run = Run { started, job: attempt.job().0, deadline: started.after(left) };
        record(Event::Started { run, turn });
        Self(run)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        record(Event::Stopped { run: self.0, at: At::now() });
    }
}

pub(crate) async fn handle(attempt: &Attempt, task: Task, notes: &Notes) -> Result<(), Failure> {
    let job = attempt.job().0;
    let turn = if let Task::Refresh { key, in_turn: true, .. } = task { Some(key) } else { None };
    let _running = Running::start(attempt, turn);
    match task {
        Task::Refresh { key, ms, .. } => {
            let read = "select max(version) from soak.versions where key = $1";
            let version = notes.query(read, &[&key]).await.try_get::<_, Option<i64>>(0)?;
            record(Event::Saw { key, version: version.unwrap_or(0) });
            sleep(Duration::from_millis(ms)).await;
        }
        Task::Once { token, part } => record(Event::Token { token, part, job }),
        Task::Transact { ms, hesitates } => {
            let commits = !hesitates || attempt.number() > 1;
            let Err(error) = transact(attempt, notes.url(), ms, commits).await else {
                return Ok(());
            };
            notes.insist(attempt, false).await;
            return Err(Failure::retry_after(error, Duration::from_millis(300)));
        }
        Task::Wait { ms } => tokio::select! {
            () = sleep(Duration::from_millis(ms)) => {}
            _ = attempt.stopping() => return Err(Failure::stopped()),
        },
        Task::Extend => {
            for _ in 0..=DEADLINE.as_secs() {
                if let Err(error) = attempt.extend(DEADLINE).await {
                    notes.insist(attempt, false).await;
                    return Err(error.into());
                }
                sleep(Duration::from_secs(1)).await;
            }
        }
        Task::Kill => {
            // The jobs that were claimed with it start meanwhile.
            sleep(Duration::from_millis(100)).await;
            let at = At::now();
            if !attempt.is_stopping() {
                record(Event::Killing { job, at });
                kill_process(getpid(), Signal::KILL)?;
            }
            return Err(Failure::stopped());
        }
    }
    notes.insist(attempt, true).await;
    Ok(())
}

async fn transact(attempt: &Attempt, url: &str, ms: u64, commits: bool) -> Result<()> {
    let mut sql = awa::connect(url).await?;
    let transaction = attempt.begin(&mut sql).await?;
    let (job, number) = (attempt.job().0, attempt.number());
    transaction.execute("insert into soak.applied values ($1)", &[&job]).await?;
    transaction.execute("insert into soak.handled values ($1, $2, true)", &[&job, &number]).await?;
    sleep(Duration::from_millis(ms)).await;
    anyhow::ensure!(commits, "the handler dropped its transaction");
    Ok(transaction.commit().await?)
}
