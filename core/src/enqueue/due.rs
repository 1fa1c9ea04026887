//! The run time of a scheduled job, before the database's clock is known.

use crate::time::{Instant, Span};

/// When a scheduled job becomes due: at a fixed time, or after a delay on the database's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct DueTime {
    at: Option<Instant>,
    delay: Span,
}

impl DueTime {
    /// Due at a fixed time.
    #[must_use]
    pub const fn at(at: Instant) -> Self {
        Self { at: Some(at), delay: Span::ZERO }
    }

    /// Due this long after the statement that stores the job.
    #[must_use]
    pub const fn after(delay: Span) -> Self {
        Self { at: None, delay }
    }

    /// The fixed time, if there is one.
    #[must_use]
    pub const fn fixed(self) -> Option<Instant> {
        self.at
    }

    /// The delay; zero for a fixed time.
    #[must_use]
    pub const fn delay(self) -> Span {
        self.delay
    }

    /// The run time of a job that is stored at `now`; `None` if it is already due.
    #[must_use]
    pub fn later_than(self, now: Instant) -> Option<Instant> {
        Some(self.at.unwrap_or_else(|| now.after(self.delay))).filter(|at| *at > now)
    }
}
