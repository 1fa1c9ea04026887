//! Reads and changes schedules.

use awa_driver::Error;
use awa_driver::core::ask::{ReadSchedules, RemoveSchedule, StoreSchedule};
use awa_driver::core::ops::Fired;
use awa_driver::core::{
    Field, Instant, JobId, Schedule, ScheduleStatus, UserError, check_name, limits::NAME_BYTES_MAX,
};
use tokio::sync::watch;

use crate::client::Client;
use crate::schedule::fire::firing;

/// # Schedules
///
/// Defining and firing schedules needs the `cron` feature.
impl Client {
    /// Creates a schedule, or replaces its definition, and returns its next occurrence. Every
    /// worker with the `cron` feature fires it. An existing schedule keeps its pause and its
    /// previous job, and also its next occurrence unless the expression or the zone changes.
    /// [`SetSchedule::tx`](crate::SetSchedule::tx) stores it in your own transaction.
    ///
    /// # Errors
    /// Rejects what [`Worker::cron`](crate::Worker::cron) rejects, and the name of a schedule that
    /// a running worker has declared. Nothing changes then.
    #[cfg(feature = "cron")]
    pub fn set_schedule<'a>(
        &'a self,
        name: &'a str,
        schedule: crate::NewSchedule,
    ) -> crate::SetSchedule<'a> {
        crate::SetSchedule::new(self, name, schedule)
    }

    /// Lists all schedules, ordered by name.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn schedules(&self) -> Result<Vec<Schedule>, Error> {
        let statuses = self.schedule_statuses().await?;
        Ok(statuses.into_iter().map(|status| status.schedule).collect())
    }

    /// Lists all schedules with their options and states, ordered by name.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn schedule_statuses(&self) -> Result<Vec<ScheduleStatus>, Error> {
        Ok(self.run_settled(ReadSchedules::ALL).await?.1)
    }

    /// The same list without the bodies of large jobs. Intended for the CLI and the dashboard.
    ///
    /// # Errors
    /// Fails on a database error.
    #[doc(hidden)]
    pub async fn schedule_outlines(&self) -> Result<Vec<ScheduleStatus>, Error> {
        Ok(self.run_settled(ReadSchedules::OUTLINES).await?.1)
    }

    /// Pauses a schedule, so that it enqueues no jobs until it is resumed. `by` records who paused
    /// it.
    ///
    /// # Errors
    /// Fails if the schedule does not exist, or if `by` is empty, too long, or contains a control
    /// character.
    pub async fn pause_schedule(&self, name: &str, by: &str) -> Result<(), Error> {
        check_name(by, Field::PausedBy, NAME_BYTES_MAX)?;
        self.change_schedule(name, |schedule, _| schedule.paused_by = Some(by.to_owned())).await
    }

    /// Resumes a schedule from its next occurrence. Occurrences during the pause are skipped.
    ///
    /// # Errors
    /// Fails if the schedule does not exist.
    pub async fn resume_schedule(&self, name: &str) -> Result<(), Error> {
        let resume = |schedule: &mut Schedule, now| {
            if schedule.paused_by.take().is_some() {
                schedule.resumed_at = Some(now);
            }
        };
        self.change_schedule(name, resume).await
    }

    /// Enqueues a schedule's job now, even if the schedule is paused. Its next occurrence is
    /// unchanged.
    ///
    /// # Errors
    /// Fails if the schedule does not exist or its queue is no longer declared, and with
    /// [`UserError::ScheduleBusy`] if it skips overlapping runs and its previous job is live.
    /// Fails with [`UserError::ScheduleKeyHeld`] if another job holds its job's unique key.
    pub async fn run_schedule(&self, name: &str) -> Result<JobId, Error> {
        loop {
            let (now, seen) = self.schedule(name).await?;
            let next_at = seen.schedule.next_at;
            let mut fire = firing(seen, vec![now], next_at)?;
            fire.is_manual = true;
            let fired = self.run_change(fire).await.map_err(|error| explained(name, error))??;
            if let Fired::KeyHeld(job) = fired {
                return Err(UserError::ScheduleKeyHeld { name: name.to_owned(), job }.into());
            }
            if let Fired::Skipped(job) = fired {
                return Err(UserError::ScheduleBusy { name: name.to_owned(), job }.into());
            }
            if let Fired::Enqueued(enqueued) = fired {
                self.wake(enqueued.lanes);
                let missing = UserError::Empty { field: Field::Jobs };
                return enqueued.jobs.first().copied().ok_or_else(|| missing.into());
            }
        }
    }

    /// Removes a schedule, but not the jobs that it has enqueued. A worker that still declares the
    /// schedule recreates it on startup.
    ///
    /// # Errors
    /// Fails if the schedule does not exist.
    pub async fn remove_schedule(&self, name: &str) -> Result<(), Error> {
        check_name(name, Field::Schedule, NAME_BYTES_MAX)?;
        let was_there = self.run_settled(RemoveSchedule { name: name.to_owned() }).await?;
        self.await_standby_unless(was_there).await?;
        if was_there { Ok(()) } else { Err(unknown(name)) }
    }

    /// Signals this client's workers that a schedule was stored.
    pub(crate) fn schedule_changes(&self) -> &watch::Sender<()> {
        &self.shared.schedule_changes
    }

    /// The clock, and the schedule.
    async fn schedule(&self, name: &str) -> Result<(Instant, ScheduleStatus), Error> {
        check_name(name, Field::Schedule, NAME_BYTES_MAX)?;
        let (now, mut stored) = self.run_settled(ReadSchedules::named(name)).await?;
        Ok((now, stored.pop().ok_or_else(|| unknown(name))?))
    }

    /// Changes a schedule, and tries again if others change it meanwhile.
    async fn change_schedule(
        &self,
        name: &str,
        change: impl Fn(&mut Schedule, Instant),
    ) -> Result<(), Error> {
        loop {
            let (now, mut status) = self.schedule(name).await?;
            change(&mut status.schedule, now);
            if self.run_change(StoreSchedule { status }).await? {
                return Ok(());
            }
        }
    }
}

/// Says what a refused run has waited for.
fn explained(name: &str, error: Error) -> Error {
    let Some(refusal) = error.as_refusal() else { return error };
    let why = "an open transaction may be changing it, or enqueuing its job's unique key";
    Error::refused(format!("run schedule {name:?} ({why})"), refusal)
}

fn unknown(name: &str) -> Error {
    UserError::UnknownSchedule { name: name.to_owned() }.into()
}
