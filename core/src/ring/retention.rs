//! The retention that is stored in an installation.

use core::time::Duration;

use crate::ring::Ring;
use crate::rules::Floor;

/// The minimum retentions that are stored in an installation. Automatic pruning respects them in
/// every process. Where a value is `None`, each process applies only its own setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct StoredRetention {
    /// The retention of failed jobs.
    pub failed: Option<Duration>,
    /// The retention of dead letters and of retained completed jobs.
    pub dead_letter: Option<Duration>,
    /// The retention of completed and cancelled jobs. It is a target: the ring shortens it when it needs space.
    pub completed: Option<Duration>,
}

impl StoredRetention {
    /// Returns the value that applies to the slots of `ring`.
    #[must_use]
    pub const fn of(self, ring: Ring) -> Option<Duration> {
        match ring {
            Ring::Queue => self.failed,
            Ring::DeadLetter => self.dead_letter,
            Ring::Lease | Ring::Claim => None,
        }
    }

    /// Returns the longer of `own` and the value for `ring`.
    #[must_use]
    pub fn floor(self, ring: Ring, own: Floor) -> Floor {
        self.of(ring).map_or(own, |stored| Floor::new(own.span().max(stored.into())))
    }
}
