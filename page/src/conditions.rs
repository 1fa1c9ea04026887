//! The fields of addresses and forms, and the times in them.

use std::collections::HashMap;
use std::sync::Arc;

use awa::parse::{TimeParser, When};
use awa::{Instant, Selection};
use awa_core::query::terms;
use axum::extract::{Query, Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Redirect, Response};

use crate::App;

pub(crate) const FROM: TimeParser = TimeParser::past().assume_utc();
pub(crate) const TO: TimeParser = FROM.end_of_period();

/// The fields of an address or a form, by name.
pub(crate) type Fields = HashMap<String, String>;

/// A field; empty if it is missing.
pub(crate) fn text<'a>(fields: &'a Fields, name: &str) -> &'a str {
    fields.get(name).map_or("", String::as_str)
}

/// Reads an absolute time. [`pin_relative_times`] has replaced the relative times of an address.
pub(crate) fn instant(parser: TimeParser, text: &str) -> Result<Instant, String> {
    let when = parser.parse(text).map_err(|error| format!("{error}."))?;
    when.absolute().ok_or_else(|| format!("{text:?} is relative. This request needs a timestamp."))
}

/// The selection of a term such as `since:2h`.
fn with_age(term: &str) -> Option<Selection> {
    Selection::from_terms([term]).ok().filter(Selection::has_ages)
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
    let has_ages =
        |name: &str, value: &str| name == "q" && terms(value).any(|term| with_age(term).is_some());
    let has_relative =
        fields.iter().any(|(name, value)| relative(name, value).is_some() || has_ages(name, value));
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
        } else if has_ages(name, value) {
            let pinned = |term: &str| match with_age(term) {
                Some(jobs) => jobs.at(now).to_string(),
                None => term.to_owned(),
            };
            *value = Vec::from_iter(terms(value).map(pinned)).join(" ");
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
        assert_eq!(instant(TO, "9999-12-31"), Ok(awa_core::limits::RUN_AT_MAX));
        assert!(instant(FROM, "yesterday").is_err() && instant(FROM, "2h").is_err());
    }
}
