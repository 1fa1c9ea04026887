//! A running job's parents, its batch, and the job whose failure it handles.

use awa_driver::Error;
use awa_driver::core::ask::{ReadDependants, ReadParents};
use awa_driver::core::promise::{Handle, Promise, PromiseKind};
use awa_driver::core::{JobId, UserError, limits};

use super::admit::Rules;
use super::pulse::monitored;
use super::{Batch, StepError, Tracked};
use crate::attempt::Attempt;
use crate::client::Client;
use crate::enqueue::request::TrackRequest;
use crate::enqueue::send::woken_lanes;
use crate::job::Job;
use crate::payload::FailedJob;

pub(crate) async fn parents(client: &Client, job: JobId) -> Result<Vec<Promise>, Error> {
    Ok(client.run_settled(ReadParents { job, limit: limits::PARENTS_MAX as i64 }).await?.1)
}

impl Attempt {
    /// The job whose failure enqueued this one, if this is a failure hook.
    #[must_use]
    pub fn failed_job(&self) -> Option<FailedJob> {
        self.claimed().payload().failed_job()
    }

    /// The jobs and batches that this job waited for, by id. See [`Job::after`].
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn parents(&self) -> Result<Vec<Tracked>, Error> {
        let parents = self.own_parents().await?;
        Ok(parents
            .iter()
            .filter_map(|parent| Some(self.client().tracked(parent.handle?)))
            .collect())
    }

    /// The batch that this job is a member of, or else the first batch that it waited for, as a
    /// follow-up does.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn batch(&self) -> Result<Option<Batch>, Error> {
        let batch = match self.own_batch().await? {
            Some(batch) => Some(batch),
            None => first_batch(&self.own_parents().await?),
        };
        Ok(batch.map(|batch| self.client().tracked_batch(batch)))
    }

    async fn own_parents(&self) -> Result<Vec<Promise>, Error> {
        self.aside(|attempt| async move { parents(attempt.client(), attempt.job()).await }).await
    }

    async fn own_batch(&self) -> Result<Option<Handle>, Error> {
        let read = ReadDependants { job: self.job(), limit: 1 };
        self.aside(|attempt| async move {
            Ok(first_batch(&attempt.client().run_settled(read).await?.1))
        })
        .await
    }

    /// Adds jobs to the batch that this job is a member of, exactly once: this is a
    /// [durable step](Attempt::step) called `name`. The batch then waits for them too.
    ///
    /// # Errors
    /// See [`Attempt::step`] and [`Client::batch`]. The job fails permanently if it is not a member,
    /// or if its batch has finished or was cancelled.
    pub async fn add_members<J: Into<Job>>(
        &self,
        name: &str,
        members: impl IntoIterator<Item = J>,
    ) -> Result<(), StepError> {
        monitored(self.join_batch(name, TrackRequest::members(self.client(), members)?)).await
    }

    async fn join_batch(&self, name: &str, mut request: TrackRequest) -> Result<(), StepError> {
        let reserved = self.reserve(name, PromiseKind::Step, Rules::Usual).await?;
        if reserved.stored.is_none() {
            let why = "only a member of a batch can add members";
            request.tracking.joins =
                Some(self.own_batch().await?.ok_or(UserError::Unsupported { why })?);
            let members = self.place(request).await?;
            let (lanes, entry) = (woken_lanes(&members), reserved.entry(&members.jobs.len())?);
            self.record_waking(self.record_of(entry).adding(members), lanes).await?;
        }
        reserved.complete();
        Ok(())
    }
}

pub(super) fn first_batch(promises: &[Promise]) -> Option<Handle> {
    promises.iter().find(|promise| promise.kind == PromiseKind::Batch)?.handle
}
