//! Moves of jobs from lane to lane.

use awa_core::ask::{LockLane, MoveReady};
use awa_core::ops::{MoveJob, MoveOutcome};
use awa_core::{LaneId, LaneSeq};

use crate::history::op::{LaneName, Which};
use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong, listed, numbered};
use crate::history::{Acts, Storage};
use crate::ledger::Lane;

impl<S: Storage> Player<S> {
    fn destination(&self, to: LaneName) -> Result<(LaneId, Lane), Wrong> {
        let LaneName { queue, priority, shard } = to;
        Ok((self.lane(to)?, Lane { queue: numbered(queue), priority, shard }))
    }

    pub(in crate::history) fn move_job(
        &mut self,
        which: Which,
        to: LaneName,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = self.which(which) else { return Ok(Ok("no job".to_owned())) };
        let (lane, owed) = self.destination(to)?;
        Ok(Ok(match heard!(self.ask(MoveJob::new(job, lane), acts)) {
            MoveOutcome::Moved => {
                self.owe(|ledger| ledger.move_jobs(&[job.0 as u64], owed))?;
                format!("job {job} waits in {to}")
            }
            MoveOutcome::NotWaiting(state) => format!("job {job} is {state}"),
            MoveOutcome::NotFound => format!("job {job} is not found"),
            MoveOutcome::KeptMoving => {
                return Err(Wrong(format!("job {job} kept moving, alone")));
            }
        }))
    }

    pub(in crate::history) fn move_lane(
        &mut self,
        from: LaneName,
        limit: u16,
        to: LaneName,
        acts: &mut Acts,
    ) -> Said {
        let (lane, (to, owed)) = (self.lane(from)?, self.destination(to)?);
        let (first, last) = (LaneSeq(1), LaneSeq(i64::MAX - 1));
        let step = MoveReady { from: lane, to, first, last, limit: limit.into() };
        let ((), moved) = heard!(self.ask((LockLane { lane }, step), acts));
        let jobs: Vec<u64> = moved.iter().map(|(job, _)| job.0 as u64).collect();
        self.owe(|ledger| ledger.move_jobs(&jobs, owed))?;
        Ok(Ok(listed(moved.iter().map(|(job, _)| job.0))))
    }
}
