//! Why a ring is full, and what can be done about it.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::mem::discriminant;

use super::obstacle::Obstacle;
use super::{BlockedReason, BlockedSlot, RingReport};
use crate::ids::{JobId, LaneId};
use crate::time::Span;

/// One reason why no slot of a full ring can be pruned. Its [`Display`](fmt::Display) says what to do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum FullCause {
    /// Jobs of a queue wait in sealed slots: nobody works the queue, or too few workers do.
    Waiting {
        /// The queue.
        queue: String,
        /// Its oldest job there.
        oldest: JobId,
        /// For how long that job has been due.
        waits_for: Span,
        /// The number of slots in which its jobs are the first that wait.
        slots: usize,
        /// Bytes of those slots, with the history of all queues.
        bytes: i64,
    },
    /// Rows of lanes that no queue has: somebody inserted them by hand, or queues were deleted by hand.
    Unreachable {
        /// The lane of the oldest.
        lane: LaneId,
        /// The number of slots in which such rows are the first that wait.
        slots: usize,
    },
    /// The slot that something else has blocked for longest.
    Blocked(BlockedSlot),
    /// No slot is blocked: the slots hold history that it is too early to drop or to carry.
    TooEarly,
}

impl RingReport {
    /// Like [`RingReport::full_because`], with the oldest slot for every other kind of cause, including the budget for dead rows.
    #[must_use]
    pub fn all_causes(&self) -> Vec<FullCause> {
        let mut causes = self.full_because();
        causes.retain(|cause| !matches!(cause, FullCause::Blocked(_)));
        let mut seen = Vec::new();
        // One lock stands for all, so prefer a lock whose holder is known.
        let mut slots = Vec::from_iter(&self.blocked);
        slots.sort_by_key(|blocked| blocked.reason == BlockedReason::Contended(None));
        for blocked in slots {
            let obstacle = blocked.obstacle();
            let cause = discriminant(&obstacle);
            if obstacle != Obstacle::Waiting && !seen.contains(&cause) {
                seen.push(cause);
                causes.push(FullCause::Blocked(blocked.clone()));
            }
        }
        causes
    }

    /// Why no slot can be pruned: the queues whose jobs wait, by their oldest slot, and one other cause.
    #[must_use]
    pub fn full_because(&self) -> Vec<FullCause> {
        let mut causes: Vec<FullCause> = Vec::new();
        let mut other = None;
        for blocked in &self.blocked {
            let BlockedReason::Waiting(jobs) = &blocked.reason else {
                other = other.or_else(|| Some(FullCause::Blocked(blocked.clone())));
                continue;
            };
            let alike = causes.iter_mut().find(|cause| match cause {
                FullCause::Waiting { queue, .. } => jobs.queue.as_ref() == Some(queue),
                FullCause::Unreachable { .. } => jobs.queue.is_none(),
                FullCause::Blocked(_) | FullCause::TooEarly => false,
            });
            match (alike, &jobs.queue) {
                (Some(FullCause::Waiting { slots, bytes, .. }), _) => {
                    *slots += 1;
                    *bytes = bytes.saturating_add(blocked.bytes);
                }
                (Some(FullCause::Unreachable { slots, .. }), _) => *slots += 1,
                (Some(FullCause::Blocked(_) | FullCause::TooEarly) | None, Some(queue)) => {
                    causes.push(FullCause::Waiting {
                        queue: queue.clone(),
                        oldest: jobs.oldest,
                        waits_for: self.now.since(jobs.since),
                        slots: 1,
                        bytes: blocked.bytes,
                    });
                }
                (Some(FullCause::Blocked(_) | FullCause::TooEarly) | None, None) => {
                    causes.push(FullCause::Unreachable { lane: jobs.lane, slots: 1 });
                }
            }
        }
        causes.extend(other);
        if causes.is_empty() {
            causes.push(FullCause::TooEarly);
        }
        causes
    }
}

impl fmt::Display for FullCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waiting { queue, oldest, waits_for, slots, bytes } => write!(
                f,
                "jobs of queue {queue:?} wait in {slots} of its slots, which keeps {bytes} bytes of history of all \
                 queues. The oldest is job {oldest}, due for {} s. Start workers for that queue, resume it if it is paused, or cancel its jobs: \
                 `awa list --state available --queue {queue:?}` shows them, `awa cancel {oldest}` cancels one, and \
                 `awa cancel --state available --queue {queue:?}` cancels all",
                waits_for.whole_secs()
            ),
            Self::Unreachable { lane, slots } => write!(
                f,
                "{slots} of its slots hold rows of lanes that belong to no queue, such as {lane}: they were inserted manually, and \
                 no worker can claim them",
            ),
            Self::Blocked(blocked) => {
                write!(f, "{blocked}: ")?;
                blocked.explain(f)
            }
            Self::TooEarly => f.write_str(
                "its slots hold retained failed jobs, so each slot is pruned only after it has been sealed for long enough. \
                 To free space sooner, discard failed jobs or shorten their retention with `awa retention`",
            ),
        }
    }
}
