//! PostgreSQL's timestamps, shown as times of day.

use std::fmt::{self, Debug, Display, Formatter};
use std::time::{Duration, SystemTime};

/// Seconds from 1970 to 2000, PostgreSQL's epoch.
const TO_2000: i64 = 946_684_800;

/// An instant, in microseconds since 2000.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub(crate) struct At(pub(crate) i64);

impl At {
    /// The time by this process's clock, which is also the server's.
    pub(crate) fn now() -> Self {
        let since_1970 =
            SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self(i64::try_from(since_1970.as_micros()).unwrap_or(i64::MAX) - TO_2000 * 1_000_000)
    }

    pub(crate) fn after(self, span: Duration) -> Self {
        Self(self.0.saturating_add(i64::try_from(span.as_micros()).unwrap_or(i64::MAX)))
    }

    /// How much earlier this is than `other`; `None` if it is not.
    pub(crate) fn before(self, other: Self) -> Option<Duration> {
        let micros = other.0.saturating_sub(self.0);
        (micros > 0).then(|| Duration::from_micros(micros.unsigned_abs()))
    }
}

/// The time of day in UTC.
impl Display for At {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let seconds = self.0.div_euclid(1_000_000).rem_euclid(86_400);
        let ms = self.0.rem_euclid(1_000_000) / 1000;
        write!(f, "{:02}:{:02}:{:02}.{ms:03}", seconds / 3600, seconds / 60 % 60, seconds % 60)
    }
}

impl Debug for At {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}
