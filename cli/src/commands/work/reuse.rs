//! `awa work --reuse`: a pool of processes that each run many jobs in turn.

mod pipes;
mod process;
mod response;

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa::Attempt;
use tokio::task::JoinSet;

use super::exec::{self, Verdict};
use super::results::Results;
use process::{Ending, Process};

/// Receives whole lines of the processes' output.
pub(super) type SharedOutput = Arc<dyn Fn(&[u8]) + Send + Sync>;

/// The processes that have no job. Dropping the pool kills them.
pub(super) struct Processes {
    idle: Mutex<Vec<Process>>,
    /// One task for each process whose input was closed.
    exiting: Mutex<JoinSet<()>>,
    max_jobs: Option<u64>,
    /// How long a process may take to exit.
    grace: Duration,
    output: Option<SharedOutput>,
}

impl Processes {
    pub(super) fn new(
        max_jobs: Option<u64>,
        grace: Duration,
        output: Option<SharedOutput>,
    ) -> Self {
        Self { idle: Mutex::default(), exiting: Mutex::default(), max_jobs, grace, output }
    }

    /// Runs a job in an idle process, or in a new one. Dropping the future kills the process.
    ///
    /// # Errors
    /// No process could be started.
    pub(super) async fn run(
        &self,
        exec: &str,
        attempt: &Attempt,
        results: &Results,
    ) -> io::Result<Verdict> {
        loop {
            let idle = lock(&self.idle).pop();
            let mut process = idle.map_or_else(|| Process::start(exec, results.file()), Ok)?;
            let group = process.group();
            let running = process.run(attempt, self.output.as_deref().map(|output| output as _));
            match exec::terminated_if_cancelled(group, attempt, running).await {
                (Ending::Responded(verdict), false) => {
                    if self.max_jobs.is_some_and(|max| process.jobs_run() >= max) {
                        self.retire(process);
                    } else {
                        lock(&self.idle).push(process);
                    }
                    return Ok(verdict);
                }
                (Ending::ExitedWhileIdle(_), false) => {}
                // A process that received SIGTERM gets no further job.
                (Ending::Responded(verdict) | Ending::ExitedWhileIdle(verdict), true)
                | (Ending::Broken(verdict), _) => return Ok(verdict),
            }
        }
    }

    /// Closes the input of all idle processes and waits until they exit. Dropping the future kills
    /// those that remain.
    pub(super) async fn close(&self) {
        let idle = std::mem::take(&mut *lock(&self.idle));
        for process in idle {
            self.retire(process);
        }
        let exiting = std::mem::take(&mut *lock(&self.exiting));
        exiting.join_all().await;
    }

    fn retire(&self, process: Process) {
        let (grace, output) = (self.grace, self.output.clone());
        let mut exiting = lock(&self.exiting);
        while exiting.try_join_next().is_some() {}
        exiting.spawn(async move {
            let exit = process.close(output.as_deref().map(|output| output as _));
            if tokio::time::timeout(grace, exit).await.is_err() {
                tracing::warn!("killed a command that did not exit at the end of its input");
            }
        });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
