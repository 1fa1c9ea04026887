//! Everything that can keep a slot from being pruned, with its remedy.

use core::fmt;

use super::{BlockedReason, BlockedSlot};
use crate::ring::waste::Waste;

/// What blocks a slot. It refines [`BlockedReason`], which decides only when the slot is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Obstacle {
    /// A session, a vacuum or a prepared transaction holds a lock.
    Lock,
    /// Pruning yields to a hold, a dump or a standby.
    Backup,
    /// A job is running.
    Running,
    /// Jobs are waiting.
    Waiting,
    /// Waiting jobs were claimed during their move.
    MoveAborted,
    /// The budget for dead rows forbids a move of waiting jobs.
    Budget(Waste),
    /// Jobs that the prune cannot carry are inside their retention.
    Retained,
    /// Claims had skipped jobs, which the leader requeues.
    PassedOver,
    /// The prune fails.
    Error,
}

impl Obstacle {
    /// The usual obstacle behind `reason`.
    pub(super) const fn behind(reason: &BlockedReason) -> Self {
        match reason {
            BlockedReason::Contended(_) => Self::Lock,
            BlockedReason::Active => Self::Running,
            BlockedReason::Waiting(_) => Self::Waiting,
            BlockedReason::Faulty => Self::Error,
        }
    }
}

/// Whether failed carries have left so many dead rows in newer slots that the leader stops retrying a slot.
#[must_use]
pub const fn has_wasted_its_size(slot_bytes: i64, failures: i64, left_bytes: i64) -> bool {
    failures > 0 && left_bytes >= slot_bytes
}

impl BlockedSlot {
    /// Writes the obstacle and its remedy.
    pub(super) fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slot = self.segment.slot.0;
        match (self.obstacle(), &self.reason) {
            (Obstacle::Backup, BlockedReason::Contended(Some(reader))) => {
                write!(f, "let the backup finish or the standby catch up, because pruning yields to {reader}")
            }
            (Obstacle::Lock, reason @ BlockedReason::Contended(None)) => {
                write!(f, "{reason}. If that persists, end the transaction that `awa doctor` reports")
            }
            // A lock's holder names its own remedy, and `FullCause::Waiting` that for waiting jobs.
            (Obstacle::Lock | Obstacle::Backup | Obstacle::Waiting, reason) => write!(f, "{reason}"),
            (Obstacle::Running, reason) => {
                write!(f, "{reason}. Let the job finish or cancel it: `awa list --state running` shows it")
            }
            (Obstacle::MoveAborted, _) => write!(
                f,
                "a worker claimed one of its waiting jobs while they were being moved. Let the workers finish them, or \
                 pause their queue and run `awa prune --slot {slot}`"
            ),
            (Obstacle::Budget(waste), _) => write!(
                f,
                "its waiting jobs are not moved, because an aborted move would exceed the budget for dead rows: {waste}. \
                 Pause their queue and run `awa prune --slot {slot}`, which ignores the budget, or VACUUM Awa's tables"
            ),
            (Obstacle::Retained, _) => f.write_str(
                "some of its jobs are inside their retention. Wait for them to expire, or shorten it with `awa retention`",
            ),
            (Obstacle::PassedOver, _) => f.write_str(
                "claims had skipped some of its jobs. The leader requeues them, so let the workers finish them",
            ),
            (Obstacle::Error, reason) => write!(f, "{reason}. Fix the cause of that error"),
        }
    }
}
