//! Why one job is not running.

use std::fmt;

use awa_driver::core::ask::{
    ListInLanes, LocateJob, ReadDeferredKeys, ReadFlow, ReadGroups, ReadOrders, ReadParked,
};
use awa_driver::core::flow::{Arrival, Halt, Limits, OrderKey, WaitReason};
use awa_driver::core::{Instant, JobId, JobRow, JobState, LaneSeq, Location, Pause, QueueName};
use awa_driver::{Error, Look};
use serde::de::IgnoredAny;

use super::WorkerStatus;
use crate::client::Client;

/// Something that keeps a job from running, from [`Client::obstacles`]. Its [`Display`](fmt::Display) output escapes names.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Obstacle {
    /// The database is a copy that has not been [accepted](Client::accept_copy).
    Copy,
    /// The job's queue is paused, or all queues are.
    Paused(Pause),
    /// A group pause, an ordering key or a limit. It is never [`WaitReason::Turn`].
    Limit(WaitReason),
    /// The stored limits that held the job back were deleted by hand.
    LimitsMissing,
    /// No live worker serves the job's queue.
    NoWorkers,
    /// No worker of the queue has a handler for the job's kind.
    NoHandler,
    /// The worker that claimed the job has stopped sending heartbeats.
    WorkerUnresponsive,
    /// No worker runs maintenance, which makes due jobs available and rescues the jobs of dead workers.
    NoMaintenance,
}

impl Obstacle {
    /// Returns the `snake_case` name of the variant, which is stable across releases.
    #[must_use]
    pub const fn as_str(&self) -> &'static str {
        match self {
            Self::Copy => "copy",
            Self::Paused(_) => "paused",
            Self::Limit(_) => "limit",
            Self::LimitsMissing => "limits_missing",
            Self::NoWorkers => "no_workers",
            Self::NoHandler => "no_handler",
            Self::WorkerUnresponsive => "worker_unresponsive",
            Self::NoMaintenance => "no_maintenance",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Copy => "the database is a copy, and its jobs are on hold until it is accepted",
            Self::Paused(Pause { queue: Some(_), .. }) => "its queue is paused",
            Self::Paused(Pause { queue: None, .. }) => "all queues are paused",
            Self::Limit(reason) => return reason.fmt(f),
            Self::LimitsMissing => "its queue's limits were deleted by hand, and must be set again",
            Self::NoWorkers => "its queue has no workers",
            Self::NoHandler => "no worker of its queue has a handler for its kind",
            Self::WorkerUnresponsive => "its worker has stopped sending heartbeats",
            Self::NoMaintenance => "no worker runs maintenance, which would make it available",
        })
    }
}

impl Client {
    /// Lists everything that keeps an unfinished job from running, apart from its due time and the signals and jobs that it
    /// [waits for](Client::workflow). An available job without obstacles is waiting for its turn and a free worker.
    ///
    /// For a job that is not yet available, it lists what would hold the job back if it were. That leaves out concurrency and
    /// rate limits, which apply from moment to moment. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn obstacles(&self, job: &JobRow) -> Result<Vec<Obstacle>, Error> {
        if job.state.is_terminal() {
            return Ok(Vec::new());
        }
        let mut found = Vec::new();
        if !self.look::<IgnoredAny>(Look::Copy).await?.is_empty() {
            found.push(Obstacle::Copy);
        }
        let mut workers = self.workers().await?;
        workers.retain(|worker| !worker.is_silent);
        // A job that waits in place keeps its worker.
        if let Some(own) = job.worker {
            if workers.iter().all(|live| live.worker != own) {
                found.push(Obstacle::WorkerUnresponsive);
            }
        } else if job.state != JobState::Running {
            let pauses = self.pauses().await?.into_iter();
            found.extend(pauses.filter(|pause| pause.covers(&job.queue)).map(Obstacle::Paused));
            found.extend(self.limit_obstacles(job).await?);
            found.extend(missing_worker(job, &workers));
        }
        let needs_leader = matches!(job.state, JobState::Scheduled | JobState::Retryable)
            || found.contains(&Obstacle::WorkerUnresponsive);
        if needs_leader
            && !workers.is_empty()
            && !self.look::<IgnoredAny>(Look::Maintenance).await?.is_empty()
        {
            found.push(Obstacle::NoMaintenance);
        }
        Ok(found)
    }

    async fn limit_obstacles(&self, job: &JobRow) -> Result<Vec<Obstacle>, Error> {
        let queue = QueueName::existing(&job.queue)?;
        let reads = (ReadFlow { queue: queue.clone() }, ReadParked { job: job.job });
        let (flow, parked) = self.run_settled(reads).await?;
        let Some(settings) = flow.settings else {
            return Ok(Vec::from_iter(parked.map(|_| Obstacle::LimitsMissing)));
        };
        let Some(limits) = settings.limits else { return Ok(Vec::new()) };
        let (group, of_key) = if let Some(parked) = parked {
            let halted = parked.halt.map(|halt| WaitReason::KeyHalted { halt });
            (parked.group, halted.or(parked.behind.map(|head| WaitReason::Behind { head })))
        } else if let Some(keys) = self.keys_of(job.job, &queue, &limits).await? {
            let of_key = self.wait_in_key(&queue, &keys).await?;
            (keys.group, of_key)
        } else {
            return Ok(Vec::new());
        };
        let mut reason = None;
        if limits.group_arg().is_some() {
            reason = self.group_pause(&queue, &group).await?;
        }
        if reason.is_none() && job.state == JobState::Available {
            reason = self.wait_reason_in(queue, group).await?.filter(|it| *it != WaitReason::Turn);
        }
        Ok(reason.into_iter().chain(of_key).map(Obstacle::Limit).collect())
    }

    /// The group and ordering key that a worker would assign. `None` if the job has just been claimed.
    async fn keys_of(
        &self,
        job: JobId,
        queue: &QueueName,
        limits: &Limits,
    ) -> Result<Option<Arrival>, Error> {
        let keys = limits.clone();
        let found = if let Some(Location::Ready(at)) = self.run_settled(LocateJob { job }).await? {
            let after = LaneSeq(at.lane_seq.0 - 1);
            self.run_settled(ListInLanes { queue: queue.clone(), keys, after, limit: 1 }).await?
        } else {
            self.run_settled(ReadDeferredKeys { jobs: vec![job], keys }).await?
        };
        Ok(found.into_iter().find(|arrival| arrival.job == job))
    }

    /// What a job that is not parked would wait for in its ordering key: a halt, or the job that has the next turn.
    async fn wait_in_key(
        &self,
        queue: &QueueName,
        job: &Arrival,
    ) -> Result<Option<WaitReason>, Error> {
        let Some(name) = job.order.clone() else { return Ok(None) };
        let keys = vec![OrderKey::new(job.group.clone(), name)];
        let mut orders =
            self.run_settled(ReadOrders { queue: queue.clone(), keys: Some(keys) }).await?;
        let Some(read) = orders.pop() else { return Ok(None) };
        let stored = read.order.head;
        if let Some(halt) = read.halt {
            let has_turn = stored == job.job || halt == Halt::Failed(job.job);
            return Ok((!has_turn).then_some(WaitReason::KeyHalted { halt }));
        }
        // The stored head changes only at the next claim.
        let is_current = !read.head_has_left
            || matches!(
                self.run_settled(LocateJob { job: stored }).await?,
                Some(Location::Running(_))
            );
        let head =
            if is_current { Some(stored) } else { read.successor.map(|next| next.arrival.job) };
        Ok(head.filter(|head| *head != job.job).map(|head| WaitReason::Behind { head }))
    }

    async fn group_pause(
        &self,
        queue: &QueueName,
        group: &str,
    ) -> Result<Option<WaitReason>, Error> {
        let names = vec![group.to_owned()];
        let read = ReadGroups::named(queue.clone(), names);
        let (_, mut groups) = self.run_settled(read).await?;
        Ok(groups.pop().and_then(|read| read.paused_until).map(|until| WaitReason::GroupPaused {
            group: group.to_owned(),
            until: (until != Instant::LAST).then_some(until),
        }))
    }
}

fn missing_worker(job: &JobRow, live: &[WorkerStatus]) -> Option<Obstacle> {
    let serves = |worker: &&WorkerStatus| worker.queues.contains(&job.queue);
    let serving = Vec::from_iter(live.iter().filter(serves));
    let mut kinds = serving.iter().flat_map(|worker| &worker.kinds);
    if serving.is_empty() {
        Some(Obstacle::NoWorkers)
    } else if kinds.any(|kind| kind == "*" || *kind == job.kind) {
        None
    } else {
        Some(Obstacle::NoHandler)
    }
}
