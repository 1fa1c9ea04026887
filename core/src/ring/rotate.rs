//! Rotates a ring: seals its open segment and opens the next pruned slot.

use super::gates::WholeRing;
use crate::ids::Generation;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::ring::{Ring, Segment};
use crate::step::ask::{self, LockRing};

/// Rotates one ring. Locks the ring first, as prune does (`R032-13`), so that the destination of a
/// carry cannot change under it (H25).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rotate {
    ring: Ring,
    only: Option<Segment>,
}

/// The result of a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RotateOutcome {
    /// The ring was rotated.
    Rotated {
        /// The segment that was open.
        sealed: Segment,
        /// The segment that is open now.
        opened: Segment,
    },
    /// Another session rotated the ring first.
    AlreadyRotated {
        /// The open segment.
        current: Segment,
    },
    /// No slot is pruned and ready: prune first. New rows go to the open segment meanwhile.
    RingFull {
        /// The open segment, which stays open.
        current: Segment,
    },
}

impl Rotate {
    /// Rotates `ring`, whatever is open in it.
    #[must_use]
    pub const fn ring(ring: Ring) -> Self {
        Self { ring, only: None }
    }

    /// Rotates `ring` if `segment` is still open in it: two sessions that decided on the same
    /// observation rotate once.
    #[must_use]
    pub const fn away_from(ring: Ring, segment: Segment) -> Self {
        Self { ring, only: Some(segment) }
    }
}

impl Operation for Rotate {
    type Outcome = RotateOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<RotateOutcome> {
        let ring = self.ring;
        let (_, view) = tx.ask((LockRing { ring }, WholeRing(ring))).await?;
        let current = view.current;
        if self.only.is_some_and(|only| only != current) {
            return Err(End::With(RotateOutcome::AlreadyRotated { current }));
        }
        let next = view.next_pruned().ok_or(End::With(RotateOutcome::RingFull { current }))?;
        let generation = Generation(current.generation.0 + 1);
        let opened = Segment { slot: next.slot, generation };
        tx.last(ask::Rotate { ring, seal: current, open: opened }).await?;
        Ok(RotateOutcome::Rotated { sealed: current, opened })
    }
}
