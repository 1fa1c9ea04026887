//! Lists of jobs. The filter is in the address, so that a list can be sent to others.

use std::sync::Arc;

use awa::{FoundJob, Instant, JobId, JobRow, JobState, UnreadableJob};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::{find, hidden, query};
use crate::abandoned::{self, Abandoned};
use crate::act::pauses;
use crate::conditions::{Conditions, Fields, text};
use crate::feed::{Found, Order, Queues};
use crate::layout::{self, Page, Section, Viewer};
use crate::searches::{FOUND_MAX, id_of};
use crate::selection::Selection;
use crate::words::{args_shown, counted, shown, span, stamped, thousands, time};
use crate::{App, Retention, bulk};

/// Whether the address has conditions that neither counts nor indexes know, so that jobs must be read one by one.
pub(super) fn is_search(asked: &Fields) -> bool {
    ["kind", "error", "key", "arg", "args", "tag", "from", "to", "q"]
        .iter()
        .any(|by| !text(asked, by).is_empty())
}

/// The list that the address asks for.
struct Asked<'a> {
    of: Selection<'a>,
    /// The number of jobs in the group of failures from which the viewer comes.
    group: &'a str,
    before: Option<JobId>,
    order: Order,
    is_search: bool,
}

impl<'a> Asked<'a> {
    fn read(from: &'a Fields) -> Result<Self, String> {
        if from.contains_key("since") || from.contains_key("until") {
            return Err("The time parameters are from and to, for example from=2026-12-17T03:12."
                .to_owned());
        }
        let before = match text(from, "before") {
            "" => None,
            id => Some(JobId(id.parse().map_err(|_| format!("{id:?} is not a job id."))?)),
        };
        let (of, group) = (Selection::read(from)?, text(from, "group"));
        // A search reads ranges of ids, so its results are in their order.
        let is_search = is_search(from);
        let order = match (before, text(from, "due")) {
            _ if is_search || of.state != JobState::Scheduled => Order::Newest(before),
            (None, _) => Order::Due(None),
            (Some(_), "") => Order::Newest(before),
            (Some(job), due) => Order::Due(Some((
                Instant::from_unix_us(
                    due.parse().map_err(|_| format!("{due:?} is not a due time."))?,
                ),
                job,
            ))),
        };
        Ok(Self { of, group, before, order, is_search })
    }

    /// Whether all jobs that match can be changed at once. A group whose errors have no text to search for would match others, too.
    fn can_be_changed(&self) -> bool {
        self.group.is_empty() || !self.of.jobs.error.is_empty()
    }

    /// The address of a similar list.
    fn link(&self, state: JobState, before: Option<JobId>) -> String {
        let before = before.map_or(String::new(), |job| job.0.to_string());
        let group = if state == self.of.state { self.group } else { "" };
        let rest = [("group", group), ("before", &before)];
        query(&[&[("state", state.as_str())][..], &self.of.fields(), &rest].concat())
    }
}

/// The jobs of the list so far, and the id that its search has reached unless that is over.
async fn find(
    app: &App,
    jobs: awa::Selection,
    asked: &Asked<'_>,
) -> Result<(Arc<Found>, Option<JobId>), Arc<awa::Error>> {
    if !asked.is_search {
        return Ok((app.feed.found(&app.client, jobs, asked.order).await?, None));
    }
    let search = app.searches.advance(&app.client, (jobs, asked.before)).await?;
    Ok((Arc::new(search.found().to_vec()), search.reached()))
}

fn invalid(why: &str) -> Page {
    layout::failed(Section::Jobs, StatusCode::BAD_REQUEST, "Invalid job filter", why)
}

/// Shows the form again with what was typed.
async fn invalid_form(app: &App, asked: &Asked<'_>, why: &str) -> Page {
    let page = invalid(why);
    match app.feed.queues(&app.client).await {
        Ok(queues) => Page { main: html! { (page.main) (form(asked, &queues)) }, ..page },
        Err(error) => layout::unread(page.section, &error),
    }
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let section = Section::Jobs;
    let asked = match Asked::read(asked) {
        Ok(asked) => asked,
        Err(why) => return invalid(&why),
    };
    let filter = match asked.of.jobs(app) {
        Ok(filter) => filter,
        Err(why) => return invalid_form(app, &asked, &why).await,
    };
    let is_reversed = matches!(filter.period(), [Some(since), Some(until)] if until < since);
    let everywhere = find::path(&filter.clone().in_any_state());
    let among_tries = filter.among_tries().as_ref().map(find::path);
    let read =
        tokio::try_join!(app.feed.queues(&app.client), find(app, filter, &asked), app.retention());
    let (queues, (rows, reached), retention) = match read {
        Ok(read) => read,
        Err(error) if error.as_user_error().is_some() => {
            return invalid_form(app, &asked, &format!("{error:#}")).await;
        }
        Err(error) => return layout::unread(section, &error),
    };
    let abandoned =
        app.feed.abandoned(&app.client, rows.iter().flatten().map(|job| &job.row).collect());
    let abandoned = abandoned.await;
    let title = heading(&asked, &queues, rows.len(), reached.is_none());
    let main = html! {
        (find::search_box(viewer))
        h1 { (title) }
        @if let Some(queue) = queues.all.iter().find(|queue| queue.queue.as_str() == asked.of.jobs.queue) {
            @if !queue.pauses.is_empty() { p.lede.soon { "This queue is paused." } }
            (pauses::controls(app, viewer, queue))
        }
        (bulk::under_way(app, viewer))
        (states(&asked, &queues))
        (form(&asked, &queues))
        @if let Some(reached) = reached {
            p.lede #searching {
                "Searched down to job " (reached.0) " so far. "
                span.scripted { "The search continues while this page is open. " }
                a href=(asked.link(asked.of.state, Some(reached))) { "Continue from there" }
            }
        } @else if rows.is_empty() {
            p.lede {
                "No matching jobs."
                @if asked.is_search { " This list covers one state. " a href={ (viewer.root) (everywhere) } { "Search all states" } "." }
                @if let Some(path) = among_tries { " " a href={ (viewer.root) (path) } { "Search the failed tries of steps" } "." }
                @if is_reversed { " The period ends before it begins." }
                @if asked.of.args.contains(['"', ':']) { " Args are searched as lists show them, with a space after each colon and comma. Leave out the braces to match one field." }
            }
        }
        @if !rows.is_empty() { (with_actions(app, viewer, &asked, &table(app, viewer, &asked, &rows, &abandoned, retention, queues.clock()))) }
        (pages(&asked, &rows))
    };
    let status = if reached.is_some() { StatusCode::ACCEPTED } else { StatusCode::OK };
    Page { status, section, title, main, now: Some(queues.now) }
}

fn pages(asked: &Asked<'_>, rows: &Found) -> Markup {
    let (state, is_by_due) = (asked.of.state, matches!(asked.order, Order::Due(_)));
    html! {
        p.below {
            @if asked.before.is_some() { a href=(asked.link(state, None)) { @if is_by_due { "Next due" } @else { "Newest" } } }
            @match rows.last().filter(|_| rows.len() == usize::from(FOUND_MAX)) {
                Some(Ok(last)) if is_by_due => a href={ (asked.link(state, Some(last.row.job))) "&due=" (last.row.run_at.unix_us()) } { "Later" },
                Some(last) => a href=(asked.link(state, Some(id_of(last)))) { "Older" },
                None => {}
            }
        }
    }
}

/// Why a worker could not run a job.
pub(super) fn cannot_run(app: &App, row: &JobRow, reason: Option<&str>) -> Markup {
    html! { @if let Some(reason) = reason { code.cut.soon { "Cannot run: " (shown(awa::error_summary(app.error_of(&row.kind, reason)))) } } }
}

/// Puts the table in a form for its checkboxes, if its jobs can be changed.
fn with_actions(app: &App, viewer: &Viewer, asked: &Asked<'_>, table: &Markup) -> Markup {
    let state = asked.of.state;
    let change = format!("{}jobs/change", viewer.root);
    html! {
        @if let Some(verbs) = bulk::offered(state).filter(|_| app.settings.may_write) {
            form #rows method="get" action=(change) {
                input type="hidden" name="state" value=(state.as_str());
                (hidden(&asked.of.fields()))
                input type="hidden" name="selected" value="on";
                div.do.rows {
                    label.check.scripted { input #tick-all type="checkbox"; "Whole page" }
                    button.small { (verbs) " selected…" }
                    @if asked.can_be_changed() { a href={ (change) (asked.link(state, None)) } { (verbs) " all matching jobs…" } }
                }
                (table)
            }
        } @else { (table) }
    }
}

/// The jobs in a state: exactly, unless they must be searched for.
fn count(asked: &Asked<'_>, queues: &Queues, state: JobState) -> Option<i64> {
    let of = queues.all.iter().filter(|queue| {
        asked.of.jobs.queue.is_empty() || queue.queue.as_str() == asked.of.jobs.queue
    });
    let counts = of.map(|queue| {
        let counts = queue.counts.as_ref().ok()?;
        counts.named().into_iter().find(|(name, _)| *name == state.as_str()).map(|(_, n)| n)
    });
    if asked.is_search { None } else { counts.sum() }
}

fn heading(asked: &Asked<'_>, queues: &Queues, found: usize, is_over: bool) -> String {
    let (state, is_first) = (asked.of.state, asked.before.is_none());
    let has_all = is_first && is_over && found < usize::from(FOUND_MAX);
    let jobs = match count(asked, queues, state).or(has_all.then_some(found as i64)) {
        Some(n) => counted(n, &format!("{state} job")),
        None if is_first && found > 0 => format!("{found} or more {state} jobs"),
        None => format!("{state} jobs"),
    };
    // The form below has the texts, which may be long.
    let conditions = Conditions { error: "", ..asked.of.jobs }.told();
    let Selection { key, arg, args, tag, terms, .. } = asked.of;
    let texts = [
        ("this error", asked.of.jobs.error),
        ("this key", key),
        ("these arguments", arg),
        ("this text in their args", args),
        ("this tag", tag),
        ("these terms", terms),
    ];
    let given: Vec<_> =
        texts.iter().filter(|(_, text)| !text.is_empty()).map(|(name, _)| *name).collect();
    let with =
        if given.is_empty() { String::new() } else { format!(" with {}", given.join(" and ")) };
    let text = format!("{jobs}{conditions}{with}");
    text.chars().take(1).flat_map(char::to_uppercase).chain(text.chars().skip(1)).collect()
}

/// Links to the same list in each state.
fn states(asked: &Asked<'_>, queues: &Queues) -> Markup {
    let shown = |state: JobState| match count(asked, queues, state) {
        _ if state == asked.of.state => true,
        Some(n) => n != 0 || state != JobState::WaitingExternal,
        None => true,
    };
    html! {
        nav.states aria-label="States" {
            @for state in JobState::ALL.into_iter().filter(|state| shown(*state)) {
                a href=(asked.link(state, None)) aria-current=[(state == asked.of.state).then_some("page")] {
                    (state.as_str()) @if let Some(n) = count(asked, queues, state) { " " small { (thousands(n)) } }
                }
            }
        }
    }
}

fn form(asked: &Asked<'_>, queues: &Queues) -> Markup {
    let event = if asked.of.state.is_terminal() { "Finished" } else { "Enqueued" };
    html! {
        form.filter method="get" {
            input type="hidden" name="state" value=(asked.of.state.as_str());
            label { "Queue"
                select name="queue" {
                    option value="" { "all" }
                    @for queue in &queues.all {
                        @let name = queue.queue.as_str();
                        option value=(name) selected[name == asked.of.jobs.queue] { (shown(name)) }
                    }
                }
            }
            label { "Kind" input type="text" name="kind" value=(asked.of.jobs.kind) placeholder="all" spellcheck="false" autocapitalize="off"; }
            label { "Error contains" input type="text" name="error" value=(asked.of.jobs.error) spellcheck="false" autocapitalize="off"; }
            label { "Argument equals" input type="text" name="arg" value=(asked.of.arg) placeholder="order=17" spellcheck="false" autocapitalize="off"; }
            label { "Args contain (substring)" input type="text" name="args" value=(asked.of.args) spellcheck="false" autocapitalize="off"; }
            label { "Tag" input type="text" name="tag" value=(asked.of.tag) spellcheck="false" autocapitalize="off"; }
            label { "Unique key" input type="text" name="key" value=(asked.of.key) placeholder="requires a kind" spellcheck="false" autocapitalize="off"; }
            label { (event) " from (UTC)" input.when type="text" name="from" value=(asked.of.jobs.from) placeholder="2h, or 2026-12-17 03:12" spellcheck="false"; }
            label { "to" input.when type="text" name="to" value=(asked.of.jobs.to) placeholder="any time" spellcheck="false"; }
            label { "Other terms" input type="text" name="q" value=(asked.of.terms) placeholder="reason:\"no handler\"" spellcheck="false" autocapitalize="off"; }
            button { "Filter" }
        }
    }
}

fn table(
    app: &App,
    viewer: &Viewer,
    asked: &Asked<'_>,
    rows: &[Result<FoundJob, UnreadableJob>],
    abandoned: &Abandoned,
    retention: Retention,
    now: awa::Instant,
) -> Markup {
    let (when, has_errors) = match asked.of.state {
        JobState::Available => ("Due", false),
        JobState::Scheduled => ("Due", false),
        JobState::Retryable => ("Due", true),
        JobState::Running => ("Started", false),
        JobState::WaitingExternal => ("Last ran or enqueued", false),
        JobState::Completed => ("Finished", false),
        JobState::Failed | JobState::Cancelled => ("Finished", true),
    };
    let selects = app.settings.may_write && bulk::offered(asked.of.state).is_some();
    html! {
        table.list {
            thead { tr { th { "Job" } th { "Kind" } th { "Queue" } th.n { "Attempts" } th.n { (when) } @if asked.of.state == JobState::Failed { th.n { "Retry within" } } th { @if has_errors { "Error and args" } @else { "Args" } } } }
            tbody { @for row in rows {
                @match row {
                    // The id keeps a ticked checkbox with its job when the list is updated.
                    Ok(FoundJob { row, args_start, reason, .. }) => tr id={ "job-" (row.job.0) } {
                        td.id {
                            @if selects { input type="checkbox" name={ "job-" (row.job.0) } aria-label={ "Job " (row.job.0) }; }
                            a href={ (viewer.root) "jobs/" (row.job.0) } { (row.job.0) }
                        }
                        td { (shown(&row.kind)) (abandoned::mark(viewer, abandoned, row.job)) }
                        td { (shown(&row.queue)) }
                        td.n data-l="Attempts" { (row.attempt.0) " of " (row.max_attempts) }
                        td.n data-l=(when) { (time(instant_of(row), now)) }
                        @if let Some(until) = retention.retryable_until(row) { (retry_within(until, now)) }
                        td.wide {
                            @if let Some(error) = row.last_error.as_ref().filter(|_| has_errors) {
                                code.cut { (shown(awa::error_summary(app.error_of(&row.kind, error)))) }
                            }
                            (cannot_run(app, row, reason.as_deref()))
                            (listed_args(app, row, args_start.as_deref()))
                        }
                    },
                    Err(bad) => tr { td { (bad.job.0) } td.wide.now colspan="5" { (shown(&bad.to_string())) } },
                }
            } }
        }
        @if rows.len() > 1 { p.soft { (counted(rows.len() as i64, "job")) @if let Order::Due(_) = asked.order { ", next due first." } @else { ", newest first." } } }
    }
}

/// The beginning of a job's args, unless they are hidden.
pub(crate) fn listed_args(app: &App, row: &JobRow, start: Option<&str>) -> Markup {
    html! {
        @match start {
            _ if app.is_hidden(&row.kind) => span.soft { "args hidden" },
            Some(args) => code.cut.soft { (args_shown(args)) },
            None => span.soft { "args too large to list" },
        }
    }
}

/// A cell that says for how long a failure can be retried at least.
pub(super) fn retry_within(until: awa::Instant, now: awa::Instant) -> Markup {
    let left = until.since(now);
    let told = if left.is_zero() { "expired".to_owned() } else { span(left.into()) };
    html! { td.n.soon[left.whole_secs() < 3_600] data-l="Retry within" { (stamped(until, &told)) } }
}

/// The time that matters in a job's state: when it is due, began or ended.
pub(crate) fn instant_of(row: &JobRow) -> awa::Instant {
    let at = match row.state {
        JobState::Available | JobState::Scheduled | JobState::Retryable => None,
        JobState::Running => row.attempted_at,
        JobState::WaitingExternal => row.attempted_at.or(Some(row.created_at)),
        JobState::Completed | JobState::Failed | JobState::Cancelled => row.finalized_at,
    };
    at.unwrap_or(row.run_at)
}
