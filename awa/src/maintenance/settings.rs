//! The settings of maintenance and their defaults, which manual prunes and the doctor share.

use std::time::Duration;

use awa_driver::core::rules::Floor;
use awa_driver::core::runtime::policy::RingPolicyConfig;
use awa_driver::core::{Ring, StoredRetention};

/// Retention settings for the maintenance leader.
///
/// A non-default value is [stored](crate::Client::retention) when the process starts, unless a longer one
/// is. Every leader then applies the longer of the stored value and its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Maintenance {
    /// The minimum time for which a failed job can be retried. Default: 72 hours.
    pub failed_retention: Duration,
    /// Roughly how long completed jobs are retained, if the ring has room. Default: 24 hours.
    pub completed_retention: Duration,
    /// The minimum retention of dead letters ([`Client::keep_dead_letters`]) and of retained
    /// completed jobs ([`Client::keep_completed`]); they may stay up to 25% longer. Default: 14
    /// days, or the retention of failed jobs if that is longer.
    ///
    /// Any other value than 14 days is explicit, and applies even if it is the shorter retention. To make 14 days
    /// explicit, [store it](crate::Client::set_dead_letter_retention).
    ///
    /// [`Client::keep_dead_letters`]: crate::Client::keep_dead_letters
    /// [`Client::keep_completed`]: crate::Client::keep_completed
    pub dead_letter_retention: Duration,
}

impl Default for Maintenance {
    fn default() -> Self {
        Self {
            failed_retention: Floor::DEFAULT.span().into(),
            completed_retention: RingPolicyConfig::COMPLETED_RETENTION_DEFAULT.into(),
            dead_letter_retention: RingPolicyConfig::DEAD_LETTER_RETENTION_DEFAULT.into(),
        }
    }
}

impl Maintenance {
    /// The retention floor of `ring` for a process with these settings.
    pub(crate) fn floor(&self, ring: Ring, stored: StoredRetention) -> Floor {
        let mut own = self.retention_of(ring);
        if ring == Ring::DeadLetter && stored.dead_letter.is_none() {
            (_, own) = StoredRetention::default().or_settings(self.failed_retention, own);
        }
        stored.floor(ring, Floor::new(own.into()))
    }

    /// The setting for failed jobs in slots of `ring`.
    pub(crate) const fn retention_of(&self, ring: Ring) -> Duration {
        match ring {
            Ring::Queue | Ring::Lease | Ring::Claim => self.failed_retention,
            Ring::DeadLetter => self.dead_letter_retention,
        }
    }
}

/// The other ring that stores failed jobs.
pub(crate) const fn other_history(ring: Ring) -> Ring {
    match ring {
        Ring::Queue | Ring::Lease | Ring::Claim => Ring::DeadLetter,
        Ring::DeadLetter => Ring::Queue,
    }
}
