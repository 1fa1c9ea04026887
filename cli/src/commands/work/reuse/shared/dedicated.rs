//! `--process-per-task`: gives each job a process to itself.
//!
//! Jobs wait in one line, and not for a particular process. The first job takes whichever process is free first, and starts
//! processes for the whole line.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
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

/// How many processes may start at once for slow jobs on a host with fewer cores.
const STARTING_MIN: usize = 4;
pub(super) const BACKOFF_MAX: Duration = Duration::from_secs(8);
/// A job counts as slow after a tenth of a process's startup time, because a busy host delays both, but at most after this long.
const SLOW_AFTER_MAX: Duration = Duration::from_millis(500);
/// How often the first waiting job checks whether jobs have become slow, or a backoff or a report has ended.
const POLL_EVERY: Duration = Duration::from_millis(25);

/// What a process is needed for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Job,
    /// The failure of a job in another process.
    Report,
}

/// How many processes may start at once, given how long each ready process has had its job.
///
/// Loading an application costs as much CPU time as thousands of short jobs, so those jobs keep half of the cores. Even for
/// slow jobs, more starts than cores would only delay each other, until all exceed `--ready-timeout`.
fn starting_max(cores: usize, startup: Duration, busy_for: &[Duration]) -> usize {
    let slow_after = SLOW_AFTER_MAX.min(startup / 10);
    let slow = busy_for.iter().filter(|span| **span >= slow_after).count();
    if slow * 2 >= busy_for.len() { cores.max(STARTING_MIN) } else { (cores / 2).max(1) }
}

pub(super) struct Dedicated {
    shared_kinds: BTreeSet<String>,
    idle_timeout: Duration,
    cores: usize,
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
            cores: available_parallelism().map_or(1, NonZeroUsize::get),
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

    fn is_reporting(&self) -> bool {
        Instant::now() < *lock(&self.reports_until)
    }
}

impl SharedProcesses {
    /// Waits for a dedicated process that is ready and has no job. `None`: the program no longer starts.
    pub(super) async fn dedicated_seat(
        &self,
        dedicated: &Dedicated,
        purpose: Purpose,
    ) -> Option<Seat> {
        if dedicated.waiting.fetch_add(1, Ordering::Relaxed) > 0 {
            self.settings.changed.notify_one();
        }
        let waiting = Waiting(&dedicated.waiting);
        let mut starts = dedicated.starts.lock().await;
        loop {
            self.collect_starts(&mut starts);
            if self.is_exiting() {
                return None;
            }
            let seat = self.idle_seat(purpose);
            let wanted = if seat.is_some() { 0 } else { waiting.0.load(Ordering::Relaxed) };
            self.start_dedicated(dedicated, &mut starts, wanted);
            if seat.is_some() {
                // Before the lock is released, or the next job would start a process for this job too.
                drop(waiting);
                return seat;
            }
            // A timeout leads to the same checks.
            let _ = timeout(POLL_EVERY, self.settings.changed.notified()).await;
        }
    }

    /// Prefers the warm processes and then the oldest, so that the rest reach their idle timeout. Reports share a
    /// process, so that many failures keep only one process from its jobs.
    fn idle_seat(&self, purpose: Purpose) -> Option<Seat> {
        let members = lock(&self.members);
        let idle =
            members.iter().filter(|it| it.seated.load(Ordering::Relaxed) == 0 && it.serves_alone());
        let usable = idle.filter(|it| purpose == Purpose::Report || !it.is_reporting());
        usable
            .min_by_key(|it| (!it.is_reporting(), it.role != Role::WARM))
            .map(Arc::clone)
            .map(Seat::new)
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
        let startup = *lock(&self.settings.last_startup);
        let most = if starts.backoff.is_zero() {
            starting_max(dedicated.cores, startup, &self.busy_for())
        } else {
            1
        };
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
                    *lock(&self.settings.start_failed_at) = Some(Instant::now());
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
                self.settings.broken.send_replace(Some(why));
            }
        }
    }

    pub(super) fn has_dedicated_process(&self) -> bool {
        lock(&self.members).iter().any(|it| it.serves_alone())
    }

    fn busy_for(&self) -> Vec<Duration> {
        let now = Instant::now();
        let members = lock(&self.members);
        let ready = members.iter().filter(|it| it.serves_alone());
        ready.map(|it| now.saturating_duration_since(*lock(&it.last_seated_at))).collect()
    }

    fn count_warm(&self) -> usize {
        lock(&self.members)
            .iter()
            .filter(|it| it.role == Role::WARM && !it.orders.is_closed())
            .count()
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;
    use crate::commands::work::output::Outputs;

    #[test]
    fn starts_leave_half_of_the_cores_to_short_jobs() {
        let short = Duration::from_millis(2);
        let startup = Duration::from_secs(1);
        let hung = Duration::from_secs(900);
        for (cores, for_short, for_slow) in [(1, 1, 4), (2, 1, 4), (16, 8, 16)] {
            for busy_for in [&[short][..], &[short, short, hung]] {
                assert_eq!(starting_max(cores, startup, busy_for), for_short, "{busy_for:?}");
            }
            for busy_for in [&[][..], &[hung], &[short, startup / 10]] {
                assert_eq!(starting_max(cores, startup, busy_for), for_slow, "{busy_for:?}");
            }
            assert_eq!(starting_max(cores, hung, &[SLOW_AFTER_MAX]), for_slow);
        }
    }

    #[tokio::test]
    async fn a_job_that_misses_an_idle_process_does_not_wait_for_its_exit() {
        let script = r#"echo '{"ready":true}' > /dev/fd/$AWA_RESPONSE_FD; exec sleep 600"#;
        let words = ["work", "q", "--reuse", "--handshake", "--grace-s=600", "--exec", script];
        let matches = Work::augment_args(clap::Command::new("work")).try_get_matches_from(words);
        let options = Work::from_arg_matches(&matches.unwrap()).unwrap();
        let outputs = Outputs::new(&options);
        let (pool, _) = SharedProcesses::start(&options, outputs).await.unwrap();
        let member = pool.spawn(Role::Dedicated { idle_timeout: Some(Duration::ZERO) }).unwrap();
        assert_eq!(timeout(Duration::from_secs(60), member.ended()).await, Ok(Ok(())));
    }
}
