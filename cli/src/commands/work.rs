//! `awa work --exec`: any program can be a handler.

mod deadlines;
pub(crate) mod exec;
mod exec_pool;
mod group;
mod metrics;
mod output;
mod probes;
mod results;
mod reuse;
mod shell;
mod terminal;
mod wake_ups;
mod watchdog;
mod working;

use std::collections::{BTreeMap, BTreeSet};
use std::env::{self, VarError};
use std::net::TcpListener;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use awa::{Client, Installations, Maintenance, Worker, WorkerStats};
use awa_core::Fault;
use awa_core::flow::HALTS_LISTED_MAX;
use awa_core::runtime::shutdown::ShutdownLimits;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Done, Invocation, copies};
use crate::log;
use crate::options::Work;
use crate::output::Failed;
use deadlines::Deadlines;
use exec::Program;
use exec_pool::{ExecPool, Mode, Summary};
use metrics::Exporter;
use output::Outputs;
use probes::Subject;
use results::Results;
use reuse::{Processes, SharedProcesses};
use terminal::Bar;
use wake_ups::WakeUps;
use working::{View, Working};

/// Interval at which `--drain` checks whether jobs are left.
const LOOK_EVERY: Duration = Duration::from_millis(200);
const RECONNECT_AFTER: Duration = Duration::from_secs(2);

pub(super) async fn work(invocation: &Invocation, options: Work) -> Done {
    let bar = Bar::start(invocation.progress)?;
    let summary = run(invocation, &options, &bar).await;
    log::queue::flush();
    bar.clear();
    terminal::print_summary(summary?, invocation.json)?;
    Ok(ExitCode::SUCCESS)
}

async fn run(invocation: &Invocation, options: &Work, bar: &Bar) -> Result<Summary, Failed> {
    let mut signals = Signals::listen()?;
    let started = tokio::select! {
        biased;
        // The server may be slow to answer, and nothing is claimed yet.
        () = signals.next() => None,
        started = Started::new(invocation, options, bar) => Some(started?),
    };
    match started {
        Some(started) => started.work(invocation, options, &mut signals).await,
        None => Ok(Summary::default()),
    }
}

/// Where the jobs come from.
enum Source {
    One(Client),
    Listed(Installations),
}

/// A running worker.
struct Started {
    source: Source,
    queues: BTreeSet<String>,
    pool: Arc<ExecPool>,
    working: Working,
    /// Takes the connections of probes and scrapes.
    probed: Probed,
}

type Probed = Option<(TcpListener, Exporter)>;

impl Started {
    async fn new(invocation: &Invocation, options: &Work, bar: &Bar) -> Result<Self, Failed> {
        let probed = match options.health {
            Some(address) => Some((probes::listen(address)?, Exporter::install()?)),
            None => None,
        };
        let source = match invocation.list.as_slice() {
            [] => Source::One(invocation.client().await?),
            [_, _, ..] if direct_url(options)?.is_some() => {
                let why = "a direct URL leads to one installation: select it with --on";
                return Err(Failed::input(why));
            }
            [_, ..] => Source::Listed(invocation.installations()?),
        };
        let outputs = Outputs::new(options);
        let (mode, listed) = start_command(options, &outputs, &probed).await?;
        let queues: BTreeSet<String> = listed.iter().cloned().collect();
        let backlog = if options.drain
            && let Source::One(client) = &source
        {
            match left(client, &queues).await {
                Ok(left) => Some(left),
                Err(error) if is_passing(&error) => None,
                Err(error) => return Err(error.into()),
            }
        } else {
            None
        };
        let pool = Arc::new(ExecPool {
            program: Program::new(options),
            mode,
            outputs,
            not_run: AtomicU64::new(0),
            stopping: watch::channel(false).0,
            hurry: watch::channel(false).0,
            said_short: AtomicBool::new(false),
        });
        let configure = configure(options, listed, Arc::clone(&pool))?;
        let working = match &source {
            Source::One(client) => Working::One(Box::new(configure(client.clone()).start().await?)),
            Source::Listed(all) => Working::Listed(all.start(configure).await?),
        };
        bar.follow(working.view(), backlog);
        if invocation.progress.is_told() {
            pool.say(&serving(invocation, options, &source, &queues));
        }
        Ok(Self { source, queues, pool, working, probed })
    }

    /// Works until a signal comes or, for a drain, until no jobs are left.
    async fn work(
        self,
        invocation: &Invocation,
        options: &Work,
        signals: &mut Signals,
    ) -> Result<Summary, Failed> {
        let Self { source, queues, pool, working, probed } = self;
        // Probes are answered until the worker has stopped.
        let subject = Subject { view: working.view(), pool: Some(Arc::clone(&pool)) };
        let _probes = serve_probes(&probed, subject)?;
        let (grace, told) = (Duration::from_secs(options.grace_s), invocation.progress.is_told());
        let ended = tokio::select! {
            drained = all_drained(&source, &queues, &pool, working.view()), if options.drain => drained,
            why = pool.broken() => {
                pool.stopping.send_replace(true);
                Err(Failed::other("cannot restart the command", why))
            }
            () = signals.next() => {
                pool.stopping.send_replace(true);
                if told {
                    pool.say(&format!(
                        "stopping: running commands have {} to finish; a second signal kills them and releases their jobs",
                        ShutdownLimits::new(grace.into()).handlers
                    ));
                }
                Ok(())
            }
        };
        let limit = tokio::time::Instant::now() + grace;
        let stats = shut_down(working, grace, &pool, signals, told).await;
        if !*pool.hurry.borrow() {
            tokio::select! {
                biased;
                () = pool.close() => {}
                () = signals.next() => {}
                () = tokio::time::sleep_until(limit) => {
                    pool.say("killing idle commands that did not exit within --grace-s");
                }
            }
        }
        // Check both only now: the claimed jobs are back in their lanes even if the drain failed.
        let (stats, ()) = (stats?, ended?);
        Ok(Summary { stats, not_run: pool.not_run.load(Ordering::Relaxed) })
    }
}

/// Returns how jobs will reach the command, and the queues to serve. A command with a handshake is
/// ready afterwards.
async fn start_command(
    options: &Work,
    outputs: &Outputs,
    probed: &Probed,
) -> Result<(Mode, Vec<String>), Failed> {
    if options.handshake {
        let _probes = serve_probes(probed, Subject { view: View::Starting, pool: None })?;
        let started = SharedProcesses::start(options, outputs.clone()).await;
        let (processes, queues) =
            started.map_err(|why| Failed::other("cannot start the command", why))?;
        return Ok((Mode::Shared(Box::new(processes)), queues));
    }
    let mode = if options.reuse {
        let (max_jobs, grace) =
            (options.max_jobs_per_process, Duration::from_secs(options.grace_s));
        Mode::InTurn(Processes::new(max_jobs, grace, outputs.clone()), Results::new())
    } else {
        Mode::ProcessPerJob(Results::new())
    };
    Ok((mode, options.queues.clone()))
}

/// Answers probes until the returned set is dropped.
fn serve_probes(probed: &Probed, subject: Subject) -> Result<JoinSet<()>, Failed> {
    match probed {
        Some((socket, exporter)) => probes::serve(socket, subject, exporter.clone()),
        None => Ok(JoinSet::new()),
    }
}

/// The line with which a worker starts. It leaves out the command, which may hold secrets.
fn serving(
    invocation: &Invocation,
    options: &Work,
    source: &Source,
    queues: &BTreeSet<String>,
) -> String {
    let (noun, each) = if queues.len() == 1 { ("queue", "") } else { ("queues", " each") };
    let queues = Vec::from_iter(queues.iter().map(String::as_str)).join(", ");
    let from = match source {
        Source::One(_) => format!("in schema {}", invocation.schema),
        Source::Listed(all) => format!("on {}", Vec::from_iter(all.names()).join(", ")),
    };
    format!("serving {noun} {queues} {from}, with concurrency {}{each}", options.concurrency)
}

/// Returns the function that sets up an installation's worker.
fn configure(
    options: &Work,
    queues: Vec<String>,
    pool: Arc<ExecPool>,
) -> Result<impl Fn(Client) -> Worker + Send + Sync + use<>, Failed> {
    let maintenance = Maintenance {
        failed_retention: options.retention.failed(),
        dead_letter_retention: options.retention.dead_letter(),
        completed_retention: Duration::from_secs(options.completed_retention_s),
    };
    let Work { concurrency, heartbeat_timeout, .. } = *options;
    let deadlines = Deadlines::new(options);
    let direct_url = direct_url(options)?;
    Ok(move |client| {
        let pool = Arc::clone(&pool);
        let worker = match &pool.mode {
            Mode::Shared(processes) => processes.configure(Worker::new(client)),
            Mode::ProcessPerJob(_) | Mode::InTurn(..) => deadlines.configure(Worker::new(client)),
        };
        let mut worker = worker.maintenance(Some(maintenance)).fallback(move |attempt| {
            let pool = Arc::clone(&pool);
            async move { pool.attempt(attempt).await }
        });
        if let Some(url) = &direct_url {
            worker = worker.direct_url(url.as_str());
        }
        if let Some(timeout) = heartbeat_timeout {
            worker = worker.heartbeat_timeout(timeout);
        }
        // All queues as given, so that a repeated one is refused.
        queues.iter().fold(worker, |worker, queue| worker.queue(queue, concurrency))
    })
}

/// The flag, or else the variable. An empty value means none, so that it can override the variable.
fn direct_url(options: &Work) -> Result<Option<String>, Failed> {
    let url = match options.direct_url.clone().map_or_else(|| env::var("AWA_DIRECT_URL"), Ok) {
        Ok(url) => url,
        Err(VarError::NotPresent) => return Ok(None),
        // The error itself would print the value, which may hold a password.
        Err(VarError::NotUnicode(_)) => {
            return Err(Failed::other("read AWA_DIRECT_URL", "it is not valid UTF-8"));
        }
    };
    Ok(Some(url).filter(|url| !url.is_empty()))
}

/// Number of jobs that wait behind the halted ordering keys of each queue that has any.
async fn held_back(
    client: &Client,
    queues: &BTreeSet<String>,
) -> Result<BTreeMap<String, i64>, awa::Error> {
    let mut jobs = BTreeMap::new();
    for limited in client.limited_queues().await? {
        let queue = limited.queue.as_str();
        if queues.contains(queue) && limited.limits.is_some_and(|it| it.order_arg().is_some()) {
            for key in client.halted_keys(queue, HALTS_LISTED_MAX).await? {
                *jobs.entry(queue.to_owned()).or_default() += key.waiting;
            }
        }
    }
    Ok(jobs)
}

/// Number of jobs that a drain waits for: not those that wait for an operator, in a paused queue or behind a halted key. Other
/// counts may be wrong meanwhile.
async fn left(client: &Client, queues: &BTreeSet<String>) -> Result<u64, awa::Error> {
    let mut left = 0;
    let mut held = held_back(client, queues).await?;
    let pauses = client.pauses().await?;
    let counts = client.counts_many(queues).await?;
    // These numbers apply to the counts only if they were the same before and after.
    if !held.is_empty() && held != held_back(client, queues).await? {
        held.clear();
    }
    for (queue, counts) in queues.iter().zip(counts) {
        let [available, running] = match counts {
            Ok(counts) => [counts.available, counts.running],
            Err(wrong) => {
                let of = |name| wrong.named().into_iter().find(|(n, _)| *n == name);
                match [of("available"), of("running")] {
                    [Some((_, Ok(available))), Some((_, Ok(running)))] => [available, running],
                    _ => {
                        return Err(awa::Error::fault(
                            format!("count queue {queue}"),
                            Fault::CountsBelowZero(wrong),
                        ));
                    }
                }
            }
        };
        let is_paused = pauses.iter().any(|pause| pause.covers(queue) && !pause.is_by_handler());
        let due = if is_paused { 0 } else { available - held.get(queue).unwrap_or(&0) };
        left += (due + running).unsigned_abs();
    }
    Ok(left)
}

/// Whether the same question may well succeed a moment later: the connection broke, or the server
/// was short of something, was busy, or took too long (SQLSTATE classes 40, 53, 55, 57 and 58).
fn is_passing(error: &awa::Error) -> bool {
    let passing = ["40", "53", "55", "57", "58"];
    let is_passing = |code: &str| passing.iter().any(|class| code.starts_with(class));
    error.is_connection()
        || error.as_refusal().is_some()
        || error.sqlstate().is_some_and(|state| is_passing(state.code()))
}

/// Waits until no installation has jobs left, and for those that cannot be reached yet.
async fn all_drained(
    source: &Source,
    queues: &BTreeSet<String>,
    pool: &ExecPool,
    view: View,
) -> Result<(), Failed> {
    let all = match source {
        Source::One(client) => return drained(client, queues, pool).await,
        Source::Listed(all) => all,
    };
    // A job can enqueue on an installation that was checked before, so the last round must see no activity.
    let mut before = None;
    while before.replace(view.stats()) != before {
        for name in all.names() {
            let client = loop {
                match all.client(name).await {
                    // The worker reports it.
                    Err(error) if is_passing(&error) => tokio::time::sleep(RECONNECT_AFTER).await,
                    client => break client.map_err(|error| Failed::other(name, error))?,
                }
            };
            drained(&client, queues, pool).await.map_err(|error| Failed::other(name, error))?;
        }
    }
    Ok(())
}

/// Waits until no jobs are left. A check that fails in passing is repeated; the error is reported
/// once until a check succeeds.
async fn drained(
    client: &Client,
    queues: &BTreeSet<String>,
    pool: &ExecPool,
) -> Result<(), Failed> {
    // A lagging standby may not have the jobs yet.
    let client = &client.requiring_writable();
    let (mut said, mut wake_ups) = (false, WakeUps::default());
    loop {
        match is_drained(client, queues, &mut wake_ups).await {
            Ok(true) => return Ok(()),
            Ok(false) => said = false,
            Err(error) if is_passing(&error) => {
                if !said {
                    pool.say(&format!("could not count the remaining jobs, retrying: {error:#}"));
                }
                said = true;
            }
            Err(error) if copies::is_on_hold(&error) => return Err(copies::rejection(error)),
            Err(error) => return Err(Failed::other("count the remaining jobs", error)),
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

async fn is_drained(
    client: &Client,
    queues: &BTreeSet<String>,
    wake_ups: &mut WakeUps,
) -> Result<bool, awa::Error> {
    // The queues of a copy look paused, so its jobs would not be counted.
    client.require_accepted().await?;
    Ok(left(client, queues).await? == 0 && wake_ups.are_done(client, queues).await?)
}

/// Shuts the worker down and lets commands finish. The next signal kills them, and one more ends
/// the wait.
async fn shut_down(
    working: Working,
    grace: Duration,
    pool: &ExecPool,
    signals: &mut Signals,
    told: bool,
) -> Result<WorkerStats, Failed> {
    let shutdown = working.shutdown(grace);
    tokio::pin!(shutdown);
    let mut hurried = false;
    loop {
        tokio::select! {
            stats = &mut shutdown => return stats.map_err(|e| Failed::other("shut down", e)),
            () = signals.next() => {
                if hurried {
                    let left = "running jobs will be retried within a minute";
                    return Err(Failed::other("stopped at the third signal", left));
                }
                hurried = true;
                if told {
                    pool.say(
                        "stopping now: killing running commands and releasing their jobs; \
                         a third signal exits immediately",
                    );
                }
                pool.hurry.send_replace(true);
            }
        }
    }
}

/// The signals that stop the worker: SIGINT, SIGTERM and SIGHUP.
struct Signals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
    hang_up: tokio::signal::unix::Signal,
}

impl Signals {
    fn listen() -> Result<Self, Failed> {
        use tokio::signal::unix::{SignalKind, signal};
        let listen = |kind| signal(kind).map_err(|e| Failed::other("listen for signals", e));
        Ok(Self {
            interrupt: listen(SignalKind::interrupt())?,
            terminate: listen(SignalKind::terminate())?,
            hang_up: listen(SignalKind::hangup())?,
        })
    }

    /// Waits for the next signal. Several that come together are one.
    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            _ = self.hang_up.recv() => {}
        }
    }
}
