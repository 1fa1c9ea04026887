//! Retries jobs together with everything that their failures stopped.

use std::collections::BTreeSet;

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::ops::{FindDownstream, RetryFailedOutcome, RetryTogether};

use crate::client::Client;

impl Client {
    /// Retries these jobs or the members of these batches, and repeats that for:
    ///
    /// - their dependants, even if a prune has dropped those;
    /// - the jobs that waited for them and failed;
    /// - the children of every job that is retried.
    ///
    /// Jobs that are unfinished or have completed stay as they are. So does a dependant that was cancelled on purpose, and
    /// a child whose failure its parent has handled, for example by a refund.
    ///
    /// # Errors
    /// Fails on a database error. Some jobs may already have been retried; call it again for the rest.
    pub async fn retry_downstream(&self, jobs: &[JobId]) -> Result<RetryFailedOutcome, Error> {
        self.retry_found(FindDownstream::new(jobs.to_vec()), jobs).await
    }

    /// Only the `named` jobs are retried even if their parents have continued without them.
    pub(crate) async fn retry_found(
        &self,
        search: FindDownstream,
        named: &[JobId],
    ) -> Result<RetryFailedOutcome, Error> {
        let (mut all, mut tried) = (RetryFailedOutcome::default(), BTreeSet::<JobId>::new());
        // A failure may still be spreading, so search until nothing more is found.
        'search: loop {
            let mut found = self.run_settled(search.clone()).await?;
            found.retain(|job| !tried.contains(job));
            let before = tried.len();
            for page in RetryTogether::pages(&found, named) {
                let Some((done, lanes)) = self.run_settled(page).await? else { continue 'search };
                self.wake(lanes);
                tried.extend(done.retried.iter().chain(done.conflicts.iter().map(|of| &of.job)));
                all.retried.extend(done.retried);
                all.conflicts.extend(done.conflicts);
                // Lost jobs are not named, so each search counts them again.
                all.lost += if before == 0 { done.lost } else { 0 };
            }
            if tried.len() == before {
                self.await_standby_unless(!all.retried.is_empty()).await?;
                all.matched = tried.len() as i64 + all.lost;
                self.name_replayed(&mut all).await;
                return Ok(all);
            }
        }
    }

    /// The jobs that [`Client::retry_downstream`] retries if they have failed or were cancelled, each after the jobs that it
    /// needs. The list also has unfinished jobs and batches. This needs `reader` privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn downstream(&self, jobs: &[JobId]) -> Result<Vec<JobId>, Error> {
        self.run_settled(FindDownstream::new(jobs.to_vec())).await
    }
}
