//! Schedules jobs in one round trip, by letting the insert compute their run times.

use awa_driver::core::ops::EnqueueLater;
use awa_driver::core::{DueTime, JobId};
use awa_driver::{Error, Executor};

use crate::client::Client;
use crate::client::enqueue::{OwnTransaction, has_lost_lanes};
use crate::job::{Due, JobParts};

impl Client {
    /// Schedules the jobs if all of them are due later. `None`: nothing was stored.
    pub(super) async fn schedule_alone(
        &self,
        jobs: &mut [JobParts],
    ) -> Result<Option<Vec<JobId>>, Error> {
        let Some(later) = self.later::<OwnTransaction>(jobs, None).await? else { return Ok(None) };
        match self.settle(&later).await {
            Err(error) if has_lost_lanes(&error) => self.renew_lanes().await.map(|_| None),
            scheduled => Ok(note_if_due(jobs, scheduled?)),
        }
    }

    /// Like [`Client::schedule_alone`], in a caller's transaction.
    pub(super) async fn schedule_within(
        &self,
        transaction: &mut impl Executor,
        jobs: &mut [JobParts],
    ) -> Result<Option<Vec<JobId>>, Error> {
        match self.later(jobs, Some(&mut *transaction)).await? {
            Some(later) => Ok(note_if_due(jobs, self.drive_enqueue(transaction, later).await?)),
            None => Ok(None),
        }
    }

    async fn later<E: Executor>(
        &self,
        jobs: &[JobParts],
        mut within: Option<&mut E>,
    ) -> Result<Option<EnqueueLater>, Error> {
        let times: Option<Vec<_>> = jobs.iter().map(|job| due_time(job.due)).collect();
        let Some(times) = times.filter(|times| !times.is_empty()) else { return Ok(None) };
        let mut placed = Vec::with_capacity(jobs.len());
        for (job, due) in jobs.iter().zip(times) {
            let (job, _) = self.place(job.clone(), None, within.as_deref_mut()).await?;
            placed.push((job, due));
        }
        Ok(Some(EnqueueLater::new(placed)?))
    }
}

fn due_time(due: Due) -> Option<DueTime> {
    match due {
        Due::Now => None,
        Due::After(delay) => (!delay.is_zero()).then(|| DueTime::after(delay)),
        Due::At(at) => Some(DueTime::at(at)),
    }
}

/// A single job that was not scheduled is due, so its enqueue need not read the database's clock.
fn note_if_due(jobs: &mut [JobParts], scheduled: Option<Vec<JobId>>) -> Option<Vec<JobId>> {
    if let (None, [job]) = (&scheduled, jobs) {
        job.due = Due::Now;
    }
    scheduled
}
