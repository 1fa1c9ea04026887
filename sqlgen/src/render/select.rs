//! Renders the steps that select jobs. Those with conditions are planned each time, so that the planner removes any that are NULL.
//! Users' names and values reach the server as quoted strings in jsonpath parameters.

use awa_core::limits::DEAD_LETTER_FIRST_SLOT;
use awa_core::{
    ArgMatch, ContentFilter, FoundJob, Instant, JobFilter, JobId, JobQuery, JobState, Kind,
    ListFilter, QueueName, SoughtValue, TerminalFilter,
};

use super::{Text, Texts, sql};
use crate::encode::Values;
use crate::template::{Words, order_words};
use crate::{Mode, Statement};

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
fn has_args(all: &[ArgMatch]) -> Option<String> {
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

fn names(jobs: &JobFilter) -> Values {
    Values::default()
        .set("queue", jobs.queue.as_ref().map(QueueName::as_str))
        .set("kind", jobs.kind.as_ref().map(Kind::as_str))
}

/// The parameters of `leaf/unfit_waiting.sql`.
fn conditions(jobs: &JobFilter) -> Values {
    names(jobs)
        .set("error", jobs.error.as_deref())
        .set("since", jobs.since)
        .set("until", jobs.until)
}

/// Adds the parameters of `leaf/fits_content.sql`.
fn with_content(values: Values, list: Option<&ListFilter>, content: &ContentFilter) -> Values {
    let (name, text) = content.exact_args.iter().find_map(hint).unzip();
    let digest = list.and_then(|list| list.key);
    values
        .set("state", list.map(|list| list.state.as_str()))
        .set("has_content", digest.is_some() || !content.is_empty())
        .set("hint_name", name)
        .set("hint_text", text)
        .set("path", has_args(&content.exact_args).as_deref())
        .set("tag", content.tag.as_deref())
        .set("digest", digest)
        .set("key", content.key.as_deref())
        .set("word", content.word.as_ref().map(SoughtValue::text))
        .set("word_path", content.word.as_ref().map(has_value).as_deref())
        .set("group", content.group.as_deref())
        .set("text", content.args.as_deref())
        .set("reason", content.reason.as_deref())
        .set_all("hidden_kinds", content.hidden_kinds.iter().map(String::as_str))
        .set("try_error", content.try_error.as_deref())
        .set("own_error", content.own_error.as_deref())
}

fn with_page(values: Values, (low, high): (JobId, JobId), limit: i64) -> Values {
    values.set("low", low.0).set("high", high.0).set("limit", limit)
}

fn listing(filter: &ListFilter, content: &ContentFilter) -> Values {
    with_page(
        with_content(conditions(&filter.jobs), Some(filter), content),
        filter.bounds(),
        filter.limit.into(),
    )
}

fn listing_with_args(filter: &ListFilter, content: &ContentFilter) -> Values {
    listing(filter, content)
        .set("args_chars", FoundJob::ARGS_START_CHARS as i64)
        .set("args_bytes", FoundJob::ARGS_READ_BYTES_MAX as i64)
}

/// The scan of the tables that hold a state.
fn scan(state: JobState) -> Text {
    sql!(select, "ListJobs").part(match state {
        JobState::Available => "available",
        JobState::Completed => "completed",
        JobState::Scheduled | JobState::Retryable => "deferred",
        JobState::Running | JobState::WaitingExternal => "running",
        JobState::Failed | JobState::Cancelled => "terminal",
    })
}

fn around_scan(
    sql: &Texts,
    outer: Text,
    filter: &ListFilter,
    with_args: bool,
    values: Values,
) -> Statement {
    let [order, nearest, farthest] = order_words(filter.oldest_first);
    let words: &Words<'_> = &[
        ("order", &order),
        ("nearest", &nearest),
        ("farthest", &farthest),
        ("in_slot", &""),
        ("with_args", &with_args),
    ];
    let text = outer.template.spell_around(scan(filter.state).template, &sql.schema, words);
    Statement { sql: text.into(), mode: Mode::PlanAndBind(outer.checked(values)) }
}

pub(super) fn list_jobs(sql: &Texts, filter: &ListFilter) -> Statement {
    sql.plan_and_bind(
        scan(filter.state).ordered(filter.oldest_first),
        listing(filter, &ContentFilter::default()),
    )
}

pub(super) fn search_jobs(sql: &Texts, filter: &ListFilter, content: &ContentFilter) -> Statement {
    around_scan(sql, sql!(select, "SearchJobs"), filter, true, listing_with_args(filter, content))
}

pub(super) fn select_ids(sql: &Texts, filter: &ListFilter, content: &ContentFilter) -> Statement {
    around_scan(sql, sql!(select, "SelectIds"), filter, false, listing(filter, content))
}

pub(super) fn list_due(
    sql: &Texts,
    filter: &ListFilter,
    content: &ContentFilter,
    after: Option<(Instant, JobId)>,
) -> Statement {
    let values = listing_with_args(filter, content)
        .set("after_due", after.map(|(due, _)| due))
        .set("after_job", after.map_or(0, |(_, job)| job.0));
    sql.plan_and_bind(sql!(select, "ListDue"), values)
}

pub(super) fn find_jobs(
    sql: &Texts,
    query: &JobQuery,
    between: (JobId, JobId),
    limit: i64,
) -> Statement {
    let ((jobs, content), file) = (query.filters(), sql!(select, "FindJobs"));
    let values = with_page(with_content(names(&jobs), None, &content), between, limit);
    let text = file.template.spell_with(&sql.schema, &[("named_keys", &"keys")]);
    Statement { sql: text.into(), mode: Mode::PlanAndBind(file.checked(values)) }
}

fn with_ids(values: Values, jobs: &[JobId]) -> Values {
    values.set_all("jobs", jobs.iter().map(|job| job.0))
}

fn with_rest(values: Values, after: Option<JobId>, limit: i64) -> Values {
    values.set("after", after.map_or(0, |job| job.0)).set("limit", limit)
}

pub(super) fn match_ended(sql: &Texts, jobs: &[JobId], until: Option<Instant>) -> Statement {
    sql.plan_and_bind(
        sql!(select, "MatchEnded"),
        with_ids(Values::default(), jobs).set("until", until),
    )
}

pub(super) fn match_terminal(
    sql: &Texts,
    filter: &TerminalFilter,
    after: Option<JobId>,
    limit: i64,
) -> Statement {
    let (state, jobs) = match filter {
        TerminalFilter::Jobs(jobs) => {
            let values = with_rest(with_ids(Values::default(), jobs), after, limit);
            return sql.bind(sql!(select, "MatchTerminal").part("jobs"), values);
        }
        TerminalFilter::Failed(jobs) => (JobState::Failed, jobs),
        TerminalFilter::Cancelled(jobs) => (JobState::Cancelled, jobs),
    };
    let values = with_rest(conditions(jobs), after, limit).set("state", state.as_str());
    sql.plan_and_bind(sql!(select, "MatchTerminal").part("filter"), values)
}

pub(super) fn match_failed(
    sql: &Texts,
    (jobs, filter): (Option<&[JobId]>, &JobFilter),
    after: Option<JobId>,
    limit: i64,
) -> Statement {
    let values = with_rest(conditions(filter), after, limit).set("by_id", jobs.is_some());
    let values =
        with_ids(values, jobs.unwrap_or_default()).set("first_slot", DEAD_LETTER_FIRST_SLOT);
    sql.plan_and_bind(sql!(select, "MatchFailed"), values)
}
