//! The settings of a scene's workers, and the kinds of job that they meet.

use std::future::Ready;
use std::sync::Arc;
use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobArgs, Maintenance, State, Worker};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::OBSERVER_PANIC;
use super::desk::Desk;
use super::verdict::{COMPLAINT, panic_quietly};
use super::window::SECOND;
use crate::fleet::random::Random;

/// The queue that workers serve.
pub(super) const QUEUE: &str = "served";
/// A second served queue, and its concurrency.
pub(super) const SIDE_QUEUE: (&str, u32) = ("other", 2);
/// The name of the schedule that workers may declare, and the number of its jobs.
pub(super) const SCHEDULE: (&str, u64) = ("minutely", 0);
pub(super) const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(20);
pub(super) const DEFAULT_DEADLINE: Duration = Duration::from_secs(15 * 60);
const TYPED_DEADLINE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Plain,
    /// It may have a deadline of its own.
    Slow,
    Typed,
    /// A former name of [`Kind::Typed`].
    Alias,
    Unknown,
    /// Its args do not fit the handler.
    Misfit,
    /// Its handler panics before it returns a future.
    Explosive,
}

impl Kind {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Plain | Self::Misfit => "plain",
            Self::Slow => "slow",
            Self::Typed => Args::KIND,
            Self::Alias => Args::ALIASES[0],
            Self::Unknown => "unknown",
            Self::Explosive => "explosive",
        }
    }

    pub(super) fn job(self, number: u64) -> Job {
        let size = if self == Self::Misfit { json!("large") } else { json!(1) };
        Job::new(self.name(), &json!({ "number": number, "size": size })).queue(QUEUE)
    }
}

/// How a worker's handler was registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    ByKind,
    Typed,
    Fallback,
}

#[derive(Serialize, Deserialize)]
struct Args {
    size: u64,
}

impl JobArgs for Args {
    const KIND: &'static str = "typed";
    const ALIASES: &'static [&'static str] = &["alias"];

    fn deadline() -> Option<Duration> {
        Some(TYPED_DEADLINE)
    }

    fn backoff(failed: u32) -> Option<Duration> {
        Some(typed_backoff(failed))
    }
}

pub(super) fn typed_backoff(failed: u32) -> Duration {
    Duration::from_millis(2_700) * failed
}

/// The options of [`SCHEDULE`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Cron {
    pub(super) catch_up: u32,
    pub(super) skips_overlap: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Settings {
    pub(super) concurrency: u32,
    pub(super) prefetches: bool,
    pub(super) claim_batch_size: u32,
    pub(super) deadline: Option<Duration>,
    /// The deadline of [`Kind::Slow`].
    pub(super) slow_deadline: Option<Duration>,
    pub(super) unsupported_limit: Duration,
    pub(super) heartbeat_timeout: Duration,
    /// If not, a separate process runs maintenance.
    pub(super) maintains: bool,
    pub(super) maintenance: Maintenance,
    pub(super) has_typed_handler: bool,
    pub(super) has_fallback: bool,
    pub(super) layers: u64,
    pub(super) cron: Option<Cron>,
}

impl Settings {
    pub(super) fn draw(random: &Random) -> Self {
        let seconds = |choices: &[u32]| SECOND * random.pick(choices);
        let deadline = random.percent(85).then(|| seconds(&[15, 15, 40]));
        Self {
            concurrency: 32,
            prefetches: random.percent(70),
            claim_batch_size: random.pick(&[2, 512]),
            deadline,
            slow_deadline: random.pick(&[deadline, deadline, Some(SECOND * 50), None]),
            unsupported_limit: seconds(&[0, 10, 10, 70, 190]),
            heartbeat_timeout: HEARTBEAT_TIMEOUT + seconds(&[0, 0, 0, 30]),
            maintains: random.percent(65),
            maintenance: Maintenance::default(),
            has_typed_handler: random.percent(65),
            has_fallback: random.percent(40),
            layers: random.within(0..=2),
            cron: None,
        }
    }

    /// Settings under which a handler can be held for any time.
    pub(super) fn patient(random: &Random) -> Self {
        Self { deadline: None, slow_deadline: None, ..Self::draw(random) }
    }

    /// The handler that must get a job of this kind, if any.
    pub(super) const fn route(&self, kind: Kind) -> Option<Route> {
        match kind {
            Kind::Plain | Kind::Slow => Some(Route::ByKind),
            Kind::Typed | Kind::Alias if self.has_typed_handler => Some(Route::Typed),
            Kind::Typed | Kind::Alias | Kind::Unknown if self.has_fallback => Some(Route::Fallback),
            Kind::Typed | Kind::Alias | Kind::Unknown | Kind::Misfit | Kind::Explosive => None,
        }
    }

    /// A job's own deadline replaces that of its type, but the worker's settings cap it.
    pub(super) fn deadline_of(&self, kind: Kind, own: Option<Duration>) -> Option<Duration> {
        let cap = match self.route(kind) {
            Some(Route::Typed) => return own.or(Some(TYPED_DEADLINE)),
            _ if kind == Kind::Slow => self.slow_deadline,
            _ => self.deadline,
        };
        cap.into_iter().chain(own).min()
    }

    pub(super) fn worker(&self, client: Client, desk: &Arc<Desk>, process: u32) -> Worker {
        let (side, its_concurrency) = SIDE_QUEUE;
        let worker =
            Worker::new(client).queue(QUEUE, self.concurrency).queue(side, its_concurrency);
        let mut worker = self.with_options(worker);
        if self.slow_deadline != self.deadline {
            worker = worker.kind_deadline(Kind::Slow.name(), self.slow_deadline);
        }
        if let Some(Cron { catch_up, skips_overlap }) = self.cron {
            let (name, number) = SCHEDULE;
            worker = worker.cron(name, "* * * * *", "UTC", Kind::Plain.job(number));
            worker = worker.catch_up(name, catch_up.into());
            worker = if skips_overlap { worker.skip_overlap(name) } else { worker };
        }
        for layer in 0..self.layers {
            let desk = Arc::clone(desk);
            worker = worker.layer(move |attempt, next| {
                desk.enter_layer(&attempt, layer);
                next.run(attempt)
            });
        }
        let observing = Arc::clone(desk);
        self.with_handlers(worker, desk, process)
            .observe(|_| panic_quietly(OBSERVER_PANIC))
            .observe(move |outcome| observing.observe(outcome))
    }

    /// Sets only the options that differ from their documented defaults, which checks those too.
    fn with_options(&self, mut worker: Worker) -> Worker {
        if !self.prefetches {
            worker = worker.claim_ahead(false);
        }
        if self.claim_batch_size != 512 {
            worker = worker.claim_batch_size(self.claim_batch_size.into());
        }
        if self.deadline != Some(DEFAULT_DEADLINE) {
            worker = worker.deadline(self.deadline);
        }
        if self.heartbeat_timeout != HEARTBEAT_TIMEOUT {
            worker = worker.heartbeat_timeout(self.heartbeat_timeout);
        }
        if !self.maintains || self.maintenance != Maintenance::default() {
            worker = worker.maintenance(self.maintains.then_some(self.maintenance));
        }
        worker.unsupported_limit(self.unsupported_limit)
    }

    fn with_handlers(&self, mut worker: Worker, desk: &Arc<Desk>, process: u32) -> Worker {
        for kind in [Kind::Plain, Kind::Slow] {
            let desk = Arc::clone(desk);
            let serve = move |attempt, _: Args| desk.serve(&attempt, process, Route::ByKind);
            worker = worker.handler_of(kind.name(), serve);
        }
        if self.has_typed_handler {
            // A failure must keep its meaning inside another error type.
            let serve = move |State(desk): State<Arc<Desk>>, attempt: Attempt, _: Args| async move {
                desk.serve(&attempt, process, Route::Typed).await.map_err(Failure::into_error)
            };
            worker = worker.state(Arc::clone(desk)).handler(serve);
        }
        if self.has_fallback {
            let desk = Arc::clone(desk);
            worker = worker.fallback(move |attempt| desk.serve(&attempt, process, Route::Fallback));
        }
        let explode = |_, _: Args| -> Ready<Result<(), Failure>> { panic_quietly(COMPLAINT) };
        worker.handler_of(Kind::Explosive.name(), explode)
    }
}
