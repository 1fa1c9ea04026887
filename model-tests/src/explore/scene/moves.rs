//! An operator's move of a job: a survey reads what is committed, and the move races the other actors.

use awa_core::ask::SurveyJobs;
use awa_core::{JobId, LaneId};

use super::judge::ONLOOKER;
use super::produce::{ledger_lane, number};
use super::{Doing, State};
use crate::actions::plan_move;
use crate::drive::run;

impl State {
    /// Plans the actor's move, or ends its task if the job cannot move.
    pub(super) fn plan_move(&mut self, a: u8, job: JobId, to: LaneId) {
        let rows = match run(&mut self.committed(), ONLOOKER, SurveyJobs { jobs: vec![job] }) {
            Ok(Ok(rows)) => rows,
            other => panic!("job {job} is surveyed as {other:?}"),
        };
        let actor = &mut self.actors[usize::from(a)];
        actor.moving = rows.first().and_then(|row| plan_move(row, to));
        if actor.moving.is_none() {
            actor.ends_task();
        }
    }

    /// The job has changed since the survey, so the actor looks for it again.
    pub(super) fn has_missed_move(&mut self, a: u8) {
        let actor = &mut self.actors[usize::from(a)];
        actor.doing = Doing::Nothing;
        actor.moving = None;
    }

    /// Reports a move to the Ledger.
    pub(super) fn has_moved(&mut self, job: JobId, to: LaneId) {
        self.told(|ledger| ledger.move_jobs(&[number(job)], ledger_lane(to)));
        self.jobs.iter_mut().filter(|(id, _)| *id == job).for_each(|(_, lane)| *lane = to);
    }
}
