//! Finds the reruns of a completed job.

use awa_driver::core::JobId;
use awa_driver::{Error, Inspection};
use serde::Deserialize;

use crate::client::Client;

#[derive(Deserialize)]
struct Rerun {
    job: i64,
}

impl Client {
    /// Lists the first ten reruns of a job whose tokens are still stored, which is for at least 24 hours. Intended for the CLI and the dashboard.
    ///
    /// # Errors
    /// Fails on a database error, or after a 3 s timeout.
    #[doc(hidden)]
    pub async fn reruns_of(&self, job: JobId) -> Result<Vec<JobId>, Error> {
        let found = self.look::<Rerun>(Inspection::Reruns(job)).await?;
        Ok(found.into_iter().map(|rerun| JobId(rerun.job)).collect())
    }
}
