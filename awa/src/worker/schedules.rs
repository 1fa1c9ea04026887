//! Declares a worker's schedules, validates pending ones, and enqueues the jobs of all that are due.
//!
//! Every worker does so, because the leader may lack the `cron` feature. A schedule's revision
//! lets only one of them enqueue the job of an occurrence.

use std::collections::BTreeSet;

use awa_driver::Error;
use awa_driver::core::ask::{MarkFiring, ReadSchedules, StoreSchedule};
use awa_driver::core::ops::{Briefly, Fired, lane_of};
use awa_driver::core::{
    Field, Instant, Operation, Schedule, ScheduleState, ScheduleStatus, ScheduledJob, Span, Until,
    UserError, WorkerId,
};

use super::Worker;
use crate::client::Client;
use crate::cron::Times;
use crate::cron::definition::{Definition, NewSchedule, checked_catch_up, read, warn_if_ambiguous};
use crate::job::Job;
use crate::schedule::JobOptions;
use crate::schedule::fire::firing;
use crate::worker::copies::Copies;
use crate::worker::heartbeat::HeldLease;

/// Time until the next look after an error.
const RETRY: Span = Span::from_secs(5);
/// How much later a process looks than another one that was faster, so that mostly one of them tries.
const BEHIND: Span = Span::from_secs(1);
/// The delay after a notification, so that a burst of changes causes one read.
const DEBOUNCE: std::time::Duration = std::time::Duration::from_millis(100);

/// Enqueue jobs at fixed times, with the feature `cron`.
impl Worker {
    /// Enqueues `job` on a cron schedule in the time zone `zone`. For example, `30 2 * * *` in
    /// `Europe/London` is every night at 02:30. The fields are minute, hour, day, month and
    /// weekday; aliases such as `@daily` also work.
    ///
    /// [`Worker::start`] stores the schedule under `name`. Each occurrence enqueues one job,
    /// however many workers declare the schedule, and the handler can read it with
    /// [`Attempt::due_at`](crate::Attempt::due_at). If no worker with this feature is running,
    /// occurrences are missed; the next one to start enqueues a job for the latest missed
    /// occurrence ([`Worker::catch_up`]). Occurrences while a schedule is paused are skipped.
    ///
    /// A new schedule starts at its next occurrence. If workers declare different definitions, the
    /// most recently started worker wins. If you delete the call, the schedule
    /// [stops](crate::ScheduleState::Stopped) once no worker has declared it for two minutes and a
    /// worker serves its queue. [`Client::remove_schedule`] deletes it.
    ///
    /// The job may have a [unique key](Job::key): an occurrence is skipped while another job holds
    /// it. It may also have a [failure hook](Job::on_failure).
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
    /// an unknown zone, an undeclared queue, and a job with parents or its own run time.
    #[must_use]
    pub fn cron(mut self, name: &str, expression: &str, zone: &str, job: impl Into<Job>) -> Self {
        let added = self.schedules.add(name, NewSchedule::new(expression, zone, job));
        self.noting(added)
    }

    /// Sets how many missed occurrences of a schedule are enqueued after downtime, keeping the most
    /// recent. Default: 1. An occurrence counts as missed once it is a minute late.
    ///
    /// [`Worker::start`] rejects values outside 0 to 1,000, and names that this worker does not
    /// declare.
    #[must_use]
    pub fn catch_up(mut self, name: &str, times: i64) -> Self {
        let set = checked_catch_up(times).and_then(|times| {
            self.schedules.declared("catch_up", name).map(|own| own.schedule.catch_up = times)
        });
        self.noting(set)
    }

    /// Skips a schedule's occurrences while its previous job is live, which includes waiting to
    /// start or to be retried. Of several missed occurrences, only the latest is enqueued.
    /// [`Client::schedule_statuses`] counts the skips.
    ///
    /// [`Worker::start`] fails for a name that this worker does not declare.
    #[must_use]
    pub fn skip_overlap(mut self, name: &str) -> Self {
        let set = self.schedules.declared("skip_overlap", name).map(|own| own.skip_overlap = true);
        self.noting(set)
    }

    /// These are not errors, because another worker may run the jobs.
    pub(super) fn warn_of_schedule_mistakes(&self) {
        for own in &self.schedules.own {
            for (job, role) in own.jobs().zip(["job", "failure hook"]) {
                self.warn_if_misrouted(own.name(), role, job);
            }
            if let Ok(JobOptions { key: Some((_, Until::Forever)), .. }) =
                JobOptions::of(&own.status)
            {
                tracing::warn!(
                    schedule = own.name(),
                    "a schedule runs only once, because its job holds a unique key forever: use Until::Done, or remove the key"
                );
            }
        }
    }

    fn warn_if_misrouted(&self, schedule: &str, role: &str, job: &ScheduledJob) {
        let kind = job.kind.as_str();
        let queue = job.queue.as_str();
        let is_served = self.queues.contains_key(&job.queue);
        if is_served && !self.handlers.accepts(kind) {
            tracing::warn!(
                schedule,
                kind,
                queue,
                "this worker serves the queue of a schedule's {role}, but has no handler for it: add one with Worker::handler, or give the {role} another queue"
            );
        } else if !is_served && self.handlers.has_own(kind) {
            tracing::warn!(
                schedule,
                kind,
                queue,
                "this worker has a handler for a schedule's {role}, but doesn't serve its queue: unless another worker does, change the queue with #[job(queue = ..)] or Job::queue, or serve it with Worker::queue"
            );
        }
    }

    /// Stores the schedules. A failure drops the lease: heartbeats continue while it is held, and
    /// would keep the row of a worker that cannot start.
    pub(super) async fn declare_schedules(
        &mut self,
        lease: HeldLease,
    ) -> Result<(Schedules, HeldLease), Error> {
        let own = std::mem::take(&mut self.schedules);
        Ok((own.declare(&self.client, lease.worker()).await?, lease))
    }

    pub(crate) fn schedule_names(&self) -> Vec<String> {
        self.schedules.own.iter().map(|own| own.name().to_owned()).collect()
    }

    pub(crate) fn without_schedules(mut self, names: &[String]) -> Self {
        self.schedules.own.retain(|own| !names.iter().any(|name| name == own.name()));
        self
    }
}

/// The schedules that a worker declares, and its state of firing all stored ones.
#[derive(Default)]
pub(crate) struct Schedules {
    own: Vec<Definition>,
    worker: WorkerId,
    /// Another process was faster than this one.
    is_behind: bool,
    /// Whether the database knows that this worker fires schedules.
    is_marked: bool,
    /// Names and revisions of the invalid schedules that this worker has rejected too.
    rejected: BTreeSet<(String, i64)>,
}

impl Schedules {
    fn add(&mut self, name: &str, schedule: NewSchedule) -> Result<(), UserError> {
        if self.own.iter().any(|own| own.name() == name) {
            return Err(UserError::Twice { field: Field::Schedule, name: Some(name.to_owned()) });
        }
        self.own.push(Definition::new(name, schedule)?);
        Ok(())
    }

    fn declared(&mut self, method: &str, name: &str) -> Result<&mut ScheduleStatus, UserError> {
        if let Some(index) = self.own.iter().position(|own| own.name() == name) {
            return Ok(&mut self.own[index].status);
        }
        let names = Vec::from_iter(self.own.iter().map(Definition::name));
        tracing::error!(schedule = name, declared = ?names, "Worker::{method} needs an earlier call of Worker::cron with that name");
        Err(UserError::UnknownSchedule { name: name.to_owned() })
    }

    /// Stores all schedules for `worker`.
    ///
    /// # Errors
    /// A queue is not declared, or PostgreSQL's.
    pub(crate) async fn declare(self, client: &Client, worker: WorkerId) -> Result<Self, Error> {
        for own in &self.own {
            own.warn_if_ambiguous();
            for job in own.jobs() {
                let lanes = client.lanes(&job.queue).await?;
                if let Err(error) = lane_of(&job.queue, &lanes, job.priority.0.into(), job.shard) {
                    tracing::warn!(schedule = own.name(), %error, "a schedule cannot fire until its queue has more shards");
                }
            }
            own.store(client, Some(worker)).await?;
        }
        Ok(Self { worker, ..self })
    }

    /// Looks for due schedules again and again, but not in a copy.
    pub(super) async fn run(mut self, client: Client, copies: Copies) {
        let mut changes = client.schedule_changes().subscribe();
        loop {
            copies.accepted().await;
            changes.mark_unchanged();
            let next_look = match self.look(&client).await {
                Ok(next_look) => next_look,
                Err(error) => {
                    client.log_failed("looking for due schedules", &error);
                    tokio::time::Instant::now() + RETRY.into()
                }
            };
            // The sender lives as long as the client.
            if tokio::time::timeout_at(next_look, changes.changed()).await.is_ok() {
                tokio::time::sleep(DEBOUNCE).await;
            }
        }
    }

    /// Enqueues the jobs of all schedules that are due. Returns when to look again.
    async fn look(&mut self, client: &Client) -> Result<tokio::time::Instant, Error> {
        let (now, stored) = read(client, ReadSchedules::OUTLINES).await?;
        let read_at = tokio::time::Instant::now();
        // Others may change schedules meanwhile.
        let poll = client.heartbeats().silent_after;
        let mut next_look = now.after(poll);
        if stored.is_empty() {
            // Most installations have no schedules, and a new one is usually announced.
            next_look = next_look.after(poll);
        }
        // A heartbeat may have inserted the worker's row again, without the mark.
        self.is_marked &= stored.is_empty();
        let revisions: BTreeSet<_> = stored.iter().map(|of| of.schedule.revision).collect();
        self.rejected.retain(|(_, revision)| revisions.contains(revision));
        for status in stored {
            let Schedule { name, is_worker_known, worker, .. } = &status.schedule;
            let (name, has_ended) = (name.clone(), !is_worker_known && *worker != self.worker);
            let own = if has_ended { self.own.iter().find(|own| own.name() == name) } else { None };
            let looked = match own {
                // A worker that has since ended may have declared it last, so this worker's declaration applies again.
                Some(own) => own.store(client, Some(self.worker)).await.map(|_| now.after(BEHIND)),
                None if status.noticed(now).is_some() => notice(client, status, now).await,
                None => self.advance(client, status, now).await,
            };
            match looked {
                Ok(at) => next_look = next_look.min(at),
                Err(error) => {
                    client.log_failed(&format!("schedule {name:?}"), &error);
                    if error.as_user_error().is_none() {
                        next_look = next_look.min(now.after(RETRY));
                    }
                }
            }
        }
        if !self.is_marked {
            match client.run_settled(MarkFiring { worker: self.worker }).await {
                Ok(()) => self.is_marked = true,
                Err(error) => client.log_failed("registering for schedules", &error),
            }
        }
        let behind = if self.is_behind { BEHIND } else { Span::ZERO };
        Ok(read_at + next_look.after(behind).since(now).into())
    }

    /// Validates or fires a schedule, if it needs that. Returns when to look at it again.
    pub(crate) async fn advance(
        &mut self,
        client: &Client,
        seen: ScheduleStatus,
        now: Instant,
    ) -> Result<Instant, Error> {
        if seen.state() == ScheduleState::Stopped {
            return Ok(Instant::LAST);
        }
        let is_deleted = seen.state() == ScheduleState::Active && is_deleted(client, &seen).await?;
        let version = (seen.schedule.name.clone(), seen.schedule.revision);
        match seen.next_at() {
            Some(at) if at > now && !is_deleted => return Ok(at),
            None if self.rejected.contains(&version) => return Ok(Instant::LAST),
            Some(_) | None => {}
        }
        let Some(seen) = whole(client, seen).await? else { return Ok(now) };
        match seen.next_at() {
            None => self.validate(client, seen, now).await,
            Some(_) if is_deleted => stop(client, seen, now).await,
            Some(_) => self.fire(client, seen, now).await,
        }
    }

    /// Each worker also checks an invalid schedule once: the host that rejected it may lack its zone.
    async fn validate(
        &mut self,
        client: &Client,
        seen: ScheduleStatus,
        now: Instant,
    ) -> Result<Instant, Error> {
        let Schedule { name, expression, zone, revision, .. } = &seen.schedule;
        let version = (name.clone(), *revision);
        let times = Times::new(expression, zone);
        let first = times.and_then(|times| {
            let first = times.first(expression, seen.starts_after())?;
            Ok((first, times.offset(first)))
        });
        if first.is_err() && seen.error().is_some() {
            self.rejected.insert(version);
            return Ok(Instant::LAST);
        }
        let offset = first.as_ref().ok().and_then(|(_, offset)| *offset);
        let mut status = seen.validated(first.map(|(at, _)| at));
        status.offset = offset;
        if !briefly(client, StoreSchedule { status: status.clone() }).await? {
            return Ok(now);
        }
        match status.error() {
            Some(error) => tracing::warn!(
                schedule = version.0,
                error,
                "a schedule is invalid and enqueues no jobs until it is fixed"
            ),
            None => warn_if_ambiguous(&status.schedule),
        }
        Ok(status.schedule.next_at)
    }

    /// Enqueues the jobs of a schedule that is due, unless another process does.
    async fn fire(
        &mut self,
        client: &Client,
        seen: ScheduleStatus,
        now: Instant,
    ) -> Result<Instant, Error> {
        let name = seen.schedule.name.clone();
        let wrong = |why| UserError::Schedule { name: name.clone(), why };
        let times = Times::new(&seen.schedule.expression, &seen.schedule.zone).map_err(wrong)?;
        let (due, next_at) = times.advance(&seen, now);
        let mut fire = firing(seen, due, next_at)?.first_part();
        let next_at = fire.next_at;
        fire.seen.offset = times.offset(next_at);
        let fired = briefly(client, fire).await??;
        self.is_behind = fired == Fired::Stale;
        if let Fired::Skipped(job) = fired {
            tracing::info!(schedule = name, %job, "skipped a run: the previous job is still live");
        }
        if let Fired::KeyHeld(job) = fired {
            tracing::info!(schedule = name, %job, "skipped a run: another job holds the unique key");
        }
        if let Fired::Enqueued(enqueued) = fired {
            tracing::debug!(schedule = name, jobs = ?enqueued.jobs, "a schedule was due");
            client.wake(enqueued.lanes);
        }
        Ok(if self.is_behind { now } else { next_at })
    }
}

/// The schedule with the bodies of its jobs, unless it has changed since it was read.
async fn whole(client: &Client, seen: ScheduleStatus) -> Result<Option<ScheduleStatus>, Error> {
    if !seen.is_outline {
        return Ok(Some(seen));
    }
    let (_, mut stored) = read(client, ReadSchedules::named(&seen.schedule.name)).await?;
    Ok(stored.pop().filter(|status| status.schedule.revision == seen.schedule.revision))
}

/// Records that the declaring worker has ended or returned. Returns when to look at the schedule again.
async fn notice(client: &Client, seen: ScheduleStatus, now: Instant) -> Result<Instant, Error> {
    if let Some(status) = whole(client, seen).await?.and_then(|status| status.noticed(now)) {
        briefly(client, StoreSchedule { status }).await?;
    }
    Ok(now)
}

/// Whether the schedule's `cron` call was deleted. Without a worker for its queue, its service may only have scaled to zero,
/// and need the job to wake it.
async fn is_deleted(client: &Client, status: &ScheduleStatus) -> Result<bool, Error> {
    if !status.is_undeclared {
        return Ok(false);
    }
    let queue = status.schedule.job.queue.as_str();
    let mut live = client.workers().await?.into_iter().filter(|worker| !worker.is_silent);
    Ok(live.any(|worker| worker.queues.iter().any(|served| served == queue)))
}

/// The stop is stored, or the schedule would catch up whenever its queue has no worker. Returns when to look at it again.
async fn stop(client: &Client, mut status: ScheduleStatus, now: Instant) -> Result<Instant, Error> {
    let schedule = status.schedule.name.clone();
    status.stopped_at = Some(now);
    if !briefly(client, StoreSchedule { status }).await? {
        return Ok(now);
    }
    tracing::info!(schedule, "stopped a schedule that no worker declares any more");
    Ok(Instant::LAST)
}

/// An application's open transaction may have locked a schedule or its job's key, which must not stall the others.
async fn briefly<O: Operation>(client: &Client, operation: O) -> Result<O::Outcome, Error> {
    let outcome = client.run(Briefly(operation)).await?;
    outcome.map_err(|refusal| Error::refused("lock a schedule or its job's unique key", refusal))
}
