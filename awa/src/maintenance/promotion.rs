//! The promotion round: promotes due jobs, and finds callers' requests, wake-ups that no worker heard of, and expired promises.

use awa_driver::Error;
use awa_driver::core::ask::CheckDue;
use awa_driver::core::limits;
use awa_driver::core::ops::{Promote, Promoted, SweepPromises};
use awa_driver::core::runtime::maintenance_schedule::DutyReport;

use super::Shared;
use crate::workflow::wake_ups::{self, Left};

impl Shared {
    pub(super) async fn promote(&self) -> Result<DutyReport, Error> {
        let promoted = match self.check(CheckDue).await? {
            Some((now, due, requests)) if due.is_none_or(|due| due > now) => {
                Promoted { jobs: Vec::new(), now, due, requests }
            }
            Some(_) | None => {
                self.client.promote_piece(Promote::new(limits::MOVE_ROWS_MAX)?).await?
            }
        };
        let done = promoted.jobs.len() as u64;
        self.stats.send_if_modified(|s| {
            s.promoted += done;
            done > 0
        });
        let more = done == limits::MOVE_ROWS_MAX.unsigned_abs();
        let ran = if promoted.requests { self.run_requests().await } else { 0 };
        let (tended, left) =
            if promoted.requests { self.tend_promises().await } else { (0, false) };
        Ok(DutyReport {
            done: done + ran + tended,
            more: more || left,
            next_due: promoted.idle_for(),
        })
    }

    /// Returns how much was done, and whether work is left. A failure does not stop promotion.
    async fn tend_promises(&self) -> (u64, bool) {
        let tended = async {
            let mut cancelled = Vec::new();
            let (resumed, left) = wake_ups::serve(&self.client, &mut cancelled).await?;
            let served = resumed + cancelled.len() as u64;
            let swept = self.client.run(SweepPromises::default()).await?;
            let has_reviews = swept.unwrap_or_else(|refusal| {
                tracing::debug!(%refusal, "the sweep of promises is postponed");
                false
            });
            // A full page counts as progress, or the next one would wait for the next tick.
            Ok::<_, Error>((served + u64::from(has_reviews), left == Left::More || has_reviews))
        };
        tended.await.unwrap_or_else(|error| {
            if !error.is_not_leading() {
                self.client.log_failed("resuming suspended jobs and expiring promises", &error);
            }
            (0, false)
        })
    }
}
