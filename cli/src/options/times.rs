//! Value parsers for flags that take a time or a duration.

use std::ops::RangeBounds;
use std::time::Duration;

use awa::engine::limits::DELAY_MAX;
use awa::parse::{self, ParseError, TimeParser, When};
use awa::{Client, Instant};
use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};

use crate::output::Failed;

/// A run time or a deadline.
pub(crate) fn future(text: &str) -> Result<When, ParseError> {
    TimeParser::future().parse(text)
}

/// The start of a filter's period.
pub(crate) fn since(text: &str) -> Result<When, ParseError> {
    filter_parser().parse(text)
}

/// The inclusive end of a filter's period.
pub(crate) fn until(text: &str) -> Result<When, ParseError> {
    filter_parser().end_of_period().parse(text)
}

/// A time without a zone could be local, or copied from Awa's output in UTC. It is unambiguous only
/// where local time is UTC.
fn filter_parser() -> TimeParser {
    let (zone, now) = (TimeZone::system(), Timestamp::now());
    let is_utc = zone.to_offset(now) == Offset::UTC && zone.following(now).next().is_none();
    if is_utc { TimeParser::past().assume_utc() } else { TimeParser::past() }
}

/// The absolute time. A relative time counts from the database's clock.
pub(crate) async fn resolve(
    when: Option<When>,
    client: &Client,
) -> Result<Option<Instant>, Failed> {
    match when {
        Some(when) if when.absolute().is_none() => {
            Ok(Some(when.resolve(client.database_time().await?)))
        }
        when => Ok(when.and_then(When::absolute)),
    }
}

/// A duration with a unit, of at most 100 years.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    match parse::duration(text).map_err(|error| error.to_string())? {
        duration if duration > DELAY_MAX => Err("it must be at most 100 years".to_owned()),
        duration => Ok(duration),
    }
}

/// Whole seconds, given as a number or as a duration.
pub(crate) fn seconds(text: &str) -> Result<u64, String> {
    match parse::seconds(text).map_err(|error| error.to_string())? {
        duration if duration.subsec_nanos() == 0 => Ok(duration.as_secs()),
        _ => Err("it must be a whole number of seconds".to_owned()),
    }
}

/// Like [`seconds`], within a range.
pub(crate) fn seconds_in(
    range: impl RangeBounds<u64> + Clone + std::fmt::Debug,
) -> impl Fn(&str) -> Result<u64, String> + Clone {
    move |text| match seconds(text)? {
        seconds if range.contains(&seconds) => Ok(seconds),
        seconds => Err(format!("{seconds} is not in {range:?}")),
    }
}
