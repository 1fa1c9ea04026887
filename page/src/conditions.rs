//! Conditions on jobs as addresses and forms have them: a list and the change of its jobs read the same ones.

use std::collections::HashMap;
use std::sync::Arc;

use awa::parse::{TimeParser, When};
use awa::{Instant, JobFilter, Kind, QueueName, UserError};
use axum::extract::{Query, Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Redirect, Response};

use crate::App;
use crate::words::shown;

const FROM: TimeParser = TimeParser::past().assume_utc();
const TO: TimeParser = FROM.end_of_period();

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
    /// A time, in UTC unless it has a zone, such as `2026-12-17T03:12`.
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
        let since = given(self.from).map(|text| instant(FROM, text)).transpose()?;
        let until = given(self.to).map(|text| instant(TO, text)).transpose()?;
        Ok(JobFilter {
            queue: given(self.queue).map(QueueName::existing).transpose().map_err(told)?,
            kind: given(self.kind).map(Kind::existing).transpose().map_err(told)?,
            // Forms turn each line feed of a hidden field into two characters.
            error: given(self.error).map(|error| error.replace("\r\n", "\n")),
            since,
            until,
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
            + &of(" from ", &spaced(self.from))
            + &of(" up to ", &spaced(self.to))
    }
}

/// A timestamp with a space in place of the `T` after its date.
fn spaced(time: &str) -> String {
    match time.split_once('T') {
        Some((date, rest)) if date.ends_with(|c: char| c.is_ascii_digit()) => {
            format!("{date} {rest}")
        }
        Some(_) | None => time.to_owned(),
    }
}

/// Reads an absolute time. [`pin_relative_times`] has replaced the relative times of an address.
fn instant(parser: TimeParser, text: &str) -> Result<Instant, String> {
    let when = parser.parse(text).map_err(|error| format!("{error}."))?;
    when.absolute().ok_or_else(|| format!("{text:?} is relative. This request needs a timestamp."))
}

/// Redirects an address with a relative time, such as `from=2h`, to one with a timestamp. Searches,
/// later pages and bulk actions then all see the same period.
pub(crate) async fn pin_relative_times(
    State(app): State<Arc<App>>,
    request: Request,
    next: Next,
) -> Response {
    let fields = Query::<Vec<(String, String)>>::try_from_uri(request.uri());
    // The handler reports a malformed query.
    let mut fields = fields.map(|Query(fields)| fields).unwrap_or_default();
    let relative = |name: &str, value: &str| -> Option<When> {
        let when = matches!(name, "from" | "to").then(|| FROM.parse(value).ok())??;
        when.absolute().is_none().then_some(when)
    };
    let with_ages = |name: &str, value: &str| {
        value.parse().ok().filter(|jobs: &awa::Selection| name == "q" && jobs.has_ages())
    };
    let has_relative = fields
        .iter()
        .any(|(name, value)| relative(name, value).is_some() || with_ages(name, value).is_some());
    if request.method() != Method::GET || !has_relative {
        return next.run(request).await;
    }
    let now = match app.client.database_time().await {
        Ok(now) => now,
        Err(error) => {
            let why = format!("The database's time could not be read: {error:#}");
            return crate::layout::plain(StatusCode::BAD_GATEWAY, &why);
        }
    };
    for (name, value) in &mut fields {
        if let Some(when) = relative(name, value) {
            *value = when.resolve(now).utc();
        } else if let Some(jobs) = with_ages(name, value) {
            *value = jobs.at(now).to_string();
        }
    }
    let fields: Vec<_> = fields.iter().map(|(name, value)| (&**name, &**value)).collect();
    Redirect::to(&crate::views::query(&fields)).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_in_utc_unless_they_say_otherwise() {
        for text in ["1970-01-01T00:01", "1970-01-01T00:01:00Z", "1970-01-01 01:01+01"] {
            assert_eq!(instant(FROM, text), Ok(Instant::from_unix_us(60_000_000)), "{text}");
        }
        assert_eq!(instant(TO, "1970-01-01T00:01"), Ok(Instant::from_unix_us(119_999_999)));
        assert_eq!(instant(TO, "9999-12-31"), Ok(awa::engine::limits::RUN_AT_MAX));
        assert!(instant(FROM, "yesterday").is_err() && instant(FROM, "2h").is_err());
    }
}
