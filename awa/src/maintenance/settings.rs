//! The settings of maintenance and their defaults, which manual prunes and the doctor share.

use std::time::Duration;

use awa_driver::core::Ring;
use awa_driver::core::rules::Floor;
use awa_driver::core::runtime::policy::RingPolicyConfig;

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
    /// days.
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
    /// The retention of failed jobs in slots of `ring`.
    pub(crate) const fn retention_of(&self, ring: Ring) -> Duration {
        match ring {
            Ring::Queue | Ring::Lease | Ring::Claim => self.failed_retention,
            Ring::DeadLetter => self.dead_letter_retention,
        }
    }
}
