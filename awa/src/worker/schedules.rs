//! Declares a worker's schedules, and enqueues the jobs of all schedules that are due.
//!
//! Each process that has schedules does so, whichever does the maintenance: that one may be of an earlier release, or have no schedules.
//! [`FireSchedule`] lets one of them enqueue the job of a due time.

use awa_driver::Error;
use awa_driver::core::ask::{ReadSchedules, StoreSchedule};
use awa_driver::core::ops::FireSchedule;
use awa_driver::core::{
    Field, Instant, Schedule, ScheduledJob, Shard, Span, UserError, WorkerId, check_name, in_range,
    limits,
};

use super::Worker;
use crate::client::Client;
use crate::cron::{Ambiguity, Times, ambiguity};
use crate::job::{Due, Job};
use crate::worker::copies::Copies;

/// Time until the next look after an error.
const RETRY: Span = Span::from_secs(5);
/// How much later a process looks than another one that was faster, so that mostly one of them tries.
const BEHIND: Span = Span::from_secs(1);

/// Enqueue jobs at fixed times, with the feature `cron`.
impl Worker {
    /// Enqueues `job` on a cron schedule in the time zone `zone`. For example, `30 2 * * *` in
    /// `Europe/London` is every night at 02:30. The fields are minute, hour, day, month and
    /// weekday; aliases such as `@daily` also work.
    ///
    /// [`Worker::start`] stores the schedule under `name`. Each occurrence enqueues one job,
    /// however many workers declare the schedule, and the handler can read it with
    /// [`Attempt::due_at`](crate::Attempt::due_at). If no worker with schedules is running,
    /// occurrences are missed; the next one to start enqueues a job for the latest missed
    /// occurrence ([`Worker::catch_up`]). Occurrences while a schedule is paused are skipped.
    ///
    /// A new schedule starts at its next occurrence. If workers declare different definitions, the
    /// most recently started worker wins. A schedule that is no longer declared keeps running as
    /// long as any worker has schedules; remove it with [`Client::remove_schedule`].
    ///
    /// If neither the day nor the weekday is `*`, the schedule is due when either matches; prefix
    /// the weekday with `+` to require both. Vixie cron also requires both if one is a step, as in
    /// `0 0 */2 * 1`, so [`Worker::start`] warns about such an expression and suggests an
    /// unambiguous one.
    ///
    /// # Daylight saving time
    /// Expressions always match local clock time. The hour field determines what happens when the
    /// clocks change:
    ///
    /// | hour field | skipped local time | repeated local time |
    /// |---|---|---|
    /// | explicit, as in `30 2 * * *` | runs once, right after the gap | runs once, the first time |
    /// | starts with `*`, as in `*/10 * * * *` | does not run | runs both times |
    ///
    /// With a plain `*`, runs therefore stay evenly spaced. With a step such as `*/2` or `*/12`,
    /// they do not: the interval across a clock change is longer or shorter. Use `UTC` for even
    /// spacing.
    ///
    /// # Errors
    /// [`Worker::start`] rejects a duplicate name, an expression that is invalid or never matches,
    /// an unknown zone, an undeclared queue, and a job with a unique key or its own run time.
    #[must_use]
    pub fn cron(mut self, name: &str, expression: &str, zone: &str, job: impl Into<Job>) -> Self {
        let added = self.schedules.add(name, (expression, zone), job.into());
        self.noting(added)
    }

    /// Sets how many missed occurrences of a schedule are enqueued after downtime, keeping the most
    /// recent. Default: 1. An occurrence counts as missed once it is a minute late.
    ///
    /// [`Worker::start`] rejects values outside 0 to 1,000, and names that this worker does not
    /// declare.
    #[must_use]
    pub fn catch_up(mut self, name: &str, times: i64) -> Self {
        let set = self.schedules.catch_up(name, times);
        self.noting(set)
    }
}

fn warn_if_ambiguous(Schedule { name, expression, .. }: &Schedule) {
    if let Some(Ambiguity { either, both }) = ambiguity(expression) {
        tracing::warn!(
            schedule = name.as_str(),
            expression = expression.as_str(),
            "this schedule is due when either day field matches, but Vixie cron requires both: write {either:?} to keep this meaning, or {both:?} to require both"
        );
    }
}

/// The schedules that a worker declares.
#[derive(Default)]
pub(crate) struct Schedules {
    own: Vec<(Schedule, Times)>,
    /// Another process was faster than this one.
    is_behind: bool,
}

impl Schedules {
    fn add(
        &mut self,
        name: &str,
        (expression, zone): (&str, &str),
        job: Job,
    ) -> Result<(), UserError> {
        check_name(name, Field::Schedule, limits::NAME_BYTES_MAX)?;
        if self.own.iter().any(|(own, _)| own.name == name) {
            return Err(UserError::Twice { field: Field::Schedule, name: Some(name.to_owned()) });
        }
        let wrong = |why: String| UserError::Schedule { name: name.to_owned(), why };
        let times = Times::new(expression, zone).map_err(wrong)?;
        if times.after(Instant::from_unix_us(0)).is_none() {
            return Err(wrong(format!("expression {expression:?} is never due")));
        }
        let job = job.parts()?;
        if job.is_keyed() || job.due != Due::Now {
            let why =
                "its job has a unique key or a time of its own, which no schedule can give it";
            return Err(wrong(why.to_owned()));
        }
        let job = ScheduledJob {
            priority: awa_driver::core::Priority(job.priority),
            shard: Shard(job.shard),
            max_attempts: job.max_attempts,
            payload: job.payload(),
            queue: job.queue,
            kind: job.kind,
            args: job.args,
        };
        let schedule = Schedule {
            name: name.to_owned(),
            expression: expression.to_owned(),
            zone: zone.to_owned(),
            job,
            catch_up: 1,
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
        self.own.push((schedule, times));
        Ok(())
    }

    fn catch_up(&mut self, name: &str, times: i64) -> Result<(), UserError> {
        let times = in_range(Field::CatchUp, times, 0, limits::CATCH_UP_MAX.into())?;
        let unknown = || UserError::UnknownSchedule { name: name.to_owned() };
        let (own, _) = self.own.iter_mut().find(|(own, _)| own.name == name).ok_or_else(unknown)?;
        own.catch_up = times as i16;
        Ok(())
    }

    /// Stores all schedules for `worker`.
    ///
    /// # Errors
    /// A queue is not declared, or PostgreSQL's.
    pub(crate) async fn declare(
        mut self,
        client: &Client,
        worker: WorkerId,
    ) -> Result<Self, Error> {
        let (host, process) = client.process().identity();
        for own in &mut self.own {
            (own.0.worker, own.0.declared_by) = (worker, format!("{host}, process {process}"));
            warn_if_ambiguous(&own.0);
            client.lanes(&own.0.job.queue).await?;
            store(client, own).await?;
        }
        Ok(self)
    }

    /// Looks for due schedules again and again, if this worker has any, but not in a copy.
    pub(super) async fn run(mut self, client: Client, copies: Copies) {
        while !self.own.is_empty() {
            copies.accepted().await;
            let next_look = match self.look(&client).await {
                Ok(next_look) => next_look,
                Err(error) => {
                    client.log_failed("looking for due schedules", &error);
                    tokio::time::Instant::now() + RETRY.into()
                }
            };
            tokio::time::sleep_until(next_look).await;
        }
    }

    /// Enqueues the jobs of all schedules that are due. Returns when to look again.
    async fn look(&mut self, client: &Client) -> Result<tokio::time::Instant, Error> {
        let (now, stored) = read(client).await?;
        let read_at = tokio::time::Instant::now();
        // Others may change schedules meanwhile.
        let mut next_look = now.after(client.heartbeats().silent_after);
        for schedule in stored {
            let own = self.own.iter().find(|(own, _)| own.name == schedule.name);
            let has_ended = !schedule.is_worker_known;
            let own = own.filter(|(own, _)| has_ended && own.worker != schedule.worker);
            let looked = if let Some(own) = own {
                // An earlier release may have declared it last: now this worker's holds again.
                store(client, own).await.map(|()| now.after(BEHIND))
            } else if schedule.next_at > now {
                Ok(schedule.next_at)
            } else {
                self.fire(client, schedule.clone(), now).await
            };
            match looked {
                Ok(at) => next_look = next_look.min(at),
                Err(error) => {
                    client.log_failed(&format!("schedule {:?}", schedule.name), &error);
                    if error.as_user_error().is_none() {
                        next_look = next_look.min(now.after(RETRY));
                    }
                }
            }
        }
        let behind = if self.is_behind { BEHIND } else { Span::ZERO };
        Ok(read_at + next_look.after(behind).since(now).into())
    }

    /// Enqueues the jobs of a schedule that is due, unless another process does. Returns when to look at it again.
    pub(crate) async fn fire(
        &mut self,
        client: &Client,
        seen: Schedule,
        now: Instant,
    ) -> Result<Instant, Error> {
        let wrong = |why| UserError::Schedule { name: seen.name.clone(), why };
        let times = Times::new(&seen.expression, &seen.zone).map_err(wrong)?;
        let next_at = times.after(now).unwrap_or(Instant::LAST);
        let due = seen.due(now, times.until(now));
        let name = seen.name.clone();
        match client.run_settled(FireSchedule { seen, due, next_at }).await?? {
            Some(enqueued) => {
                tracing::debug!(schedule = name, jobs = ?enqueued.jobs, "a schedule was due");
                client.wake(enqueued.lanes);
                self.is_behind = false;
                Ok(next_at)
            }
            None => {
                self.is_behind = true;
                Ok(now)
            }
        }
    }
}

/// Reads the clock, which a test may have moved, and all schedules.
pub(crate) async fn read(client: &Client) -> Result<(Instant, Vec<Schedule>), Error> {
    let (now, stored) = client.run_settled(ReadSchedules).await?;
    Ok((now.after((*client.schedule_offset()).into()), stored))
}

/// Stores a schedule in the place of one with its name, and tries again if others change that meanwhile.
async fn store(client: &Client, (own, times): &(Schedule, Times)) -> Result<(), Error> {
    loop {
        let (now, stored) = read(client).await?;
        let new = Schedule {
            next_at: times.after(now).unwrap_or(Instant::LAST),
            declared_at: now,
            ..own.clone()
        };
        let schedule = match stored.into_iter().find(|stored| stored.name == own.name) {
            Some(stored) => new.in_place_of(stored),
            None => new,
        };
        if client.run_settled(StoreSchedule { schedule }).await? {
            return Ok(());
        }
    }
}
