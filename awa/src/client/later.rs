//! Schedules jobs in one round trip, by letting the insert compute their run times.

use std::time::{SystemTime, UNIX_EPOCH};

use awa_driver::core::ops::EnqueueLater;
use awa_driver::core::{DueTime, Instant, JobId};
use awa_driver::{Error, Executor};

use crate::client::Client;
use crate::client::enqueue::{OwnTransaction, has_lost_lanes};
use crate::job::{Due, JobParts};

impl Client {
    /// Schedules the jobs if all of them are due later. `None`: nothing was stored.
    pub(super) async fn schedule_alone(
        &self,
        jobs: &[JobParts],
    ) -> Result<Option<Vec<JobId>>, Error> {
        let Some(later) = self.later::<OwnTransaction>(jobs, None).await? else { return Ok(None) };
        match self.settle(&later).await {
            Err(error) if has_lost_lanes(&error) => self.renew_lanes().await.map(|_| None),
            scheduled => scheduled,
        }
    }

    /// Like [`Client::schedule_alone`], in a caller's transaction.
    pub(super) async fn schedule_within(
        &self,
        transaction: &mut impl Executor,
        jobs: &[JobParts],
    ) -> Result<Option<Vec<JobId>>, Error> {
        match self.later(jobs, Some(&mut *transaction)).await? {
            Some(later) => self.drive_enqueue(transaction, later).await,
            None => Ok(None),
        }
    }

    async fn later<E: Executor>(
        &self,
        jobs: &[JobParts],
        mut within: Option<&mut E>,
    ) -> Result<Option<EnqueueLater>, Error> {
        let times: Option<Vec<_>> = jobs.iter().map(|job| probably_later(job.due)).collect();
        let Some(times) = times.filter(|times| !times.is_empty()) else { return Ok(None) };
        let mut placed = Vec::with_capacity(jobs.len());
        for (job, due) in jobs.iter().zip(times) {
            let (job, _) = self.place(job.clone(), None, within.as_deref_mut()).await?;
            placed.push((job, due));
        }
        Ok(Some(EnqueueLater::new(placed)?))
    }
}

/// The host's clock only chooses the statement to try first. The database's decides whether a job is due.
fn probably_later(due: Due) -> Option<DueTime> {
    match due {
        Due::Now => None,
        Due::After(delay) => (!delay.is_zero()).then(|| DueTime::after(delay)),
        Due::At(at) => {
            let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).ok()?;
            (at > Instant::from_unix_us(0).after(since_epoch.into())).then(|| DueTime::at(at))
        }
    }
}
