//! What a list of workflows shows of each job.

use std::collections::BTreeMap;

use awa_driver::Error;
use awa_driver::core::JobId;
use serde::Deserialize;

use super::looks;
use crate::client::Client;

/// A job's args, error and progress, from [`Client::excerpts`]. Intended for `awa-page`.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct JobExcerpt {
    job: i64,
    /// See [`FoundJob::args_start`](crate::FoundJob::args_start).
    pub args_start: Option<String>,
    /// The most recent error, with the step that failed.
    pub last_error: Option<String>,
    /// The number of completed durable steps.
    pub completed_steps: i64,
    /// The name of the step that completed last.
    pub last_step: Option<String>,
}

impl Client {
    /// Reads the excerpts of the stored jobs among `jobs`, in one query. Intended for `awa-page`.
    ///
    /// # Errors
    /// Fails on a database error, or after a 3 s timeout.
    #[doc(hidden)]
    pub async fn excerpts(&self, jobs: &[JobId]) -> Result<BTreeMap<JobId, JobExcerpt>, Error> {
        let rows = self.checkout().await?.excerpts(jobs).await?;
        let all = looks::read::<JobExcerpt>("excerpts of jobs", &rows)?;
        Ok(all.into_iter().map(|excerpt| (JobId(excerpt.job), excerpt)).collect())
    }
}
