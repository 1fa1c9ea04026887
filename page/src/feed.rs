//! Readings that all open pages share, so that many viewers ask the database no more than one does.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use awa::engine::RingOutlook;
use awa::workflow::{WorkflowCursor, WorkflowState, WorkflowSummary};
use awa::{
    ActivityRange, ActivitySample, Client, DiagnoseOptions, Error, Finding, Installations,
    JobError, JobExcerpt, JobId, JobRow, JobState, Obstacle, PromiseKind, QueueStatus, Severity,
    StoredRetention, UnreadableJob, WorkerStatus, Workflow,
};
use awa_core::ask::{ListQueues, ReadManyCounts, ReadRemovals};
use awa_core::ops::RemoveQueue;
use awa_core::{Asked, Ring, RingView, SlotLoad, Span};
use tokio::sync::{Mutex, OnceCell};
use tokio::time::Instant;
use tracing::Instrument as _;

use crate::abandoned::Abandoned;
use crate::flow::{Flow, Flows};
use crate::limited::{self, Groups, Limited};

/// A reading, or why there is none.
pub(crate) type Reading<T> = Result<Arc<T>, Arc<Error>>;

/// A reading is kept this many times as long as it took, so that it keeps one of the server's cores busy for 2 % of the time.
const REST_FACTOR: u32 = 50;
/// It is kept no more than this many times as long as a quick one.
const KEEP_FACTOR_MAX: u32 = 20;
/// Running jobs that are read at most: those with the smallest ids.
pub(crate) const RUNNING_MAX: u16 = 5_000;
/// Longest time for which a failure to read is shown before it is tried again.
const KEEP_ERROR_FOR: Duration = Duration::from_secs(5);

/// A reading that is under way, or one that is shown until this time.
type Cell<T> = Arc<OnceCell<(Instant, Reading<T>)>>;

/// Readings that are used again until they are too old. Nothing is read while nobody asks, and once if many ask for the same.
struct Shared<K, T> {
    /// Time for which a quick reading is kept.
    keep_for: Duration,
    /// Time that the last reading took.
    took: Arc<Mutex<Duration>>,
    last: Mutex<HashMap<K, Cell<T>>>,
}

impl<K: Eq + Hash, T: Send + Sync + 'static> Shared<K, T> {
    fn new(keep_for: Duration) -> Self {
        Self { keep_for, took: Arc::default(), last: Mutex::default() }
    }

    /// Whether a reading is under way, or young enough to be shown.
    fn is_good(cell: &Cell<T>) -> bool {
        cell.get().is_none_or(|(until, _)| Instant::now() < *until)
    }

    /// The last reading of `key`, or a new one by `read`. Those who come meanwhile wait for the same one, which goes on if all of them leave:
    /// the server would go on, too, and a page that is loaded again would start another.
    async fn get(
        &self,
        key: K,
        read: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Reading<T> {
        let cell = {
            let mut last = self.last.lock().await;
            last.retain(|_, cell| Self::is_good(cell));
            Arc::clone(last.entry(key).or_default())
        };
        if let Some((_, reading)) = cell.get() {
            return reading.clone();
        }
        let (keep_for, last_took) = (self.keep_for, Arc::clone(&self.took));
        let share = async move {
            let read = async {
                let begun = Instant::now();
                let reading = read.await.map(Arc::new).map_err(Arc::new);
                // The quicker of two: a single slow one may have waited for a connection or a lock. An outage says nothing about the cost.
                let took = if reading.is_ok() { begun.elapsed() } else { Duration::ZERO };
                let cost = took.min(std::mem::replace(&mut *last_took.lock().await, took));
                let until = match reading {
                    Ok(_) => {
                        begun + (cost * REST_FACTOR).clamp(keep_for, keep_for * KEEP_FACTOR_MAX)
                    }
                    Err(_) => Instant::now() + keep_for.min(KEEP_ERROR_FOR),
                };
                (until, reading)
            };
            cell.get_or_init(|| read).await.1.clone()
        };
        match tokio::spawn(share.in_current_span()).await {
            Ok(reading) => reading,
            Err(ended) => std::panic::resume_unwind(ended.into_panic()),
        }
    }

    /// Has the next request read again, as if nothing had been read yet.
    async fn forget(&self) {
        self.last.lock().await.retain(|_, cell| !cell.initialized());
        *self.took.lock().await = Duration::ZERO;
    }

    /// Whether the last reading of `key` is too old, and no other one is under way.
    async fn is_due(&self, key: &K) -> bool {
        !self.last.lock().await.get(key).is_some_and(Self::is_good)
    }
}

/// All queues, and the time of the database when they were read.
pub(crate) struct Queues {
    pub(crate) now: awa::Instant,
    /// The same time by the clock of this process.
    read_at: Instant,
    pub(crate) all: Vec<QueueStatus>,
    /// Jobs that enter and leave each queue, once that is known.
    pub(crate) flows: BTreeMap<String, Flow>,
    pub(crate) limited: BTreeMap<String, Limited>,
}

impl Queues {
    /// The time of the database by now, for jobs that were read later than the queues.
    pub(crate) fn clock(&self) -> awa::Instant {
        self.now.after(self.read_at.elapsed().into())
    }
}

/// The declared queues, and the kinds that workers handle. Only removed queues are counted, because a late job makes them reappear.
#[derive(Default)]
pub(crate) struct Names {
    pub(crate) queues: Vec<String>,
    pub(crate) kinds: Vec<String>,
}

impl Names {
    async fn read(client: Client) -> Result<Self, Error> {
        let refused = |refusal| Error::refused("could not list the queues", refusal);
        let read = client.run((ListQueues { silent_after: Span::ZERO }, ReadRemovals)).await?;
        let (listed, removed) = read.map_err(refused)?;
        let mut removed = BTreeMap::from_iter(removed);
        if !removed.is_empty() {
            let queues = removed.keys().cloned().collect();
            let counts = client.run(ReadManyCounts { queues }).await?.map_err(refused)?;
            let counts = BTreeMap::from_iter(counts);
            removed.retain(|queue, mark| {
                counts.get(queue).is_none_or(|it| RemoveQueue::holds(*mark, it))
            });
        }
        let queues = listed.iter().map(|of| &of.queue).filter(|queue| !removed.contains_key(queue));
        let queues = queues.map(|queue| queue.as_str().to_owned()).collect();
        let kinds = client.workers().await?.into_iter().flat_map(|worker| worker.kinds);
        // `*` stands for a fallback handler.
        Ok(Self { queues, kinds: kinds.filter(|kind| kind != "*").collect() })
    }
}

/// The ring of jobs, with the load of each slot.
pub(crate) struct Slots {
    pub(crate) view: RingView,
    pub(crate) loads: Vec<SlotLoad>,
    pub(crate) outlook: RingOutlook,
}

/// Findings of the doctor, the most urgent first, and the time of the database when it looked.
pub(crate) struct Findings {
    pub(crate) now: awa::Instant,
    /// The same time by the clock of this process.
    pub(crate) read_at: Instant,
    pub(crate) all: Vec<Finding>,
}

impl Findings {
    /// How many need a hand.
    pub(crate) fn urgent(&self) -> usize {
        self.all.iter().filter(|finding| finding.severity > Severity::Note).count()
    }
}

/// All worker processes, and the time of the database when they were read.
pub(crate) struct Workers {
    pub(crate) now: awa::Instant,
    pub(crate) all: Vec<WorkerStatus>,
    pub(crate) running: Jobs,
}

/// A job, if it is stored, and the time of the database when it was read.
pub(crate) struct OneJob {
    pub(crate) now: awa::Instant,
    pub(crate) job: Option<JobRow>,
    pub(crate) workflow: Workflow,
    /// The rest of the view is still useful if this check fails.
    pub(crate) obstacles: Result<Vec<Obstacle>, Error>,
    pub(crate) has_key: bool,
    pub(crate) reruns: Vec<JobId>,
    /// Whether it is pruned, but kept for a repair.
    pub(crate) is_kept: bool,
    /// Its pending requests, oldest first.
    pub(crate) requests: Vec<Asked>,
    /// Whether an unfinished child has a pending cancellation.
    pub(crate) has_doomed_child: bool,
    /// The worker that runs it, if that is still listed.
    pub(crate) worker: Option<WorkerStatus>,
}

/// A page of a list, with the beginning of each job's args.
pub(crate) type Found = Vec<Result<awa::FoundJob, UnreadableJob>>;

/// The order of a list, and the last job of its previous page.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Order {
    Newest(Option<JobId>),
    Due(Option<(awa::Instant, JobId)>),
}

/// The time of the database, and all schedules.
pub(crate) type Schedules = (awa::Instant, Vec<awa::ScheduleStatus>);

/// A page of batches and workflows, and the time of the database when it was read.
pub(crate) struct Workflows {
    pub(crate) now: awa::Instant,
    pub(crate) page: Vec<WorkflowSummary>,
    /// Excerpts of the jobs that the entries name. The list is still useful without them.
    pub(crate) excerpts: Result<BTreeMap<JobId, JobExcerpt>, Error>,
}

/// A page of a list.
pub(crate) type Jobs = Vec<Result<JobRow, UnreadableJob>>;

/// The errors of failed or retryable jobs.
pub(crate) struct Errors {
    pub(crate) all: Vec<JobError>,
    /// Whether they are a uniform sample of the jobs.
    pub(crate) is_sample: bool,
}

/// The readings of all pages.
pub(crate) struct Feed {
    schema: Shared<(), ()>,
    pulse: Shared<(), ()>,
    queues: Shared<(), Queues>,
    names: Arc<Shared<(), ()>>,
    last_names: Arc<Mutex<Arc<Names>>>,
    flows: Arc<Mutex<Flows>>,
    groups: Shared<(), Groups>,
    groups_of: Shared<String, limited::QueueGroups>,
    workflows: Shared<(Option<WorkflowState>, Option<WorkflowCursor>), Workflows>,
    slots: Shared<(), Slots>,
    retention: Shared<(), StoredRetention>,
    findings: Shared<(), Findings>,
    workers: Shared<(), Workers>,
    lists: Shared<(awa::Selection, u16), Jobs>,
    abandoned: Shared<Vec<JobId>, Abandoned>,
    jobs: Shared<JobId, OneJob>,
    activity: Shared<(Option<String>, ActivityRange), Vec<ActivitySample>>,
    errors: Shared<(Option<String>, JobState), Errors>,
    found: Shared<(awa::Selection, Order), Found>,
    schedules: Shared<(), Schedules>,
}

impl Default for Feed {
    fn default() -> Self {
        let (second, seconds) = (Duration::from_secs(1), Duration::from_secs(5));
        Self {
            schema: Shared::new(60 * second),
            pulse: Shared::new(second),
            queues: Shared::new(second),
            names: Arc::new(Shared::new(seconds)),
            last_names: Arc::default(),
            flows: Arc::default(),
            groups: Shared::new(seconds),
            groups_of: Shared::new(seconds),
            workflows: Shared::new(seconds),
            slots: Shared::new(seconds),
            retention: Shared::new(seconds),
            findings: Shared::new(10 * second),
            workers: Shared::new(second),
            lists: Shared::new(seconds),
            abandoned: Shared::new(seconds),
            jobs: Shared::new(second),
            activity: Shared::new(10 * second),
            errors: Shared::new(seconds),
            found: Shared::new(seconds),
            schedules: Shared::new(seconds),
        }
    }
}

impl Feed {
    /// Checks that the database responds.
    pub(crate) async fn pulse(&self, client: &Client) -> Reading<()> {
        let client = client.clone();
        self.pulse.get((), async move { client.database_time().await.map(drop) }).await
    }

    pub(crate) async fn queues(&self, client: &Client) -> Reading<Queues> {
        let (client, flows) = (client.clone(), Arc::clone(&self.flows));
        let read = async move {
            let (read_at, now) = (Instant::now(), client.database_time().await?);
            let all = client.queues().await?;
            let flows = flows.lock().await.add(&all, now);
            let limited = limited::read(&client, &all).await?;
            Ok(Queues { now, read_at, all, flows, limited })
        };
        self.queues.get((), read).await
    }

    /// The names that were last read. They are refreshed in the background, so that no view waits for its suggestions or fails with them.
    pub(crate) async fn names(&self, client: &Client) -> Arc<Names> {
        if self.names.is_due(&()).await {
            let client = client.clone();
            let last = Arc::clone(&self.last_names);
            let read = async move {
                let names = Names::read(client).await?;
                *last.lock().await = Arc::new(names);
                Ok(())
            };
            let shared = Arc::clone(&self.names);
            let refresh = async move {
                if let Err(error) = shared.get((), read).await {
                    tracing::debug!(%error, "could not read the names to suggest");
                }
            };
            tokio::spawn(refresh.in_current_span());
        }
        Arc::clone(&*self.last_names.lock().await)
    }

    pub(crate) async fn groups(&self, client: &Client, queues: &Queues) -> Reading<Groups> {
        let grouped = queues.limited.iter().filter(|(_, of)| of.limits.group_arg().is_some());
        let grouped = grouped.map(|(queue, _)| queue.clone()).collect();
        self.groups.get((), limited::read_groups(client.clone(), grouped)).await
    }

    /// A queue's paused and largest groups.
    pub(crate) async fn groups_of(
        &self,
        client: &Client,
        queue: &str,
    ) -> Reading<limited::QueueGroups> {
        let read = limited::read_groups_of(client.clone(), queue.to_owned());
        self.groups_of.get(queue.to_owned(), read).await
    }

    pub(crate) async fn workflows(
        &self,
        client: &Client,
        state: Option<WorkflowState>,
        after: Option<WorkflowCursor>,
        limit: i64,
    ) -> Reading<Workflows> {
        let client = client.clone();
        let read = async move {
            let page = client.list_workflows(state, after, limit).await?;
            let named = page.iter().flat_map(|entry| entry.job.iter().chain(&entry.blocker));
            let named = Vec::from_iter(named.map(|job| job.id));
            let excerpts = client.excerpts(&named).await;
            Ok(Workflows { now: client.database_time().await?, page, excerpts })
        };
        self.workflows.get((state, after), read).await
    }

    pub(crate) async fn retention(&self, client: &Client) -> Reading<StoredRetention> {
        let client = client.clone();
        self.retention.get((), async move { client.retention().await }).await
    }

    pub(crate) async fn slots(
        &self,
        client: &Client,
        failed_retention: Duration,
    ) -> Reading<Slots> {
        let client = client.clone();
        let read = async move {
            let (view, loads) = client.measure_ring(Ring::Queue, failed_retention).await?;
            Ok(Slots { view, loads, outlook: client.ring_outlook().await? })
        };
        self.slots.get((), read).await
    }

    pub(crate) async fn findings(
        &self,
        client: &Client,
        options: DiagnoseOptions,
    ) -> Reading<Findings> {
        let client = client.clone();
        let read = async move {
            let now = client.database_time().await?;
            let read_at = Instant::now();
            Ok(Findings { now, read_at, all: client.diagnose_with(options).await? })
        };
        self.findings.get((), read).await
    }

    /// Findings from before an outage say little, and a check that waited for its end was not costly.
    pub(crate) async fn forget_findings(&self) {
        self.findings.forget().await;
    }

    pub(crate) async fn is_diagnosis_due(&self) -> bool {
        self.findings.is_due(&()).await
    }

    pub(crate) async fn workers(&self, client: &Client) -> Reading<Workers> {
        let client = client.clone();
        let read = async move {
            let now = client.database_time().await?;
            let running = awa::Selection::all().state(JobState::Running);
            let running = oldest(client.clone(), running, RUNNING_MAX).await?;
            Ok(Workers { now, all: client.workers().await?, running })
        };
        self.workers.get((), read).await
    }

    pub(crate) async fn oldest(
        &self,
        client: &Client,
        jobs: awa::Selection,
        limit: u16,
    ) -> Reading<Jobs> {
        self.lists.get((jobs.clone(), limit), oldest(client.clone(), jobs, limit)).await
    }

    /// The abandoned children among the jobs that could still run. A view is still useful without these marks, so an error is
    /// only logged.
    pub(crate) async fn abandoned(&self, client: &Client, rows: Vec<&JobRow>) -> Arc<Abandoned> {
        let client = client.clone();
        let jobs: Vec<_> =
            rows.iter().filter(|row| row.state != JobState::Completed).map(|row| row.job).collect();
        if jobs.is_empty() {
            return Arc::default();
        }
        let read = self.abandoned.get(jobs.clone(), async move { client.abandoned(&jobs).await });
        read.await
            .inspect_err(|error| tracing::debug!(%error, "could not check for abandoned children"))
            .unwrap_or_default()
    }

    pub(crate) async fn activity(
        &self,
        client: &Client,
        queue: Option<&str>,
        range: ActivityRange,
    ) -> Reading<Vec<ActivitySample>> {
        let (client, queue) = (client.clone(), queue.map(str::to_owned));
        let key = (queue.clone(), range);
        self.activity.get(key, async move { client.activity(queue.as_deref(), range).await }).await
    }

    /// The errors of a `fraction` of the retryable jobs, or else of the failed jobs.
    pub(crate) async fn errors(
        &self,
        client: &Client,
        queue: Option<&str>,
        state: JobState,
        fraction: f64,
    ) -> Reading<Errors> {
        let (client, queue) = (client.clone(), queue.map(str::to_owned));
        let key = (queue.clone(), state);
        let read = async move {
            let all = if state == JobState::Retryable {
                client.sample_retryable_errors(queue.as_deref(), fraction).await?
            } else {
                client.sample_failed_errors(queue.as_deref(), fraction).await?
            };
            Ok(Errors { all, is_sample: fraction < 1.0 })
        };
        self.errors.get(key, read).await
    }

    /// Forgets the readings that a change of jobs makes wrong, so that its author sees what came of it.
    pub(crate) async fn forget_jobs(&self) {
        self.queues.last.lock().await.clear();
        self.groups.last.lock().await.clear();
        self.groups_of.last.lock().await.clear();
        self.workflows.last.lock().await.clear();
        self.workers.last.lock().await.clear();
        self.lists.last.lock().await.clear();
        self.errors.last.lock().await.clear();
        self.abandoned.last.lock().await.clear();
        self.jobs.last.lock().await.clear();
        self.found.last.lock().await.clear();
        self.schedules.last.lock().await.clear();
    }

    /// Checks the schema of a listed installation. Once that succeeds, it needs no query.
    pub(crate) async fn schema(&self, all: &Installations, name: &str) -> Reading<()> {
        let (all, name) = (all.clone(), name.to_owned());
        self.schema.get((), async move { all.client(&name).await.map(drop) }).await
    }

    pub(crate) async fn found(
        &self,
        client: &Client,
        jobs: awa::Selection,
        order: Order,
    ) -> Reading<Found> {
        let (client, key) = (client.clone(), (jobs.clone(), order));
        let read = async move {
            let page = client.jobs(jobs).list(crate::searches::FOUND_MAX);
            match order {
                Order::Newest(after) => page.after(after).await,
                Order::Due(after) => page.by_due_time(after).await,
            }
        };
        self.found.get(key, read).await
    }

    pub(crate) async fn schedules(&self, client: &Client) -> Reading<Schedules> {
        let client = client.clone();
        let read =
            async move { Ok((client.database_time().await?, client.schedule_outlines().await?)) };
        self.schedules.get((), read).await
    }

    pub(crate) async fn job(&self, client: &Client, job: JobId) -> Reading<OneJob> {
        let client = client.clone();
        let read = async move {
            let (row, now) = (client.load(job).await?, client.database_time().await?);
            let obstacles = match &row {
                Some(row) => client.obstacles(row).await,
                None => Ok(Vec::new()),
            };
            let has_key = match &row {
                Some(row) => client.has_unique_key(row).await?,
                None => false,
            };
            let is_completed = row.as_ref().is_some_and(|row| row.state == JobState::Completed);
            let reruns = if is_completed { client.reruns_of(job).await? } else { Vec::new() };
            let worker = match row.as_ref().and_then(|row| row.worker) {
                Some(id) => client.workers().await?.into_iter().find(|known| known.worker == id),
                None => None,
            };
            let workflow = client.workflow(job).await?;
            let is_kept = row.is_none()
                && workflow.own.as_ref().is_some_and(|own| own.kind == PromiseKind::Job)
                && client.jobs(awa::Selection::ids([job])).discard().plan().await?.changed() > 0;
            let children = workflow.children.iter().filter(|child| child.outcome.is_none());
            let jobs = Vec::from_iter(children.map(|child| child.id).chain([job]));
            let requests = client.pending_requests(&jobs).await?;
            let has_doomed_child =
                requests.iter().any(|it| it.job != job && it.asked != Asked::Retry);
            let requests = requests.iter().filter(|it| it.job == job).map(|it| it.asked).collect();
            Ok(OneJob {
                now,
                job: row,
                workflow,
                obstacles,
                has_key,
                reruns,
                is_kept,
                requests,
                has_doomed_child,
                worker,
            })
        };
        self.jobs.get(job, read).await
    }
}

async fn oldest(client: Client, jobs: awa::Selection, limit: u16) -> Result<Jobs, Error> {
    let found = client.jobs(jobs).list(limit).oldest_first().without_args().await?;
    Ok(found.into_iter().map(|job| job.map(|job| job.row)).collect())
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::task::JoinSet;

    use super::*;

    /// A hundred pages that are open for ten seconds cause ten readings, and none when they are closed.
    #[tokio::test(start_paused = true)]
    async fn many_viewers_read_as_often_as_one() {
        let shared = Arc::new(Shared::new(Duration::from_secs(1)));
        let reads = Arc::new(AtomicUsize::new(0));
        let mut viewers = JoinSet::new();
        for _ in 0..100 {
            let (shared, reads) = (Arc::clone(&shared), Arc::clone(&reads));
            viewers.spawn(async move {
                for _ in 0..10 {
                    let reads = Arc::clone(&reads);
                    let read = async move { Ok(reads.fetch_add(1, Ordering::Relaxed)) };
                    shared.get((), read).await.unwrap();
                    tokio::time::sleep(Duration::from_secs(1)).await;
                }
            });
        }
        viewers.join_all().await;
        tokio::time::sleep(Duration::from_secs(100)).await;
        assert_eq!(reads.load(Ordering::Relaxed), 10);
    }

    /// A reading of 200 ms is repeated each 10 s, and not each second.
    #[tokio::test(start_paused = true)]
    async fn slow_readings_are_repeated_less_often() {
        let (shared, mut read_at) = (Shared::new(Duration::from_secs(1)), Vec::new());
        for second in 0..30 {
            let read = async move {
                tokio::time::sleep(Duration::from_millis(200)).await;
                Ok(second)
            };
            read_at.push(*shared.get((), read).await.unwrap());
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        read_at.dedup();
        assert_eq!(read_at, [0, 1, 11, 21]);
    }

    /// A slow list holds up no other one, and goes on for those who ask again after its viewer has left.
    #[tokio::test(start_paused = true)]
    async fn a_slow_reading_holds_up_no_other() {
        let shared = Arc::new(Shared::new(Duration::from_secs(1)));
        let slow = || async {
            tokio::time::sleep(Duration::from_secs(600)).await;
            Ok("slow")
        };
        let left = tokio::time::timeout(Duration::from_secs(1), shared.get(1, slow())).await;
        assert!(left.is_err());
        let other = shared.get(2, async { Ok("quick") }).await.unwrap();
        assert_eq!(*other, "quick");
        assert!(!shared.is_due(&1).await);
        let joined = shared.get(1, async { Ok("begun anew") }).await.unwrap();
        assert_eq!(*joined, "slow");
    }
}
