//! Failed and retryable jobs, grouped by queue, kind and error, the largest group first.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use awa::{Instant, JobState, QueueStatus, Selection, error_pattern};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::jobs::retry_within;
use super::{find, query, queue, queues};
use crate::bulk::Action;
use crate::conditions::{Fields, text};
use crate::feed::{Errors, Jobs};
use crate::layout::{self, Page, Section, Viewer};
use crate::search::labelled;
use crate::words::{counted, shown, span, thousands};
use crate::{App, Retention};

/// The jobs of a state are all read up to this number, and sampled beyond it.
const LIMIT: u16 = 10_000;
/// The intended size of a sample.
const SAMPLE: f64 = 5_000.0;
/// Groups that are shown at most.
const GROUPS_MAX: usize = 100;

/// Jobs in one state whose queue, kind and [error pattern](error_pattern) are the same.
struct Group {
    state: JobState,
    queue: String,
    kind: String,
    pattern: String,
    jobs: i64,
    /// Whether `jobs` is extrapolated from a sample.
    is_estimate: bool,
    /// When the first of its failed jobs may be pruned, if that is known.
    expires: Option<Instant>,
}

/// The groups of one state.
#[derive(Default)]
struct Grouped {
    groups: Vec<Group>,
    /// The number of jobs in that state, and how many of them were read.
    jobs: i64,
    read: i64,
}

impl Grouped {
    /// Groups jobs given as queue, kind, error and expiry.
    fn new<'a>(
        app: &App,
        state: JobState,
        jobs: impl Iterator<Item = (&'a str, &'a str, &'a str, Option<Instant>)>,
    ) -> Self {
        let mut groups = BTreeMap::new();
        for (queue, kind, error, expires) in jobs {
            let key = (queue, kind, error_pattern(app.error_of(kind, error)));
            let (jobs, first) = groups.entry(key).or_insert((0, expires));
            (*jobs, *first) = (*jobs + 1, expires.min(*first));
        }
        let groups = groups.into_iter().map(|((queue, kind, pattern), (jobs, expires))| {
            let (queue, kind) = (queue.to_owned(), kind.to_owned());
            Group { state, queue, kind, pattern, jobs, is_estimate: false, expires }
        });
        let groups: Vec<_> = groups.collect();
        let read = groups.iter().map(|group| group.jobs).sum();
        Self { groups, jobs: read, read }
    }

    fn of_list(app: &App, retention: Retention, failed: &Jobs) -> Self {
        let jobs = failed.iter().flatten().map(|job| {
            let error = job.last_error.as_deref().unwrap_or_default();
            (&*job.queue, &*job.kind, error, retention.retryable_until(job))
        });
        Self { jobs: failed.len() as i64, ..Self::new(app, JobState::Failed, jobs) }
    }

    /// Groups the errors of some or all of this many `jobs`.
    fn of_errors(app: &App, state: JobState, errors: &Errors, jobs: i64) -> Self {
        let read = errors.all.iter().map(|job| (&*job.queue, &*job.kind, &*job.error, None));
        let Self { mut groups, read, .. } = Self::new(app, state, read);
        let jobs = jobs.max(read);
        for group in groups.iter_mut().filter(|_| errors.is_sample) {
            (group.jobs, group.is_estimate) = (group.jobs * jobs / read, true);
        }
        Self { groups, jobs, read }
    }

    /// Says so if the groups do not cover every job.
    fn caveat(&self, state: JobState) -> Markup {
        let (read, jobs) = (thousands(self.read), counted(self.jobs, &format!("{state} job")));
        html! {
            @if self.groups.iter().any(|group| group.is_estimate) {
                p.lede { "Sizes are estimated from a sample of " (read) " of the " (jobs) ", so small groups may be missing." }
            } @else if self.read < self.jobs {
                p.lede { "The groups cover " (read) " of the " (jobs) "." }
            }
        }
    }
}

/// Reads and groups the jobs of a state. `jobs` is their number, unless a counter is wrong.
async fn read(
    app: &App,
    retention: Retention,
    queue: Option<&QueueStatus>,
    (state, jobs): (JobState, Option<i64>),
) -> Result<Grouped, Arc<awa::Error>> {
    let name = queue.map(|status| status.queue.as_str());
    let many = jobs.filter(|jobs| *jobs > i64::from(LIMIT));
    if state == JobState::Failed && many.is_none() {
        let jobs = name.into_iter().fold(Selection::all().state(state), Selection::queue);
        let rows = app.feed.oldest(&app.client, jobs, LIMIT).await?;
        return Ok(Grouped::of_list(app, retention, &rows));
    }
    if jobs == Some(0) {
        return Ok(Grouped::default());
    }
    let fraction = many.map_or(1.0, |jobs| SAMPLE / jobs as f64);
    let errors = app.feed.errors(&app.client, name, state, fraction).await?;
    Ok(Grouped::of_errors(app, state, &errors, jobs.unwrap_or_default()))
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let (section, name) = (Section::Failures, text(asked, "queue"));
    let (all, retention) = match tokio::try_join!(app.feed.queues(&app.client), app.retention()) {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let queue = queue::find(&all, name);
    if queue.is_none() && !name.is_empty() {
        return queue::not_found(section, name);
    }
    let chosen = queue.map_or(&all.all[..], std::slice::from_ref);
    let of_state = |state: JobState| {
        let jobs = chosen.iter().map(|queue| queues::count(queue, state.as_str())).sum();
        read(app, retention, queue, (state, jobs))
    };
    let (failed, retryable) =
        match tokio::try_join!(of_state(JobState::Failed), of_state(JobState::Retryable)) {
            Ok(read) => read,
            Err(error) => return layout::unread(section, &error),
        };
    let title = heading(&failed, retryable.jobs, all.now);
    let mut groups: Vec<_> = failed.groups.iter().chain(&retryable.groups).collect();
    groups.sort_by_key(|group| (Reverse(group.jobs), group.expires));
    let (largest, smaller) = groups.split_at(groups.len().min(GROUPS_MAX));
    let main = html! {
        h1 { (title) }
        @if queue.is_some() {
            p.lede {
                "In queue " a href={ (viewer.root) "queue" (query(&[("name", name)])) } { (shown(name)) } ". "
                a href={ (viewer.root) "failures" } { "Show all queues" }
            }
        }
        (failed.caveat(JobState::Failed))
        (retryable.caveat(JobState::Retryable))
        @if !groups.is_empty() {
            table.list.groups {
                thead { tr { th.n { "Jobs" } th { "Kind" } th { "Queue" } th { "State" } th.n { "Retry within" } th { "Error" } th {} } }
                tbody { @for group in largest { (row(app, viewer, group, all.now)) } }
            }
            @if !smaller.is_empty() {
                p.soft {
                    "Not shown: " (counted(smaller.len() as i64, "smaller group")) " with "
                    (counted(smaller.iter().map(|group| group.jobs).sum::<i64>(), "job")) "."
                }
            }
            p.soft {
                "Errors are grouped by their cause, ignoring addresses, ids and numbers other than status codes. Retryable jobs run again automatically. "
                "Failed jobs are retained for at least " (span(retention.failed)) ", dead letters for " (span(retention.dead_letter)) ". After that they may be pruned."
            }
        }
        p.soft {
            "A failed try of a workflow step doesn't fail its job. "
            a href={ (viewer.root) (find::failed_tries(name)) } { "Find jobs with failed tries" } "."
        }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(all.now) }
}

fn heading(failed: &Grouped, retryable: i64, now: Instant) -> String {
    let jobs = counted(failed.jobs, "failed job");
    let first = match failed.groups.iter().filter_map(|group| group.expires).min() {
        _ if failed.jobs == 0 => "No failed jobs".to_owned(),
        // The list was cut off, which takes a wrong or outdated count.
        Some(_) if failed.jobs == i64::from(LIMIT) => format!("At least {jobs} can be retried"),
        Some(first) if first > now => {
            format!("{jobs} can be retried for at least {}", span(first.since(now).into()))
        }
        Some(_) => format!("{jobs} can be retried; some may be pruned at any time"),
        None => format!("{jobs} can be retried"),
    };
    match (failed.jobs, retryable) {
        (_, 0) => first,
        (0, 1) => "1 job is waiting for a retry".to_owned(),
        (0, _) => format!("{} are waiting for a retry", counted(retryable, "job")),
        (_, 1) => format!("{first}; 1 more is waiting for a retry"),
        _ => format!("{first}; {} more are waiting for a retry", thousands(retryable)),
    }
}

fn row(app: &App, viewer: &Viewer, group: &Group, now: Instant) -> Markup {
    let Group { state, queue, kind, pattern, .. } = group;
    // All failures of a hidden kind are one group, and no address may hold their errors.
    let cause = if app.is_hidden(kind) { String::new() } else { labelled("cause", pattern) };
    let jobs = query(&[("state", state.as_str()), ("queue", queue), ("kind", kind), ("q", &cause)]);
    let retry = if *state == JobState::Failed { Action::RetryDownstream } else { Action::RetryNow };
    html! {
        tr {
            td.n data-l="Jobs" { b { @if group.is_estimate { "≈ " } (thousands(group.jobs)) } }
            td data-l="Kind" { (shown(kind)) }
            td data-l="Queue" { (shown(queue)) }
            td data-l="State" { (state.as_str()) }
            @if let Some(expires) = group.expires { (retry_within(expires, now)) } @else { td {} }
            td.wide { code.cut { (shown(pattern)) } }
            td.n {
                a href={ (viewer.root) "jobs" (jobs) } { "View" }
                @if app.settings.may_write { a.button.small href={ (viewer.root) "jobs/change" (jobs) "&do=" (retry.name()) } { (retry.label()) } }
            }
        }
    }
}
