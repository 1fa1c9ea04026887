//! Other queue libraries. The program in `bench/peers` runs them, outside the workspace's build.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

use crate::lab::{Place, uri};
use crate::processes::Work;

pub(crate) const RIVER: &str = "riverqueue";
const GRAPHILE: &str = "graphile_worker";

#[derive(Clone)]
pub(crate) struct Peer {
    program: PathBuf,
    pub(crate) name: &'static str,
}

/// A process that enqueues the jobs of each line that it is sent.
pub(crate) struct PeerProducer(Mutex<Child>);

impl Peer {
    /// The libraries that `program` runs.
    pub(crate) fn all(program: &Path) -> Result<Vec<Self>> {
        ensure!(program.is_file(), "--peers: {} is not a file", program.display());
        let program = std::path::absolute(program)?;
        Ok([RIVER, GRAPHILE].map(|name| Self { program: program.clone(), name }).into())
    }

    /// DBOS, in the same program. It only runs workflows.
    pub(crate) fn dbos(&self) -> Self {
        Self { name: "dbos", ..self.clone() }
    }

    fn command(&self, url: &str, args: &[&str]) -> Result<Command> {
        let mut command = Command::new(&self.program);
        command.args([self.name, &uri(url)?]).args(args).kill_on_drop(true);
        Ok(command)
    }

    /// Runs a command to its end, and returns what it printed.
    pub(crate) async fn output(&self, url: &str, args: &[&str]) -> Result<Vec<u8>> {
        let child = self.command(url, args)?.stdout(Stdio::piped()).spawn();
        let output = child.context("starting the program of --peers")?.wait_with_output().await?;
        ensure!(output.status.success(), "{} {args:?} ended with {}", self.name, output.status);
        Ok(output.stdout)
    }

    /// Creates the library's tables with a backlog of small jobs.
    pub(crate) async fn install(&self, place: &Place, jobs: u64) -> Result<()> {
        self.output(&place.url, &["install", &jobs.to_string()]).await?;
        if jobs > 0 {
            place.sql.batch_execute("analyze").await?;
        }
        Ok(())
    }

    /// Has each task enqueue `jobs` jobs with unique keys one by one, and returns the durations of each task's calls.
    pub(crate) async fn singles(
        &self,
        url: &str,
        tasks: u64,
        jobs: u64,
        shape: super::Shape,
        within: bool,
    ) -> Result<Vec<Vec<Duration>>> {
        let (tasks, jobs, within) = (tasks.to_string(), jobs.to_string(), within.to_string());
        let is_keyed = (shape == super::Shape::Keyed).to_string();
        let output = self.output(url, &["singles", &tasks, &jobs, &is_keyed, &within]).await?;
        Ok(serde_json::from_slice(&output)?)
    }

    pub(crate) fn producer(&self, url: &str) -> Result<PeerProducer> {
        self.reading(url, "produce")
    }

    /// A producer whose lines are arrays of tasks. Only River has it.
    pub(super) fn task_producer(&self, url: &str) -> Result<PeerProducer> {
        self.reading(url, "tasks")
    }

    fn reading(&self, url: &str, command: &str) -> Result<PeerProducer> {
        let child = self.command(url, &[command])?.stdin(Stdio::piped()).spawn()?;
        Ok(PeerProducer(Mutex::new(child)))
    }

    /// The command for a worker process.
    pub(crate) fn worker(&self, work: &Work) -> Result<Command> {
        let mut command =
            self.command(&work.url, &["work", &work.queues.to_string(), &work.places.to_string()])?;
        command.args(work.timed.map(|warm_up| warm_up.to_string()));
        Ok(command)
    }
}

impl PeerProducer {
    /// Returns without waiting for the commit.
    pub(crate) async fn enqueue(&self, queue: usize, args: &str) -> Result<()> {
        self.send(&format!("{queue} {args}")).await
    }

    pub(super) async fn send(&self, line: &str) -> Result<()> {
        let mut child = self.0.lock().await;
        let stdin = child.stdin.as_mut().context("the producer has finished")?;
        Ok(stdin.write_all(format!("{line}\n").as_bytes()).await?)
    }

    /// Waits until all jobs have committed and the process has ended.
    pub(crate) async fn finish(&self) -> Result<()> {
        // Waiting closes standard input.
        let status = self.0.lock().await.wait().await?;
        ensure!(status.success(), "a producer process ended with {status}");
        Ok(())
    }
}
