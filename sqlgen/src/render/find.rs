//! Renders exact searches. Users' names and values reach the server as quoted strings in jsonpath parameters.

use awa_core::{ArgMatch, JobId, JobQuery, Kind, QueueName, SoughtValue};

use super::{Texts, sql, values};
use crate::Statement;

fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        '"' | '\\' => format!("\\{c}"),
        c if c < ' ' => format!("\\u{:04x}", u32::from(c)),
        c => c.to_string(),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

fn equals(item: &str, value: &SoughtValue) -> String {
    let literal = value.literal().map(|literal| format!(" || {item} == {literal}"));
    format!("({item} == {}{})", quoted(value.text()), literal.unwrap_or_default())
}

/// A jsonpath predicate for args that have all these arguments. Lax mode looks into arrays.
pub(super) fn has_args(all: &[ArgMatch]) -> Option<String> {
    let conditions = all.iter().map(|arg| {
        let path = arg.path().iter().map(|name| format!(".{}", quoted(name)));
        format!(" && {}", equals(&format!("${}", path.collect::<String>()), arg.value()))
    });
    (!all.is_empty())
        .then(|| format!("lax $.type() == \"object\"{}", conditions.collect::<String>()))
}

fn has_value(word: &SoughtValue) -> String {
    format!("strict exists($.**{{0 to {}}} ? {})", JobQuery::DEPTH_MAX, equals("@", word))
}

/// A top-level name, and a text that its value contains in all matching args. Testing that is far cheaper than a jsonpath.
fn hint(arg: &ArgMatch) -> Option<(&str, &str)> {
    let value = arg.value();
    let text = value.literal().unwrap_or(value.text());
    // Inside an object or an array, a string is printed with escapes.
    let is_verbatim = !text.contains(|c| matches!(c, '"' | '\\' | ..' '));
    (is_verbatim && text != "null").then_some((arg.path().first()?.as_str(), text))
}

/// Planned each time, so that the planner removes the conditions that are NULL.
pub(super) fn find_jobs(
    sql: &Texts,
    query: &JobQuery,
    (low, high): (JobId, JobId),
    limit: i64,
) -> Statement {
    let (name, text) = query.args.iter().find_map(hint).unzip();
    let (args, word) = (has_args(&query.args), query.word.as_ref());
    let in_args = word.map(has_value);
    let values = values![
        low.0,
        high.0,
        limit,
        query.queue.as_ref().map(QueueName::as_str),
        query.kind.as_ref().map(Kind::as_str),
        name,
        text,
        args.as_deref(),
        query.tag.as_deref(),
        query.key.as_deref(),
        word.map(SoughtValue::text),
        in_args.as_deref()
    ];
    let hidden = query.hidden_kinds.iter().filter(|_| query.reads_content()).map(String::as_str);
    sql.plan_and_bind(sql!(admin, "FindJobs"), values.many(Vec::from_iter(hidden)))
}
