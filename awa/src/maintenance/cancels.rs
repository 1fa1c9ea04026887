//! Ends running jobs that are to be cancelled and whose workers didn't do it, and removes requests that are settled.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{FindDueCancels, WaitBriefly};
use awa_driver::core::ops::ForceCancel;
use awa_driver::core::{BatchId, CancelRequest, limits};
use tokio::time::Instant;

use super::Shared;

/// Time for one run; the rest is left to the next.
const FORCE_FOR: Duration = Duration::from_secs(5);

impl Shared {
    /// Carries out requests that are due, a bounded number of them: a claim after the other, so that a fence that another
    /// session holds is waited for once. Returns how many jobs were cancelled. A failure is logged, and stops no rescue.
    pub(super) async fn force_cancels(&self) -> u64 {
        let mut claims: BTreeMap<BatchId, Vec<CancelRequest>> = BTreeMap::new();
        match self.find_due_cancels().await {
            Ok(due) => {
                due.into_iter().for_each(|r| claims.entry(r.receipt.batch).or_default().push(r))
            }
            Err(error) if error.is_not_leading() => return 0,
            Err(error) => self.client.log_failed("looking for running jobs to cancel", &error),
        }
        let (mut done, begun) = (0, Instant::now());
        for requests in claims.into_values() {
            // Fences that others hold must not keep rescues waiting.
            if begun.elapsed() > FORCE_FOR {
                return done;
            }
            match self.client.run(ForceCancel { requests }.if_still_due()).await {
                Ok(Ok(ended)) => {
                    for receipt in &ended {
                        let job = receipt.job.0;
                        tracing::warn!(
                            job,
                            "a job was cancelled by force: its worker did not stop it in time"
                        );
                    }
                    done += ended.len() as u64;
                }
                Ok(Err(refusal)) => tracing::debug!(%refusal, "forced cancellation deferred"),
                Err(error) if error.is_not_leading() => return done,
                Err(error) => self.client.log_failed("cancelling running jobs", &error),
            }
        }
        done
    }

    async fn find_due_cancels(&self) -> Result<Vec<CancelRequest>, Error> {
        let find = FindDueCancels { limit: limits::RESCUE_ROWS_MAX };
        let found = self.client.run((WaitBriefly, find)).await?;
        // A refusal says that the table is locked.
        Ok(found.map_or_else(|_| Vec::new(), |((), due)| due))
    }
}
