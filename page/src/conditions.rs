//! Conditions on jobs as addresses and forms have them: a list and the change of its jobs read the same ones.

use std::collections::HashMap;

use awa::engine::Span;
use awa::{Instant, JobFilter, Kind, QueueName, UserError};
use jiff::civil::{DateTime, Time};
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

use crate::App;
use crate::words::shown;

/// The fields of an address or a form, by name.
pub(crate) type Fields = HashMap<String, String>;

/// A field; empty if it is missing.
pub(crate) fn text<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).map_or("", String::as_str)
}

/// Conditions as they were written. An empty one selects all jobs.
pub(crate) struct Conditions<'a> {
    pub(crate) queue: &'a str,
    pub(crate) kind: &'a str,
    pub(crate) error: &'a str,
    /// Date and time in UTC, such as `2026-12-17T03:12`.
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
}

impl<'a> Conditions<'a> {
    const NAMES: [&'static str; 5] = ["queue", "kind", "error", "from", "to"];

    pub(crate) fn read(fields: &'a Fields) -> Self {
        let [queue, kind, error, from, to] = Self::NAMES.map(|name| text(fields, name));
        Self { queue, kind, error, from, to }
    }

    /// The fields that give the same conditions.
    pub(crate) fn fields(&self) -> Vec<(&'a str, &'a str)> {
        let Self { queue, kind, error, from, to } = *self;
        Self::NAMES.into_iter().zip([queue, kind, error, from, to]).collect()
    }

    /// The filter, or why there is none.
    pub(crate) fn filter(&self, app: &App) -> Result<JobFilter, String> {
        let told = |error: UserError| error.to_string();
        let given = |text: &'a str| Some(text).filter(|text| !text.is_empty());
        app.check_search(self.kind, self.error)?;
        Ok(JobFilter {
            queue: given(self.queue).map(QueueName::existing).transpose().map_err(told)?,
            kind: given(self.kind).map(Kind::existing).transpose().map_err(told)?,
            // Forms turn each line feed of a hidden field into two characters.
            error: given(self.error).map(|error| error.replace("\r\n", "\n")),
            since: given(self.from).map(instant).transpose()?,
            until: given(self.to).map(last_instant).transpose()?,
        })
    }

    /// The conditions in words, such as ` of kind resize in images`.
    pub(crate) fn told(&self) -> String {
        let of = |before: &str, text: &str| match text {
            "" => String::new(),
            text => format!("{before}{}", shown(text)),
        };
        of(" of kind ", self.kind)
            + &of(" in ", self.queue)
            + &of(" with the error ", self.error)
            + &of(" from ", &self.from.replace('T', " "))
            + &of(" up to ", &self.to.replace('T', " "))
    }
}

/// Reads a time, which is in UTC unless it has an offset.
fn instant(text: &str) -> Result<Instant, String> {
    let pieces = Pieces::parse(text).map_err(|_| {
        format!("{text:?} is not a valid time. Use UTC, for example 2026-12-17T03:12.")
    })?;
    // Civil time, because `jiff::Timestamp` ends before the latest time at which a job can run.
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(Time::midnight()));
    let offset = pieces.to_numeric_offset().unwrap_or(Offset::UTC);
    let since_1970 = local.duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0));
    let s = since_1970.as_secs() - i64::from(offset.seconds());
    Ok(Instant::from_unix_us(s * 1_000_000 + i64::from(since_1970.subsec_micros())))
}

/// Reads the end of a period. A day or a minute, as the form writes it, belongs to the period as a whole.
fn last_instant(text: &str) -> Result<Instant, String> {
    let wholes = [("2026-12-17".len(), 86_400), ("2026-12-17T03:12".len(), 60)];
    let whole = wholes.into_iter().find(|(len, _)| *len == text.len());
    Ok(instant(text)?.after(Span::from_us(whole.map_or(0, |(_, s)| s * 1_000_000 - 1))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_in_utc_unless_they_say_otherwise() {
        for text in ["1970-01-01T00:01", "1970-01-01T00:01:00Z", "1970-01-01T01:01+01:00"] {
            assert_eq!(instant(text), Ok(Instant::from_unix_us(60_000_000)), "{text}");
        }
        assert_eq!(last_instant("1970-01-01T00:01"), Ok(Instant::from_unix_us(119_999_999)));
        assert_eq!(last_instant("9999-12-31"), Ok(awa::engine::limits::RUN_AT_MAX));
        assert!(instant("yesterday").is_err());
    }
}
