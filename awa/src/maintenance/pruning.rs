//! Prunes the slots that a ring's policy chose, and finds out why others can't be pruned.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::ask::DrawWitness;
use awa_driver::core::ops::{PruneOutcome, PruneReport};
use awa_driver::core::runtime::policy::{
    BlockedReason, FullCause, Obstacle, RingPolicy, RingReport,
};
use awa_driver::core::{Fault, Gate, Instant, Ring, Segment, Slot, Yield};
use awa_driver::{Error, LockHolder, Sql};
use tokio::sync::oneshot;

use super::Shared;
use super::settings::other_history;
use crate::catch_panic::operate;

/// A move writes about the WAL writer's default `wal_writer_flush_after` in this time.
const FLUSH_EVERY: Duration = Duration::from_millis(20);

/// The transaction that blocked the last prune of each slot of the queue ring.
pub(super) type Blockers = BTreeMap<Slot, LockHolder>;

/// How to treat waiting jobs in a slot that is to be pruned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Waiting {
    /// Waiting jobs keep the slot from being pruned.
    Stay,
    /// Waiting jobs, or open receipts in the claim ring, move to the open slot.
    GoAlong,
}

/// The result of trying to prune one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tried {
    Pruned,
    Skipped,
    /// The prune yielded to a backup, as that of any other slot would.
    Yielded,
}

impl Shared {
    /// Prunes up to `wanted` of the slots, in this order. Returns how many were pruned.
    pub(super) async fn prune(
        &self,
        ring: Ring,
        slots: &[Segment],
        wanted: usize,
        now: Instant,
    ) -> Result<u64, Error> {
        let mut done = 0;
        for segment in slots {
            if done as usize == wanted {
                break;
            }
            match self.try_to_prune(ring, *segment, Waiting::Stay, now).await? {
                Tried::Pruned => done += 1,
                Tried::Skipped => {}
                Tried::Yielded => break,
            }
        }
        Ok(done)
    }

    /// Prunes one slot if possible, and reports the result to the policy.
    pub(super) async fn try_to_prune(
        &self,
        ring: Ring,
        segment: Segment,
        waiting: Waiting,
        now: Instant,
    ) -> Result<Tried, Error> {
        // A prune waits for readers only after its survey, so each futile try would read the whole slot.
        if let Some(holder) = self.still_blocked(ring, segment.slot).await? {
            self.report(ring, segment, Some(BlockedReason::Contended(Some(holder))), now);
            return Ok(Tried::Skipped);
        }
        let own = [ring, other_history(ring)].map(|ring| self.retention_of(ring));
        let prune =
            self.client.prune_by_policy((ring, segment.slot), own, waiting == Waiting::GoAlong);
        let prune = operate("prune a slot", prune);
        let moves_jobs = ring == Ring::Queue && waiting == Waiting::GoAlong;
        let pruned = if moves_jobs { self.flushing_wal(prune).await } else { prune.await };
        let mut is_pruned = false;
        if moves_jobs && let Some(policy) = self.policies().get_mut(&ring) {
            count_dead_rows(policy, segment, &pruned);
        }
        let obstacle = pruned.as_ref().ok().and_then(|report| obstacle(report, waiting));
        let blocked = match pruned {
            Ok(PruneReport { yielded_to: Some(reader), .. }) => {
                self.yielded(ring, segment, &reader, now);
                return Ok(Tried::Yielded);
            }
            Ok(PruneReport { outcome, yielded_to: None, .. }) => {
                if let PruneOutcome::Faulty { .. } = outcome {
                    tracing::error!(%ring, "{outcome}");
                } else {
                    tracing::info!(%ring, "{outcome}");
                }
                is_pruned = matches!(outcome, PruneOutcome::Pruned { .. });
                if let Err(error) = self.requeue_passed_over(&outcome).await {
                    self.client.log_failed("requeuing jobs that claims skipped", &error);
                }
                self.blocked_by(ring, &outcome, waiting).await?
            }
            Err(error) if has_not_begun(&error) => return Err(error),
            // Any other error concerns this slot only, and other slots go on (H31): a duplicate
            // key, books that don't balance, a page that can't be read.
            Err(error) => {
                tracing::error!(%ring, %segment, error = %format_args!("{error:#}"), "pruning a slot failed; continuing with other slots and retrying it later");
                Some(BlockedReason::Faulty)
            }
        };
        self.report(ring, segment, blocked, now);
        if let (Some(obstacle), Some(policy)) = (obstacle, self.policies().get_mut(&ring)) {
            policy.handle_obstacle(segment, obstacle);
        }
        if let Err(error) = self.measure_backlog(ring, segment, now).await {
            self.client.log_failed("measuring a slot's backlog", &error);
        }
        Ok(if is_pruned { Tried::Pruned } else { Tried::Skipped })
    }

    /// Has the server flush its WAL while `work` runs. A move would otherwise flush its whole copy at COMMIT, under the
    /// exclusive lock. A transaction cannot flush its own WAL, but any commit with an id wakes the WAL writer.
    async fn flushing_wal<T>(&self, work: impl Future<Output = T>) -> T {
        let (running, mut ended) = oneshot::channel::<()>();
        let work = async {
            let done = work.await;
            drop(running);
            done
        };
        // A commit in flight is awaited, because dropping it would cost its connection.
        let flush = async {
            let client = self.client.led_by(None);
            while tokio::time::timeout(FLUSH_EVERY, &mut ended).await.is_err() {
                if let Err(error) = client.run_settled(DrawWitness).await {
                    tracing::debug!(error = %format_args!("{error:#}"), "the WAL can't be flushed during a move");
                    break;
                }
            }
        };
        tokio::join!(work, flush).0
    }

    /// Counts all waiting jobs of a blocked slot, if the policy needs that to decide about a move.
    async fn measure_backlog(
        &self,
        ring: Ring,
        segment: Segment,
        now: Instant,
    ) -> Result<(), Error> {
        let is_wanted =
            self.policies().get(&ring).is_some_and(|policy| policy.wants_backlog(segment, now));
        if is_wanted
            && let Some(jobs) = self.client.backlog_in(segment.slot).await?
            && let Some(policy) = self.policies().get_mut(&ring)
        {
            policy.handle_backlog(segment, &jobs, now);
        }
        Ok(())
    }

    pub(super) fn policies(&self) -> MutexGuard<'_, BTreeMap<Ring, RingPolicy>> {
        self.policies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn blockers(&self) -> MutexGuard<'_, Blockers> {
        self.blockers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Describes the transaction that blocked the slot's last prune, if it still holds the slot.
    async fn still_blocked(&self, ring: Ring, slot: Slot) -> Result<Option<String>, Error> {
        let Some(blocker) = self.blockers().get(&slot).filter(|_| ring == Ring::Queue).cloned()
        else {
            return Ok(None);
        };
        let holder = self.client.checkout().await?.still_holding(slot, &blocker).await?;
        if holder.is_none() {
            self.blockers().remove(&slot);
        }
        Ok(holder.map(|holder| holder.to_string()))
    }

    /// Tells the ring's policy how a try ended.
    fn report(&self, ring: Ring, segment: Segment, blocked: Option<BlockedReason>, now: Instant) {
        let mut policies = self.policies();
        match (policies.get_mut(&ring), blocked) {
            (Some(policy), Some(reason)) => policy.handle_blocked(segment, reason, now),
            (Some(policy), None) => policy.handle_pruned(segment),
            (None, _) => {}
        }
    }

    /// Pauses the ring's prunes, and logs each new reason once.
    fn yielded(&self, ring: Ring, segment: Segment, reader: &Yield, now: Instant) {
        let mut policies = self.policies();
        let policy = policies.get_mut(&ring);
        if policy.is_some_and(|policy| policy.handle_yielded(segment, reader, now)) {
            tracing::info!(%ring, %segment, cause = reader.cause(), "pruning yields to {reader}");
        }
    }

    /// The reason to skip a slot, if there is one. Counts what was done to a pruned slot.
    async fn blocked_by(
        &self,
        ring: Ring,
        outcome: &PruneOutcome,
        waiting: Waiting,
    ) -> Result<Option<BlockedReason>, Error> {
        Ok(match outcome {
            PruneOutcome::Pruned { carried_failed_rows, carried_waiting, .. } => {
                let carried = carried_failed_rows.unsigned_abs();
                self.stats.send_modify(|s| {
                    s.pruned += 1;
                    s.carried_waiting_jobs += carried_waiting.unsigned_abs();
                    s.carried_failed_rows += carried;
                });
                None
            }
            PruneOutcome::Noop | PruneOutcome::NotSealed { .. } => None,
            PruneOutcome::Blocked { slot } => {
                let mut session = self.client.checkout().await?;
                let holder = session.slot_holder(ring, *slot).await?;
                if let Some(holder) = &holder {
                    tracing::info!(%ring, "{slot} is locked by {holder}");
                }
                // Only this ring's prunes are frequent and costly.
                if let (Ring::Queue, Some(holder)) = (ring, &holder) {
                    self.blockers().insert(*slot, holder.clone());
                }
                Some(BlockedReason::Contended(holder.map(|holder| holder.to_string())))
            }
            PruneOutcome::SkippedActive { reason: Gate::PendingReady(slot), .. }
                if waiting == Waiting::Stay =>
            {
                let waiting = self.client.waiting_in(*slot).await?;
                // `None`: the jobs were claimed meanwhile.
                Some(waiting.map_or(BlockedReason::Active, BlockedReason::Waiting))
            }
            PruneOutcome::SkippedActive { .. } | PruneOutcome::Retained { .. } => {
                Some(BlockedReason::Active)
            }
            // The jobs were queued again, and wait like any others.
            PruneOutcome::Faulty { fault: Fault::PassedOver { .. }, .. } => {
                Some(BlockedReason::Active)
            }
            PruneOutcome::Faulty { .. } => Some(BlockedReason::Faulty),
        })
    }
}

/// What a prune has met, if its [`BlockedReason`] would suggest something else.
fn obstacle(report: &PruneReport, waiting: Waiting) -> Option<Obstacle> {
    match report.outcome {
        PruneOutcome::SkippedActive { reason: Gate::PendingReady(_), .. }
            if waiting == Waiting::GoAlong =>
        {
            Some(report.over_budget.map_or(Obstacle::MoveAborted, Obstacle::Budget))
        }
        PruneOutcome::Retained { .. } => Some(Obstacle::Retained),
        PruneOutcome::Faulty { fault: Fault::PassedOver { .. }, .. } => Some(Obstacle::PassedOver),
        PruneOutcome::Noop
        | PruneOutcome::NotSealed { .. }
        | PruneOutcome::Blocked { .. }
        | PruneOutcome::SkippedActive { .. }
        | PruneOutcome::Faulty { .. }
        | PruneOutcome::Pruned { .. } => None,
    }
}

/// Whether an error came before the prune's work. One that loses its connection counts as begun: a pooler's
/// time limit can end every try, and each may leave dead rows (H74).
fn has_not_begun(error: &Error) -> bool {
    (error.is_connection() && !error.is_connection_lost())
        || error.is_not_leading()
        || error.as_refusal().is_some()
}

/// Tells the policy of the dead rows that a move has found, or may have left.
fn count_dead_rows(policy: &mut RingPolicy, segment: Segment, moved: &Result<PruneReport, Error>) {
    match moved {
        Ok(PruneReport { over_budget: Some(waste), .. }) => policy.handle_waste(*waste),
        Ok(PruneReport { left_copies: false, .. }) => {}
        Err(error) if has_not_begun(error) => {}
        Ok(_) | Err(_) => policy.handle_aborted_move(segment),
    }
}

/// Logs why no slot of the ring can be pruned, a line for each cause.
pub(super) fn warn_full(ring: Ring, report: &RingReport, sql: &Sql) {
    let RingReport { open_bytes, total_bytes, .. } = report;
    for cause in report.all_causes() {
        if let FullCause::Unreachable { .. } = cause {
            let statement = sql.remove_unreachable();
            let statement = statement.trim();
            tracing::warn!(
                %ring, open_bytes, total_bytes,
                "the ring is full, and its open slot grows until another one can be pruned: {cause}. To \
                 remove them, run as the schema's owner: `{statement}`"
            );
            continue;
        }
        tracing::warn!(
            %ring, open_bytes, total_bytes,
            "the ring is full, and its open slot grows until another one can be pruned: {cause}"
        );
    }
}
