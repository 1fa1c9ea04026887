//! When and why an attempt has to stop.

use std::fmt;
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

/// Why an attempt's work should stop. See [`Attempt::stopping`](crate::Attempt::stopping).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum StopReason {
    /// The attempt has reached its deadline.
    Deadline,
    /// A shutdown's grace period for handlers is over, or the worker was dropped.
    Shutdown,
    /// The job was cancelled.
    Cancelled,
    /// The worker has lost its heartbeat lease or its claim, so another worker may run the job.
    LeaseLost,
    /// The handler has returned or panicked, and left this work running.
    Ended,
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Deadline => "the attempt has reached its deadline",
            Self::Shutdown => "the worker is shutting down",
            Self::Cancelled => "the job was cancelled",
            Self::LeaseLost => "the worker has lost its lease on the job",
            Self::Ended => "the attempt has ended",
        })
    }
}

/// A worker's order to stop its running handlers, once it holds a reason.
pub(crate) type StopSignal = watch::Receiver<Option<StopReason>>;

/// The stop state that all clones of an attempt share.
#[derive(Debug, Default)]
pub(super) struct Stopping {
    pub(super) reason: OnceLock<StopReason>,
    pub(super) is_aborting: AtomicBool,
    pub(super) needs_no_capacity: AtomicBool,
    /// Notified when any of those is set.
    pub(super) recorded: Notify,
    /// Whether the handler has asked about a shutdown, and learned of one.
    pub(super) has_noticed_shutdown: AtomicBool,
    /// Whether the handler has asked about a stop or a cancellation, and learned of one.
    pub(super) has_seen_stop: AtomicBool,
    /// Whether the worker has given the attempt's capacity to another job.
    pub(super) has_freed_capacity: AtomicBool,
    pub(super) signal: Option<StopSignal>,
}

/// An attempt's deadline. It only grows, and is final once it has passed.
#[derive(Debug, Default)]
pub(crate) struct Deadline {
    timer: Mutex<Timer>,
    pub(crate) renewal: Option<Renewal>,
}

#[derive(Debug, Default)]
struct Timer {
    at: Option<Instant>,
    /// The current pause, up to its latest end.
    pause: Option<Range<Instant>>,
    /// The length of the earlier pauses, which `at` includes.
    paused_for: Duration,
}

impl Timer {
    fn current_pause(&self, now: impl FnOnce() -> Instant) -> Duration {
        let length = |it: &Range<Instant>| now().min(it.end).saturating_duration_since(it.start);
        self.pause.as_ref().map_or(Duration::ZERO, length)
    }

    fn has_passed(&self, now: Instant) -> bool {
        self.at.is_some_and(|at| at + self.current_pause(|| now) <= now)
    }
}

/// The worker's limit for this job, which each step of a workflow renews.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Renewal {
    pub(crate) span: Duration,
    /// When the attempt began. The job's own deadline counts from there, and is never renewed.
    pub(crate) began: Instant,
}

impl Deadline {
    pub(crate) fn new(at: Option<Instant>, renewal: Option<Renewal>) -> Self {
        Self { timer: Mutex::new(Timer { at, ..Timer::default() }), renewal }
    }

    fn lock(&self) -> MutexGuard<'_, Timer> {
        self.timer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self) -> Option<Instant> {
        let timer = self.lock();
        Some(timer.at? + timer.current_pause(Instant::now))
    }

    pub(crate) fn has_passed(&self) -> bool {
        self.lock().has_passed(Instant::now())
    }

    /// Resolves once the deadline has passed, however often it is extended meanwhile.
    pub(crate) async fn passed(&self) {
        while let Some(at) = self.get() {
            sleep_until(at).await;
            if self.has_passed() {
                return;
            }
        }
        std::future::pending().await
    }

    pub(super) fn pause(&self, until: Instant) {
        let mut timer = self.lock();
        let now = Instant::now();
        if !timer.has_passed(now) {
            timer.pause.get_or_insert(now..until);
        }
    }

    pub(super) fn resume(&self) {
        let mut timer = self.lock();
        let length = timer.current_pause(Instant::now);
        timer.pause = None;
        timer.at = timer.at.map(|at| at + length);
        timer.paused_for += length;
    }

    pub(crate) fn paused_for(&self) -> Duration {
        self.lock().paused_for
    }

    pub(super) fn extend(&self, until: Instant) {
        if let Some(at) = self.lock().at.as_mut().filter(|at| Instant::now() < **at) {
            *at = until.max(*at);
        }
    }
}
