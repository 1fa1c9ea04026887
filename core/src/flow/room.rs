//! How many more jobs a worker and a limit admit.

use super::{Limit, RateBucket};

/// The jobs that a worker can take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Room {
    /// Jobs that would begin at once.
    pub places: i64,
    /// Further jobs, which would be prefetched.
    pub ahead: i64,
}

impl Room {
    /// All of them.
    #[must_use]
    pub const fn rows(self) -> i64 {
        self.places + self.ahead
    }

    /// The room for the first `rows` of them.
    #[must_use]
    pub fn within(self, rows: i64) -> Self {
        let places = self.places.min(rows);
        Self { places, ahead: self.ahead.min(rows - places) }
    }
}

impl Limit {
    pub(super) fn is_reached(self, running: i64) -> bool {
        self.max_running().is_some_and(|max| running >= max.into())
    }

    /// Whether another job may start at `clock`.
    pub(super) fn admits(self, running: i64, bucket: RateBucket, clock: i64) -> bool {
        !self.is_reached(running) && bucket.room(self.max_rate(), clock) > 0
    }

    /// Whether another attempt leaves a quarter of the concurrency limit for workers that can begin a job at once.
    pub(super) fn has_spare_capacity(self, running: i64) -> bool {
        self.max_running().is_none_or(|max| 4 * (running + 1) <= 3 * i64::from(max))
    }
}
