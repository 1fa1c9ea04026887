//! Failures, grouped by queue, kind and error, those that can be retried for the shortest time first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use awa::{Instant, JobRow, JobState, ListFilter};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::jobs::retry_within;
use super::query;
use crate::feed::Jobs;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{counted, shown, span, thousands};
use crate::{App, Retention};

/// Failures that are grouped at most: the oldest, which expire first.
const LIMIT: u16 = 10_000;
/// Groups that are shown at most.
const GROUPS_MAX: usize = 100;
/// A piece of an error that is shorter than this says nothing about it.
const PIECE_LEN_MIN: usize = 6;
/// Pieces of an error that are compared with other errors: a stack trace has hundreds.
const PIECES_MAX: usize = 16;

/// Stands for a number.
const MARK: char = '…';

/// Failures of a kind whose errors differ in nothing but numbers.
struct Group<'a> {
    jobs: i64,
    /// The one that can be retried for the shortest time, and until when.
    first: &'a JobRow,
    expires: Instant,
}

pub(super) async fn page(app: &App, viewer: &Viewer) -> Page {
    let section = Section::Failures;
    let read = async {
        let queues = app.feed.queues(&app.client).await?;
        let filter =
            ListFilter { oldest_first: true, ..ListFilter::newest(JobState::Failed, LIMIT) };
        Ok((queues, app.feed.list(&app.client, filter).await?, app.retention().await?))
    };
    let (queues, failures, retention) = match read.await {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let groups = grouped(app, retention, &failures);
    let has_all = failures.len() < usize::from(LIMIT);
    let read = counted(failures.len() as i64, "failed job");
    let title = match groups.first() {
        // Jobs with smaller ids may have failed later, so the first to expire isn't known.
        Some(_) if !has_all => {
            // Unknown if somebody has changed the counts of a queue.
            let counts = queues.all.iter().map(|queue| Some(queue.counts.as_ref().ok()?.failed));
            match counts.sum::<Option<i64>>() {
                Some(all) => format!("{} can be retried", counted(all, "failed job")),
                None => format!("At least {read} can be retried"),
            }
        }
        Some(first) if first.expires > queues.now => {
            let left = span(first.expires.since(queues.now).into());
            format!("{read} can be retried for at least {left}")
        }
        Some(_) => {
            format!("{read} can be retried; some may be pruned at any time")
        }
        None => "No failed jobs".to_owned(),
    };
    let main = html! {
        h1 { (title) }
        @if !has_all { p.lede { "Showing the oldest " (thousands(failures.len() as i64)) "." } }
        @if !groups.is_empty() {
            table.list.groups {
                thead { tr { th.n { "Jobs" } th { "Kind" } th { "Queue" } th.n { "Retry within" } th { "Error" } th {} } }
                tbody { @for group in groups.iter().take(GROUPS_MAX) { (row(app, viewer, group, &groups, queues.now)) } }
            }
            @if groups.len() > GROUPS_MAX { p.soft { (counted((groups.len() - GROUPS_MAX) as i64, "other group")) " with later expiry not shown." } }
            p.soft { "Errors are grouped with numbers ignored. Failed jobs are retained for at least " (span(retention.failed)) ", dead letters for " (span(retention.dead_letter)) ". After that they may be pruned." }
        }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(queues.now) }
}

/// The error without its numbers, each replaced by a mark. Words of hexadecimal digits, as in a UUID, are numbers, too.
fn without_numbers(error: &str) -> String {
    let mut text = String::with_capacity(error.len());
    for word in error.split_inclusive(|c: char| !c.is_ascii_alphanumeric()) {
        let digits = word.trim_end_matches(|c: char| !c.is_ascii_alphanumeric());
        let is_hex = digits.bytes().all(|byte| byte.is_ascii_hexdigit())
            && digits.bytes().any(|byte| byte.is_ascii_digit());
        for (place, c) in word.char_indices() {
            if !(c.is_ascii_digit() || is_hex && place < digits.len()) {
                text.push(c);
            } else if !text.ends_with(MARK) {
                text.push(MARK);
            }
        }
    }
    text
}

/// The piece of an error, between its numbers and line ends, by which jobs with the same error are found: the one that the fewest
/// `others` contain, and of these the longest.
fn telling_piece(error: &str, others: &[&str]) -> String {
    let text = without_numbers(error);
    let pieces = text.split(|c: char| c == MARK || c.is_control());
    let pieces = pieces.filter(|piece| piece.len() >= PIECE_LEN_MIN).take(PIECES_MAX);
    let shared = |piece: &str| others.iter().filter(|other| other.contains(piece)).count();
    let best = pieces.min_by_key(|piece| (shared(piece), Reverse(piece.len())));
    best.unwrap_or_default().to_owned()
}

fn grouped<'a>(app: &App, retention: Retention, failures: &'a Jobs) -> Vec<Group<'a>> {
    let mut groups: BTreeMap<_, Group<'_>> = BTreeMap::new();
    for job in failures.iter().filter_map(|row| row.as_ref().ok()) {
        let error = job.last_error.as_deref().unwrap_or_default();
        let error = without_numbers(app.error_of(&job.kind, error));
        let Some(expires) = retention.retryable_until(job) else { continue };
        let new = Group { jobs: 0, first: job, expires };
        let group = groups.entry((&job.queue, &job.kind, error)).or_insert(new);
        group.jobs += 1;
        if expires < group.expires {
            (group.first, group.expires) = (job, expires);
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| group.expires);
    groups
}

fn row(app: &App, viewer: &Viewer, group: &Group<'_>, all: &[Group<'_>], now: Instant) -> Markup {
    let error = group.first.last_error.as_deref().unwrap_or_default();
    let (queue, kind) = (&group.first.queue, &group.first.kind);
    // All failures of a hidden kind are one group, and no address may hold their errors.
    let (piece, jobs) = if app.is_hidden(kind) {
        (String::new(), String::new())
    } else {
        let others = all.iter().take(GROUPS_MAX).map(|other| other.first);
        let others = others.filter(|other| (&other.queue, &other.kind) == (queue, kind));
        let errors: Vec<_> = others.filter_map(|other| other.last_error.as_deref()).collect();
        (telling_piece(error, &errors), group.jobs.to_string())
    };
    let jobs = query(&[
        ("state", "failed"),
        ("queue", queue),
        ("kind", kind),
        ("error", &piece),
        ("group", &jobs),
    ]);
    html! {
        tr {
            td.n data-l="Jobs" { b { (thousands(group.jobs)) } }
            td data-l="Kind" { (shown(kind)) }
            td data-l="Queue" { (shown(queue)) }
            (retry_within(group.expires, now))
            td.wide { code.cut { (shown(&without_numbers(app.error_of(kind, error)))) } }
            td.n { a href={ (viewer.root) "jobs" (jobs) } { "View" } }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_is_found_by_what_tells_it_from_others() {
        let errors =
            ["the command ended with 198: disk full", "the command ended with 198: no host"];
        assert_eq!(errors.map(|error| telling_piece(error, &errors)), [": disk full", ": no host"]);
    }

    #[test]
    fn errors_that_differ_in_numbers_are_the_same() {
        assert_eq!(without_numbers("row 17: 3 of 4,000"), "row …: … of …,…");
        assert_eq!(telling_piece("row 17: connection refused 3", &[]), ": connection refused ");
        assert_eq!(telling_piece("17 of 4", &[]), "");
        assert_eq!(telling_piece("first line\nthe second line", &[]), "the second line");
        assert_eq!(without_numbers("no 550e8400-e29b-41d4 added"), "no …-…-… added");
        assert_eq!(telling_piece("no user deadbeef99", &[]), "no user ");
    }
}
