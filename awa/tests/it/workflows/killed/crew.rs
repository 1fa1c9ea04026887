//! Worker processes that share one log, and are killed as it grows.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{BufRead as _, BufReader, PipeWriter, Write as _};
use std::time::Duration;

use awa::{Maintenance, MaintenanceService, Worker};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use crate::common::faults::soon;
use crate::common::process::{self, Process, setting};
use crate::common::{Bench, WAIT_MAX};

const WORKERS: usize = 2;
const KILLS: usize = 5;
/// The leader takes a worker for dead after six of these.
const HEARTBEAT: Duration = Duration::from_millis(250);

/// A line of the log.
#[derive(Debug)]
pub struct Line {
    process: u32,
    pub event: String,
    pub number: usize,
    pub text: String,
}

impl Line {
    fn parse(line: &str) -> Option<Self> {
        let (process, event, number, text) = serde_json::from_str(line).ok()?;
        Some(Self { process, event, number, text })
    }
}

/// Appends a line. A single write to a pipe is atomic, so the log orders the events of all processes.
pub fn log(event: &str, number: usize, text: impl Display) {
    let line = serde_json::to_string(&(std::process::id(), event, number, text.to_string()));
    std::io::stderr().write_all((line.unwrap() + "\n").as_bytes()).unwrap();
}

/// The text of an event by job. All attempts of a job must have logged the same.
pub fn texts(lines: &[Line], event: &str) -> BTreeMap<usize, String> {
    let mut texts = BTreeMap::new();
    for line in lines.iter().filter(|line| line.event == event) {
        assert_eq!(*texts.entry(line.number).or_insert(line.text.clone()), line.text, "{line:?}");
    }
    texts
}

/// A worker process. It exits when the test that started it is gone.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "other tests run it"]
async fn works() {
    let Some(client) = process::client().await else { return };
    let (url, concurrency) = (setting("OWNER_URL"), setting("CONCURRENCY"));
    let worker = Worker::new(client.with_heartbeats_every(HEARTBEAT)).maintenance(None);
    let worker = worker.queue("q", concurrency.parse().unwrap());
    let worker = worker
        .handler_of("hook", |attempt, _: serde_json::Value| crate::limits::killed::handle(attempt));
    let worker = worker.fallback(move |attempt| super::handle(attempt, url.clone()));
    let _running = worker.start().await.unwrap();
    process::released().await;
}

/// The workers, and a leader that survives them, so that no kill waits for an election.
pub struct Crew<'a> {
    bench: &'a Bench,
    concurrency: u32,
    leader: MaintenanceService,
    workers: Vec<Process>,
    output: PipeWriter,
    log: mpsc::UnboundedReceiver<Line>,
    lines: Vec<Line>,
    /// The process that logs this event for every so-many-th time is killed.
    kill_at: (&'static str, usize),
}

impl<'a> Crew<'a> {
    /// Starts workers whose deaths are spread over the expected number of an event.
    pub async fn start(
        bench: &'a Bench,
        concurrency: u32,
        event: &'static str,
        times: usize,
    ) -> Self {
        let client = bench.another_client().await.with_heartbeats_every(HEARTBEAT);
        let leader = MaintenanceService::start(client, Maintenance::default());
        let ((input, output), (logged, log)) =
            (std::io::pipe().unwrap(), mpsc::unbounded_channel());
        std::thread::spawn(move || {
            for line in BufReader::new(input).lines().map(Result::unwrap) {
                match Line::parse(&line) {
                    // The test may have failed.
                    Some(line) => drop(logged.send(line)),
                    None => eprintln!("a worker printed: {line}"),
                }
            }
        });
        let (workers, lines, kill_at) = (Vec::new(), Vec::new(), (event, times / (KILLS + 1)));
        let mut crew = Self { bench, concurrency, leader, workers, output, log, lines, kill_at };
        crew.workers = (0..WORKERS).map(|_| crew.spawn()).collect();
        crew
    }

    pub fn with_workers(mut self, workers: usize) -> Self {
        while self.workers.len() < workers {
            self.workers.push(self.spawn());
        }
        self
    }

    /// Logs events of the test itself. The log doesn't end until this is dropped.
    pub fn marker(&self) -> impl FnMut(&str) + use<> {
        let mut output = self.output.try_clone().unwrap();
        move |event| output.write_all(format!("[0, {event:?}, 0, \"\"]\n").as_bytes()).unwrap()
    }

    fn spawn(&self) -> Process {
        let concurrency = self.concurrency.to_string();
        let settings = [("OWNER_URL", &*self.bench.url), ("CONCURRENCY", &*concurrency)];
        let log = self.output.try_clone().unwrap().into();
        Process::start(self.bench, "workflows::killed::crew::works", &settings, log)
    }

    /// Kills and replaces workers, and then waits until so many jobs are in a state.
    pub async fn kill_until(&mut self, state: &str, jobs: usize) {
        let ((event, every), mut seen, mut kills) = (self.kill_at, 0, 0);
        while kills < KILLS {
            let line = soon("the next line of the log", self.log.recv()).await.unwrap();
            seen += usize::from(line.event == event);
            let author = self.workers.iter().position(|worker| worker.id() == line.process);
            if let Some(author) = author.filter(|_| seen >= (kills + 1) * every) {
                self.workers[author] = self.spawn();
                kills += 1;
            }
            self.lines.push(line);
        }
        // Only a silent log times out, because the full sizes take longer than one wait.
        let (count, mut heard_at) = (format!("select {state} from S.counts('q')"), Instant::now());
        while self.bench.number(&count).await < jobs as i64 {
            let counts = self.bench.client.counts("q");
            assert!(heard_at.elapsed() < WAIT_MAX, "stuck at {:?}", counts.await);
            let pause = Instant::now() + Duration::from_millis(250);
            while let Ok(line) = timeout_at(pause, self.log.recv()).await {
                self.lines.extend(line);
                heard_at = Instant::now();
            }
        }
        assert!(self.leader.stats().rescued > 0, "no kill interrupted a job");
    }

    /// Stops all processes, and returns the whole log.
    pub async fn stop(self) -> Vec<Line> {
        let Self { leader, workers, output, mut log, mut lines, .. } = self;
        drop((workers, output));
        leader.shutdown().await;
        while let Some(line) = log.recv().await {
            lines.push(line);
        }
        lines
    }

    pub async fn work_until(mut self, state: &str, jobs: usize) -> Vec<Line> {
        self.kill_until(state, jobs).await;
        self.stop().await
    }
}
