//! All queues: counts, how long jobs wait and run.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use awa::{Histogram, Pause, Problem, QueueStatus, Severity};
use axum::http::StatusCode;
use maud::{Markup, html};
use tokio::time::timeout;

use super::{limits, query};
use crate::App;
use crate::conditions::{Fields, text};
use crate::feed::{Findings, Queues};
use crate::flow::Rates;
use crate::layout::{self, Page, Section, Viewer};
use crate::limited::Groups;
use crate::words::{counted, rate, shown, span, stamped, thousands};

/// Queues on one page. An open page is rendered again each second.
const PER_PAGE: usize = 200;

/// How long a browser waits for the first findings.
const FINDINGS_WITHIN: Duration = Duration::from_secs(1);

/// The queues, and the doctor's judgement of them.
struct Listed {
    queues: Arc<Queues>,
    /// The problems of each queue that need attention. `None` until the doctor has checked.
    problems: Option<BTreeMap<String, BTreeSet<Problem>>>,
    /// The number of other findings that need attention.
    elsewhere: usize,
    /// Whether one of those is urgent.
    is_endangered: bool,
}

impl Listed {
    fn new(queues: Arc<Queues>, findings: Option<&Findings>) -> Self {
        let mut problems = BTreeMap::<_, BTreeSet<_>>::new();
        let mut elsewhere = 0;
        let mut is_endangered = false;
        for finding in
            findings.iter().flat_map(|it| &it.all).filter(|it| it.severity > Severity::Note)
        {
            if finding.problem.is_of_queue() {
                problems.entry(finding.subject.clone()).or_default().insert(finding.problem);
            } else {
                elsewhere += 1;
                is_endangered |= finding.severity == Severity::Urgent;
            }
        }
        Self { queues, problems: findings.map(|_| problems), elsewhere, is_endangered }
    }

    fn problems_of(&self, queue: &QueueStatus) -> Option<&BTreeSet<Problem>> {
        self.problems.as_ref()?.get(queue.queue.as_str())
    }
}

impl Deref for Listed {
    type Target = Queues;

    fn deref(&self) -> &Queues {
        &self.queues
    }
}

/// How a queue does, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    /// The doctor has a warning or an urgent finding about it.
    NeedsAttention,
    /// No worker takes its jobs, which have not waited for long yet.
    Unworked,
    Paused,
    /// Its oldest job is late because of a limit.
    Throttled,
    KeepsUp,
}

impl Health {
    fn of(queue: &QueueStatus, read: &Listed) -> Self {
        let is_throttled = read.limited.get(queue.queue.as_str()).is_some_and(|of| of.is_throttled);
        match queue {
            _ if read.problems_of(queue).is_some() => Self::NeedsAttention,
            _ if !queue.pauses.is_empty() => Self::Paused,
            _ if is_throttled => Self::Throttled,
            _ if queue.workers == 0 && queue.oldest_waiting.is_some() => Self::Unworked,
            _ => Self::KeepsUp,
        }
    }
}

/// The requested page, or `None` if the parameter is invalid.
pub(super) fn page_number(asked: &Fields) -> Option<NonZeroUsize> {
    match text(asked, "page") {
        "" => Some(NonZeroUsize::MIN),
        number => number.parse().ok(),
    }
}

pub(super) async fn page(app: &App, viewer: &Viewer, number: Option<NonZeroUsize>) -> Page {
    let section = Section::Queues;
    let Some(number) = number.map(NonZeroUsize::get) else {
        let why = "The page must be a positive number.";
        return layout::failed(section, StatusCode::BAD_REQUEST, "Invalid page", why);
    };
    let read = match app.feed.queues(&app.client).await {
        Ok(queues) => Listed::new(queues, findings(app, viewer).await.as_deref()),
        Err(error) => return layout::unread(section, &error),
    };
    let pages = read.all.len().div_ceil(PER_PAGE).max(1);
    if number > pages {
        let why = format!("The list of queues has {}.", counted(pages as i64, "page"));
        return layout::failed(section, StatusCode::NOT_FOUND, "No such page", &why);
    }
    let title = finding(&read);
    // The counts are still wanted if the groups cannot be read.
    let groups = app.feed.groups(&app.client, &read).await;
    let link = |number: usize| format!("{}queues?page={number}", viewer.root);
    let main = html! {
        h1 { (title) }
        @if read.elsewhere > 0 {
            p.lede { a.now href={ (viewer.root) "now" } { "The overview lists " (counted(read.elsewhere as i64, "other problem")) } "." }
        }
        @if read.all.is_empty() { p.lede { "Declare a queue from your service, or with " code { (app.client.command_line("declare-queue NAME")) } "." } }
        @else { (table(app, viewer, &read, groups.as_deref().ok(), (number - 1) * PER_PAGE)) }
        @if let Err(error) = &groups { p.soft { "Could not read the groups: " (shown(&format!("{error:#}"))) } }
        @if pages > 1 {
            p.below {
                @if number > 1 { a href=(link(number - 1)) { "Previous" } " " }
                "Page " (number) " of " (pages)
                @if number < pages { " " a href=(link(number + 1)) { "Next" } }
            }
        }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(read.now) }
}

/// On a sick server the doctor takes seconds, and a browser's view is updated anyway.
async fn findings(app: &App, viewer: &Viewer) -> Option<Arc<Findings>> {
    if viewer.is_browser || viewer.wants_stream {
        timeout(FINDINGS_WITHIN, app.findings()).await.ok()?.ok()
    } else {
        app.findings().await.ok()
    }
}

/// The heading: queues that need a hand by name, and how many others do well.
fn finding(read: &Listed) -> String {
    let all = &read.all;
    if read.problems.is_none() && !all.is_empty() {
        return format!("{}, not checked yet", counted(all.len() as i64, "queue"));
    }
    let of = |wanted: fn(Health) -> bool| {
        all.iter().filter(move |queue| wanted(Health::of(queue, read)))
    };
    let bad: Vec<_> =
        of(|h| h == Health::NeedsAttention).map(|queue| shown(queue.queue.as_str())).collect();
    let (paused, well) =
        (of(|h| h == Health::Paused).count(), of(|h| h == Health::KeepsUp).count());
    let needs = match bad.as_slice() {
        [] => None,
        [one] => Some(format!("{one} needs attention")),
        [one, two] => Some(format!("{one} and {two} need attention")),
        [one, rest @ ..] => {
            Some(format!("{one} and {} need attention", counted(rest.len() as i64, "other queue")))
        }
    };
    let well = match (well, all.len() - well) {
        // A full disk, for example, stops queues that have no finding of their own.
        _ if read.is_endangered => Some("An urgent problem may affect all queues".to_owned()),
        (0, 0) => Some("No queues yet".to_owned()),
        (0, _) => None,
        (1, 0) => Some("The queue is keeping up".to_owned()),
        (all, 0) => Some(format!("All {all} queues are keeping up")),
        (1, _) => Some("1 queue is keeping up".to_owned()),
        (some, _) => Some(format!("{some} queues are keeping up")),
    };
    let paused = match paused {
        0 => None,
        1 => Some("1 is paused".to_owned()),
        some => Some(format!("{some} are paused")),
    };
    let unworked = match of(|h| h == Health::Unworked).count() {
        0 => None,
        1 => Some("1 has no workers".to_owned()),
        some => Some(format!("{some} have no workers")),
    };
    let throttled = match of(|h| h == Health::Throttled).count() {
        0 => None,
        1 => Some("1 is held back by limits".to_owned()),
        some => Some(format!("{some} are held back by limits")),
    };
    let rest: Vec<_> = [well, unworked, paused, throttled].into_iter().flatten().collect();
    [needs.into_iter().collect(), rest.join(", ")]
        .into_iter()
        .filter(|part: &String| !part.is_empty())
        .collect::<Vec<_>>()
        .join("; ")
}

/// Queues that need a hand come first, then by name.
fn urgent_first(read: &Listed) -> Vec<&QueueStatus> {
    let mut all: Vec<_> = read.all.iter().collect();
    all.sort_by_key(|queue| Health::of(queue, read));
    all
}

/// A count, or a dash for one that is wrong.
pub(super) fn count(queue: &QueueStatus, name: &str) -> Option<i64> {
    match &queue.counts {
        Ok(counts) => counts.named().into_iter().find(|(known, _)| *known == name).map(|(_, n)| n),
        Err(wrong) => {
            wrong.named().into_iter().find(|(known, _)| *known == name).and_then(|(_, n)| n.ok())
        }
    }
}

/// One page of queues, after the first `skipped`, with the totals of all queues.
fn table(
    app: &App,
    viewer: &Viewer,
    read: &Listed,
    groups: Option<&Groups>,
    skipped: usize,
) -> Markup {
    let sum = |name| read.all.iter().filter_map(|queue| count(queue, name)).sum::<i64>();
    let total = |of: fn(&Rates) -> f64| match read
        .flows
        .values()
        .map(|flow| of(&flow.rates))
        .reduce(|a, b| a + b)
    {
        Some(all) => rate(all),
        None => "–".to_owned(),
    };
    html! {
        table.queues {
            thead { tr {
                th { "Queue" } th.n { "Oldest" } th.n { "Available" } th.n { "Scheduled" } th.n { "Retryable" } th.n { "Running" } th.n { "Failed" }
                th.n { "Workers" } th.n { span.enter { "In/s" } } th.n { span.leave { "Out/s" } } th {} th.n { "Wait p50" } th.n { "p99" } th.n { "Run p50" } th.n { "p99" }
            } }
            tbody { @for queue in urgent_first(read).into_iter().skip(skipped).take(PER_PAGE) { (row(app, viewer, queue, read, groups)) } }
            @if read.all.len() > 1 {
                tfoot { tr {
                    td { "All" } td.n {}
                    td.n data-l="Available" { (thousands(sum("available"))) }
                    td.n data-l="Scheduled" { (thousands(sum("scheduled"))) }
                    td.n data-l="Retryable" { (thousands(sum("retryable"))) }
                    td.n data-l="Running" { (thousands(sum("running"))) }
                    td.n data-l="Failed" { (thousands(sum("failed"))) }
                    td.n {}
                    td.n data-l="In/s" { (total(|flow| flow.enter)) }
                    td.n data-l="Out/s" { (total(|flow| flow.leave)) }
                    td {} td.n {} td.n {} td.n {} td.n {}
                } }
            }
        }
        p.soft {
            "Oldest: how long the oldest available job has been due. In/s and Out/s: averages over the last minute; the graph (in dashed, out solid) covers up to 5 minutes while the dashboard is open. Wait and Run: percentiles over the last 5 minutes."
        }
    }
}

fn row(
    app: &App,
    viewer: &Viewer,
    queue: &QueueStatus,
    read: &Listed,
    groups: Option<&Groups>,
) -> Markup {
    let name = queue.queue.as_str();
    let groups = groups.and_then(|groups| groups.get(name)).map_or(&[][..], Vec::as_slice);
    let jobs =
        |state| format!("{}jobs{}", viewer.root, query(&[("state", state), ("queue", name)]));
    let number = |name| count(queue, name).map_or("invalid".to_owned(), thousands);
    let link = |state| html! { @if count(queue, state) == Some(0) { "0" } @else { a href=(jobs(state)) { (number(state)) } } };
    let has = |problem| read.problems_of(queue).is_some_and(|all| all.contains(&problem));
    let times = queue.all_times();
    let flow = read.flows.get(name);
    let percentile =
        |times: &Histogram, percent| times.percentile(percent).map_or("–".to_owned(), span);
    html! {
        tr id={ "queue-" (name) } {
            td.wide {
                a href={ (viewer.root) "queue" (query(&[("name", name)])) } { b { (shown(name)) } }
                @for pause in &queue.pauses { small { (pause_told(pause, read.now)) } }
                @if let Some(of) = read.limited.get(name) { (limits::of_queue(&of.limits, groups, app.hides_groups(), read.now)) }
                @if queue.workers == 0 && queue.oldest_waiting.is_some() && queue.pauses.is_empty() { small.now { "no workers" } }
                @if has(Problem::AttemptsFail) { small { a.now href={ (viewer.root) "failures" (query(&[("queue", name)])) } { "attempts are failing" } } }
                @if has(Problem::JobsFailed) { small { a.now href={ (viewer.root) "failures" (query(&[("queue", name)])) } { "many jobs have failed" } } }
                @if has(Problem::TriesFail) { small { a.now href={ (viewer.root) (super::find::failed_tries(name)) } { "steps are failing" } } }
                @if let Err(wrong) = &queue.counts { small.now { (wrong.to_string()) } }
                @if !queue.counts_age.is_zero() { small { "counted " (span(queue.counts_age)) " ago" } }
                (crate::act::pauses::controls(app, viewer, queue))
            }
            td.n.now[has(Problem::OldestJobWaits)] data-l="Oldest" { (queue.oldest_waiting.map_or("–".to_owned(), span)) }
            td.n data-l="Available" { (link("available")) }
            td.n data-l="Scheduled" {
                (link("scheduled"))
                @if let Some(waiting @ 1..) = count(queue, "waiting_external") {
                    small { a href=(jobs("waiting_external")) { "+ " (thousands(waiting)) " waiting" } }
                }
            }
            td.n data-l="Retryable" { (link("retryable")) }
            td.n data-l="Running" { (link("running")) }
            td.n data-l="Failed" { (link("failed")) }
            td.n data-l="Workers" { (thousands(queue.workers)) }
            td.n data-l="In/s" { (flow.map_or("–".to_owned(), |flow| rate(flow.rates.enter))) }
            td.n data-l="Out/s" { (flow.map_or("–".to_owned(), |flow| rate(flow.rates.leave))) }
            td.flow { @if let Some(flow) = flow { (flow.sparkline()) } }
            td.n data-l="Wait, p50" { (percentile(&times.wait, 50)) }
            td.n data-l="Wait, p99" { (percentile(&times.wait, 99)) }
            td.n data-l="Run, p50" { (percentile(&times.run, 50)) }
            td.n data-l="Run, p99" { (percentile(&times.run, 99)) }
        }
    }
}

/// A pause as a reader asks for it: by whom, until when, and why.
pub(super) fn pause_told(pause: &Pause, now: awa::Instant) -> Markup {
    html! {
        "paused by " (shown(&pause.by)) " "
        @match pause.until {
            Some(until) => { "for another " (stamped(until, &span(until.since(now).into()))) }
            None => { (stamped(pause.paused_at, &format!("{} ago", span(now.since(pause.paused_at).into())))) }
        }
        ": " (shown(&pause.reason))
    }
}
