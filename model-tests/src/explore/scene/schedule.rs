//! Processes that enqueue the job of one due time of a schedule.

use awa_core::ask::{ReadSchedules, StoreSchedule};
use awa_core::ops::{FireSchedule, Fired, FiringOptions};
use awa_core::{Kind, Priority, Schedule, ScheduleStatus, ScheduledJob, Shard, Span, WorkerId};

use super::judge::{ONLOOKER, promise};
use super::produce::{digest, ledger_lane, number};
use super::{Scene, State, Task, queue};
use crate::drive::run;
use crate::explore::Broken;
use crate::ledger::NewJob;
use crate::world::World;

const ARGS: &str = "1";

/// Stores the schedule, which is due, in a new World.
pub(super) fn store(world: &mut World) {
    let job = ScheduledJob {
        queue: queue(),
        priority: Priority(1),
        shard: Shard(0),
        kind: Kind::new("k").unwrap_or_else(|error| panic!("{error}")),
        args: ARGS.to_owned(),
        max_attempts: 2,
        payload: None,
    };
    let schedule = Schedule {
        name: "hourly".to_owned(),
        expression: "0 * * * *".to_owned(),
        zone: "UTC".to_owned(),
        job,
        catch_up: 1,
        next_at: world.now,
        paused_by: None,
        resumed_at: None,
        last_at: None,
        last_job: None,
        declared_by: "web".to_owned(),
        declared_at: world.now,
        worker: WorkerId(1),
        is_worker_known: false,
        revision: 0,
    };
    let stored =
        run(world, ONLOOKER, StoreSchedule { status: ScheduleStatus::new(schedule, None) });
    assert!(matches!(stored, Ok(Ok(true))), "{stored:?}");
}

impl Scene {
    /// The operation of a process that read the schedule before the scene began. The Ledger is told that it begins.
    pub(super) fn fire(&self, state: &mut State, a: u8) -> FireSchedule {
        state.told(|ledger| ledger.begin_enqueue(a.into()));
        let mut new = World::default();
        store(&mut new);
        let Ok(Ok((now, mut schedules))) = run(&mut new, ONLOOKER, ReadSchedules::ALL) else {
            panic!("a new World has no schedule")
        };
        FireSchedule {
            seen: schedules.remove(0),
            due: vec![now],
            previous: None,
            next_at: now.after(Span::from_secs(3600)),
            is_manual: false,
            options: FiringOptions::default(),
        }
    }

    /// Checks that the due time has one job at most: all jobs of such a scene are the schedule's.
    pub(super) fn check_schedule(&self, state: &State) -> Result<(), Broken> {
        if self.actors.iter().flatten().all(|task| *task != Task::Fire) || state.jobs.len() < 2 {
            return Ok(());
        }
        let detail = format!("{:?} were enqueued for one due time", state.jobs);
        Err(Broken { name: promise::ONE_JOB_A_DUE_TIME, detail })
    }
}

impl State {
    /// Reports the schedule's job to the Ledger; `None`: another process was faster, or this one was refused.
    pub(super) fn has_fired(&mut self, a: u8, did: Option<Fired>) {
        let job = match did {
            Some(Fired::Enqueued(new)) => new.jobs.first().copied().zip(new.lanes.first().copied()),
            Some(_) | None => None,
        };
        let Some((job, lane)) = job else {
            self.told(|ledger| ledger.abort_enqueue(a.into()));
            return;
        };
        let new = NewJob {
            job: number(job),
            lane: ledger_lane(lane),
            kind: 1,
            body: digest(ARGS),
            max_attempts: 2,
            run_at_us: None,
        };
        self.told(|ledger| ledger.commit_enqueue(a.into(), &[new]));
        self.jobs.push((job, lane));
        self.jobs.sort();
    }
}
