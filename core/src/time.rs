//! Instants of the database's clock, and spans between them. The only clock is PostgreSQL's:
//! an instant enters through a reply, and arithmetic on it saturates.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::ops::{Add, Sub};
use core::time::Duration;

/// A time on the database clock, in microseconds since the Unix epoch (the precision of
/// `timestamptz`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Instant(i64);

/// The first instant that `timestamptz` can hold: 4713-01-01 BC, in microseconds.
const FIRST_US: i64 = -210_866_803_200_000_000;
/// The last instant whose microseconds since 1970 both an `i64` and a `timestamptz` can hold.
const LAST_US: i64 = 9_223_371_331_199_999_999 - 946_684_800_000_000;

impl Instant {
    /// The earliest instant that can be stored.
    pub const FIRST: Self = Self(FIRST_US);
    /// The latest instant that can be stored.
    pub const LAST: Self = Self(LAST_US);

    /// Creates an instant from Unix microseconds, saturating at [`Instant::FIRST`] and
    /// [`Instant::LAST`].
    #[must_use]
    pub const fn from_unix_us(us: i64) -> Self {
        if us < FIRST_US {
            Self::FIRST
        } else if us > LAST_US {
            Self::LAST
        } else {
            Self(us)
        }
    }

    /// Parses a time as payloads store it: `2026-11-30T08:15:00.000000Z`.
    #[doc(hidden)]
    #[must_use]
    pub fn from_stored(text: &str) -> Option<Self> {
        let text = text.strip_suffix('Z').filter(|text| text.len() == 26)?;
        let parts = text.split(['-', 'T', ':', '.']);
        let parts: Vec<i64> = parts
            .map(|part| part.parse().ok().filter(|n| *n < 1_000_000))
            .collect::<Option<_>>()?;
        let [year @ ..10_000, month @ 1..=12, day, hour, minute, second, us] = parts[..] else {
            return None;
        };
        // Counting from March puts the leap day last.
        let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
        let days =
            365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day - 719_469;
        Some(Self::from_unix_us(
            (((days * 24 + hour) * 60 + minute) * 60 + second) * 1_000_000 + us,
        ))
    }

    /// Returns the microseconds since the Unix epoch.
    #[must_use]
    pub const fn unix_us(self) -> i64 {
        self.0
    }

    /// This instant plus `span`, saturating.
    #[must_use]
    pub const fn after(self, span: Span) -> Self {
        Self::from_unix_us(self.0.saturating_add(span.us()))
    }

    /// This instant minus `span`, saturating at [`Instant::FIRST`].
    #[must_use]
    pub const fn before(self, span: Span) -> Self {
        Self::from_unix_us(self.0.saturating_sub(span.us()))
    }

    /// The time elapsed since `earlier`, or zero if `earlier` is later.
    #[must_use]
    pub const fn since(self, earlier: Self) -> Span {
        let us = self.0.saturating_sub(earlier.0);
        Span::from_us(if us < 0 { 0 } else { us as u64 })
    }

    /// Formats the date and time in UTC, to the second: `2026-11-30 08:15:00`.
    #[must_use]
    pub fn utc(self) -> String {
        let seconds = self.0.div_euclid(1_000_000);
        let (days, second) = (seconds.div_euclid(86_400), seconds.rem_euclid(86_400));
        // Years start in March here, which puts the leap day last, and repeat in 400-year eras.
        let days = days + 719_468;
        let (era, day) = (days.div_euclid(146_097), days.rem_euclid(146_097));
        let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
        let day = day - (365 * year + year / 4 - year / 100);
        let month = (5 * day + 2) / 153;
        let day = day - (153 * month + 2) / 5 + 1;
        let (year, month) = if month < 10 { (year, month + 3) } else { (year + 1, month - 9) };
        let year = year + era * 400;
        let (hour, minute, second) = (second / 3_600, second / 60 % 60, second % 60);
        format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}")
    }

    /// Formats the instant as RFC 3339 in UTC, with microseconds if it has a fraction:
    /// `2026-11-30T08:15:00Z`. RFC 3339 covers only the years 0 to 9999.
    #[must_use]
    pub fn rfc3339(self) -> String {
        let seconds = self.utc().replace(' ', "T");
        match self.0.rem_euclid(1_000_000) {
            0 => format!("{seconds}Z"),
            us => format!("{seconds}.{us:06}Z"),
        }
    }
}

/// The time between two instants. As for `std::time::Instant`, it is zero if `earlier` is later.
impl Sub for Instant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.since(earlier).into()
    }
}

/// Saturates at [`Instant::LAST`].
impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        self.after(duration.into())
    }
}

/// Saturates at [`Instant::FIRST`].
impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        self.before(duration.into())
    }
}

impl fmt::Display for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (s, us) = (self.0.div_euclid(1_000_000), self.0.rem_euclid(1_000_000));
        if us == 0 { write!(f, "t{s}s") } else { write!(f, "t{s}.{us:06}s") }
    }
}

/// A length of time in whole microseconds, never negative. Longer than `i64` microseconds
/// (292,000 years) saturates: arithmetic with it means "for ever".
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Span(i64);

impl Span {
    /// No time.
    pub const ZERO: Self = Self(0);
    /// Longer than anything that can be stored.
    pub const FOREVER: Self = Self(i64::MAX);

    /// `us` microseconds.
    #[must_use]
    pub const fn from_us(us: u64) -> Self {
        if us > i64::MAX as u64 { Self::FOREVER } else { Self(us as i64) }
    }

    /// `ms` milliseconds.
    #[must_use]
    pub const fn from_ms(ms: u64) -> Self {
        Self::from_us(ms.saturating_mul(1_000))
    }

    /// `s` seconds.
    #[must_use]
    pub const fn from_secs(s: u64) -> Self {
        Self::from_us(s.saturating_mul(1_000_000))
    }

    /// Microseconds.
    #[must_use]
    pub const fn us(self) -> i64 {
        self.0
    }

    /// Whole milliseconds, rounded up, so that a waiter never wakes early.
    #[must_use]
    pub const fn ms_up(self) -> u64 {
        (self.0 as u64).div_ceil(1_000)
    }

    /// Whole seconds, rounded down.
    #[must_use]
    pub const fn whole_secs(self) -> i64 {
        self.0 / 1_000_000
    }

    /// Whether this is no time at all.
    #[must_use]
    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }
}

impl From<Duration> for Span {
    fn from(d: Duration) -> Self {
        Self::from_us(u64::try_from(d.as_micros()).unwrap_or(u64::MAX))
    }
}

impl From<Span> for Duration {
    fn from(s: Span) -> Self {
        Self::from_micros(s.0 as u64)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            i64::MAX => f.write_str("for ever"),
            us if us % 1_000_000 == 0 => write!(f, "{}s", us / 1_000_000),
            us if us % 1_000 == 0 => write!(f, "{}ms", us / 1_000),
            us => write!(f, "{us}us"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_times_are_read_back() {
        for day in 0..60_000 {
            let at = Instant::from_unix_us(day * 86_400_000_000 + day * 1_234_567 / 2 * 2 + 1);
            assert_eq!(Instant::from_stored(&at.rfc3339()), Some(at));
        }
        let malformed = ["", "soon", "2026-13-30T08:15:00.000000Z", "2026-11-30T08:15:00Z"];
        assert_eq!(malformed.map(Instant::from_stored), [None; 4]);
    }
}
