//! Removes a customer's data from the shop's jobs.

use std::time::Duration;

use awa::{ArgMatch, Selection};
use axum::extract::{Path, State};

use crate::{Problem, Shop};

/// How long a running job may take to stop by itself.
const GRACE: Duration = Duration::from_secs(10);

impl Shop {
    /// Erases the customer's exports and transfers, with their results and steps.
    pub async fn erase_jobs_of(&self, email: &str) -> anyhow::Result<()> {
        for name in ["customer", "email"] {
            let theirs = Selection::all().arg(ArgMatch::new(&[name], email)?);
            let report = self.jobs.jobs(theirs).erase(GRACE).await?;
            anyhow::ensure!(!report.leaves_data(), "other jobs still need some of the data");
        }
        Ok(())
    }
}

pub(crate) async fn erase(
    State(shop): State<Shop>,
    Path(email): Path<String>,
) -> Result<(), Problem> {
    Ok(shop.erase_jobs_of(&email).await?)
}
