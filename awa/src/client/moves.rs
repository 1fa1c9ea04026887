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

use super::Client;

/// Jobs that one transaction of a move takes.
const PIECE: u16 = 1_000;

impl Client {
    pub(super) async fn move_deferred(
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
    pub(super) async fn move_parked(
        &self,
        from: &QueueName,
        pairs: &[(Lane, LaneId)],
    ) -> Result<u64, Error> {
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

    pub(super) async fn move_lane(&self, lane: LaneId, to: LaneId) -> Result<u64, Error> {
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
pub(super) fn destination(
    queue: &QueueName,
    lanes: &[Lane],
    (from, shard): (Priority, Shard),
    priority: Option<i64>,
) -> Result<LaneId, Error> {
    let shards = lanes.iter().map(|lane| lane.shard.0 + 1).max().unwrap_or(1);
    Ok(lane_of(queue, lanes, priority.unwrap_or(from.0.into()), Shard(shard.0 % shards))?)
}
