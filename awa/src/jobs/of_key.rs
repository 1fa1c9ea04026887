//! Finds all jobs that a cancellation by unique key covers.

use awa_driver::Error;
use awa_driver::core::{JobId, JobState};

use super::Selection;
use super::cursor::Source;
use super::scope::Scope;
use crate::client::Client;
use crate::payload::Payload;

impl Client {
    /// The key's holder, if it has one, followed by its other unfinished jobs. Intended for the CLI.
    #[doc(hidden)]
    pub async fn jobs_of_key(&self, kind: &str, key: &str) -> Result<Vec<JobId>, Error> {
        let mut jobs = self.holders_of_key(kind, key).await?;
        // Only the jobs of a refresh key can be unfinished without holding it.
        if let Some(&holder) = jobs.first() {
            let row = self.load(holder).await?;
            if !row.is_some_and(|row| Payload::parse(row.payload.as_deref()).coalesces()) {
                return Ok(jobs);
            }
        }
        let scope = Scope::of(self, &Selection::all().kind(kind).key(key)).await?;
        let unfinished = Vec::from_iter(JobState::ALL.into_iter().filter(|it| !it.is_terminal()));
        let mut cursor = scope.cursor(&unfinished, Source::Stored, &[]);
        while let Some(mut page) = cursor.next(self).await? {
            page.retain(|job| !jobs.contains(job));
            jobs.extend(page);
        }
        Ok(jobs)
    }
}
