//! `--process-per-task`: gives each job a process to itself.
//!
//! Jobs wait in one line, and not for a particular process. The first job takes whichever process is free first, and starts
//! processes for the whole line.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::thread::available_parallelism;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, timeout};

use super::job::{START_PAUSE, STARTS_MAX};
use super::supervisor::Startup;
use super::{Member, Role, Seat, SharedProcesses};
use crate::commands::work::exec;
use crate::commands::work::reuse::lock;
use crate::options::Work;

/// How many processes may start at once on a host with fewer cores.
const STARTING_MIN: usize = 4;
const BACKOFF_MAX: Duration = Duration::from_secs(8);

pub(super) struct Dedicated {
    shared_kinds: BTreeSet<String>,
    idle_timeout: Duration,
    /// More starts at once would only slow each other down, until all exceed `--ready-timeout`.
    starting_max: usize,
    waiting: AtomicUsize,
    /// Counted apart from the shared processes, for which every failed start matters.
    pub(super) failed_starts: Arc<AtomicU32>,
    /// Held by the first waiting job. The lock is fair.
    starts: Mutex<Starts>,
}

struct Starts {
    pending: Vec<watch::Receiver<Startup>>,
    /// Zero unless the last start has failed.
    backoff: Duration,
    not_before: Instant,
    /// How often starts have failed since a dedicated process was last running. Concurrent starts count once.
    failed_rounds: u32,
}

impl Starts {
    fn back_off(&mut self) {
        if self.not_before <= Instant::now() {
            self.backoff = (self.backoff * 2).clamp(START_PAUSE, BACKOFF_MAX);
            self.not_before = Instant::now() + self.backoff;
        }
    }
}

struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Dedicated {
    pub(super) fn new(options: &Work, shared_kinds: BTreeSet<String>) -> Self {
        let starts = Starts {
            pending: Vec::new(),
            backoff: Duration::ZERO,
            not_before: Instant::now(),
            failed_rounds: 0,
        };
        Self {
            shared_kinds,
            idle_timeout: Duration::from_secs(options.idle_timeout),
            starting_max: available_parallelism()
                .map_or(STARTING_MIN, |cores| cores.get().max(STARTING_MIN)),
            waiting: AtomicUsize::new(0),
            failed_starts: Arc::default(),
            starts: Mutex::new(starts),
        }
    }

    pub(super) fn runs(&self, kind: &str) -> bool {
        !self.shared_kinds.contains(kind)
    }
}

impl Member {
    /// Whether this is a dedicated process that has started and not ended.
    fn serves_alone(&self) -> bool {
        self.role.is_dedicated() && self.is_ready() && !self.orders.is_closed()
    }
}

impl SharedProcesses {
    /// Waits for a dedicated process that is ready and has no job. `None`: the program no longer starts.
    pub(super) async fn dedicated_seat(&self, dedicated: &Dedicated) -> Option<Seat> {
        if dedicated.waiting.fetch_add(1, Ordering::Relaxed) > 0 {
            self.settings.changed.notify_one();
        }
        let waiting = Waiting(&dedicated.waiting);
        let mut starts = dedicated.starts.lock().await;
        loop {
            self.collect_starts(&mut starts);
            if self.broken.borrow().is_some() {
                return None;
            }
            let seat = self.idle_seat();
            let wanted = if seat.is_some() { 0 } else { waiting.0.load(Ordering::Relaxed) };
            self.start_dedicated(dedicated, &mut starts, wanted);
            if seat.is_some() {
                // Before the lock is released, or the next job would start a process for this job too.
                drop(waiting);
                return seat;
            }
            // After a timeout, a backoff may have ended.
            let _ = timeout(START_PAUSE, self.settings.changed.notified()).await;
        }
    }

    /// Prefers the warm processes and then the oldest, so that the rest reach their idle timeout.
    fn idle_seat(&self) -> Option<Seat> {
        let members = lock(&self.members);
        let idle =
            members.iter().filter(|it| it.seated.load(Ordering::Relaxed) == 0 && it.serves_alone());
        idle.min_by_key(|it| it.role != Role::WARM).map(Arc::clone).map(Seat::new)
    }

    fn collect_starts(&self, starts: &mut Starts) {
        let mut failure = None;
        for startup in std::mem::take(&mut starts.pending) {
            let state = startup.borrow().clone();
            match state {
                Startup::Pending => starts.pending.push(startup),
                Startup::Ready(_) => {
                    starts.backoff = Duration::ZERO;
                    starts.failed_rounds = 0;
                }
                Startup::Failed(why) => failure = Some(why),
            }
        }
        if let Some(why) = failure {
            self.fail_round(starts, why);
        }
    }

    /// Replaces missing warm processes, and starts more until `wanted` are starting.
    fn start_dedicated(&self, dedicated: &Dedicated, starts: &mut Starts, wanted: usize) {
        let most = if starts.backoff.is_zero() { dedicated.starting_max } else { 1 };
        while starts.pending.len() < most && starts.not_before <= Instant::now() {
            let role = if self.count_warm() < self.processes {
                Role::WARM
            } else if starts.pending.len() < wanted {
                Role::Dedicated { idle_timeout: Some(dedicated.idle_timeout) }
            } else {
                return;
            };
            match self.spawn(role) {
                Ok(member) => {
                    starts.pending.push(member.startup.clone());
                    let mut members = lock(&self.members);
                    members.retain(|it| !it.orders.is_closed());
                    members.push(member);
                }
                Err(error) => {
                    tracing::warn!(%error, "could not start another process of the command");
                    if exec::is_shortage(&error) {
                        starts.back_off();
                    } else {
                        self.fail_round(starts, format!("sh could not be started: {error}"));
                    }
                }
            }
        }
    }

    /// Failing starts don't end a worker that can still run its jobs. The cause may be a limit on memory or connections.
    fn fail_round(&self, starts: &mut Starts, why: String) {
        starts.back_off();
        if starts.pending.is_empty() && !self.has_dedicated_process() {
            starts.failed_rounds += 1;
            if starts.failed_rounds >= STARTS_MAX {
                self.broken.send_replace(Some(why));
            }
        }
    }

    pub(super) fn has_dedicated_process(&self) -> bool {
        lock(&self.members).iter().any(|it| it.serves_alone())
    }

    fn count_warm(&self) -> usize {
        lock(&self.members)
            .iter()
            .filter(|it| it.role == Role::WARM && !it.orders.is_closed())
            .count()
    }
}
