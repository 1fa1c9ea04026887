//! Moves waiting jobs to another queue or priority.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use awa_driver::Error;
use awa_driver::core::ask::{
    FindParked, LockLane, MoveParked, MoveReady, ReadPosition, WaitBriefly,
};
use awa_driver::core::flow::{Arrival, Limits, PAGE};
use awa_driver::core::ops::{
    ClaimLimited, FailUnclaimable, LimitedOutcome, MoveJob, MoveOrdered, MoveOutcome, lane_of,
};
use awa_driver::core::{
    JobFilter, JobId, JobState, Lane, LaneId, LaneSeq, ListFilter, Priority, QueueName, Shard,
    UserError, Window,
};

use super::Client;

/// Jobs that one transaction of a move takes.
const PIECE: u16 = 1_000;

/// A move of many jobs.
pub(crate) struct Route<'a> {
    pub(crate) from: QueueName,
    pub(crate) to: QueueName,
    /// The lanes whose jobs move, each with its destination.
    pub(crate) pairs: Vec<(Lane, LaneId)>,
    /// Gets the number of jobs that each transaction has moved.
    pub(crate) on_moved: Mutex<&'a mut (dyn FnMut(u64) + Send)>,
}

impl Route<'_> {
    fn counted(&self, jobs: u64) -> u64 {
        self.on_moved.lock().unwrap_or_else(PoisonError::into_inner)(jobs);
        jobs
    }

    fn destinations(&self) -> Vec<LaneId> {
        Vec::from_iter(BTreeSet::from_iter(self.pairs.iter().map(|(_, to)| *to)))
    }
}

impl Client {
    /// Moves all waiting jobs, and returns how many.
    pub(crate) async fn move_queue(
        &self,
        route: &Route<'_>,
        keeps_order: bool,
    ) -> Result<u64, Error> {
        // First the jobs that wait for a time: one that becomes due meanwhile is in its lane then.
        let mut moved = self.move_deferred(route, |_| true).await?;
        if keeps_order {
            // Parked jobs keep their places in their keys, whereas new positions would reorder them.
            self.sort_queue(&route.from).await?;
        }
        moved += self.move_parked(route, Limits::new(), |_| true).await?;
        for (Lane { lane, .. }, to) in route.pairs.iter().filter(|_| !keeps_order) {
            moved += self.move_lane(route, *lane, *to).await?;
            self.wake(vec![*to]);
        }
        Ok(moved)
    }

    async fn move_one(
        &self,
        route: &Route<'_>,
        job: JobId,
        place: (Priority, Shard),
    ) -> Result<u64, Error> {
        let pair = route.pairs.iter().find(|(lane, _)| (lane.priority, lane.shard) == place);
        let Some((_, to)) = pair else { return Ok(0) };
        let outcome = self.run_settled(MoveJob::new(job, *to)).await?;
        Ok(route.counted(u64::from(outcome == MoveOutcome::Moved)))
    }

    /// Moves each ordering key of the queue or the group whole or not at all, and the selected jobs without a key.
    pub(crate) async fn move_in_order(
        &self,
        route: &Route<'_>,
        keys: Limits,
        group: Option<&str>,
        is_selected: impl Fn(JobId) -> bool,
    ) -> Result<u64, Error> {
        let Some((Lane { lane, .. }, _)) = route.pairs.first() else { return Ok(0) };
        let (last, ..) = self.run_settled(ReadPosition { lane: *lane }).await?;
        let (mut moved, left) = self.move_keys(route, group).await?;
        // Any head that has not moved is among those that were left, or is newer than this call.
        let is_free = |job: JobId| job.0 <= last.0 && !left.contains(&job) && is_selected(job);
        moved += self.move_deferred(route, is_free).await?;
        // Jobs may have become due meanwhile, and heads may have finished.
        moved += self.move_keys(route, group).await?.0;
        let is_unordered = |job: &Arrival| job.order.is_none() && is_selected(job.job);
        Ok(moved + self.move_parked(route, keys, is_unordered).await?)
    }

    /// Returns how many jobs were moved, and the jobs of the keys that were not.
    async fn move_keys(
        &self,
        route: &Route<'_>,
        group: Option<&str>,
    ) -> Result<(u64, BTreeSet<JobId>), Error> {
        self.sort_queue(&route.from).await?;
        self.sort_queue(&route.to).await?;
        let lanes = route.pairs.iter().map(|(from, to)| (from.lane, *to)).collect();
        let mut next = Some(MoveOrdered::new(
            (route.from.clone(), route.to.clone()),
            lanes,
            group.map(String::from),
        ));
        let (mut moved, mut left) = (0, BTreeSet::new());
        while let Some(page) = next {
            let why = "the limits of a queue changed during the move: repeat it to move the remaining jobs";
            let page = self.run_settled(page).await?.ok_or(UserError::Unsupported { why })?;
            self.wake(route.destinations());
            left.extend(page.left);
            (moved, next) = (moved + route.counted(page.moved), page.next);
        }
        Ok((moved, left))
    }

    /// Parks the jobs that an ordered queue has now, as its workers do unless it is paused.
    pub(crate) async fn sort_queue(&self, queue: &QueueName) -> Result<(), Error> {
        let lanes = self.lanes(queue).await?;
        let Some(Lane { lane, .. }) = lanes.first() else { return Ok(()) };
        let (last, ..) = self.run_settled(ReadPosition { lane: *lane }).await?;
        loop {
            // A window would not outlive a failover, which this call cannot detect.
            match self.run_settled(ClaimLimited::sorting(queue.clone(), Window::default())).await? {
                LimitedOutcome::Claimed(claim) => {
                    if !claim.has_chores || claim.window.frontier.is_some_and(|at| at >= last) {
                        return Ok(());
                    }
                }
                LimitedOutcome::Unreadable(lane) => {
                    self.run_settled(FailUnclaimable::new(lane, PAGE)?).await?;
                }
                LimitedOutcome::Again | LimitedOutcome::OtherHistory => {}
                _ => return Ok(()),
            }
        }
    }

    async fn move_deferred(
        &self,
        route: &Route<'_>,
        is_wanted: impl Fn(JobId) -> bool,
    ) -> Result<u64, Error> {
        let mut moved = 0;
        for state in [JobState::Scheduled, JobState::Retryable, JobState::WaitingExternal] {
            let queue = Some(route.from.clone());
            let mut filter = ListFilter {
                jobs: JobFilter { queue, ..JobFilter::default() },
                ..ListFilter::newest(state, PIECE)
            };
            loop {
                let page = self.list(filter.clone()).await?;
                let Some(last) = page.last() else { break };
                filter.after = Some(last.as_ref().map_or_else(|bad| bad.job, |row| row.job));
                for listed in page {
                    let row = match listed {
                        Ok(row) => row,
                        Err(bad) => {
                            tracing::warn!(
                                job = bad.job.0,
                                "a job cannot be read and was not moved; continuing with the next job"
                            );
                            continue;
                        }
                    };
                    if is_wanted(row.job) {
                        moved += self.move_one(route, row.job, (row.priority, row.shard)).await?;
                    }
                }
            }
        }
        Ok(moved)
    }

    /// Moves the jobs that limits hold back, which are older than those in the lanes.
    async fn move_parked(
        &self,
        route: &Route<'_>,
        keys: Limits,
        is_wanted: impl Fn(&Arrival) -> bool,
    ) -> Result<u64, Error> {
        let (mut after, mut moved) = (JobId(0), 0);
        loop {
            let find = FindParked { queue: route.from.clone(), keys: keys.clone(), after };
            let page = self.run_settled(find).await?;
            let Some(last) = page.last() else { return Ok(moved) };
            after = last.job;
            let to =
                |lane| route.pairs.iter().find(|(from, _)| from.lane == lane).map(|(_, to)| *to);
            let wanted = page.iter().filter(|parked| is_wanted(parked));
            let jobs = wanted.filter_map(|parked| Some((parked.job, to(parked.lane)?))).collect();
            moved +=
                route.counted(
                    self.run_settled((WaitBriefly, MoveParked { jobs })).await?.1.len() as u64
                );
            self.wake(route.destinations());
        }
    }

    async fn move_lane(&self, route: &Route<'_>, lane: LaneId, to: LaneId) -> Result<u64, Error> {
        let (last, ..) = self.run_settled(ReadPosition { lane }).await?;
        let (first, limit, mut all) = (LaneSeq(1), PIECE.into(), 0);
        loop {
            let piece = MoveReady { from: lane, to, first, last, limit };
            let ((), moved) = self.run_settled((LockLane { lane }, piece)).await?;
            if moved.is_empty() {
                return Ok(all);
            }
            all += route.counted(moved.len() as u64);
        }
    }
}

/// The lane of `queue` that takes the jobs of a lane.
pub(crate) fn destination(
    queue: &QueueName,
    lanes: &[Lane],
    (from, shard): (Priority, Shard),
    priority: Option<i64>,
) -> Result<LaneId, Error> {
    let shards = lanes.iter().map(|lane| lane.shard.0 + 1).max().unwrap_or(1);
    Ok(lane_of(queue, lanes, priority.unwrap_or(from.0.into()), Shard(shard.0 % shards))?)
}
