//! Starts worker processes, disturbs them, and starts them again.

use std::convert::Infallible;
use std::fs::File;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

/// Longest time that a worker may take to end after SIGTERM, on a slow machine; then it is killed.
const STOP_WITHIN: Duration = Duration::from_secs(60);

/// Worker processes. Each has one fault at a time.
pub(crate) struct Crew {
    /// The arguments of each worker.
    args: Vec<Vec<String>>,
    output: File,
    workers: Vec<Mutex<Child>>,
}

impl Crew {
    /// Starts a worker for each list of arguments. They append their events to `output`.
    pub(crate) fn start<const N: usize>(args: &[[&str; N]], output: File) -> Result<Self> {
        let args = Vec::from_iter(args.iter().map(|args| args.map(str::to_owned).to_vec()));
        let workers = args.iter().map(|args| Ok(Mutex::new(spawn(args, &output)?)));
        let workers = workers.collect::<Result<_>>()?;
        Ok(Self { args, output, workers })
    }

    /// Restarts workers that a job has killed. Fails if a worker exits in any other way.
    pub(crate) async fn supervise(&self) -> Result<Infallible> {
        loop {
            tokio::time::sleep(Duration::from_millis(200)).await;
            // A worker that a fault has locked gets its turn afterwards.
            for (worker, which) in self.workers.iter().zip(0..) {
                let Ok(mut worker) = worker.try_lock() else { continue };
                if let Some(status) = worker.try_wait()? {
                    ensure!(
                        status.signal() == Some(Signal::KILL.as_raw()),
                        "a worker ended: {status}"
                    );
                    *worker = self.respawn(which)?;
                }
            }
        }
    }

    fn worker(&self, which: u64) -> &Mutex<Child> {
        &self.workers[which as usize % self.workers.len()]
    }

    fn respawn(&self, which: u64) -> Result<Child> {
        spawn(&self.args[which as usize % self.args.len()], &self.output)
    }

    /// Kills a worker, and starts another in its place.
    pub(crate) async fn kill(&self, which: u64) -> Result<()> {
        let mut worker = self.worker(which).lock().await;
        worker.kill().await?;
        *worker = self.respawn(which)?;
        Ok(())
    }

    /// Suspends a worker for a while.
    pub(crate) async fn freeze(&self, which: u64, lasts: Duration) -> Result<()> {
        let worker = self.worker(which).lock().await;
        signal(&worker, Signal::STOP)?;
        tokio::time::sleep(lasts).await;
        signal(&worker, Signal::CONT)
    }

    /// Asks a worker to end, and starts another when it has.
    pub(crate) async fn replace(&self, which: u64) -> Result<()> {
        let mut worker = self.worker(which).lock().await;
        end(&mut worker).await?;
        *worker = self.respawn(which)?;
        Ok(())
    }

    /// Asks all workers to end and waits for them.
    pub(crate) async fn stop(&self) -> Result<()> {
        for worker in &self.workers {
            end(&mut *worker.lock().await).await?;
        }
        Ok(())
    }
}

fn spawn(args: &[String], output: &File) -> Result<Child> {
    Command::new(std::env::current_exe()?)
        .arg("soak-worker")
        .args(args)
        // Standard input stays open for as long as this process lives.
        .stdin(Stdio::piped())
        .stdout(output.try_clone()?)
        .kill_on_drop(true)
        .spawn()
        .context("starting a worker")
}

async fn end(worker: &mut Child) -> Result<()> {
    signal(worker, Signal::TERM)?;
    let stdin = worker.stdin.take();
    if tokio::time::timeout(STOP_WITHIN, worker.wait()).await.is_err() {
        worker.kill().await?;
    }
    drop(stdin);
    Ok(())
}

fn signal(worker: &Child, signal: Signal) -> Result<()> {
    let pid = worker.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    Ok(kill_process(pid.context("a worker ended by itself")?, signal)?)
}
