//! Fires a schedule, which may skip overlapping runs, and whose job may have a unique key or a failure hook.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::ScheduledJob;
use super::fire::{job_for, placed, with_member};
use super::fired::Fired;
use super::status::ScheduleStatus;
use crate::enqueue::append::Enqueued;
use crate::enqueue::declare::lane_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::job::NewJob;
use crate::keys::enqueue::{EnqueueKeyed, EnqueueOutcome};
use crate::keys::spare::SPARE_TIMEOUT_MIN_MS;
use crate::keys::types::{JobKey, KeyedNewJob, Until};
use crate::limits::CATCH_UP_BYTES_MAX;
use crate::operation::books::{balance, len};
use crate::operation::part::within_another;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::promise::{TrackedJob, Tracking};
use crate::step::ask::{EnqueueReady, FindLanes, LocateJob, StoreScheduleStatus, TrackJobs};
use crate::time::Instant;

/// How long a worker waits for a key that an open transaction has taken. Its other schedules wait meanwhile.
/// This is too short for a spare job, so the schedule stays due.
const KEY_WAIT_MS: u32 = SPARE_TIMEOUT_MIN_MS - 1;
/// How long a run on request waits. Like any producer, it may store a spare.
const MANUAL_KEY_WAIT_MS: u32 = 1_000;

type Outcome = Result<Fired, UserError>;

/// A schedule's stored options, decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FiringOptions {
    /// Whether an occurrence is skipped while the previous job is live.
    pub skip_overlap: bool,
    /// The job's unique key.
    pub key: Option<(JobKey, Until)>,
    /// The name and JSON value of the payload member that the key's mode needs.
    pub key_mark: Option<(&'static str, String)>,
    /// The failure hook, and whether a cancellation runs it too.
    pub hook: Option<(ScheduledJob, bool)>,
}

/// Like [`FireSchedule`](crate::ops::FireSchedule), with options. With a key or `skip_overlap`, only the latest occurrence
/// can get a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FireWithOptions {
    /// The schedule as it was read.
    pub seen: ScheduleStatus,
    /// The occurrences, ascending.
    pub due: Vec<Instant>,
    /// The next occurrence.
    pub next_at: Instant,
    /// Whether it is fired on request. A skip then changes nothing, and is not counted.
    pub is_manual: bool,
    /// The options of `seen`.
    pub options: FiringOptions,
}

impl FireWithOptions {
    /// Keeps only the first occurrences, if their jobs are too large for one transaction. The schedule then stays due for the rest.
    #[must_use]
    pub fn first_part(mut self) -> Self {
        let ScheduledJob { args, payload, .. } = &self.seen.schedule.job;
        let optional = [payload, &self.seen.job_options].into_iter().flatten();
        let bytes = args.len() + optional.map(String::len).sum::<usize>();
        let fitting = CATCH_UP_BYTES_MAX.div_ceil(bytes.max(1));
        if let Some(&next_at) = self.due.get(fitting).filter(|_| !self.options.takes_latest()) {
            self.due.truncate(fitting);
            self.next_at = next_at;
        }
        self
    }
}

impl Operation for FireWithOptions {
    /// The error: the queue of the job or of its hook doesn't exist, or the options were left out.
    type Outcome = Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Outcome> {
        let Self { seen: mut status, mut due, next_at, is_manual, options } = self;
        if status.job_options.is_some() && options.key.is_none() && options.hook.is_none() {
            let why = "a schedule with a unique key or a failure hook must be fired with Client::run_schedule";
            return Err(rejected(UserError::Unsupported { why }));
        }
        status.schedule.next_at = next_at;
        let mut job = status.schedule.job.clone();
        if let Some((name, json)) = &options.key_mark {
            job.payload = Some(with_member(job.payload.as_deref(), name, json));
        }
        // This locks the schedule, so its last job stays the same until the transaction ends.
        let store = StoreScheduleStatus { status: status.clone() };
        let (stored, lanes) = tx.ask((store, FindLanes { queue: job.queue.clone() })).await?;
        if !stored {
            return Err(End::With(Ok(Fired::Stale)));
        }
        if due.is_empty() {
            return Ok(Ok(Fired::Enqueued(Enqueued { jobs: Vec::new(), lanes: Vec::new() })));
        }
        let first = if options.takes_latest() { due.len() - 1 } else { 0 };
        let fired = if let Some(live) = options.overlap(tx, status.schedule.last_job).await? {
            Fired::Skipped(live)
        } else {
            let lane =
                lane_of(&job.queue, &lanes, job.priority.0.into(), job.shard).map_err(rejected)?;
            let jobs = due[first..].iter().map(|at| job_for(&job, lane, *at)).collect();
            let wait_ms = if is_manual { MANUAL_KEY_WAIT_MS } else { KEY_WAIT_MS };
            let outcomes = options.enqueue(tx, jobs, wait_ms).await?;
            balance("ids of scheduled jobs", len(&due[first..]), len(&outcomes))?;
            fired(&outcomes, lane)
        };
        if let Fired::Enqueued(enqueued) = &fired {
            status.schedule.last_at = due.last().copied();
            status.schedule.last_job = enqueued.jobs.last().copied();
            due.truncate(first);
        } else if is_manual {
            return Err(End::With(Ok(fired)));
        }
        status.skipped += len(&due);
        status.last_skipped_at = due.last().copied().or(status.last_skipped_at);
        status.schedule.revision += 1;
        let stored = tx.last(StoreScheduleStatus { status }).await?;
        balance("schedules that were fired", 1, i64::from(stored))?;
        Ok(Ok(fired))
    }
}

impl FiringOptions {
    /// Whether only the latest occurrence can get a job.
    const fn takes_latest(&self) -> bool {
        self.skip_overlap || self.key.is_some()
    }

    /// The previous job, if it prevents a run.
    async fn overlap<T: Transaction>(
        &self,
        tx: &mut T,
        previous: Option<JobId>,
    ) -> Result<Option<JobId>, End<Outcome>> {
        let (true, Some(job)) = (self.skip_overlap, previous) else { return Ok(None) };
        let found = tx.ask(LocateJob { job }).await?;
        Ok(found.is_some_and(|at| !at.state().is_terminal()).then_some(job))
    }

    /// Sends the steps that a producer sends for such jobs.
    async fn enqueue<T: Transaction>(
        &self,
        tx: &mut T,
        jobs: Vec<NewJob>,
        wait_ms: u32,
    ) -> Result<Vec<EnqueueOutcome>, End<Outcome>> {
        if let Some((hook, on_cancel)) = &self.hook {
            let lanes = tx.ask(FindLanes { queue: hook.queue.clone() }).await?;
            let lane = lane_of(&hook.queue, &lanes, hook.priority.0.into(), hook.shard)
                .map_err(rejected)?;
            let key = self.key.map(|(key, until)| (key, until, wait_ms));
            let steps = Vec::from_iter(jobs.into_iter().map(|job| {
                let jobs = vec![TrackedJob::new(job, None, Some((placed(hook, lane), *on_cancel)))];
                TrackJobs { tracking: Box::new(Tracking { jobs, key, ..Tracking::default() }) }
            }));
            let outcomes = tx.ask(steps).await?.into_iter().map(|tracked| match tracked {
                Ok(new) if new.xid.is_some() => Ok(EnqueueOutcome::New(new.handle.id())),
                Ok(holder) => Ok(EnqueueOutcome::Exists(holder.handle.id())),
                Err(UserError::UntrackedHolder { job }) => Ok(EnqueueOutcome::Exists(job)),
                Err(error) => Err(error),
            });
            return outcomes.collect::<Result<_, _>>().map_err(rejected);
        }
        if self.key.is_some() {
            let jobs = Vec::from_iter(jobs.into_iter().map(|job| KeyedNewJob {
                job,
                run_at: None,
                key: self.key,
            }));
            let enqueue = EnqueueKeyed::new(jobs, wait_ms).map_err(rejected)?.alone();
            return Ok(within_another(tx, enqueue)
                .await
                .map_err(End::Stop)?
                .map_err(rejected)?
                .jobs);
        }
        let (jobs, _) = tx.ask(EnqueueReady { jobs }).await?;
        Ok(jobs.into_iter().map(EnqueueOutcome::New).collect())
    }
}

fn fired(outcomes: &[EnqueueOutcome], lane: LaneId) -> Fired {
    if let [EnqueueOutcome::Exists(holder)] = outcomes {
        return Fired::KeyHeld(*holder);
    }
    Fired::Enqueued(Enqueued {
        jobs: outcomes.iter().map(|new| new.id()).collect(),
        lanes: vec![lane],
    })
}

const fn rejected(error: UserError) -> End<Outcome> {
    End::With(Err(error))
}
