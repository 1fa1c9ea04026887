//! Parses times and durations as people type them. The `awa` command and the dashboard use it for
//! all their input.
//!
//! ```
//! use std::time::Duration;
//! use awa::parse::{self, TimeParser};
//!
//! assert_eq!(parse::duration("1h30m")?, Duration::from_secs(5_400));
//!
//! let now = awa::Instant::from_unix_us(0);
//! let at = |text| TimeParser::future().parse(text).map(|when| when.resolve(now).rfc3339());
//! assert_eq!(at("10 min")?, "1970-01-01T00:10:00Z");
//! assert_eq!(at("2026-11-30 08:15:00+01")?, "2026-11-30T07:15:00Z");
//! assert!(at("2026-11-30 08:15 CST").is_err());
//! # Ok::<(), parse::ParseError>(())
//! ```
//!
//! Ambiguous input is rejected, and the error names the cause.

mod calendar;
mod durations;

use std::fmt;
use std::time::Duration;

use awa_driver::core::Instant;
use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// The length of a Unix time in seconds, since 2001.
const UNIX_TIME_DIGITS: usize = 10;
/// The number of characters of the input that an error repeats.
const QUOTED_CHARS_MAX: usize = 80;
/// The same for jiff's reason, which may quote the input.
const REASON_CHARS_MAX: usize = 200;

/// Parses a duration, such as `90s`, `2 h`, `1h30m`, `1 day 02:00:00` or `PT10M`. A day is 24
/// hours.
///
/// # Errors
/// Rejects negative durations, months and years, and numbers without a unit, except 0.
pub fn duration(text: &str) -> Result<Duration, ParseError> {
    durations::unsigned(text.trim()).map_err(|cause| ParseError::new(text, "duration", cause))
}

/// An instant as a zone's clocks show it, such as `2027-03-28 03:30 CEST`. `None` if the zone is unknown. Intended for `awa-page`.
#[doc(hidden)]
#[must_use]
pub fn local_time(at: Instant, zone: &str) -> Option<String> {
    let zone = TimeZone::get(zone).or_else(|_| TimeZoneDatabase::bundled().get(zone)).ok()?;
    let local = Timestamp::from_microsecond(at.unix_us()).ok()?.to_zoned_datetime(zone);
    Some(local.strftime("%Y-%m-%d %H:%M %Z").to_string())
}

/// Like [`duration`], but a number without a unit is in seconds. Such a number can have an exponent,
/// and is rounded up to microseconds.
///
/// # Errors
/// See [`duration`].
pub fn seconds(text: &str) -> Result<Duration, ParseError> {
    match durations::number(text.trim()) {
        Some(parsed) => parsed.map_err(|cause| ParseError::new(text, "duration", cause)),
        None => duration(text),
    }
}

/// A time, either absolute or relative to the current time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum When {
    /// An absolute time.
    At(Instant),
    /// This long before now.
    Ago(Duration),
    /// This long after now.
    In(Duration),
}

impl When {
    /// Returns the time if it is absolute.
    #[must_use]
    pub const fn absolute(self) -> Option<Instant> {
        match self {
            Self::At(at) => Some(at),
            Self::Ago(_) | Self::In(_) => None,
        }
    }

    /// Returns the absolute time. `now` should come from
    /// [`Client::database_time`](crate::Client::database_time).
    #[must_use]
    pub fn resolve(self, now: Instant) -> Instant {
        match self {
            Self::At(at) => at,
            Self::Ago(duration) => now.before(duration.into()),
            Self::In(duration) => now.after(duration.into()),
        }
    }
}

/// Parses timestamps, such as `2026-11-30 08:15:00+01` or `30 Nov 2026 08:15 Europe/London`, and
/// relative times, such as `2h`, `2 h ago`, `in 10m` or `now`.
#[derive(Clone, Copy, Debug)]
pub struct TimeParser {
    looks_back: bool,
    dates_in_utc: bool,
    times_in_utc: bool,
    is_end: bool,
}

impl TimeParser {
    /// A parser for run times and deadlines: `2h` is two hours from now, and every timestamp needs
    /// a time zone.
    #[must_use]
    pub const fn future() -> Self {
        Self { looks_back: false, dates_in_utc: false, times_in_utc: false, is_end: false }
    }

    /// A parser for filters: `2h` is two hours ago, and a date alone is a day in UTC.
    #[must_use]
    pub const fn past() -> Self {
        Self { looks_back: true, dates_in_utc: true, ..Self::future() }
    }

    /// Reads timestamps without a time zone as UTC.
    #[must_use]
    pub const fn assume_utc(self) -> Self {
        Self { dates_in_utc: true, times_in_utc: true, ..self }
    }

    /// Reads the inclusive end of a period: a date stands for its last microsecond, and so does a
    /// minute without a time zone.
    #[must_use]
    pub const fn end_of_period(self) -> Self {
        Self { is_end: true, ..self }
    }

    /// Parses `text`. Fractions of a microsecond are rounded up, so that no job runs early.
    ///
    /// # Errors
    /// Fails if the text is not a time, or could mean more than one time.
    pub fn parse(self, text: &str) -> Result<When, ParseError> {
        self.read(text.trim()).map_err(|cause| ParseError::new(text, "time", cause))
    }

    fn read(self, text: &str) -> Result<When, Cause> {
        if text.eq_ignore_ascii_case("now") {
            return Ok(When::In(Duration::ZERO));
        }
        if let Some(timestamp) = calendar::parse(text, self) {
            return timestamp.map(When::At);
        }
        let first = text.split([' ', ',']).next().unwrap_or(text);
        if ["today", "tomorrow", "yesterday"].iter().any(|day| first.eq_ignore_ascii_case(day)) {
            return Err(Cause::NamedDay);
        }
        // Advice to add a unit would turn such a number into a delay of decades.
        let digits = text.strip_prefix('@').unwrap_or(text);
        if digits.bytes().take_while(u8::is_ascii_digit).count() >= UNIX_TIME_DIGITS
            && digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.')
        {
            return Err(Cause::UnixTime);
        }
        let (is_ahead, text) = match (text.split_at_checked(3), text.strip_suffix(" from now")) {
            (Some((word, rest)), _) if word.eq_ignore_ascii_case("in ") => {
                (true, rest.trim_start())
            }
            (_, Some(rest)) => (true, rest.trim_end()),
            (_, None) => (false, text),
        };
        let is_clock = text.starts_with(|c: char| c.is_ascii_digit())
            && text.split_whitespace().next().is_some_and(|word| word.contains(':'));
        if is_clock && !is_ahead && !text.ends_with("ago") {
            return Err(Cause::NoDate);
        }
        match durations::signed(text)? {
            (true, _) if is_ahead => Err(Cause::Unrecognised),
            (true, duration) => Ok(When::Ago(duration)),
            (false, duration) if self.looks_back && !is_ahead => Ok(When::Ago(duration)),
            (false, duration) => Ok(When::In(duration)),
        }
    }
}

/// The reason why a text is not a time or a duration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    text: String,
    expected: &'static str,
    cause: Cause,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Cause {
    Unrecognised,
    /// A field is out of range, in jiff's words.
    Invalid(String),
    NoZone,
    NoDate,
    NamedDay,
    UnixTime,
    Abbreviation(String),
    UnknownZone(String),
    PosixOffset,
    Skipped,
    Repeated,
    DayOrMonth,
    ShortYear,
    WrongWeekday,
    NoUnit,
    CalendarUnit,
    CapitalM,
    ThousandsComma,
    TwoFields,
    Negative,
    TooLong,
}

impl Cause {
    fn unknown_zone(name: &str) -> Self {
        Self::UnknownZone(excerpt(name, QUOTED_CHARS_MAX))
    }
}

impl From<jiff::Error> for Cause {
    fn from(error: jiff::Error) -> Self {
        // The last link of jiff's chain of causes is the specific one.
        let text = error.to_string();
        Self::Invalid(excerpt(text.rsplit(": ").next().unwrap_or_default(), REASON_CHARS_MAX))
    }
}

fn excerpt(text: &str, chars_max: usize) -> String {
    text.chars().take(chars_max).collect()
}

impl ParseError {
    fn new(text: &str, expected: &'static str, cause: Cause) -> Self {
        Self { text: excerpt(text, QUOTED_CHARS_MAX), expected, cause }
    }
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const ZONES: &str = "UTC, an offset such as +01:00, or a zone such as Europe/London";
        write!(f, "{:?} is not a valid {}: ", self.text, self.expected)?;
        match &self.cause {
            Cause::Unrecognised if self.expected == "time" => f.write_str(
                "expected a timestamp such as 2026-11-30T08:15:00+01:00, or a duration such as 30m",
            ),
            Cause::Unrecognised => f.write_str("expected a duration such as 90s, 30m, 1h30m or 7d"),
            Cause::Invalid(why) => f.write_str(why),
            Cause::NoZone => write!(f, "it has no time zone; add {ZONES}"),
            Cause::NoDate => f.write_str("it has no date; add one, or use a duration such as 2h"),
            Cause::NamedDay => f.write_str(
                "the day depends on the time zone; use a date, or a duration such as 24h",
            ),
            Cause::UnixTime => f.write_str(
                "a Unix time could be in seconds or milliseconds; \
                 use a timestamp such as 2026-11-30T08:15:00Z",
            ),
            Cause::Abbreviation(name) => {
                write!(f, "time zone abbreviations such as {name} are ambiguous; use {ZONES}")
            }
            Cause::UnknownZone(name) => write!(f, "the time zone {name:?} is unknown; use {ZONES}"),
            Cause::PosixOffset => f.write_str(
                "an offset after UTC or GMT is ambiguous, because PostgreSQL inverts its sign; \
                 use the offset alone, such as +01:00",
            ),
            Cause::Skipped => f.write_str("a clock change skips it in that zone; use an offset"),
            Cause::Repeated => f.write_str("a clock change repeats it in that zone; use an offset"),
            Cause::DayOrMonth => {
                f.write_str("the order of day and month is ambiguous; use YYYY-MM-DD")
            }
            Cause::ShortYear => f.write_str("the year is ambiguous; use YYYY-MM-DD"),
            Cause::WrongWeekday => f.write_str("the weekday does not match the date"),
            Cause::NoUnit => f.write_str("the number has no unit; add s, m, h or d"),
            Cause::CalendarUnit => {
                f.write_str("months and years vary in length; use days, such as 30d")
            }
            Cause::CapitalM => f.write_str("M could mean minutes or months; use m for minutes"),
            Cause::ThousandsComma => f.write_str(
                "the comma could separate thousands or decimals; omit it, or use a decimal point",
            ),
            Cause::TwoFields => f.write_str(
                "it could be hours and minutes, or minutes and seconds; use units, such as 1h30m",
            ),
            Cause::Negative => f.write_str("it is negative"),
            Cause::TooLong => f.write_str("it is too long"),
        }
    }
}

impl std::error::Error for ParseError {}
