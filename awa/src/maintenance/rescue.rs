//! Ends attempts that are past their deadline, once workers had time to store how they ended; and those of workers that
//! fell silent.

use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::CheckRescues;
use awa_driver::core::ops::{Rescue, Rescued};
use awa_driver::core::runtime::maintenance_schedule::DutyReport;
use awa_driver::core::runtime::overdue::OverdueClaims;
use awa_driver::core::{Refusal, limits};
use tokio::time::Instant;

use super::Shared;

/// Minimum time between two warnings that another session keeps attempts from being ended.
const WARN_EVERY: Duration = Duration::from_secs(30);

/// Overdue attempts as the last looks found them.
#[derive(Debug, Default)]
pub(super) struct Overdue {
    claims: OverdueClaims,
    warned_at: Option<Instant>,
}

impl Shared {
    fn overdue(&self) -> MutexGuard<'_, Overdue> {
        self.overdue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets overdue attempts, so that each is looked at twice again: an earlier term's findings
    /// may be out of date.
    pub(super) fn forget_overdue(&self) {
        self.overdue().claims.clear();
    }

    /// None of these duties keeps the others from their work.
    pub(super) async fn rescue(&self) -> Result<DutyReport, Error> {
        let silent_after = self.silence().reported_after();
        // After an outage all workers look silent.
        let checked = self.check(CheckRescues { silent_after }).await;
        if checked.inspect_err(|_| self.silence().clear())? == Some(false) {
            self.forget_overdue();
            self.silence().clear();
            return Ok(DutyReport::default());
        }
        let looked = self.look_for_silent().await;
        let overdue = self.rescue_overdue().await;
        let silent = self.rescue_silent().await;
        let cancelled = match looked {
            Ok(false) => 0,
            Ok(true) | Err(_) => self.force_cancels().await,
        };
        looked?;
        let (overdue, silent) = (overdue?, silent?);
        let next_due = overdue.next_due.into_iter().chain(silent.next_due).min();
        Ok(DutyReport { done: overdue.done + silent.done + cancelled, more: false, next_due })
    }

    async fn rescue_overdue(&self) -> Result<DutyReport, Error> {
        let mut done = 0;
        loop {
            let (ripe, unripe) = {
                let (overdue, now) = (self.overdue(), self.clock.now());
                (overdue.claims.ripe(now), overdue.claims.unripe(now))
            };
            let limit = limits::RESCUE_ROWS_MAX;
            let mut rescue = Rescue::new(limit)?.only(ripe.clone(), unripe);
            if !ripe.is_empty() {
                rescue = rescue.with_dead(self.late_workers().await?);
            }
            let rescued = match self.client.run(rescue).await {
                Ok(Ok(rescued)) => rescued,
                Err(error) if error.is_invalid_data() => {
                    self.client.rescue_one_by_one(limit, Some(&ripe)).await?
                }
                Err(error) => return Err(error),
                Ok(Err(
                    refusal @ (Refusal::LockTimeout
                    | Refusal::LaneBusy
                    | Refusal::QueuePaused
                    | Refusal::Conflict),
                )) => {
                    tracing::debug!(%refusal, "rescue deferred, so that workers can store attempt outcomes first");
                    self.forget_overdue();
                    return Ok(DutyReport { done, more: false, next_due: None });
                }
            };
            done += rescued.closed.len() as u64;
            self.tell_rescued(&rescued);
            self.warn_held(&rescued).await?;
            let now = self.clock.now();
            if !self.overdue().claims.handle_looked(&ripe, &rescued, limit, now) {
                break;
            }
        }
        let next_due = self.overdue().claims.next_due(self.clock.now());
        Ok(DutyReport { done, more: false, next_due })
    }

    fn tell_rescued(&self, rescued: &Rescued) {
        let attempts = rescued.closed.len() as u64;
        if attempts == 0 {
            return;
        }
        tracing::warn!(
            attempts,
            "attempts exceeded their deadline; their jobs are retried if they have attempts left"
        );
        for job in &rescued.failed {
            let error = "its last attempt exceeded its deadline";
            tracing::warn!(job = job.0, error, "a job failed permanently");
        }
        self.stats.send_modify(|s| s.rescued += attempts);
    }

    /// Logs which session keeps attempts from being ended. A worker that is about to store
    /// their ends holds their fences only for a moment, and is usually gone by now.
    pub(super) async fn warn_held(&self, rescued: &Rescued) -> Result<(), Error> {
        let claims: Vec<_> = rescued.held.iter().copied().collect();
        let is_due = self.overdue().warned_at.is_none_or(|at| at.elapsed() >= WARN_EVERY);
        if claims.is_empty() || !is_due {
            return Ok(());
        }
        let mut session = self.client.checkout().await?;
        session.end_stalled_clients().await;
        let holders = session.fence_holders(&claims).await?;
        if let Some((claim, holder)) = holders.first_key_value() {
            tracing::warn!(
                claims = holders.len(), %claim, %holder,
                "another session's lock blocks the rescue of overdue attempts or of an unresponsive worker's jobs; retrying until it is released"
            );
            self.overdue().warned_at = Some(Instant::now());
        }
        Ok(())
    }
}
