//! Runs operations that truncate, so that they yield to backups.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::limits::{YIELD_AGE_MAX, YIELD_BYTES_MAX};
use awa_driver::core::ops::{Prune, PruneOutcome, ReviewYield, Yielding};
use awa_driver::core::{Clearance, Operation, Refusal, Ring, Slot, Yield};

use super::operate::prune_of;
use super::retention::default_prune;
use super::{Client, TRIES};

const FEEDBACK_POLL: Duration = Duration::from_millis(250);

/// The result of [`Client::prune_with_report`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PruneReport {
    /// What the prune did.
    pub outcome: PruneOutcome,
    /// The backup that the prune yielded to. The outcome is then [`PruneOutcome::Blocked`].
    pub yielded_to: Option<Yield>,
}

impl Client {
    /// Like [`Client::prune`], or like [`Client::prune_expired`] if `failed_retention` is `None`,
    /// and also reports whether the prune yielded to a backup.
    ///
    /// # Errors
    /// See [`Client::prune_oldest`].
    pub async fn prune_with_report(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        failed_retention: Option<Duration>,
    ) -> Result<PruneReport, Error> {
        let exact = failed_retention.map(|exact| prune_of(ring, slot, exact));
        self.run_prune(exact.unwrap_or_else(|| default_prune(ring, slot))).await
    }

    pub(super) async fn prune_yielding(&self, prune: Prune) -> Result<PruneReport, Error> {
        let (outcome, yielded_to) = self.run_yielding(prune).await?;
        Ok(PruneReport { outcome, yielded_to })
    }

    /// Runs an operation that truncates. If it yields, returns its outcome for a lock timeout with
    /// the reason, or an error if it has no such outcome.
    pub(super) async fn run_yielding<O: Operation + Clone>(
        &self,
        operation: O,
    ) -> Result<(O::Outcome, Option<Yield>), Error> {
        let mut clearance = Clearance::default();
        for _ in 0..TRIES {
            let yielding = Yielding::new(operation.clone(), clearance);
            // Boxed, since it would add many kilobytes to the future of every caller.
            let blocked = match Box::pin(self.run_settled(yielding)).await? {
                Ok(outcome) => return Ok((outcome, None)),
                Err(blocked) => blocked,
            };
            clearance = match (self.review_yield().await?, blocked) {
                (Ok(clearance), _) => clearance,
                (Err(reason), Some(blocked)) => return Ok((blocked, Some(reason))),
                (Err(reason), None) => {
                    let doing = format!("yielded to {reason}");
                    return Err(Error::refused(doing, Refusal::LockTimeout));
                }
            };
            clearance.overridden().iter().for_each(warn_overridden);
        }
        let doing = format!("yielded to short-lived dumps or standbys {TRIES} times");
        Err(Error::refused(doing, Refusal::LockTimeout))
    }

    /// Waits for feedback that is due, except in the leader, which has other rings to maintain.
    async fn review_yield(&self) -> Result<Result<Clearance, Yield>, Error> {
        loop {
            let verdict = self.run_settled(ReviewYield::default()).await?;
            if self.leader.is_some() || !verdict.as_ref().is_err_and(Yield::awaits_feedback) {
                return Ok(verdict);
            }
            tokio::time::sleep(FEEDBACK_POLL).await;
        }
    }
}

fn warn_overridden(reader: &Yield) {
    let (hours, gib) = (YIELD_AGE_MAX.whole_secs() / 3600, YIELD_BYTES_MAX >> 30);
    tracing::warn!(
        cause = reader.cause(),
        "pruning no longer yields to {reader}: it has waited {hours} h, or the rings have grown by {gib} GiB. \
         A dump may now fail or be incomplete; run long dumps under `awa hold-pruning`"
    );
}
