//! Reads single jobs.

use awa_driver::Error;
use awa_driver::core::ask::{LoadJob, SearchJobs};
use awa_driver::core::{ContentFilter, Field, JobId, JobRow, JobState, UserError};
use serde::de::DeserializeOwned;

use super::Client;
use crate::jobs::only;
use crate::payload::Payload;

/// # Inspecting jobs
impl Client {
    /// Loads a job with its args, or returns `None` if it is not stored.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn load(&self, job: JobId) -> Result<Option<JobRow>, Error> {
        self.run_settled(LoadJob { job }).await
    }

    /// Returns the last value that the job's handler passed to [`Attempt::progress`](crate::Attempt::progress). For a running
    /// job, it can be up to a second old. Returns `None` if the job does not exist or has no
    /// progress value; completion clears the value.
    ///
    /// # Errors
    /// Fails if the value does not deserialize as `T`.
    pub async fn progress<T: DeserializeOwned>(&self, job: JobId) -> Result<Option<T>, Error> {
        let row = self.run_settled(LoadJob { job }).await?;
        // A success doesn't store its own progress: the one that is there is of an earlier attempt.
        let row = row.filter(|row| row.state != JobState::Completed);
        let Some(payload) = row.and_then(|row| row.payload) else { return Ok(None) };
        let read = Payload::parse(Some(&payload)).progress();
        Ok(read.map_err(|e| UserError::Misfit { field: Field::Progress, why: e.to_string() })?)
    }

    /// Returns [`FoundJob::has_key`](crate::admin::FoundJob::has_key) for a job, or `false` if the job is no longer stored. The key
    /// itself cannot be read, because only its digest is stored.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn has_unique_key(&self, job: &JobRow) -> Result<bool, Error> {
        let (id, mut seen) = (job.job, (job.state, job.run_lease));
        loop {
            let search = SearchJobs {
                filter: only(id, seen.0),
                also: Vec::new(),
                content: ContentFilter::default(),
            };
            if let Some(Ok(found)) = self.run_settled(search).await?.first() {
                return Ok(found.has_key);
            }
            match self.load(id).await?.map(|row| (row.state, row.run_lease)) {
                Some(now) if now != seen => seen = now,
                Some(_) | None => return Ok(false),
            }
        }
    }
}
