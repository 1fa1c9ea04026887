//! JSON as `jsonb` stores and prints it, and the parts of a job's payload that the engine reads.

use std::fmt;
use std::iter::Peekable;
use std::str::Chars;

use awa_core::attempt::REPLACED;
use awa_core::death::Deaths;
use awa_core::limits::ERRORS_KEPT_MAX;
use awa_core::{ArgMatch, Attempt, Instant, JobQuery, RunLease, SoughtValue};

/// A JSON value. Scalars keep their spelling, strings with their quotes; objects are in `jsonb`'s order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Json {
    Plain(String),
    List(Vec<Json>),
    Map(Vec<(String, Json)>),
}

impl Json {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut rest = text.chars().peekable();
        let value = value(&mut rest)?;
        blank(&mut rest);
        rest.next().is_none().then_some(value)
    }

    fn field(&self, name: &str) -> Option<&Self> {
        match self {
            Self::Map(fields) => {
                fields.iter().find(|(key, _)| *key == quoted(name)).map(|(_, value)| value)
            }
            Self::Plain(_) | Self::List(_) => None,
        }
    }

    fn set(&mut self, name: String, value: Self) {
        if let Self::Map(fields) = self {
            fields.retain(|(key, _)| *key != name);
            fields.push((name, value));
            fields.sort_by(|(a, _), (b, _)| (a.len(), a).cmp(&(b.len(), b)));
        }
    }

    fn items(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            Self::Plain(_) | Self::Map(_) => &[],
        }
    }
}

impl fmt::Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(word) => f.write_str(word),
            Self::List(items) => {
                let shown: Vec<_> = items.iter().map(Self::to_string).collect();
                write!(f, "[{}]", shown.join(", "))
            }
            Self::Map(fields) => {
                f.write_str("{")?;
                for (i, (key, value)) in fields.iter().enumerate() {
                    f.write_str(if i == 0 { "" } else { ", " })?;
                    write!(f, "{key}: {value}")?;
                }
                f.write_str("}")
            }
        }
    }
}

pub(crate) fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            c if c < ' ' => quoted.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => quoted.push(c),
        }
    }
    quoted + "\""
}

/// The text of a string that [`quoted`] spelt.
fn unquoted(text: &str) -> String {
    let mut rest = text.chars();
    let mut plain = String::new();
    while let Some(c) = rest.next() {
        match (c, if c == '\\' { rest.next() } else { None }) {
            ('"', _) => {}
            ('\\', Some('u')) => {
                let code = u32::from_str_radix(&rest.by_ref().take(4).collect::<String>(), 16);
                plain.extend(code.ok().and_then(char::from_u32));
            }
            ('\\', Some(escaped)) => plain.push(escaped),
            (c, _) => plain.push(c),
        }
    }
    plain
}

type Rest<'a> = Peekable<Chars<'a>>;

fn blank(rest: &mut Rest<'_>) {
    while rest.next_if(|c| " \t\n\r".contains(*c)).is_some() {}
}

fn value(rest: &mut Rest<'_>) -> Option<Json> {
    blank(rest);
    match rest.peek()? {
        '{' => {
            let mut map = Json::Map(Vec::new());
            items(rest, '}', |rest| {
                let key = text(rest)?;
                blank(rest);
                rest.next_if_eq(&':')?;
                map.set(key, value(rest)?);
                Some(())
            })?;
            Some(map)
        }
        '[' => {
            let mut list = Vec::new();
            items(rest, ']', |rest| value(rest).map(|item| list.push(item)))?;
            Some(Json::List(list))
        }
        '"' => text(rest).map(Json::Plain),
        _ => {
            let mut word = String::new();
            while let Some(c) = rest.next_if(|c| c.is_ascii_alphanumeric() || "+-.".contains(*c)) {
                word.push(c);
            }
            (!word.is_empty()).then_some(Json::Plain(word))
        }
    }
}

fn items(
    rest: &mut Rest<'_>,
    end: char,
    mut item: impl FnMut(&mut Rest<'_>) -> Option<()>,
) -> Option<()> {
    rest.next();
    blank(rest);
    if rest.next_if_eq(&end).is_some() {
        return Some(());
    }
    loop {
        blank(rest);
        item(rest)?;
        blank(rest);
        match rest.next()? {
            ',' => {}
            c => return (c == end).then_some(()),
        }
    }
}

/// Parses a string as it is spelt, with its quotes.
fn text(rest: &mut Rest<'_>) -> Option<String> {
    let mut text = String::from(rest.next_if_eq(&'"')?);
    loop {
        let c = rest.next()?;
        text.push(c);
        match c {
            '"' => return Some(text),
            '\\' => text.push(rest.next()?),
            _ => {}
        }
    }
}

/// An error's time as the SQL stores it: in UTC whatever the session's time zone, and always with
/// six fractional digits.
fn timestamp(at: Instant) -> String {
    format!("{}.{:06}Z", at.utc().replace(' ', "T"), at.unix_us().rem_euclid(1_000_000))
}

/// Whether a value has the format of [`timestamp`].
fn is_timestamp(value: &Json) -> bool {
    value.to_string().replace(|c: char| c.is_ascii_digit(), "0")
        == r#""0000-00-00T00:00:00.000000Z""#
}

/// The payload with one more error; the newest are kept (H20).
pub(crate) fn with_error(
    payload: Option<&str>,
    attempt: Attempt,
    (claimed_at, at): (Option<Instant>, Instant),
    error: &str,
    detail: Option<&str>,
) -> String {
    let empty = Json::Map(Vec::new());
    let mut whole = payload.and_then(Json::parse).unwrap_or_else(|| empty.clone());
    let mut errors = whole.field("errors").map_or(&[][..], Json::items).to_vec();
    let mut entry = empty;
    entry.set(quoted("attempt"), Json::Plain(attempt.0.to_string()));
    entry.set(quoted("at"), Json::Plain(quoted(&timestamp(at))));
    if let Some(claimed_at) = claimed_at {
        entry.set(quoted("ms"), Json::Plain((at.since(claimed_at).us() / 1_000).to_string()));
    }
    entry.set(quoted("error"), Json::Plain(quoted(error)));
    if let Some(detail) = detail {
        entry.set(quoted("detail"), Json::Plain(quoted(detail)));
    }
    errors.push(entry);
    errors.drain(..errors.len().saturating_sub(ERRORS_KEPT_MAX));
    whole.set(quoted("errors"), Json::List(errors));
    whole.to_string()
}

/// The payload with `traced` in its last error.
pub(crate) fn with_traced_error(payload: &str) -> String {
    with_last_error_member(payload, "traced", "true".to_owned())
}

/// The payload with one more scalar member in its last error, if it has errors.
pub(crate) fn with_last_error_member(payload: &str, name: &str, value: String) -> String {
    let mut whole = Json::parse(payload).unwrap_or(Json::Map(Vec::new()));
    let mut errors = whole.field("errors").map_or(&[][..], Json::items).to_vec();
    if let Some(last) = errors.last_mut() {
        last.set(quoted(name), Json::Plain(value));
        whole.set(quoted("errors"), Json::List(errors));
    }
    whole.to_string()
}

/// The payload of a cancelled job after a manual retry.
pub(crate) fn with_retry(payload: Option<&str>, at: Instant) -> String {
    let mut whole = payload.and_then(Json::parse).unwrap_or(Json::Map(Vec::new()));
    let mut retries = whole.field("retries").map_or(&[][..], Json::items).to_vec();
    retries.push(Json::Map(vec![(quoted("at"), Json::Plain(quoted(&timestamp(at))))]));
    retries.drain(..retries.len().saturating_sub(ERRORS_KEPT_MAX));
    whole.set(quoted("retries"), Json::List(retries));
    if payload.and_then(last_error).is_some_and(|error| error.starts_with(REPLACED)) {
        whole.set(quoted("revived"), Json::Plain("true".to_owned()));
    }
    whole.to_string()
}

/// The payload of any job after a manual retry.
pub(crate) fn without_expiry(payload: &str) -> String {
    let Some(Json::Map(mut members)) = Json::parse(payload) else { return payload.to_owned() };
    members.retain(|(name, _)| !["expires_in_us", "expires_at_us"].map(quoted).contains(name));
    Json::Map(members).to_string()
}

/// A top-level member as `->>` returns it.
pub(crate) fn member_text(json: &str, name: &str) -> Option<String> {
    path_text(json, &[name])
}

/// The same for a nested member.
pub(crate) fn path_text(json: &str, path: &[&str]) -> Option<String> {
    match path.iter().try_fold(&Json::parse(json)?, |json, name| json.field(name))? {
        Json::Plain(text) if text == "null" => None,
        Json::Plain(text) if text.starts_with('"') => Some(unquoted(text)),
        other => Some(other.to_string()),
    }
}

fn equals(json: &Json, value: &SoughtValue) -> bool {
    let Json::Plain(text) = json else { return false };
    if text.starts_with('"') {
        return unquoted(text) == value.text();
    }
    let short =
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text };
    value.literal() == Some(short)
}

/// An array's elements, or else the value itself.
fn unwrapped(json: &Json) -> &[Json] {
    if let Json::List(items) = json { items } else { std::slice::from_ref(json) }
}

pub(crate) fn has_arg(args: &str, arg: &ArgMatch) -> bool {
    let Some(args @ Json::Map(_)) = Json::parse(args) else { return false };
    let found = arg.path().iter().fold(vec![&args], |found, name| {
        found.into_iter().flat_map(unwrapped).filter_map(|json| json.field(name)).collect()
    });
    found.into_iter().flat_map(unwrapped).any(|json| equals(json, arg.value()))
}

pub(crate) fn has_value(args: &str, value: &SoughtValue) -> bool {
    fn within(json: &Json, value: &SoughtValue, levels: usize) -> bool {
        let below = |inner| levels > 0 && within(inner, value, levels - 1);
        match json {
            Json::Plain(_) => equals(json, value),
            Json::List(items) => items.iter().any(below),
            Json::Map(fields) => fields.iter().map(|(_, inner)| inner).any(below),
        }
    }
    Json::parse(args).is_some_and(|args| within(&args, value, JobQuery::DEPTH_MAX))
}

pub(crate) fn has_tag(payload: &str, tag: &str) -> bool {
    let is_tag = |item: &Json| matches!(item, Json::Plain(text) if text.starts_with('"') && unquoted(text) == tag);
    let payload = Json::parse(payload);
    let tags = payload.as_ref().and_then(|payload| payload.field("tags"));
    tags.is_some_and(|tags| tags.items().iter().any(is_tag))
}

/// The texts of all errors in a payload.
pub(crate) fn errors(payload: &str) -> Vec<String> {
    let whole = Json::parse(payload);
    let errors = whole.as_ref().and_then(|whole| whole.field("errors")).into_iter();
    errors.flat_map(Json::items).filter_map(|it| member_text(&it.to_string(), "error")).collect()
}

/// The `at` and `ms` of the oldest error that ended an attempt.
pub(crate) fn first_failed_attempt(payload: &str) -> Option<(String, String)> {
    let whole = Json::parse(payload)?;
    let errors = whole.field("errors")?.items();
    let error = errors.iter().find(|error| error.field("ms").is_some())?.to_string();
    member_text(&error, "at").zip(member_text(&error, "ms"))
}

/// The text of the newest error in a payload.
pub(crate) fn last_error(payload: &str) -> Option<String> {
    of_last_error(payload, "error")
}

/// The detail of that error.
pub(crate) fn last_detail(payload: &str) -> Option<String> {
    of_last_error(payload, "detail")
}

fn of_last_error(payload: &str, name: &str) -> Option<String> {
    match Json::parse(payload)?.field("errors")?.items().last()?.field(name)? {
        Json::Plain(text) => Some(unquoted(text)),
        Json::List(_) | Json::Map(_) => None,
    }
}

/// The payload of a job that was put off, with a trace of the snooze: its lease, how often in a row, and why.
pub(crate) fn with_snooze(
    payload: Option<&str>,
    (lease, times, why): (RunLease, u32, Option<&str>),
) -> String {
    let mut whole = payload.and_then(Json::parse).unwrap_or(Json::Map(Vec::new()));
    let mut trace = Json::Map(Vec::new());
    trace.set(quoted("lease"), Json::Plain(lease.0.to_string()));
    trace.set(quoted("times"), Json::Plain(times.to_string()));
    trace.set(quoted("why"), Json::Plain(why.map_or_else(|| "null".to_owned(), quoted)));
    whole.set(quoted("snoozed"), trace);
    whole.to_string()
}

/// The payload of a job whose last attempt left its progress.
pub(crate) fn with_progress(payload: Option<&str>, progress: &str) -> String {
    with_member(payload, "progress", progress)
}

/// The payload with one more member, whose value is JSON text.
pub(crate) fn with_member(payload: Option<&str>, name: &str, value: &str) -> String {
    let mut whole = payload.and_then(Json::parse).unwrap_or(Json::Map(Vec::new()));
    whole.set(quoted(name), Json::parse(value).unwrap_or_else(|| Json::Plain(value.to_owned())));
    whole.to_string()
}

/// The payload with a new record of worker deaths.
pub(crate) fn with_deaths(payload: Option<&str>, deaths: Deaths) -> String {
    let mut whole = payload.and_then(Json::parse).unwrap_or(Json::Map(Vec::new()));
    let mut record = Json::Map(Vec::new());
    record.set(quoted("total"), Json::Plain(deaths.total.to_string()));
    record.set(quoted("blamed"), Json::Plain(deaths.blamed.to_string()));
    record.set(quoted("unexplained"), Json::Plain(deaths.unexplained.to_string()));
    record.set(quoted("suspect"), Json::Plain(deaths.is_suspect.to_string()));
    whole.set(quoted("deaths"), record);
    whole.to_string()
}

/// A payload's record of worker deaths.
pub(crate) fn deaths_of(payload: Option<&str>) -> Deaths {
    let whole = payload.and_then(Json::parse);
    let text = |name| Some(whole.as_ref()?.field("deaths")?.field(name)?.to_string());
    let count = |name| text(name).and_then(|text| text.parse().ok()).unwrap_or(0);
    let is_suspect = text("suspect").is_some_and(|text| text == "true");
    Deaths::new(count("total"), count("blamed"), count("unexplained"), is_suspect)
}

/// An object with only these members of the payload.
pub(crate) fn only(payload: &str, names: &[&str]) -> String {
    let whole = Json::parse(payload);
    let mut kept = Json::Map(Vec::new());
    for name in names {
        if let Some(value) = whole.as_ref().and_then(|whole| whole.field(name)) {
            kept.set(quoted(name), value.clone());
        }
    }
    kept.to_string()
}

/// JSON as `jsonb` prints it.
pub(crate) fn printed(text: &str) -> String {
    Json::parse(text).map_or_else(|| text.to_owned(), |json| json.to_string())
}

/// The payload with each error's time, and that of a schedule, shown as `set`. An error's time in
/// any other format than the stored one stays, so that comparing dumps reveals it.
pub(crate) fn without_times(payload: &str) -> String {
    let mut whole = Json::parse(payload).unwrap_or_else(|| Json::Plain(payload.to_owned()));
    for name in ["errors", "retries"] {
        let Some(mut entries) = whole.field(name).map(|list| list.items().to_vec()) else {
            continue;
        };
        for entry in &mut entries {
            if entry.field("at").is_some_and(is_timestamp) {
                entry.set(quoted("at"), Json::Plain(quoted("set")));
            }
            if entry.field("ms").is_some() {
                entry.set(quoted("ms"), Json::Plain(quoted("set")));
            }
        }
        whole.set(quoted(name), Json::List(entries));
    }
    if whole.field("due_us").is_some() {
        whole.set(quoted("due_us"), Json::Plain(quoted("set")));
    }
    whole.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_its_time_in_the_stored_format() {
        for (us, at) in [
            (1_577_836_800_000_000, "2020-01-01T00:00:00.000000Z"),
            (1_709_251_199_120_000, "2024-02-29T23:59:59.120000Z"),
            (1_709_251_200_000_007, "2024-03-01T00:00:00.000007Z"),
            (-1, "1969-12-31T23:59:59.999999Z"),
        ] {
            let payload =
                with_error(None, Attempt(1), (None, Instant::from_unix_us(us)), "no", None);
            let stored =
                format!(r#"{{"errors": [{{"at": "{at}", "error": "no", "attempt": 1}}]}}"#);
            assert_eq!(payload, stored);
            assert_eq!(without_times(&payload), stored.replace(at, "set"));
        }
    }

    #[test]
    fn a_dump_shows_times_in_other_formats() {
        for at in ["1577836800000000", r#""2020-01-01T00:00:00Z""#] {
            let payload = format!(r#"{{"errors": [{{"at": {at}}}]}}"#);
            assert_eq!(without_times(&payload), payload);
        }
    }
}
