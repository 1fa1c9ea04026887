//! Converts between the system's time and instants of the database's clock.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use awa_driver::core::{Instant, UserError, run_at};

/// The instant of the database's clock that stands for `at`, to the microsecond.
///
/// # Errors
/// It lies after the year 9999.
pub(crate) fn instant(at: SystemTime) -> Result<Instant, UserError> {
    match at.duration_since(UNIX_EPOCH) {
        Ok(after) => run_at(after),
        // Instants before 1970 are past.
        Err(_) => Ok(Instant::FIRST),
    }
}

/// A time in either form: a [`SystemTime`], or an [`Instant`] that Awa has returned.
pub trait IntoInstant {
    /// Converts the time to whole microseconds, saturating at [`Instant::FIRST`] and [`Instant::LAST`].
    fn into_instant(self) -> Instant;
}

impl IntoInstant for Instant {
    fn into_instant(self) -> Instant {
        self
    }
}

impl IntoInstant for SystemTime {
    fn into_instant(self) -> Instant {
        let epoch = Instant::from_unix_us(0);
        match self.duration_since(UNIX_EPOCH) {
            Ok(after) => epoch + after,
            Err(before) => epoch - before.duration(),
        }
    }
}

/// Converts a database timestamp, such as one in a [`Pause`](crate::Pause) or
/// [`JobRow`](crate::JobRow), to a [`SystemTime`] for display or for
/// [`Job::run_at`](crate::Job::run_at).
///
/// ```
/// let at = awa::system_time(awa::Instant::from_unix_us(1_500_000));
/// assert_eq!(at, std::time::UNIX_EPOCH + std::time::Duration::from_millis(1_500));
/// ```
#[must_use]
pub fn system_time(at: Instant) -> SystemTime {
    let since_1970 = Duration::from_micros(at.unix_us().unsigned_abs());
    if at.unix_us() < 0 { UNIX_EPOCH - since_1970 } else { UNIX_EPOCH + since_1970 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_come_back_as_they_were() {
        for us in [0, 1, 1_796_000_000_500_000] {
            let at = Instant::from_unix_us(us);
            assert_eq!(instant(system_time(at)), Ok(at));
        }
        assert_eq!(system_time(Instant::from_unix_us(-1)), UNIX_EPOCH - Duration::from_micros(1));
    }
}
