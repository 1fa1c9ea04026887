//! `awa work --reuse`: a pool of processes that each run many jobs in turn.

mod child;
mod pipes;
mod process;
mod response;
mod shared;

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa::Attempt;
use tokio::task::JoinSet;

use super::exec::{self, Output, Program, Verdict};
use super::output::Outputs;
use super::results::Results;
use process::{Process, SoleJobEnd};
pub(super) use shared::SharedProcesses;

/// The processes that have no job. Dropping the pool kills them.
pub(super) struct Processes {
    idle: Mutex<Vec<Process>>,
    /// One task for each process whose input was closed.
    exiting: ProcessTasks,
    max_jobs: Option<u64>,
    /// How long a process may take to exit.
    grace: Duration,
    outputs: Outputs,
}

impl Processes {
    pub(super) fn new(max_jobs: Option<u64>, grace: Duration, outputs: Outputs) -> Self {
        Self { idle: Mutex::default(), exiting: ProcessTasks::default(), max_jobs, grace, outputs }
    }

    /// Runs a job in an idle process, or in a new one. Dropping the future kills the process.
    ///
    /// # Errors
    /// No process could be started.
    pub(super) async fn run(
        &self,
        program: &Program,
        attempt: &Attempt,
        results: &Results,
        output: Option<Output<'_>>,
    ) -> io::Result<Verdict> {
        loop {
            let idle = lock(&self.idle).pop();
            let mut process = idle.map_or_else(|| Process::start(program, results.file()), Ok)?;
            let family = process.family();
            let running = process.run(attempt, output);
            match exec::terminated_if_cancelled(family, attempt, running).await {
                (SoleJobEnd::Responded(verdict), false) => {
                    if self.max_jobs.is_some_and(|max| process.jobs_run() >= max) {
                        self.retire(process);
                    } else {
                        lock(&self.idle).push(process);
                    }
                    return Ok(verdict);
                }
                (SoleJobEnd::ExitedWhileIdle(_), false) => {}
                // A process that received SIGTERM gets no further job.
                (SoleJobEnd::Responded(verdict) | SoleJobEnd::ExitedWhileIdle(verdict), true)
                | (SoleJobEnd::Broken(verdict), _) => return Ok(verdict),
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
        self.exiting.join().await;
    }

    fn retire(&self, process: Process) {
        let (grace, outputs) = (self.grace, self.outputs.clone());
        self.exiting.spawn(async move {
            process.close(Some(&|lines| outputs.write(None, lines)), grace).await;
        });
    }
}

/// Tasks that each own a process until it exits. Dropping them kills the processes.
#[derive(Default)]
struct ProcessTasks(Mutex<JoinSet<()>>);

impl ProcessTasks {
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = lock(&self.0);
        while tasks.try_join_next().is_some() {}
        tasks.spawn(task);
    }

    async fn join(&self) {
        let tasks = std::mem::take(&mut *lock(&self.0));
        tasks.join_all().await;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
