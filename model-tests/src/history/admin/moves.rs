//! Moves of jobs from lane to lane.

use std::collections::BTreeMap;

use awa_core::action::MoveSurveyed;
use awa_core::ask::SurveyJobs;
use awa_core::{LaneId, LaneSeq, Stored};

use crate::actions::plan_move;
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
        let rows = heard!(self.ask(SurveyJobs { jobs: vec![job] }, &mut Acts::all()));
        let Some(row) = rows.first() else { return Ok(Ok(format!("job {job} is not found"))) };
        if !matches!(row.stored, Stored::InLane(_) | Stored::Deferred | Stored::Parked) {
            return Ok(Ok(format!("job {job} is {}", row.state)));
        }
        if let Some(planned) = plan_move(row, lane) {
            let (moved, _) = heard!(self.ask(planned, acts));
            if !moved.contains(job) {
                return Err(Wrong(format!("job {job} kept moving, alone")));
            }
            self.owe(|ledger| ledger.move_jobs(&[job.0 as u64], owed))?;
        }
        Ok(Ok(format!("job {job} waits in {to}")))
    }

    pub(in crate::history) fn move_lane(
        &mut self,
        from: LaneName,
        limit: u16,
        to: LaneName,
        acts: &mut Acts,
    ) -> Said {
        let (lane, (to, owed)) = (self.lane(from)?, self.destination(to)?);
        let rows = heard!(self.ask(SurveyJobs { jobs: self.ids_to_survey() }, &mut Acts::all()));
        let waiting = BTreeMap::from_iter(rows.iter().filter_map(|row| match row.stored {
            Stored::InLane(position) if row.lane == lane => Some((position, row.job)),
            _ => None,
        }));
        // Each job comes with the position before it, which may be spent or belong to another lane.
        let first = waiting.into_iter().take(limit.into());
        let named = first.flat_map(|(at, job)| [(LaneSeq(at.0 - 1), job), (at, job)]);
        let planned = MoveSurveyed::InLane { from: lane, to, jobs: named.collect() };
        let (moved, _) = heard!(self.ask(planned, acts));
        let jobs: Vec<u64> = moved.iter().map(|job| job.0 as u64).collect();
        self.owe(|ledger| ledger.move_jobs(&jobs, owed))?;
        Ok(Ok(listed(moved.iter().map(|job| job.0))))
    }
}
