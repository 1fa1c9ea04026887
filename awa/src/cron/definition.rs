//! Defines schedules, from a worker's code or at run time.

use awa_driver::Error;
use awa_driver::core::ask::{ReadSchedules, StoreSchedule};
use awa_driver::core::{
    Field, Instant, Priority, Schedule, ScheduleStatus, ScheduledJob, Shard, UserError, WorkerId,
    check_name, in_range, limits,
};

use super::{Ambiguity, Times, ambiguity};
use crate::client::Client;
use crate::job::{Due, Job, JobParts};
use crate::schedule::JobOptions;

/// A schedule to store with [`Client::set_schedule`].
#[derive(Clone, Debug)]
#[must_use]
pub struct NewSchedule {
    expression: String,
    zone: String,
    job: Job,
    catch_up: i64,
    skip_overlap: bool,
}

impl NewSchedule {
    /// Enqueues `job` at the times of a cron expression in the time zone `zone`, as
    /// [`Worker::cron`](crate::Worker::cron) does.
    pub fn new(expression: &str, zone: &str, job: impl Into<Job>) -> Self {
        let (expression, zone) = (expression.to_owned(), zone.to_owned());
        Self { expression, zone, job: job.into(), catch_up: 1, skip_overlap: false }
    }

    /// See [`Worker::catch_up`](crate::Worker::catch_up).
    pub fn catch_up(self, times: i64) -> Self {
        Self { catch_up: times, ..self }
    }

    /// See [`Worker::skip_overlap`](crate::Worker::skip_overlap).
    pub fn skip_overlap(self) -> Self {
        Self { skip_overlap: true, ..self }
    }

    /// Makes those checks of [`Client::set_schedule`] that need no database. Intended for the CLI.
    ///
    /// # Errors
    /// Rejects an invalid name, expression, zone or job.
    #[doc(hidden)]
    pub fn check(self, name: &str) -> Result<(), Error> {
        self.into_definition(name)?.warn_if_ambiguous();
        Ok(())
    }

    pub(super) fn into_definition(self, name: &str) -> Result<Definition, UserError> {
        check_name(&self.expression, Field::Expression, limits::EXPRESSION_BYTES_MAX)?;
        Definition::new(name, self)
    }
}

/// A valid schedule that is not stored yet.
pub(crate) struct Definition {
    pub(crate) status: ScheduleStatus,
    hook: Option<ScheduledJob>,
    times: Times,
}

impl Definition {
    pub(crate) fn new(name: &str, new: NewSchedule) -> Result<Self, UserError> {
        let NewSchedule { expression, zone, job, catch_up, skip_overlap } = new;
        check_name(name, Field::Schedule, limits::NAME_BYTES_MAX)?;
        let wrong = |why: String| UserError::Schedule { name: name.to_owned(), why };
        let times = Times::new(&expression, &zone).map_err(wrong)?;
        times.first(&expression, Instant::from_unix_us(0)).map_err(wrong)?;
        let (mut job, links) = job.tracked_parts()?;
        if job.due != Due::Now {
            let why = "its job cannot have a run time: put the time in the expression, or schedule a plain job whose handler enqueues this job";
            return Err(wrong(why.to_owned()));
        }
        if !links.parents.is_empty() {
            let why =
                "its job cannot have parents: schedule a plain job whose handler enqueues this job";
            return Err(wrong(why.to_owned()));
        }
        let options = JobOptions {
            key: job.take_key()?,
            hook: links.hook.map(|hook| (scheduled(hook.job), hook.on_cancel)),
        };
        let schedule = Schedule {
            name: name.to_owned(),
            expression,
            zone,
            job: scheduled(job),
            catch_up: checked_catch_up(catch_up)?,
            next_at: Instant::LAST,
            paused_by: None,
            resumed_at: None,
            last_at: None,
            last_job: None,
            declared_by: String::new(),
            declared_at: Instant::FIRST,
            worker: WorkerId(0),
            is_worker_known: false,
            revision: 0,
        };
        let mut status = ScheduleStatus::new(schedule, None);
        status.skip_overlap = skip_overlap;
        let hook = options.hook.as_ref().map(|(hook, _)| hook.clone());
        status.job_options = options.into_json();
        Ok(Self { status, hook, times })
    }

    /// The job and its failure hook.
    pub(crate) fn jobs(&self) -> impl Iterator<Item = &ScheduledJob> {
        [&self.status.schedule.job].into_iter().chain(&self.hook)
    }

    pub(crate) fn name(&self) -> &str {
        &self.status.schedule.name
    }

    pub(crate) fn warn_if_ambiguous(&self) {
        warn_if_ambiguous(&self.status.schedule);
    }

    /// Stores it in place of the schedule with its name, and returns the next occurrence. `worker`
    /// is the worker that declares it, if any.
    pub(crate) async fn store(
        &self,
        client: &Client,
        worker: Option<WorkerId>,
    ) -> Result<Instant, Error> {
        loop {
            let seen = client.run_settled(ReadSchedules::named(self.name())).await?;
            let status = self.replacing(client, worker, seen)?;
            let next_at = status.schedule.next_at;
            if client.run_settled(StoreSchedule { status }).await? {
                return Ok(next_at);
            }
        }
    }

    /// The status to store, given the database's time and the stored schedule with its name, if any.
    pub(super) fn replacing(
        &self,
        client: &Client,
        worker: Option<WorkerId>,
        (now, mut stored): (Instant, Vec<ScheduleStatus>),
    ) -> Result<ScheduleStatus, UserError> {
        let now = now + *client.schedule_offset();
        let (host, process) = client.process().identity();
        let mut status = self.status.clone();
        let new = &mut status.schedule;
        new.next_at = self.times.after(now).unwrap_or(Instant::LAST);
        new.declared_by = format!("{host}, process {process}");
        new.declared_at = now;
        new.worker = worker.unwrap_or(WorkerId(0));
        status.offset = self.times.offset(status.schedule.next_at);
        let Some(stored) = stored.pop() else { return Ok(status) };
        if worker.is_none() && stored.schedule.is_worker_known {
            let why = "a running worker declares it, so change it in that worker's code";
            return Err(UserError::Schedule { name: self.name().to_owned(), why: why.to_owned() });
        }
        Ok(status.in_place_of(stored))
    }
}

fn scheduled(job: JobParts) -> ScheduledJob {
    ScheduledJob {
        priority: Priority(job.priority),
        shard: Shard(job.shard),
        max_attempts: job.max_attempts,
        payload: job.payload(),
        queue: job.queue,
        kind: job.kind,
        args: job.args,
    }
}

pub(crate) fn checked_catch_up(times: i64) -> Result<i16, UserError> {
    Ok(in_range(Field::CatchUp, times, 0, limits::CATCH_UP_MAX.into())? as i16)
}

pub(crate) fn warn_if_ambiguous(Schedule { name, expression, .. }: &Schedule) {
    if let Some(Ambiguity { either, both }) = ambiguity(expression) {
        tracing::warn!(
            schedule = name.as_str(),
            expression = expression.as_str(),
            "this schedule is due when either day field matches, but Vixie cron requires both: write {either:?} to keep this meaning, or {both:?} to require both"
        );
    }
}

/// Reads the clock, which a test may have moved, and the schedules.
pub(crate) async fn read(
    client: &Client,
    which: ReadSchedules,
) -> Result<(Instant, Vec<ScheduleStatus>), Error> {
    let (now, stored) = client.run_settled(which).await?;
    Ok((now.after((*client.schedule_offset()).into()), stored))
}
