//! The task that talks to one process, from its handshake to its exit.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::Attempt;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::message::{self, Ready, Report};
use crate::commands::work::exec::{self, Said, Verdict};
use crate::commands::work::output::Outputs;
use crate::commands::work::results;
use crate::commands::work::reuse::child::{Child, Log};
use crate::commands::work::reuse::lock;
use crate::commands::work::reuse::pipes::LineTooLong;

/// How long to wait for the exit code of a process that closed its descriptor.
const EXIT_WITHIN: Duration = Duration::from_secs(2);
/// The time between the end of input and a kill.
pub(super) const EOF_BEFORE_KILL: Duration = Duration::from_millis(80);
/// How long a program's error tracker may take to send a failure.
pub(super) const REPORT_WITHIN: Duration = Duration::from_secs(2);
/// How long a process may take from answering one stop to answering the next.
const NEXT_ANSWER_WITHIN: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Settings {
    pub(super) outputs: Outputs,
    pub(super) ready_within: Duration,
    /// How long a process may take to exit.
    pub(super) grace: Duration,
    /// Whether the worker has started. Before that, a process that fails to start ends it.
    pub(super) is_working: bool,
    /// How many processes have failed to start since one last served its first job.
    pub(super) failed_starts: Arc<AtomicU32>,
    /// When a process last failed to start, unless another has become ready since.
    pub(super) start_failed_at: Arc<Mutex<Option<Instant>>>,
    /// Holds the reason once the worker must exit, because the program has changed or no longer starts.
    pub(super) broken: watch::Sender<Option<String>>,
    /// How long the newest process took to become ready.
    pub(super) last_startup: Arc<Mutex<Duration>>,
    /// Notified when a process has become ready or has ended.
    pub(super) changed: Arc<Notify>,
}

#[derive(Clone)]
pub(super) enum Startup {
    Pending,
    Ready(Arc<Ready>),
    /// The process ended before it read a job, for this reason.
    Failed(String),
}

impl Startup {
    pub(super) fn asks_for(&self, feature: impl Fn(&Ready) -> bool) -> bool {
        matches!(self, Self::Ready(ready) if feature(ready))
    }

    fn crash_marker(&self) -> Option<String> {
        match self {
            Self::Ready(ready) => ready.crash_marker.clone(),
            Self::Pending | Self::Failed(_) => None,
        }
    }
}

pub(super) enum Order {
    Run(u64, Job),
    /// Send this line if the process still runs this job.
    Stop(u64, String),
    /// Send this line if the process has asked for failures. The sender is dropped unused if the process has ended first.
    ReportFailure(String, oneshot::Sender<()>),
    /// Kill the process as soon as it runs only jobs that were given up in this way, or are blocked. If it has not
    /// answered this job's stop, kill it once it answers no other stops either.
    GiveUp(u64),
    /// Kill the process if it still runs this job. A process that exits at the end of its input gets this long for that.
    Abandon(u64, Duration),
}

pub(super) struct Job {
    pub(super) attempt: Attempt,
    /// Closed without an event if the job never reached the process.
    pub(super) events: mpsc::UnboundedSender<Event>,
    /// Whether the process runs one job at a time, so that its output is this job's.
    pub(super) is_alone: bool,
    pub(super) phase: Phase,
}

/// How far the stopping of a job has come.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Running,
    /// The process has confirmed a stop.
    Stopping,
    /// Another job keeps it from running, so a kill need not wait for it.
    Blocked,
    GivenUp,
}

pub(super) enum Event {
    Blocked,
    Stopping(Option<String>),
    Ended(SharedJobEnd),
}

/// How a job ended in one process.
pub(super) enum SharedJobEnd {
    Responded(Verdict),
    /// The process died with only this job.
    Crashed(Verdict),
    /// The process died or was killed with this many jobs, and nothing shows that this one was the cause. The text
    /// says what became of the process.
    Interrupted(usize, String),
}

/// Why a process takes no more jobs.
enum End {
    Retired,
    /// It exited or closed its descriptor.
    Closed,
    Invalid(String),
    LineTooLong,
    /// It must be killed, after this time to exit.
    Abandoned(Duration),
    NotReady,
    /// It has found that the program has changed.
    Outdated(String),
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl End {
    /// What the process did, to follow "the command".
    fn described(&self, status: Option<ExitStatus>, ready_within: Duration) -> String {
        match (self, status) {
            (_, Some(status)) => format!("ended with {status}"),
            (Self::Invalid(why), _) => format!("sent an invalid line ({why})"),
            (Self::LineTooLong, _) => format!("sent {LineTooLong}"),
            (Self::NotReady, _) => format!("used up --ready-timeout ({ready_within:?})"),
            (Self::Outdated(why), _) => format!("reported a change ({why})"),
            (Self::Abandoned(_), _) => "was killed to stop a job".to_owned(),
            (Self::Closed | Self::Retired, _) => "closed its response descriptor".to_owned(),
        }
    }
}

impl From<LineTooLong> for End {
    fn from(_: LineTooLong) -> Self {
        Self::LineTooLong
    }
}

struct Supervisor<'a> {
    child: Child,
    log: Log<'a>,
    /// The attempt that the process's output belongs to.
    owner: &'a Mutex<Option<Attempt>>,
    startup: watch::Sender<Startup>,
    started_at: Instant,
    is_ready: bool,
    has_served: bool,
    settings: &'a Settings,
    jobs: BTreeMap<u64, Job>,
    /// The waits of jobs for named rates, which end with the process.
    rate_calls: JoinSet<Option<String>>,
    /// Lines for the process, of which the first `written` bytes are in the pipe.
    unsent: Vec<u8>,
    written: usize,
    /// The bytes written since the process last had no job.
    written_while_busy: usize,
    /// A stuck process is not killed before then.
    spared_until: Instant,
    /// The jobs that were given up before the process had answered their stops.
    unanswered: BTreeSet<u64>,
    /// The process doesn't count as frozen before then, because it may be working through many stops.
    responsive_until: Instant,
}

/// The process exits once it has had no job for `idle_timeout`.
pub(super) async fn run(
    child: Child,
    mut orders: mpsc::UnboundedReceiver<Order>,
    startup: watch::Sender<Startup>,
    settings: Settings,
    idle_timeout: Option<Duration>,
) {
    let owner = Mutex::new(None);
    let output = |lines: &[u8]| settings.outputs.write(lock(&owner).as_ref(), lines);
    let mut supervisor = Supervisor {
        child,
        log: Log::new(settings.outputs.is_wanted().then_some(&output)),
        owner: &owner,
        startup,
        started_at: Instant::now(),
        is_ready: false,
        has_served: false,
        settings: &settings,
        jobs: BTreeMap::new(),
        rate_calls: JoinSet::new(),
        unsent: Vec::new(),
        written: 0,
        written_while_busy: 0,
        spared_until: Instant::now(),
        unanswered: BTreeSet::new(),
        responsive_until: Instant::now(),
    };
    let Err(end) = supervisor.serve(&mut orders, idle_timeout).await;
    drop(orders);
    supervisor.finish(end).await;
    settings.changed.notify_one();
}

impl Supervisor<'_> {
    async fn serve(
        &mut self,
        orders: &mut mpsc::UnboundedReceiver<Order>,
        idle_timeout: Option<Duration>,
    ) -> Result<std::convert::Infallible, End> {
        let not_ready = sleep(self.settings.ready_within);
        tokio::pin!(not_ready);
        let (mut received, mut retires_at) = (Vec::new(), None);
        loop {
            let kills_at = self.kills_at();
            let mut is_kill_due = false;
            let Child { process, input, descriptor, stdout, stderr, .. } = &mut self.child;
            let (input, unsent) =
                (input.as_mut().ok_or(End::Closed)?, &self.unsent[self.written..]);
            let is_idle = self.is_ready && self.jobs.is_empty() && unsent.is_empty();
            let idle_timeout = idle_timeout.filter(|_| is_idle);
            retires_at =
                idle_timeout.map(|span| retires_at.unwrap_or_else(|| Instant::now() + span));
            tokio::select! {
                count = orders.recv_many(&mut received, 256) => if count == 0 {
                    return Err(End::Retired);
                },
                written = input.write(unsent), if !unsent.is_empty() => self.note_written(written?),
                Some(line) = self.rate_calls.join_next() => {
                    self.unsent.extend(line.map_err(io::Error::from)?.unwrap_or_default().bytes());
                }
                read = descriptor.read() => read?,
                read = stdout.read_output() => read?,
                read = stderr.read_output() => read?,
                status = process.wait() => {
                    status?;
                    // Its children may hold the pipe open.
                    descriptor.close()?;
                }
                () = async { sleep_until(kills_at.unwrap_or_else(Instant::now)).await }, if kills_at.is_some() => {
                    // If this worker was delayed, an answer may be waiting in the pipe.
                    descriptor.catch_up()?;
                    is_kill_due = true;
                }
                () = &mut not_ready, if !self.is_ready => return Err(End::NotReady),
                () = async { sleep_until(retires_at.unwrap_or_else(Instant::now)).await }, if retires_at.is_some() => return Err(End::Retired),
            }
            self.log_output();
            while let Some(line) = self.child.descriptor.take_line()? {
                self.read(&line)?;
            }
            if self.child.descriptor.is_closed() {
                return Err(End::Closed);
            }
            if is_kill_due && self.kills_at() == kills_at {
                return Err(End::Abandoned(EOF_BEFORE_KILL));
            }
            for order in received.drain(..) {
                self.obey(order)?;
            }
        }
    }

    /// When to kill the process, unless it responds first.
    fn kills_at(&self) -> Option<Instant> {
        if self.unanswered.is_empty() {
            self.is_stuck().then_some(self.spared_until)
        } else {
            // A process that doesn't even answer a stop is frozen, so none of its jobs would finish.
            Some(self.responsive_until)
        }
    }

    /// Whether a job needs a kill, and no other job can still finish.
    fn is_stuck(&self) -> bool {
        let mut phases = self.jobs.values().map(|job| job.phase);
        phases.clone().all(|phase| matches!(phase, Phase::Blocked | Phase::GivenUp))
            && phases.any(|phase| phase == Phase::GivenUp)
    }

    fn note_written(&mut self, bytes: usize) {
        self.written += bytes;
        self.written_while_busy += bytes;
        if self.written * 2 >= self.unsent.len() {
            self.unsent.drain(..self.written);
            self.written = 0;
        }
    }

    fn obey(&mut self, order: Order) -> Result<(), End> {
        match order {
            Order::Run(id, job) => {
                if self.jobs.is_empty() {
                    self.log.said = Said::starting_at(self.startup.borrow().crash_marker());
                    self.written_while_busy = 0;
                }
                if job.is_alone {
                    self.set_owner(Some(job.attempt.clone()))?;
                }
                // Only the process knows which of several jobs has written a line.
                let wants_log = self.settings.outputs.stores && !job.is_alone;
                self.unsent.extend_from_slice(message::job(id, &job.attempt, wants_log).as_bytes());
                self.jobs.insert(id, job);
            }
            Order::Stop(id, line) if self.jobs.contains_key(&id) => {
                self.unsent.extend_from_slice(line.as_bytes());
            }
            Order::ReportFailure(line, accepted) => {
                self.report_failure(&line);
                // The attempt may have been aborted meanwhile.
                let _ = accepted.send(());
            }
            Order::GiveUp(id) => {
                if let Some(job) = self.jobs.get_mut(&id) {
                    if job.phase == Phase::Running {
                        self.unanswered.insert(id);
                    }
                    job.phase = Phase::GivenUp;
                }
            }
            Order::Abandon(id, notice) if self.jobs.contains_key(&id) => {
                return Err(End::Abandoned(notice));
            }
            Order::Stop(..) | Order::Abandon(..) => {}
        }
        Ok(())
    }

    fn report_failure(&mut self, line: &str) {
        if self.startup.borrow().asks_for(|ready| ready.failures) {
            self.unsent.extend_from_slice(line.as_bytes());
        }
    }

    fn read(&mut self, line: &[u8]) -> Result<(), End> {
        if line.trim_ascii().is_empty() {
            return Ok(());
        }
        if !self.is_ready {
            if let Some(why) = self.note_outdated(line) {
                return Err(End::Outdated(why));
            }
            let ready = Ready::parse(line).map_err(End::Invalid)?;
            *lock(&self.settings.start_failed_at) = None;
            *lock(&self.settings.last_startup) = self.started_at.elapsed();
            self.startup.send_replace(Startup::Ready(Arc::new(ready)));
            self.is_ready = true;
            self.settings.changed.notify_one();
            return Ok(());
        }
        let (id, report) = match Report::parse(line) {
            Ok(report) => report,
            Err(_) if self.note_outdated(line).is_some() => return Ok(()),
            Err(why) => return Err(End::Invalid(why)),
        };
        match (report, self.jobs.get_mut(&id)) {
            (Report::Log(text), Some(job)) => job.attempt.log(&text),
            (Report::TakeRate(request), Some(job)) => {
                self.rate_calls.spawn(request.serve(id, job.attempt.clone()));
            }
            (Report::Blocked, _) => self.note_answer(id, Phase::Blocked, Event::Blocked),
            (Report::Stopping(stack), _) => {
                self.note_answer(id, Phase::Stopping, Event::Stopping(stack));
            }
            // Work that a job left behind may still report.
            (Report::Log(_) | Report::TakeRate(_), None) => {}
            (Report::Ended(..), None) => {
                return Err(End::Invalid(format!("no running job has the \"id\" {id}")));
            }
            (Report::Ended(response, result), Some(job)) => {
                let (attempt, events) = (job.attempt.clone(), job.events.clone());
                let verdict = if job.is_alone {
                    self.set_owner(None)?;
                    response.verdict(&self.log.said)
                } else {
                    response.verdict(&Said::default())
                };
                let verdict = match (verdict, result) {
                    (Verdict::Completed, Some(result)) => {
                        let verdict = results::store(&attempt, result.get());
                        if let Verdict::Failed(why, _) = &verdict {
                            self.report_failure(&message::failure(&attempt, why));
                        }
                        verdict.in_doubt()
                    }
                    (verdict, _) => verdict,
                };
                if verdict != Verdict::Completed {
                    self.spared_until = Instant::now() + REPORT_WITHIN;
                }
                self.jobs.remove(&id);
                self.unanswered.remove(&id);
                if !std::mem::replace(&mut self.has_served, true) {
                    self.settings.failed_starts.store(0, Ordering::Relaxed);
                }
                drop(events.send(Event::Ended(SharedJobEnd::Responded(verdict))));
            }
        }
        Ok(())
    }

    /// Ends the worker if this line reports that the program has changed, and returns the line's reason.
    fn note_outdated(&self, line: &[u8]) -> Option<String> {
        let why = message::outdated(line)?;
        let reason = format!("{why}; restart the worker to run the new code");
        self.settings.broken.send_replace(Some(reason));
        Some(why)
    }

    /// Records a report of `stopping` or `blocked`, unless its job has ended.
    fn note_answer(&mut self, id: u64, phase: Phase, event: Event) {
        let Some(job) = self.jobs.get_mut(&id) else { return };
        // Only a job's first report counts, so that a process cannot postpone its kill forever.
        if self.unanswered.remove(&id) || job.phase == Phase::Running {
            self.responsive_until = Instant::now() + NEXT_ANSWER_WITHIN;
        }
        job.phase = job.phase.max(phase);
        drop(job.events.send(event));
    }

    fn log_output(&mut self) {
        self.log.stdout.add(&self.child.stdout.take());
        self.log.add_stderr(&self.child.stderr.take());
    }

    /// Gives the output so far to its owner, and later output to `owner`.
    fn set_owner(&mut self, owner: Option<Attempt>) -> io::Result<()> {
        self.child.stdout.catch_up()?;
        self.child.stderr.catch_up()?;
        self.log_output();
        self.log.end_lines();
        *lock(self.owner) = owner;
        Ok(())
    }

    /// Ends the process, and only then tells its jobs, so that none overlaps its next run.
    async fn finish(mut self, end: End) {
        let settings = self.settings;
        let status = match end {
            End::Retired if self.is_ready => {
                // A job that arrived too late was never sent, so it need not wait for the exit.
                drop(self.startup);
                return self.child.close(&mut self.log, settings.grace).await;
            }
            End::Closed => timeout(EXIT_WITHIN, self.child.wait(&mut self.log)).await.ok(),
            End::NotReady => {
                // Many runtimes then print where they were stuck. The exit code says nothing.
                self.child.group.interrupt();
                let _ = timeout(EXIT_WITHIN, self.child.wait(&mut self.log)).await;
                None
            }
            End::Abandoned(notice)
                if self.startup.borrow().asks_for(|ready| ready.exits_on_eof) =>
            {
                self.child.input = None;
                // The kill follows either way.
                let _ = timeout(notice, self.child.wait(&mut self.log)).await;
                None
            }
            End::Retired
            | End::Invalid(_)
            | End::LineTooLong
            | End::Abandoned(_)
            | End::Outdated(_) => None,
        };
        let status = status.and_then(Result::ok);
        self.child.group.kill();
        // The error or the timeout would add nothing to the reason that is known already.
        let _ = timeout(EXIT_WITHIN, self.child.wait(&mut self.log)).await;
        self.log.end_lines();
        let how = end.described(status, settings.ready_within);
        let said = self.log.said.text();
        // Output that is passed on is on the screen already.
        let is_new = !said.is_empty() && !settings.outputs.passes;
        let details = if is_new { format!(":\n{said}") } else { String::new() };
        let is_unread = matches!(self.child.is_unread(self.written_while_busy), Ok(true));
        if !self.is_ready || (is_unread && !self.has_served && !matches!(end, End::Abandoned(_))) {
            let step = if self.is_ready { "read a job" } else { "reported ready" };
            let why = format!("it {how} before it {step}{details}");
            if settings.is_working && !matches!(end, End::Retired) {
                tracing::warn!("a process of the command {how} before it {step}");
                *lock(&settings.start_failed_at) = Some(Instant::now());
            }
            settings.failed_starts.fetch_add(1, Ordering::Relaxed);
            self.startup.send_replace(Startup::Failed(why));
            return;
        }
        let count = self.jobs.len();
        if count > 1 || is_unread {
            tracing::warn!(jobs = count, "a process of the command {how}");
        }
        for job in self.jobs.into_values() {
            let ending = match (&end, status) {
                (End::Abandoned(_), _) => SharedJobEnd::Interrupted(count, how.clone()),
                _ if is_unread => continue,
                _ if count > 1 => SharedJobEnd::Interrupted(count, how.clone()),
                (End::LineTooLong, _) => SharedJobEnd::Crashed(LineTooLong::verdict()),
                (_, Some(status)) if !status.success() => {
                    SharedJobEnd::Crashed(exec::verdict(status, &said))
                }
                _ => SharedJobEnd::Crashed(Verdict::TryAgain(format!("the command {how}: {said}"))),
            };
            drop(job.events.send(Event::Ended(ending)));
        }
    }
}
