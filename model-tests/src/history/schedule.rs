//! Schedules, whose due times are so many seconds apart.

use std::iter::successors;

use awa_core::ask::{ReadSchedules, StoreSchedule};
use awa_core::ops::{FireSchedule, Fired, FiringOptions};
use awa_core::{
    Instant, Kind, Priority, Schedule, ScheduleStatus, ScheduledJob, Shard, Span, WorkerId,
};

use super::op::LaneName;
use super::operate::heard;
use super::play::{Player, Said, Wrong, digest, numbered, queue_name};
use super::{Acts, Storage};
use crate::ledger::{Lane, NewJob as Owed};

/// The attempts of a schedule's jobs.
const ATTEMPTS: i16 = 3;

fn period(schedule: &Schedule) -> Result<Span, Wrong> {
    let seconds = schedule.expression.parse().map_err(|error| Wrong(format!("{error}")))?;
    Ok(Span::from_secs(seconds))
}

impl<S: Storage> Player<S> {
    /// Declares the schedule of a lane, as a worker does when it starts.
    pub(super) fn declare_schedule(
        &mut self,
        lane: LaneName,
        every_s: u64,
        acts: &mut Acts,
    ) -> Said {
        let (now, stored) = heard!(self.ask(ReadSchedules::ALL, acts));
        let job = ScheduledJob {
            queue: queue_name(lane.queue)?,
            priority: Priority(lane.priority),
            shard: Shard(lane.shard),
            kind: Kind::new("k")?,
            args: r#"{"n": 0}"#.to_owned(),
            max_attempts: ATTEMPTS,
            payload: None,
        };
        let new = Schedule {
            name: lane.to_string(),
            expression: every_s.to_string(),
            zone: "UTC".to_owned(),
            job,
            catch_up: 2,
            next_at: now.after(Span::from_secs(every_s)),
            paused_by: None,
            resumed_at: None,
            last_at: None,
            last_job: None,
            declared_by: "ada".to_owned(),
            declared_at: now,
            worker: WorkerId(1),
            is_worker_known: false,
            revision: 0,
        };
        let known = stored.into_iter().find(|stored| stored.schedule.name == new.name);
        let is_new = known.is_none();
        let mut status = ScheduleStatus::new(new, None);
        if let Some(stored) = known {
            status = status.in_place_of(stored);
        }
        let is_stored = heard!(self.ask(StoreSchedule { status }, acts));
        let said = if is_new { "a new schedule" } else { "the schedule was known" };
        Ok(Ok(if is_stored { said } else { "others changed it" }.to_owned()))
    }

    /// Enqueues the jobs of the first schedule that is due.
    pub(super) fn fire(&mut self, acts: &mut Acts) -> Said {
        let (now, stored) = heard!(self.ask(ReadSchedules::ALL, acts));
        let Some(seen) = stored.into_iter().find(|status| status.schedule.next_at <= now) else {
            return Ok(Ok("nothing is due".to_owned()));
        };
        let schedule = &seen.schedule;
        let period = period(schedule)?;
        let times = successors(Some(schedule.next_at), |at| Some(at.after(period)));
        let mut passed: Vec<Instant> = times.take_while(|at| *at <= now).collect();
        passed.reverse();
        let next_at = passed[0].after(period);
        let (due, job) = (schedule.due(now, passed.into_iter()), schedule.job.clone());
        let LaneName { queue, priority, shard } = self.lane_name(&job)?;
        let owed = due.iter().map(|at| Owed {
            job: 0,
            lane: Lane { queue: numbered(queue), priority, shard },
            kind: numbered('k'),
            body: digest(
                "k",
                &job.args,
                ATTEMPTS,
                Some(&format!(r#"{{"due_us": {}}}"#, at.unix_us())),
            ),
            max_attempts: ATTEMPTS,
            run_at_us: None,
        });
        let owed: Vec<Owed> = owed.collect();
        let options = FiringOptions::default();
        let fire = FireSchedule { seen, due, previous: None, next_at, is_manual: false, options };
        let ids = match self.ask(fire, acts) {
            Ok(Ok(Fired::Enqueued(enqueued))) => Ok(enqueued.jobs),
            Ok(other) => return Err(Wrong(format!("alone, a schedule is fired with {other:?}"))),
            Err(trouble) => Err(trouble),
        };
        self.entered(ids, owed)
    }

    fn lane_name(&self, job: &ScheduledJob) -> Result<LaneName, Wrong> {
        let queue = job.queue.as_str().chars().next();
        let queue = queue.ok_or_else(|| Wrong("a queue without a name".to_owned()))?;
        Ok(LaneName { queue, priority: job.priority.0, shard: job.shard.0 })
    }
}
