//! The retention that is stored in an installation.

use core::fmt;
use core::time::Duration;

use crate::ring::Ring;
use crate::rules::Floor;
use crate::runtime::policy::RingPolicyConfig;

/// The minimum retentions that are stored in an installation. Automatic pruning respects them in
/// every process. Where a value is `None`, each process applies only its own setting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct StoredRetention {
    /// The retention of failed jobs.
    pub failed: Option<Duration>,
    /// The retention of dead letters and of retained completed jobs. If it is `None`, they are kept at least as long as
    /// failed jobs.
    pub dead_letter: Option<Duration>,
    /// The retention of completed and cancelled jobs. It is a target: the ring shortens it when it needs space.
    pub completed: Option<Duration>,
}

impl StoredRetention {
    /// Returns the value that is stored for the slots of `ring`.
    #[must_use]
    pub const fn of(self, ring: Ring) -> Option<Duration> {
        match ring {
            Ring::Queue => self.failed,
            Ring::DeadLetter => self.dead_letter,
            Ring::Lease | Ring::Claim => None,
        }
    }

    /// Returns the longer of `own` and the value for `ring`. Dead letters without a value get that of failed jobs.
    #[must_use]
    pub fn floor(self, ring: Ring, own: Floor) -> Floor {
        let stored = match ring {
            Ring::DeadLetter => self.dead_letter.or(self.failed),
            Ring::Queue | Ring::Lease | Ring::Claim => self.of(ring),
        };
        stored.map_or(own, |stored| Floor::new(own.span().max(stored.into())))
    }

    /// Returns the retentions of failed jobs and of dead letters, using a program's settings where none is stored.
    /// A `dead_letter` setting that equals the default is raised to the retention of failed jobs.
    #[must_use]
    pub fn or_settings(self, failed: Duration, dead_letter: Duration) -> (Duration, Duration) {
        let failed = self.failed.unwrap_or(failed);
        let mut own = Floor::new(dead_letter.into());
        if dead_letter == Duration::from(RingPolicyConfig::DEAD_LETTER_RETENTION_DEFAULT) {
            own = Self { failed: Some(failed), ..self }.floor(Ring::DeadLetter, own);
        }
        (failed, self.dead_letter.unwrap_or(own.span().into()))
    }
}

/// The warning that an explicit dead-letter retention is shorter than that of failed jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShortRetention {
    failed: Floor,
    dead_letter: Floor,
}

impl ShortRetention {
    /// Returns the warning, if these retentions call for it.
    #[must_use]
    pub fn of(failed: Duration, dead_letter: Duration) -> Option<Self> {
        let failed = Floor::new(failed.into());
        let dead_letter = Floor::new(dead_letter.into());
        (dead_letter.span() < failed.span()).then_some(Self { failed, dead_letter })
    }

    /// Returns the warning, if the stored retentions call for it.
    #[must_use]
    pub fn stored(stored: StoredRetention) -> Option<Self> {
        Self::of(stored.failed.unwrap_or(Floor::DEFAULT.span().into()), stored.dead_letter?)
    }
}

impl fmt::Display for ShortRetention {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "The dead-letter retention ({0} s) is shorter than the failed retention ({1} s), so dead letters may be \
             deleted before other failed jobs. If that is not intended, raise it with `awa retention --dead-letter-retention-s {1}`.",
            self.dead_letter.span().whole_secs(),
            self.failed.span().whole_secs()
        )
    }
}
