//! Parses timestamps. This module finds the date, the time of day and the zone; jiff reads them.

use awa_driver::core::Instant;
use jiff::civil::{Date, DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};

use super::{Cause, TimeParser};

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];
const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
const UTC: [&str; 4] = ["z", "ut", "utc", "gmt"];

/// A date, and the words for the time of day and the zone.
type Dated<'a> = (Date, Vec<&'a str>);

/// Parses a timestamp. `None` if the text has no date.
pub(super) fn parse(text: &str, parser: TimeParser) -> Option<Result<Instant, Cause>> {
    let (text, annotations) = text.split_at(text.find('[').unwrap_or(text.len()));
    let words: Vec<_> =
        text.split_whitespace().map(|word| word.strip_suffix(',').unwrap_or(word)).collect();
    let dated = if words.iter().any(|word| position(&MONTHS, word).is_some()) {
        worded_date(words)
    } else {
        numeric_date(words)?
    };
    Some(dated.and_then(|(date, rest)| instant(date, rest, annotations, parser)))
}

/// Finds a name, or its first three letters, in a list.
fn position(names: &[&str], word: &str) -> Option<usize> {
    names
        .iter()
        .position(|name| word.eq_ignore_ascii_case(name) || word.eq_ignore_ascii_case(&name[..3]))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn date(year: &str, month: &str, day: &str) -> Result<Date, Cause> {
    Ok(format!("{year}-{month:0>2}-{day:0>2}").parse()?)
}

/// Reads dates such as `Mon, 30 Nov 2026` and `Mon Nov 30 08:15:00 UTC 2026`.
fn worded_date(mut words: Vec<&str>) -> Result<Dated<'_>, Cause> {
    // In "1 Feb 20 0815", the four digits may be the time.
    let numbers = words.iter().filter(|word| is_digits(word));
    if numbers.take_while(|number| number.len() != 4).count() > 1 {
        return Err(Cause::ShortYear);
    }
    let mut take = |is_wanted: &dyn Fn(&str) -> bool| {
        words.iter().position(|word| is_wanted(word)).map(|at| words.remove(at))
    };
    let weekday = take(&|word| position(&WEEKDAYS, word).is_some());
    let month = take(&|word| position(&MONTHS, word).is_some());
    let month = month.and_then(|name| position(&MONTHS, name)).ok_or(Cause::Unrecognised)?;
    let year = take(&|word| is_digits(word) && word.len() == 4).ok_or(Cause::ShortYear)?;
    let day = take(&|word| is_digits(word) && word.len() <= 2).ok_or(Cause::Unrecognised)?;
    let date = date(year, &(month + 1).to_string(), day)?;
    let actual = date.weekday().to_monday_zero_offset() as usize;
    if weekday.is_some_and(|name| position(&WEEKDAYS, name) != Some(actual)) {
        return Err(Cause::WrongWeekday);
    }
    Ok((date, words))
}

/// Reads a date in digits from the first word. `None` if that word does not look like a date.
fn numeric_date(mut words: Vec<&str>) -> Option<Result<Dated<'_>, Cause>> {
    let first = *words.first()?;
    let (text, time) = match first.split_once(['T', 't']) {
        Some((text, time)) => (text, Some(time)),
        None => (first, None),
    };
    let fields: Vec<_> = text.split(['-', '/', '.']).collect();
    // ISO 8601 also has 20261130 and +002026-11-30, but "20261130 s" is a duration.
    let has_unit =
        time.is_none() && words.get(1).is_some_and(|w| w.starts_with(char::is_alphabetic));
    if let (false, Ok(date)) = (has_unit, text.parse()) {
        words.splice(..1, time);
        return Some(Ok((date, words)));
    }
    let parsed = match fields[..] {
        [_, _, _] if !fields.iter().all(|field| is_digits(field)) => return None,
        [year, month, day] if year.len() == 4 => date(year, month, day),
        [first, second, year] if year.len() == 4 => {
            match (date(year, second, first), date(year, first, second)) {
                (Ok(one), Ok(other)) if one != other => Err(Cause::DayOrMonth),
                (one, other) => other.or(one),
            }
        }
        [year, _, _] if year.len() > 4 => Err(Cause::Invalid("the last year is 9999".to_owned())),
        [_, _, _] => Err(Cause::ShortYear),
        _ => return None,
    };
    words.splice(..1, time);
    Some(parsed.map(|date| (date, words)))
}

/// A time of day.
struct Clock {
    time: Time,
    /// Microseconds to add, for a leap second or for rounding.
    extra_us: i64,
    ends_at_minutes: bool,
}

/// Takes the time of day from the start of `words`, and leaves the zone.
fn take_clock(words: &mut Vec<&str>) -> Result<Option<Clock>, Cause> {
    let Some(word) = words.first().filter(|word| word.starts_with(|c: char| c.is_ascii_digit()))
    else {
        return Ok(None);
    };
    let end = word.find(|c: char| !c.is_ascii_digit() && !":.,".contains(c));
    let (clock, suffix) = word.split_at(end.unwrap_or(word.len()));
    words.splice(..1, Some(suffix).filter(|suffix| !suffix.is_empty()));
    let (whole, fraction) = clock.split_at(clock.find(['.', ',']).unwrap_or(clock.len()));
    // The separator and six digits.
    let (fraction, finer) = fraction.split_at(fraction.len().min(7));
    if !finer.is_empty() && !is_digits(finer) {
        return Err(Cause::Unrecognised);
    }
    let zero = if whole.find(':').unwrap_or(whole.len()) == 1 { "0" } else { "" };
    let mut time: Time = format!("T{zero}{whole}{fraction}").parse()?;
    let half = |name: &str| words.first().is_some_and(|word| word.eq_ignore_ascii_case(name));
    if half("am") || half("pm") {
        if !(1..=12).contains(&time.hour()) {
            return Err(Cause::Invalid("AM and PM need an hour of 1 to 12".to_owned()));
        }
        time = time.with().hour(time.hour() % 12 + if half("pm") { 12 } else { 0 }).build()?;
        words.remove(0);
    }
    // jiff reads second 60 as 59, and PostgreSQL as the start of the next minute.
    let leap_us = if time.second() == 59 && whole.ends_with("60") { 1_000_000 } else { 0 };
    let extra_us = leap_us + i64::from(finer.bytes().any(|digit| digit != b'0'));
    Ok(Some(Clock { time, extra_us, ends_at_minutes: whole.matches(':').count() == 1 }))
}

fn offset(text: &str) -> Result<Offset, Cause> {
    let (sign, digits) = text.split_at(1);
    let zero = if digits.find(':').unwrap_or(digits.len()) == 1 { "0" } else { "" };
    let timestamp = format!("2000-01-01T00:00{sign}{zero}{digits}");
    let offset = Pieces::parse(&timestamp)?.to_numeric_offset();
    let offset = offset.filter(|offset| offset.seconds().abs() < 86_400);
    offset.ok_or_else(|| Cause::Invalid("the offset must be less than 24 hours".to_owned()))
}

/// Reads the zone from the remaining words, or else from annotations such as `[Europe/London]`.
fn zone(words: &[&str], annotations: &str) -> Result<Option<TimeZone>, Cause> {
    let annotated = format!("2000-01-01T00:00{annotations}");
    let annotated = Pieces::parse(&annotated)?;
    let is_utc = |word: &str| UTC.iter().any(|name| word.eq_ignore_ascii_case(name));
    let is_letters = |word: &str| word.bytes().all(|byte| byte.is_ascii_alphabetic());
    let is_offset = |word: &str| word.starts_with(['+', '-']);
    match *words {
        [] => Ok(annotated.to_time_zone()?),
        [.., era] if era.eq_ignore_ascii_case("bc") => Err(Cause::Unrecognised),
        [word] if is_utc(word) => Ok(Some(TimeZone::UTC)),
        [word] if is_offset(word) => Ok(Some(offset(word)?.to_time_zone())),
        // Go prints "+0100 CET".
        [word, name] if is_offset(word) && is_letters(name) && (3..=5).contains(&name.len()) => {
            match offset(word)? {
                offset if is_utc(name) && offset != Offset::UTC => Err(Cause::PosixOffset),
                offset => Ok(Some(offset.to_time_zone())),
            }
        }
        [name, word] if is_utc(name) && is_offset(word) => Err(Cause::PosixOffset),
        [word, ..] if word.split_once(['+', '-']).is_some_and(|(name, _)| is_utc(name)) => {
            Err(Cause::PosixOffset)
        }
        [word] if is_letters(word) && (2..=5).contains(&word.len()) => {
            Err(Cause::Abbreviation(word.to_owned()))
        }
        [word] if word.contains('/') => match TimeZone::get(word) {
            Ok(zone) if !zone.is_unknown() => Ok(Some(zone)),
            Ok(_) | Err(_) => Err(Cause::unknown_zone(word)),
        },
        [word] if word.starts_with(char::is_alphabetic) => Err(Cause::unknown_zone(word)),
        _ => Err(Cause::Unrecognised),
    }
}

fn instant(
    date: Date,
    mut words: Vec<&str>,
    annotations: &str,
    parser: TimeParser,
) -> Result<Instant, Cause> {
    let clock = take_clock(&mut words)?;
    // "2026-11-30 -08" could be a mistyped time.
    if clock.is_none() && words.first().is_some_and(|word| !word.starts_with(char::is_alphabetic)) {
        return Err(Cause::Unrecognised);
    }
    let zone = zone(&words, annotations)?;
    let is_utc_default = if clock.is_some() { parser.times_in_utc } else { parser.dates_in_utc };
    let (time, extra_us) = match clock {
        None if parser.is_end => (Time::constant(23, 59, 59, 999_999_000), 0),
        None => (Time::midnight(), 0),
        Some(clock) if parser.is_end && clock.ends_at_minutes && zone.is_none() => {
            (clock.time, 59_999_999)
        }
        Some(clock) => (clock.time, clock.extra_us),
    };
    let local = date.to_datetime(time);
    let offset = match zone.map(|zone| zone.to_ambiguous_timestamp(local).offset()) {
        Some(AmbiguousOffset::Unambiguous { offset }) => offset,
        Some(AmbiguousOffset::Gap { .. }) => return Err(Cause::Skipped),
        Some(AmbiguousOffset::Fold { .. }) => return Err(Cause::Repeated),
        None if is_utc_default => Offset::UTC,
        None => return Err(Cause::NoZone),
    };
    // Civil arithmetic, because `jiff::Timestamp` ends before the year 9999 does.
    let local_us = local.duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0)).as_micros();
    Ok(Instant::from_unix_us(local_us as i64 - i64::from(offset.seconds()) * 1_000_000 + extra_us))
}
