//! Worker processes of a measurement: several of them work the same queues at once.

use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use awa::Worker;
use clap::ValueEnum as _;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines, Stdin};
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, watch};

use crate::calls::Times;
use crate::conditions::peak_memory;
use crate::contender::{KIND, Plain, PlainWorker, Pool, System, Task, queue_name};

/// Longest time that workers may take for anything: a bench that hangs says so.
const WITHIN: Duration = Duration::from_secs(300);

/// How a worker process works.
#[derive(Clone, clap::Args)]
pub(crate) struct Work {
    /// How it connects.
    pub(crate) url: String,
    /// How many queues it works.
    pub(crate) queues: usize,
    /// Jobs of a queue that run at a time.
    pub(crate) places: u32,
    /// Works the plain table.
    #[arg(long)]
    pub(crate) plain: bool,
    /// Reports when each job's handler began, except for jobs due in this many first milliseconds.
    #[arg(long)]
    pub(crate) timed: Option<u64>,
    /// Bypasses a pooler for heartbeats and LISTEN.
    #[arg(long)]
    pub(crate) direct_url: Option<String>,
    /// Never ends a job.
    #[arg(long)]
    pub(crate) holds: bool,
    /// Runs jobs whose args describe what they do.
    #[arg(long)]
    pub(crate) tasks: bool,
    #[arg(long)]
    pub(crate) pool: Pool,
}

/// When the job was due to be enqueued, in microseconds since the run began.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Due {
    pub(crate) at: u64,
}

/// A message of a worker process: a line of JSON.
#[derive(Serialize, Deserialize)]
enum Message {
    /// It is connected and takes jobs.
    Works,
    /// Jobs that it has completed so far.
    Completed(u64),
    /// Microseconds from when each job was due to when its handler began; none of the first seconds.
    PickedUp(Vec<u64>),
}

/// The wall clock in microseconds: processes share no other.
pub(crate) fn now_us() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as u64)
}

/// Latencies that a worker process reports when it ends.
#[derive(Clone)]
struct PickUps {
    begun_us: u64,
    /// No latency is recorded at first, while connections and plans are made.
    warm_up: Duration,
    taken: Arc<Mutex<Vec<u64>>>,
}

impl PickUps {
    fn record(&self, due: Due) {
        if Duration::from_micros(due.at) < self.warm_up {
            return;
        }
        let took = now_us().saturating_sub(self.begun_us + due.at);
        self.taken.lock().unwrap_or_else(PoisonError::into_inner).push(took);
    }
}

impl Work {
    /// An Awa worker whose handlers do nothing.
    pub(crate) fn new(url: &str, queues: usize, places: u32) -> Self {
        let url = url.to_owned();
        Self {
            url,
            queues,
            places,
            plain: false,
            timed: None,
            direct_url: None,
            holds: false,
            tasks: false,
            pool: Pool::Own,
        }
    }

    fn command(&self) -> Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command
            .arg("worker-process")
            .args([&self.url, &self.queues.to_string(), &self.places.to_string()])
            .args(self.plain.then_some("--plain"))
            .args(self.timed.map(|warm_up| format!("--timed={warm_up}")))
            .args(self.direct_url.as_ref().map(|url| format!("--direct-url={url}")))
            .args(self.pool.to_possible_value().map(|pool| format!("--pool={}", pool.get_name())))
            .args(self.tasks.then_some("--tasks"))
            .args(self.holds.then_some("--holds"));
        Ok(command)
    }

    /// Works from when a line with the run's begin comes on standard input until it is closed.
    pub(crate) async fn run(self) -> Result<()> {
        let mut input = BufReader::new(tokio::io::stdin()).lines();
        let Some(begun) = input.next_line().await? else { return Ok(()) };
        let warm_up = Duration::from_millis(self.timed.unwrap_or(0));
        let pick_ups = PickUps { begun_us: begun.parse()?, warm_up, taken: Arc::default() };
        if self.plain {
            self.work_plain(&pick_ups, &mut input).await?;
        } else {
            self.work_ours(&pick_ups, &mut input).await?;
        }
        let taken =
            std::mem::take(&mut *pick_ups.taken.lock().unwrap_or_else(PoisonError::into_inner));
        send(&Message::PickedUp(taken))
    }

    async fn work_ours(
        &self,
        pick_ups: &PickUps,
        input: &mut Lines<BufReader<Stdin>>,
    ) -> Result<()> {
        let mut worker = Worker::new(self.pool.connect(&self.url).await?);
        for queue in 0..self.queues {
            worker = worker.queue(&queue_name(queue), self.places);
        }
        if let Some(url) = &self.direct_url {
            worker = worker.direct_url(url.as_str());
        }
        let pick_ups = pick_ups.clone();
        let worker = if self.tasks {
            Task::add_handlers(worker)
        } else if self.timed.is_some() {
            worker.handler_of(KIND, move |_attempt, due: Due| {
                pick_ups.record(due);
                async { Ok(()) }
            })
        } else {
            let holds = self.holds;
            worker.fallback(move |_attempt| async move {
                if holds { std::future::pending().await } else { Ok(()) }
            })
        };
        let worker = worker.start().await?;
        send(&Message::Works)?;
        let mut watch = worker.watch();
        let mut told = 0;
        loop {
            tokio::select! {
                changed = watch.changed() => changed.context("the worker ended")?,
                _ = input.next_line() => break,
            }
            let completed = watch.borrow_and_update().completed;
            if completed > told {
                told = completed;
                send(&Message::Completed(told))?;
            }
        }
        worker.shutdown(Duration::from_secs(10)).await?;
        Ok(())
    }

    async fn work_plain(
        &self,
        pick_ups: &PickUps,
        input: &mut Lines<BufReader<Stdin>>,
    ) -> Result<()> {
        let worker = PlainWorker::of(&Plain::at(&self.url), self.queues).await?;
        let (completed, mut watch) = watch::channel(0);
        let (pick_ups, timed) = (pick_ups.clone(), self.timed.is_some());
        let handle = move |args: &str| {
            if timed {
                pick_ups.record(serde_json::from_str(args)?);
            }
            Ok(())
        };
        let mut working = if self.tasks {
            tokio::spawn(worker.work_tasks(self.places, completed))
        } else {
            tokio::spawn(worker.work(u64::MAX, handle, completed))
        };
        send(&Message::Works)?;
        loop {
            tokio::select! {
                changed = watch.changed(), if !working.is_finished() => {
                    if changed.is_ok() {
                        send(&Message::Completed(*watch.borrow_and_update()))?;
                    }
                }
                ended = &mut working => return ended?,
                _ = input.next_line() => break,
            }
        }
        working.abort();
        Ok(())
    }
}

fn send(message: &Message) -> Result<()> {
    use std::io::Write as _;
    let line = format!("{}\n", serde_json::to_string(message)?);
    let mut out = std::io::stdout().lock();
    out.write_all(line.as_bytes())?;
    Ok(out.flush()?)
}

/// Worker processes, from the side that measures them.
pub(crate) struct Processes {
    children: Vec<Child>,
    messages: mpsc::UnboundedReceiver<(usize, Message)>,
    completed: Vec<u64>,
}

impl Processes {
    /// Starts processes. They connect when [`Processes::begin`] tells them to.
    pub(crate) fn spawn(count: usize, work: &Work) -> Result<Self> {
        Self::spawn_with(count, || work.command())
    }

    /// Like [`Processes::spawn`], for any system.
    pub(crate) fn spawn_of(system: System<'_>, count: usize, work: Work) -> Result<Self> {
        match system {
            System::Awa => Self::spawn(count, &work),
            System::Plain => Self::spawn(count, &Work { plain: true, ..work }),
            System::Peer(peer) => Self::spawn_with(count, || peer.worker(&work)),
        }
    }

    fn spawn_with(count: usize, command: impl Fn() -> Result<Command>) -> Result<Self> {
        let (sender, messages) = mpsc::unbounded_channel();
        let mut children = Vec::new();
        for which in 0..count {
            let mut child = command()?
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .kill_on_drop(true)
                .spawn()
                .context("starting a worker process")?;
            let mut lines = BufReader::new(child.stdout.take().context("it is piped")?).lines();
            let sender = sender.clone();
            tokio::spawn(async move {
                while let Some(line) = lines.next_line().await? {
                    if sender.send((which, serde_json::from_str(&line)?)).is_err() {
                        break;
                    }
                }
                anyhow::Ok(())
            });
            children.push(child);
        }
        Ok(Self { completed: vec![0; count], children, messages })
    }

    /// Has all processes connect and work, and waits until they do. Jobs are due relative to `begun_us`.
    pub(crate) async fn begin(&mut self, begun_us: u64) -> Result<()> {
        for child in &mut self.children {
            let stdin = child.stdin.as_mut().context("it is piped")?;
            stdin.write_all(format!("{begun_us}\n").as_bytes()).await?;
        }
        let mut working = 0;
        while working < self.children.len() {
            working += usize::from(matches!(self.next().await?, Message::Works));
        }
        Ok(())
    }

    /// Waits until they have completed at least `jobs` jobs together, and returns how many they have.
    pub(crate) async fn reach(&mut self, jobs: u64) -> Result<u64> {
        while self.completed.iter().sum::<u64>() < jobs {
            self.next().await?;
        }
        Ok(self.completed.iter().sum())
    }

    /// The number of jobs that they have reported as completed by now.
    pub(crate) fn completed(&mut self) -> u64 {
        while let Ok((which, Message::Completed(jobs))) = self.messages.try_recv() {
            self.completed[which] = jobs;
        }
        self.completed.iter().sum()
    }

    /// Waits until they have completed all `jobs` jobs together.
    pub(crate) async fn complete(&mut self, jobs: u64) -> Result<()> {
        let done = self.reach(jobs).await?;
        ensure!(done == jobs, "{done} jobs were completed, and {jobs} enqueued");
        Ok(())
    }

    /// The largest peak resident memory among them, in MiB.
    pub(crate) fn peak_memory(&self) -> Result<f64> {
        self.children.iter().try_fold(0.0, |largest, child| {
            Ok(peak_memory(child.id().context("a worker process has ended")?)?.max(largest))
        })
    }

    /// Kills them, as the system does when memory runs out.
    pub(crate) async fn kill(mut self) -> Result<()> {
        for child in &mut self.children {
            child.kill().await?;
        }
        Ok(())
    }

    /// Ends them. Returns their pick-up times.
    pub(crate) async fn stop(mut self) -> Result<Times> {
        let times = Times::new();
        self.children.iter_mut().for_each(|child| drop(child.stdin.take()));
        for _ in 0..self.children.len() {
            let taken = loop {
                if let Message::PickedUp(taken) = self.next().await? {
                    break taken;
                }
            };
            taken.into_iter().for_each(|us| times.record(Duration::from_micros(us)));
        }
        for mut child in self.children {
            let status = child.wait().await?;
            ensure!(status.success(), "a worker process ended with {status}");
        }
        Ok(times)
    }

    async fn next(&mut self) -> Result<Message> {
        let next = tokio::time::timeout(WITHIN, self.messages.recv()).await;
        let Some((which, message)) = next.context("worker processes fell silent")? else {
            bail!("the worker processes ended early");
        };
        if let Message::Completed(jobs) = message {
            self.completed[which] = jobs;
        }
        Ok(message)
    }
}
