//! Moves waiting jobs to another queue or priority.

use awa_driver::Error;
use awa_driver::core::ask::{
    FindParked, LockLane, MoveParked, MoveReady, ReadPosition, WaitBriefly,
};
use awa_driver::core::flow::Limits;
use awa_driver::core::ops::{MoveJob, MoveOutcome, lane_of};
use awa_driver::core::{
    JobFilter, JobId, JobState, Lane, LaneId, LaneSeq, ListFilter, Priority, QueueName, Shard,
};

use crate::client::Client;

/// Jobs that one transaction of a move takes.
const PIECE: u16 = 1_000;

/// Operate: move waiting jobs.
impl Client {
    /// Moves a waiting job to another queue or priority; `None` keeps the current value.
    ///
    /// The job keeps its id, attempts, errors and run time. It goes to the back of its new lane,
    /// and keeps its shard number if the new queue has enough shards.
    ///
    /// # Errors
    /// Fails if the queue is not declared or the priority is out of range.
    pub async fn move_job(
        &self,
        job: JobId,
        queue: Option<&str>,
        priority: Option<i64>,
    ) -> Result<MoveOutcome, Error> {
        let Some(row) = self.load(job).await? else { return Ok(MoveOutcome::NotFound) };
        let queue = QueueName::existing(queue.unwrap_or(&row.queue))?;
        let from = (row.priority, row.shard);
        let to = destination(&queue, &self.find_open_lanes(&queue).await?, from, priority)?;
        let outcome = self.run_settled(MoveJob::new(job, to)).await?;
        self.wake(vec![to]);
        Ok(outcome)
    }

    /// Moves all `available`, `scheduled` and `retryable` jobs in `from`, like
    /// [`Client::move_job`], and returns how many moved. Running jobs and jobs enqueued during the
    /// call stay behind, so repeat it until none remain.
    ///
    /// Available jobs move up to 1,000 per transaction; other jobs move one at a time.
    ///
    /// # Errors
    /// Fails if either queue is not declared or the priority is out of range.
    pub async fn move_jobs(
        &self,
        from: &str,
        queue: Option<&str>,
        priority: Option<i64>,
    ) -> Result<u64, Error> {
        let from = QueueName::existing(from)?;
        let queue = queue.map_or_else(|| Ok(from.clone()), QueueName::existing)?;
        let lanes = self.find_open_lanes(&queue).await?;
        let mut pairs = Vec::new();
        for lane in self.find_lanes(&from).await?.iter() {
            let to = destination(&queue, &lanes, (lane.priority, lane.shard), priority)?;
            pairs.extend((to != lane.lane).then_some((lane.clone(), to)));
        }
        // First the jobs that wait for a time: one that becomes due meanwhile is in its lane then.
        let mut moved = self.move_deferred(&from, &pairs).await?;
        moved += self.move_parked(&from, &pairs).await?;
        for (Lane { lane, .. }, to) in pairs {
            moved += self.move_lane(lane, to).await?;
            self.wake(vec![to]);
        }
        Ok(moved)
    }

    async fn move_deferred(
        &self,
        from: &QueueName,
        pairs: &[(Lane, LaneId)],
    ) -> Result<u64, Error> {
        let mut moved = 0;
        for state in [JobState::Scheduled, JobState::Retryable, JobState::WaitingExternal] {
            let queue = Some(from.clone());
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
                                "a job can't be read, and is not moved"
                            );
                            continue;
                        }
                    };
                    let at = |(lane, _): &&(Lane, LaneId)| {
                        (lane.priority, lane.shard) == (row.priority, row.shard)
                    };
                    let Some((_, to)) = pairs.iter().find(at) else { continue };
                    let outcome = self.run_settled(MoveJob::new(row.job, *to)).await?;
                    moved += u64::from(outcome == MoveOutcome::Moved);
                }
            }
        }
        Ok(moved)
    }

    /// Moves the jobs that limits hold back, which are older than those in the lanes.
    async fn move_parked(&self, from: &QueueName, pairs: &[(Lane, LaneId)]) -> Result<u64, Error> {
        let (mut after, mut moved) = (JobId(0), 0);
        loop {
            let page = self
                .run_settled(FindParked { queue: from.clone(), keys: Limits::new(), after })
                .await?;
            let Some(last) = page.last() else { return Ok(moved) };
            after = last.job;
            let to = |lane| pairs.iter().find(|(from, _)| from.lane == lane).map(|(_, to)| *to);
            let jobs =
                page.iter().filter_map(|parked| Some((parked.job, to(parked.lane)?))).collect();
            moved += self.run_settled((WaitBriefly, MoveParked { jobs })).await?.1.len() as u64;
        }
    }

    async fn move_lane(&self, lane: LaneId, to: LaneId) -> Result<u64, Error> {
        let (last, ..) = self.run_settled(ReadPosition { lane }).await?;
        let (first, limit, mut all) = (LaneSeq(1), PIECE.into(), 0);
        loop {
            let piece = MoveReady { from: lane, to, first, last, limit };
            let ((), moved) = self.run_settled((LockLane { lane }, piece)).await?;
            if moved.is_empty() {
                return Ok(all);
            }
            all += moved.len() as u64;
        }
    }
}

/// The lane of `queue` that takes the jobs of a lane.
fn destination(
    queue: &QueueName,
    lanes: &[Lane],
    (from, shard): (Priority, Shard),
    priority: Option<i64>,
) -> Result<LaneId, Error> {
    let shards = lanes.iter().map(|lane| lane.shard.0 + 1).max().unwrap_or(1);
    Ok(lane_of(queue, lanes, priority.unwrap_or(from.0.into()), Shard(shard.0 % shards))?)
}
