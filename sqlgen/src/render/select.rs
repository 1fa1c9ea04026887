//! Renders the steps that select jobs. Those with conditions are planned each time, so that the planner removes any that are NULL.
//! Users' names and values reach the server as quoted strings in jsonpath parameters.

use awa_core::limits::DEAD_LETTER_FIRST_SLOT;
use awa_core::{
    ArgMatch, ContentFilter, FoundJob, Instant, JobFilter, JobId, JobQuery, JobState, Kind,
    ListFilter, QueueName, SoughtValue, TerminalFilter,
};

use super::{Query, Texts, ids, sql};
use crate::Statement;
use crate::encode::Json;
use crate::template::{Template, Words, order_words, template};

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

fn conditions(jobs: &JobFilter) -> Query {
    sql!(
        "leaf/unfit_waiting",
        queue = jobs.queue.as_ref().map(QueueName::as_str),
        kind = jobs.kind.as_ref().map(Kind::as_str),
        error = jobs.error.as_deref(),
        since = jobs.since,
        until = jobs.until
    )
}

fn of_content(list: Option<&ListFilter>, content: &ContentFilter) -> Query {
    let (name, text) = content.exact_args.iter().find_map(hint).unzip();
    let digest = list.and_then(|list| list.key);
    sql!(
        "leaf/fits_content",
        state = list.map(|list| list.state.as_str()),
        has_content = digest.is_some() || !content.is_empty(),
        hint_name = name,
        hint_text = text,
        path = has_args(&content.exact_args).as_deref(),
        tag = content.tag.as_deref(),
        digest = digest,
        key = content.key.as_deref(),
        word = content.word.as_ref().map(SoughtValue::text),
        word_path = content.word.as_ref().map(has_value).as_deref(),
        group = content.group.as_deref(),
        text = content.args.as_deref(),
        reason = content.reason.as_deref(),
        hidden_kinds = content.hidden_kinds.iter().map(String::as_str),
        try_error = content.try_error.as_deref(),
        own_error = content.own_error.as_deref()
    )
}

fn listing(filter: &ListFilter, content: &ContentFilter) -> Query {
    let (low, high) = filter.bounds();
    sql!(
        "select/ListJobs",
        unfit_waiting = conditions(&filter.jobs),
        fits_content = of_content(Some(filter), content),
        low = low.0,
        high = high.0,
        limit = i64::from(filter.limit)
    )
}

fn listing_with_args(filter: &ListFilter, content: &ContentFilter) -> Query {
    sql!(
        "select/SearchJobs",
        ListJobs = listing(filter, content),
        args_chars = FoundJob::ARGS_START_CHARS as i64,
        args_bytes = FoundJob::ARGS_READ_BYTES_MAX as i64
    )
}

/// The scan of the tables that hold a state.
fn scan(state: JobState) -> Template {
    const SCANS: Template = template!("select/ListJobs");
    match state {
        JobState::Available => const { SCANS.part("available") },
        JobState::Completed => const { SCANS.part("completed") },
        JobState::Scheduled | JobState::Retryable => const { SCANS.part("deferred") },
        JobState::Running | JobState::WaitingExternal => const { SCANS.part("running") },
        JobState::Failed | JobState::Cancelled => const { SCANS.part("terminal") },
    }
}

fn around_scans(
    sql: &Texts,
    outer: Query,
    filter: &ListFilter,
    also: &[JobState],
    with_args: bool,
) -> Statement {
    let [order, nearest, farthest] = order_words(filter.oldest_first);
    let words: &Words<'_> = &[
        ("order", &order),
        ("nearest", &nearest),
        ("farthest", &farthest),
        ("in_slot", &""),
        ("with_args", &with_args),
        ("columns", &if with_args { "j.*" } else { "j.job_id" }),
    ];
    // The text is kept for each set of states, so it must not depend on their order.
    let also = JobState::ALL.into_iter().filter(|it| also.contains(it) && *it != filter.state);
    let also = Vec::from_iter(also.map(|state| (state.as_str(), scan(state))));
    sql.around(outer.ordered(filter.oldest_first), scan(filter.state), &also, words)
}

pub(super) fn list_jobs(sql: &Texts, filter: &ListFilter) -> Statement {
    let listing = listing(filter, &ContentFilter::default()).ordered(filter.oldest_first);
    sql.plan_and_bind(Query { template: scan(filter.state), ..listing })
}

pub(super) fn search_jobs(
    sql: &Texts,
    filter: &ListFilter,
    also: &[JobState],
    content: &ContentFilter,
) -> Statement {
    around_scans(sql, listing_with_args(filter, content), filter, also, true)
}

pub(super) fn select_ids(
    sql: &Texts,
    filter: &ListFilter,
    also: &[JobState],
    content: &ContentFilter,
) -> Statement {
    let ids = sql!("select/SelectIds", ListJobs = listing(filter, content));
    around_scans(sql, ids, filter, also, false)
}

/// The smallest args that meet each condition, in each of its readings.
fn sought_args(conditions: &[ArgMatch]) -> Vec<(i32, String)> {
    let nest = |inner, name: &String| format!("{{{}:{inner}}}", quoted(name));
    let mut sought = Vec::new();
    for (condition, arg) in (1..).zip(conditions) {
        let literal = arg.value().literal().map(str::to_owned);
        for value in [quoted(arg.value().text())].into_iter().chain(literal) {
            sought.push((condition, arg.path().iter().rev().fold(value, nest)));
        }
    }
    sought
}

pub(super) fn select_kept(
    sql: &Texts,
    filter: &ListFilter,
    content: &ContentFilter,
    undecided: bool,
) -> Statement {
    let (low, high) = filter.bounds();
    let sought = sought_args(&content.exact_args);
    sql.plan_and_bind(sql!(
        "select/SelectKept",
        unfit_waiting = conditions(&filter.jobs),
        fits_content = of_content(Some(filter), content),
        conditions = sought.iter().map(|(condition, _)| *condition),
        sought_args = sought.iter().map(|(_, args)| Json(args)),
        undecided = undecided,
        low = low.0,
        high = high.0,
        limit = i64::from(filter.limit)
    ))
}

pub(super) fn list_due(
    sql: &Texts,
    filter: &ListFilter,
    content: &ContentFilter,
    after: Option<(Instant, JobId)>,
) -> Statement {
    sql.plan_and_bind(sql!(
        "select/ListDue",
        SearchJobs = listing_with_args(filter, content),
        after_due = after.map(|(due, _)| due),
        after_job = after.map_or(0, |(_, job)| job.0)
    ))
}

pub(super) fn find_jobs(
    sql: &Texts,
    query: &JobQuery,
    (low, high): (JobId, JobId),
    limit: i64,
) -> Statement {
    let (jobs, content) = query.filters();
    let search = sql!(
        "select/FindJobs",
        queue = jobs.queue.as_ref().map(QueueName::as_str),
        kind = jobs.kind.as_ref().map(Kind::as_str),
        fits_content = of_content(None, &content),
        low = low.0,
        high = high.0,
        limit = limit
    );
    sql.with_words(search, &[("named_keys", &"keys")])
}

pub(super) fn match_ended(sql: &Texts, jobs: &[JobId], until: Option<Instant>) -> Statement {
    sql.plan_and_bind(sql!("select/MatchEnded", jobs = ids(jobs), until = until))
}

pub(super) fn match_terminal(
    sql: &Texts,
    filter: &TerminalFilter,
    after: Option<JobId>,
    limit: i64,
) -> Statement {
    let (state, jobs) = match filter {
        TerminalFilter::Jobs(jobs) => {
            return sql.bind(sql!(
                "select/MatchTerminal"["jobs"],
                jobs = ids(jobs),
                after = after.map_or(0, |job| job.0),
                limit = limit
            ));
        }
        TerminalFilter::Failed(jobs) => (JobState::Failed, jobs),
        TerminalFilter::Cancelled(jobs) => (JobState::Cancelled, jobs),
    };
    sql.plan_and_bind(sql!(
        "select/MatchTerminal"["filter"],
        unfit_waiting = conditions(jobs),
        after = after.map_or(0, |job| job.0),
        limit = limit,
        state = state.as_str()
    ))
}

pub(super) fn match_failed(
    sql: &Texts,
    (jobs, filter): (Option<&[JobId]>, &JobFilter),
    after: Option<JobId>,
    limit: i64,
) -> Statement {
    sql.plan_and_bind(sql!(
        "select/MatchFailed",
        unfit_waiting = conditions(filter),
        after = after.map_or(0, |job| job.0),
        limit = limit,
        by_id = jobs.is_some(),
        jobs = ids(jobs.unwrap_or_default()),
        first_slot = DEAD_LETTER_FIRST_SLOT
    ))
}
