//! A running job's parents, its batch, and the job whose failure it handles.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{LocateJob, ReadDependants, ReadParents};
use awa_driver::core::ops::Finished;
use awa_driver::core::promise::{Handle, Promise, PromiseKind, Watch, blocking_parent, is_retried};
use awa_driver::core::{ClaimedJob, JobId, UserError, limits};
use serde::Deserialize;

use super::journal::step_entry;
use super::track::Request;
use super::{Batch, StepError, Tracked};
use crate::client::{Client, OwnTransaction};
use crate::failure::Failure;
use crate::handler::Attempt;
use crate::job::Job;

/// How long a dependent job is snoozed if its parents cannot be read, or one is being retried.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(5);

/// The payload mark of a tracked job, which lets other jobs pay nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    Tracked,
    Dependent,
}

impl Mark {
    pub(crate) fn of(job: &ClaimedJob) -> Option<Self> {
        #[derive(Deserialize)]
        struct Payload {
            tracked: serde_json::Value,
        }
        let payload = job.payload.as_deref().filter(|text| text.contains("\"tracked\""))?;
        let Payload { tracked } = serde_json::from_str(payload).ok()?;
        Some(if tracked == "after" { Self::Dependent } else { Self::Tracked })
    }
}

async fn parents(client: &Client, job: JobId) -> Result<Vec<Promise>, Error> {
    Ok(client.run_settled(ReadParents { job, limit: limits::PARENTS_MAX as i64 }).await?.1)
}

/// Checks a dependent job's parents, because an operator can promote it early. Returns how its attempt ends if it may not run.
pub(crate) async fn refused(
    client: &Client,
    job: &ClaimedJob,
) -> Option<(Finished, Option<Watch>)> {
    judge(client, job).await.unwrap_or_else(|error| {
        client.log_failed("reading a job's parents", &error);
        Some((Finished::snoozed(job, ASK_AGAIN_AFTER.into()), None))
    })
}

async fn judge(
    client: &Client,
    job: &ClaimedJob,
) -> Result<Option<(Finished, Option<Watch>)>, Error> {
    let parents = parents(client, job.receipt.job).await?;
    let Some(&Promise { job: parent, kind, outcome, .. }) = blocking_parent(&parents) else {
        return Ok(None);
    };
    let Some(outcome) = outcome else {
        let watch = Watch::new(job.receipt.job, Some(job.receipt.run_lease), parent, "");
        return Ok(Some((Finished::snoozed(job, limits::DELAY_MAX.into()), Some(watch))));
    };
    // A settled promise cannot be watched, so this case polls.
    if is_retried(client.run_settled(LocateJob { job: parent }).await?.map(|at| at.state())) {
        return Ok(Some((Finished::snoozed(job, ASK_AGAIN_AFTER.into()), None)));
    }
    let why = format!("it depends on {kind} {parent}, which is {outcome}");
    Ok(Some((Finished::cancelled(job, why.as_bytes()), None)))
}

/// The job that a failure hook runs for. See [`Job::on_failure`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedJob {
    /// Its id.
    pub job: JobId,
    /// Whether it was cancelled instead of failing.
    pub is_cancelled: bool,
    /// Its last error. A cancelled job may have none.
    pub error: Option<String>,
}

impl Attempt {
    /// The job whose failure enqueued this one, if this is a failure hook.
    #[must_use]
    pub fn failed_job(&self) -> Option<FailedJob> {
        #[derive(Deserialize)]
        struct Payload {
            hook_of: Parent,
        }
        #[derive(Deserialize)]
        struct Parent {
            job: i64,
            state: String,
            error: Option<String>,
        }
        let Payload { hook_of: Parent { job, state, error } } =
            serde_json::from_str(self.payload()?).ok()?;
        Some(FailedJob { job: JobId(job), is_cancelled: state == "cancelled", error })
    }

    /// The jobs and batches that this job waited for, by id. See [`Job::after`].
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn parents(&self) -> Result<Vec<Tracked>, Error> {
        let parents = parents(self.client(), self.job()).await?;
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
            None => first_batch(&parents(self.client(), self.job()).await?),
        };
        Ok(batch.map(|batch| self.client().tracked_batch(batch)))
    }

    async fn own_batch(&self) -> Result<Option<Handle>, Error> {
        let read = ReadDependants { job: self.job(), limit: 1 };
        Ok(first_batch(&self.client().run_settled(read).await?.1))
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
        let mut request = Request::members(self.client(), members)?;
        let reserved = self.reserve(name, PromiseKind::Step).await?;
        if reserved.stored.is_none() {
            let why = "only a member of a batch can add members";
            request.tracking.joins =
                Some(self.own_batch().await?.ok_or(UserError::Unsupported { why })?);
            let (members, lanes) = request.place::<OwnTransaction>(self.client(), None).await?;
            let entry = step_entry(name, Ok::<_, Failure>(members.jobs.len()))?;
            self.record(self.record_of(entry).adding(members)).await?;
            self.client().wake(lanes);
        }
        reserved.keep();
        Ok(())
    }
}

pub(super) fn first_batch(promises: &[Promise]) -> Option<Handle> {
    promises.iter().find(|promise| promise.kind == PromiseKind::Batch)?.handle
}
