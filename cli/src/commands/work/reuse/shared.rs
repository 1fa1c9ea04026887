//! `awa work --reuse --handshake`: processes that report when they are ready, and run many jobs at once.
//!
//! docs/reference/handshake.md specifies the protocol. Each process has a `supervisor` task, and each
//! attempt follows its job through one or more processes in `job`. `stop` ends one job while sparing the others.
//! `dedicated` gives each job its own process.

mod dedicated;
mod job;
mod message;
mod rates;
mod running;
mod stop;
mod supervisor;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use awa::Attempt;
use tokio::sync::{Notify, Semaphore, mpsc, watch};
use tokio::time::Instant;

use super::child::Child;
use super::{ProcessTasks, lock};
use crate::commands::work::deadlines::Deadlines;
use crate::commands::work::exec::Program;
use crate::commands::work::output::Outputs;
use crate::options::Work;
use dedicated::Dedicated;
use job::{SPLIT, Suspect};
use message::Ready;
use stop::DrainPermit;
use supervisor::{Order, Settings, Startup};

/// How long a process for suspects stays without a job, so that a released suspect finds it running.
const LINGER: Duration = Duration::from_secs(10);

/// A job's id and installation.
type JobKey = (i64, Option<String>);

fn key_of(attempt: &Attempt) -> JobKey {
    (attempt.job().0, attempt.client().installation().map(str::to_owned))
}

/// The processes of a worker. Dropping the pool kills them.
pub(crate) struct SharedProcesses {
    program: Program,
    settings: Settings,
    /// How many processes the jobs are spread over.
    processes: usize,
    /// The most jobs that a process runs at once.
    concurrency: usize,
    max_jobs: Option<u64>,
    deadlines: Deadlines,
    kill_after: Option<Duration>,
    /// Set with `--process-per-task`.
    dedicated: Option<Dedicated>,
    /// Whether the program wants to hear of failures that it cannot see itself.
    hears_failures: bool,
    members: Mutex<Vec<Arc<Member>>>,
    /// One permit for each further process that may drain.
    draining: Arc<Semaphore>,
    /// One permit for each further stuck job that may free its capacity.
    stuck: Semaphore,
    supervisors: ProcessTasks,
    next_id: AtomicU64,
    /// The suspects that have left this worker and may return.
    suspects: Mutex<BTreeMap<JobKey, Suspect>>,
    /// Each running job that a shutdown would fail holds a receiver.
    unrepeatable: watch::Sender<()>,
}

/// Which jobs a process runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Shared,
    /// Only suspects, and at most this many.
    Suspects(usize),
    /// One job at a time. Without a timeout, the process stays when it is idle.
    Dedicated {
        idle_timeout: Option<Duration>,
    },
}

impl Role {
    const WARM: Self = Self::Dedicated { idle_timeout: None };

    const fn is_dedicated(self) -> bool {
        matches!(self, Self::Dedicated { .. })
    }
}

/// A process that accepts jobs. It exits once this is dropped.
struct Member {
    orders: mpsc::UnboundedSender<Order>,
    startup: watch::Receiver<Startup>,
    role: Role,
    /// Notified when a dedicated process becomes free.
    changed: Arc<Notify>,
    seated: AtomicUsize,
    last_seated_at: Mutex<Instant>,
    /// A dedicated process takes no job before then, because its error tracker may be sending a failure.
    reports_until: Mutex<Instant>,
    /// The jobs that the process was sent, and with those that wait for it.
    sent: AtomicU64,
    reserved: AtomicU64,
    /// The permit that its stuck jobs share. While it exists, the process takes no jobs. `None`: it has never drained.
    draining: Mutex<Option<Weak<DrainPermit>>>,
}

/// Capacity for one job in a process.
struct Seat {
    member: Arc<Member>,
    is_used: bool,
}

impl Seat {
    fn new(member: Arc<Member>) -> Self {
        member.seated.fetch_add(1, Ordering::Relaxed);
        member.reserved.fetch_add(1, Ordering::Relaxed);
        *lock(&member.last_seated_at) = Instant::now();
        Self { member, is_used: false }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.member.seated.fetch_sub(1, Ordering::Relaxed);
        if !self.is_used {
            self.member.reserved.fetch_sub(1, Ordering::Relaxed);
        }
        if self.member.role.is_dedicated() {
            self.member.changed.notify_one();
        }
    }
}

impl Member {
    fn order(&self, order: Order) {
        // A supervisor that has ended closes its jobs' events.
        drop(self.orders.send(order));
    }

    /// Waits for the handshake. An error says why there was none.
    async fn ready(&self) -> Result<Arc<Ready>, String> {
        let mut startup = self.startup.clone();
        let startup = startup.wait_for(|startup| !matches!(startup, Startup::Pending)).await;
        match startup.as_deref() {
            Ok(Startup::Ready(ready)) => Ok(Arc::clone(ready)),
            Ok(Startup::Failed(why)) => Err(why.clone()),
            Ok(Startup::Pending) | Err(_) => Err("the command was stopped".to_owned()),
        }
    }

    /// Waits until the process has ended, or is exiting because it was idle. An error says why it read no job.
    async fn ended(&self) -> Result<(), String> {
        let mut startup = self.startup.clone();
        while startup.changed().await.is_ok() {}
        self.ready().await.map(drop)
    }

    fn drain_permit(&self) -> Option<Arc<DrainPermit>> {
        lock(&self.draining).as_ref()?.upgrade()
    }

    /// Such a process may have been replaced, so it is the last choice, and exits once it is idle.
    fn has_drained(&self) -> bool {
        lock(&self.draining).is_some()
    }

    fn is_ready(&self) -> bool {
        matches!(*self.startup.borrow(), Startup::Ready(_))
    }

    /// The most jobs that the process may run at once, if any process may run `most`.
    fn concurrency(&self, most: usize) -> usize {
        let most = match self.role {
            Role::Shared => most,
            Role::Suspects(share) => share.min(most),
            Role::Dedicated { .. } => 1,
        };
        match &*self.startup.borrow() {
            Startup::Ready(ready) => ready.concurrency.get().min(most),
            Startup::Pending | Startup::Failed(_) => most,
        }
    }
}

impl SharedProcesses {
    /// Starts the processes and waits until all are ready. Also returns the queues to serve.
    ///
    /// # Errors
    /// A process did not become ready, or there is no queue.
    pub(crate) async fn start(
        options: &Work,
        outputs: Outputs,
    ) -> Result<(Self, Vec<String>), String> {
        let grace = Duration::from_secs(options.grace_s);
        let mut pool = Self {
            program: Program::new(options),
            settings: Settings {
                outputs,
                ready_within: options.ready_timeout,
                grace,
                is_working: false,
                failed_starts: Arc::default(),
                start_failed_at: Arc::default(),
                broken: watch::channel(None).0,
                last_startup: Arc::default(),
                changed: Arc::default(),
            },
            processes: options.processes as usize,
            concurrency: 1,
            max_jobs: options.max_jobs_per_process,
            deadlines: Deadlines::new(options),
            kill_after: options.kill_after,
            dedicated: None,
            hears_failures: false,
            members: Mutex::default(),
            draining: Arc::new(Semaphore::new(stop::DRAINING_MAX)),
            stuck: Semaphore::new(0),
            supervisors: ProcessTasks::default(),
            next_id: AtomicU64::new(1),
            suspects: Mutex::default(),
            unrepeatable: watch::channel(()).0,
        };
        let role = if options.process_per_task { Role::WARM } else { Role::Shared };
        let members = (0..pool.processes).map(|_| pool.spawn(role)).collect::<io::Result<Vec<_>>>();
        let members = members.map_err(|error| format!("sh could not be started: {error}"))?;
        let (mut queues, mut offered) = (options.queues.clone(), usize::MAX);
        for member in &members {
            let ready = member.ready().await?;
            if options.process_per_task {
                pool.dedicated = Some(Dedicated::new(options, ready.shared_kinds.clone()));
            } else {
                offered = offered.min(ready.concurrency.get());
            }
            pool.deadlines.of_tasks.clone_from(&ready.deadlines);
            pool.hears_failures = ready.failures;
            if queues.is_empty() {
                queues.clone_from(&ready.queues);
            }
        }
        if queues.is_empty() {
            return Err("it names no queues, and neither does the command line".to_owned());
        }
        pool.deadlines.warn_of_capped_tasks();
        let total = queues.len() * options.concurrency as usize;
        pool.stuck.add_permits(total * stop::STUCK_PER_CAPACITY);
        pool.concurrency = offered.min(total.div_ceil(pool.processes));
        (pool.members, pool.settings.is_working) = (Mutex::new(members), true);
        Ok((pool, queues))
    }

    /// Waits until the worker must shut down, because the program has changed or no longer starts. Returns why.
    pub(crate) async fn broken(&self) -> String {
        let mut broken = self.settings.broken.subscribe();
        let why = broken.wait_for(Option::is_some).await;
        let why = why.ok().and_then(|why| why.clone()).unwrap_or_default();
        if !self.unrepeatable.is_closed() {
            tracing::warn!(
                why,
                "starting no more jobs, and exiting once the jobs with only one attempt have finished"
            );
            self.unrepeatable.closed().await;
        }
        why
    }

    fn is_exiting(&self) -> bool {
        self.settings.broken.borrow().is_some()
    }

    /// Whether the processes that jobs need can be expected to start.
    pub(crate) fn can_start(&self) -> bool {
        // While jobs wait for a process, the next start fails or succeeds within this time.
        let next_within = self.settings.ready_within.saturating_add(2 * dedicated::BACKOFF_MAX);
        let failed_at = *lock(&self.settings.start_failed_at);
        !self.is_exiting() && failed_at.is_none_or(|at| at.elapsed() > next_within)
    }

    /// Tells all processes to exit, and waits for them. Dropping the future kills those that remain.
    pub(crate) async fn close(&self) {
        lock(&self.members).clear();
        self.supervisors.join().await;
    }

    /// Reserves capacity in the least busy process, which may still be starting. A suspect gets a process
    /// that runs at most `share` jobs, all of them suspects. `None`: it must wait, because its share has
    /// [`SPLIT`] processes and all are full.
    fn seat(&self, share: Option<usize>) -> io::Result<Option<Seat>> {
        let role = share.map_or(Role::Shared, Role::Suspects);
        let mut members = lock(&self.members);
        let seated = |member: &Member| member.seated.load(Ordering::Relaxed);
        members.retain(|it| !it.orders.is_closed() && (seated(it) > 0 || !it.has_drained()));
        let is_open = |member: &Member| {
            self.max_jobs.is_none_or(|max| member.reserved.load(Ordering::Relaxed) < max)
                && member.drain_permit().is_none()
        };
        let is_ordinary = |member: &&Arc<Member>| member.role == Role::Shared && is_open(member);
        if share.is_none() && members.iter().filter(is_ordinary).count() < self.processes {
            members.push(self.spawn(role)?);
        }
        let suits = |member: &&Arc<Member>| {
            let is_of_its_class = match (member.role, role) {
                (Role::Suspects(its), Role::Suspects(share)) => its <= share,
                (its, role) => its == role,
            };
            is_of_its_class
                && is_open(member)
                && seated(member) < member.concurrency(self.concurrency)
        };
        let best = members
            .iter()
            .filter(suits)
            .min_by_key(|it| (!it.is_ready(), it.has_drained(), seated(it)));
        let member = if let Some(member) = best {
            Arc::clone(member)
        } else if share.is_some()
            && members.iter().filter(|it| it.role == role && is_open(it)).count() >= SPLIT
        {
            return Ok(None);
        } else {
            let member = self.spawn(role)?;
            members.push(Arc::clone(&member));
            member
        };
        Ok(Some(Seat::new(member)))
    }

    /// Counts a job against its process's limit. After the last one, the process exits.
    fn occupy(&self, seat: &mut Seat) {
        seat.is_used = true;
        let sent = seat.member.sent.fetch_add(1, Ordering::Relaxed) + 1;
        if self.max_jobs == Some(sent) {
            lock(&self.members).retain(|member| !Arc::ptr_eq(member, &seat.member));
        }
    }

    fn spawn(&self, role: Role) -> io::Result<Arc<Member>> {
        let mut command = self.program.command();
        command.env("AWA_HANDSHAKE", "1");
        if self.settings.is_working {
            command.env("AWA_WORKER_STARTED", "1");
        }
        if role.is_dedicated() {
            command.env("AWA_PROCESS_PER_TASK", "1");
        }
        let idle_timeout = match role {
            Role::Shared => None,
            Role::Suspects(_) => Some(LINGER),
            Role::Dedicated { idle_timeout } => idle_timeout,
        };
        let child = Child::start(&self.program, command)?;
        let (orders, received) = mpsc::unbounded_channel();
        let (report, startup) = watch::channel(Startup::Pending);
        let mut settings = self.settings.clone();
        if role.is_dedicated()
            && let Some(dedicated) = &self.dedicated
        {
            settings.failed_starts = Arc::clone(&dedicated.failed_starts);
        }
        self.supervisors.spawn(supervisor::run(child, received, report, settings, idle_timeout));
        Ok(Arc::new(Member {
            orders,
            startup,
            role,
            changed: Arc::clone(&self.settings.changed),
            seated: AtomicUsize::new(0),
            last_seated_at: Mutex::new(Instant::now()),
            reports_until: Mutex::new(Instant::now()),
            sent: AtomicU64::new(0),
            reserved: AtomicU64::new(0),
            draining: Mutex::default(),
        }))
    }
}
