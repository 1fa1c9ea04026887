//! Parses durations, with jiff's "friendly" and ISO 8601 formats.

use std::time::Duration;

use jiff::Span;
use jiff::fmt::friendly::SpanParser;

use super::Cause;

static FRIENDLY: SpanParser = SpanParser::new();

const DAYS: [&str; 3] = ["d", "day", "days"];
const WEEKS: [&str; 5] = ["w", "wk", "wks", "week", "weeks"];
const CALENDAR_UNITS: [&str; 11] =
    ["mo", "mos", "mon", "mons", "month", "months", "y", "yr", "yrs", "year", "years"];

pub(super) fn unsigned(text: &str) -> Result<Duration, Cause> {
    match signed(text)? {
        (true, duration) if !duration.is_zero() => Err(Cause::Negative),
        (_, duration) => Ok(duration),
    }
}

/// Returns whether the duration is negative, as in `-2h` or `2h ago`, and its length.
pub(super) fn signed(text: &str) -> Result<(bool, Duration), Cause> {
    // `awa retention` prints "259200 s (3 days)".
    if let Some((exact, gloss)) = text.strip_suffix(')').and_then(|text| text.split_once(" (")) {
        let length = length(exact)?;
        let is_same = self::length(gloss) == Ok(length);
        return if is_same { Ok((false, length)) } else { Err(Cause::Unrecognised) };
    }
    // PostgreSQL's verbose intervals begin with "@".
    let text = text.strip_prefix("@ ").unwrap_or(text);
    let (is_negative, text) = match (text.strip_suffix(" ago"), text.strip_prefix('-')) {
        (Some(rest), _) => (true, rest.trim_end()),
        // In PostgreSQL, the sign of "-1 days 02:00:00" applies only to the days.
        (None, Some(rest)) if rest.split_whitespace().count() > 2 => {
            return Err(Cause::Unrecognised);
        }
        (None, Some(rest)) => (true, rest),
        (None, None) => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    Ok((is_negative, length(text)?))
}

fn length(text: &str) -> Result<Duration, Cause> {
    let is_iso = text.starts_with(['P', 'p']);
    if !is_iso && !text.starts_with(|c: char| c.is_ascii_digit()) {
        return Err(Cause::Unrecognised);
    }
    if let Some(seconds) = number(text) {
        return seconds.ok().filter(Duration::is_zero).ok_or(Cause::NoUnit);
    }
    if has_thousands_comma(text) {
        return Err(Cause::ThousandsComma);
    }
    let lower = text.to_ascii_lowercase();
    if !is_iso {
        if words(&lower).any(|unit| CALENDAR_UNITS.contains(&unit)) {
            return Err(Cause::CalendarUnit);
        }
        if words(text).any(|unit| unit == "M") {
            return Err(Cause::CapitalM);
        }
        if text.matches(':').count() == 1 {
            return Err(Cause::TwoFields);
        }
        if let Some(duration) = without_span(&lower) {
            return duration;
        }
    }
    let span: Span = lower.parse().map_err(|_| Cause::Unrecognised)?;
    if span.get_years() != 0 || span.get_months() != 0 {
        return Err(Cause::CalendarUnit);
    }
    if span.is_negative() {
        return Err(Cause::Unrecognised);
    }
    let days = i64::from(span.get_weeks()) * 7 + i64::from(span.get_days());
    let rest = Duration::try_from(span.weeks(0).days(0))?;
    Ok(Duration::from_secs(days.unsigned_abs() * 86_400) + rest)
}

/// jiff reads a comma as a decimal point, so `3,600s` would last 3.6 s.
fn has_thousands_comma(text: &str) -> bool {
    text.match_indices(',').any(|(at, _)| {
        text[..at].ends_with(|c: char| c.is_ascii_digit())
            && text[at + 1..].bytes().take_while(u8::is_ascii_digit).count() == 3
    })
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphabetic())
}

/// Parses what a [`Span`] cannot hold: fractional days and weeks, and more than 20,000 years.
fn without_span(text: &str) -> Option<Result<Duration, Cause>> {
    if let Ok(duration) = FRIENDLY.parse_unsigned_duration(text) {
        return Some(Ok(duration));
    }
    let (count, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    let hours = match unit.trim_start() {
        unit if DAYS.contains(&unit) => 24,
        unit if WEEKS.contains(&unit) => 7 * 24,
        _ => return None,
    };
    let as_hours = FRIENDLY.parse_unsigned_duration(format!("{count}h")).ok()?;
    Some(as_hours.checked_mul(hours).ok_or(Cause::TooLong))
}

/// Parses a decimal number of seconds exactly, and rounds it up to microseconds. `None` if the text
/// is not a number.
pub(super) fn number(text: &str) -> Option<Result<Duration, Cause>> {
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let unsigned = mantissa.strip_prefix(['+', '-']).unwrap_or(mantissa);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let digits = digits.trim_start_matches('0');
    if digits.is_empty() {
        return Some(Ok(Duration::ZERO));
    }
    if mantissa.starts_with('-') {
        return Some(Err(Cause::Negative));
    }
    // The number is `digits` * 10^`scale` microseconds.
    let scale = i64::from(exponent) + 6 - fraction.len() as i64;
    let kept = (digits.len() as i64 + scale.min(0)).max(0);
    let (kept, finer) = digits.split_at(kept as usize);
    let duration = || {
        let us = if kept.is_empty() { 0 } else { kept.parse::<u128>().ok()? };
        let us = us.checked_mul(10_u128.checked_pow(scale.max(0).try_into().ok()?)?)?;
        let us = us.checked_add(finer.bytes().any(|digit| digit != b'0').into())?;
        Some(Duration::new((us / 1_000_000).try_into().ok()?, (us % 1_000_000) as u32 * 1_000))
    };
    Some(duration().ok_or(Cause::TooLong))
}
