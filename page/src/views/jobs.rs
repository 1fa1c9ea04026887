//! Lists of jobs. The filter is in the address, so that a list can be sent to others.

use std::sync::Arc;

use awa::{JobId, JobRow, JobState, ListFilter, UnreadableJob};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::query;
use crate::conditions::{Conditions, Fields, text};
use crate::feed::{Jobs, Queues};
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{counted, shown, span, stamped, thousands, time};
use crate::{App, Retention};

/// Jobs of one page.
const LIMIT: u16 = 50;

/// Whether the address has conditions that neither counts nor indexes know, so that jobs must be read one by one.
pub(super) fn is_search(asked: &Fields) -> bool {
    ["kind", "error", "key", "from", "to"].iter().any(|by| !text(asked, by).is_empty())
}

/// The list that the address asks for.
struct Asked<'a> {
    state: JobState,
    jobs: Conditions<'a>,
    key: &'a str,
    /// The number of jobs in the group of failures from which the viewer comes.
    group: &'a str,
    before: Option<JobId>,
    is_search: bool,
}

impl<'a> Asked<'a> {
    fn read(from: &'a Fields) -> Result<Self, String> {
        if from.contains_key("since") || from.contains_key("until") {
            return Err("The time parameters are from and to, for example from=2026-12-17T03:12."
                .to_owned());
        }
        let state = match text(from, "state") {
            "" => JobState::Failed,
            word => {
                JobState::from_word(word).ok_or_else(|| format!("Unknown job state {word:?}."))?
            }
        };
        let before = match text(from, "before") {
            "" => None,
            id => Some(JobId(id.parse().map_err(|_| format!("{id:?} is not a job id."))?)),
        };
        let (jobs, key, group) = (Conditions::read(from), text(from, "key"), text(from, "group"));
        Ok(Self { state, jobs, key, group, before, is_search: is_search(from) })
    }

    fn filter(&self, app: &App) -> Result<ListFilter, String> {
        let jobs = self.jobs.filter(app)?;
        let key = match (self.key, &jobs.kind) {
            ("", _) => None,
            (_, None) => {
                return Err("Unique keys are scoped to a kind. Specify the kind too.".to_owned());
            }
            (_, Some(kind)) if app.is_hidden(kind.as_str()) => {
                return Err("Searching by key is disabled for this kind, because keys can reveal its hidden args.".to_owned());
            }
            (key, Some(kind)) => Some(awa::key_digest(kind, key)),
        };
        Ok(ListFilter { jobs, key, after: self.before, ..ListFilter::newest(self.state, LIMIT) })
    }

    /// Whether all failures that match can be changed at once. A group whose errors have no text to search for would match others, too.
    fn can_be_changed(&self) -> bool {
        let is_exact = self.group.is_empty() || !self.jobs.error.is_empty();
        self.state == JobState::Failed && self.key.is_empty() && is_exact
    }

    /// The address of a similar list.
    fn link(&self, state: JobState, before: Option<JobId>) -> String {
        let before = before.map_or(String::new(), |job| job.0.to_string());
        let group = if state == self.state { self.group } else { "" };
        let rest = [("key", self.key), ("group", group), ("before", &before)];
        query(&[&[("state", state.as_str())][..], &self.jobs.fields(), &rest].concat())
    }
}

/// The jobs of the list so far, and the id that its search has reached unless that is over.
async fn find(
    app: &App,
    filter: ListFilter,
    is_search: bool,
) -> Result<(Arc<Jobs>, Option<JobId>), Arc<awa::Error>> {
    if !is_search {
        return Ok((app.feed.list(&app.client, filter).await?, None));
    }
    let search = app.searches.advance(&app.client, filter).await?;
    Ok((Arc::new(search.found().to_vec()), search.reached()))
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let section = Section::Jobs;
    let refused =
        |why: &str| layout::failed(section, StatusCode::BAD_REQUEST, "Invalid job filter", why);
    let (filter, asked) = match Asked::read(asked).and_then(|asked| Ok((asked.filter(app)?, asked)))
    {
        Ok(read) => read,
        Err(why) => return refused(&why),
    };
    let read = tokio::try_join!(
        app.feed.queues(&app.client),
        find(app, filter, asked.is_search),
        app.retention()
    );
    let (queues, (rows, reached), retention) = match read {
        Ok(read) => read,
        Err(error) if error.as_user_error().is_some() => return refused(&format!("{error:#}")),
        Err(error) => return layout::unread(section, &error),
    };
    let title = heading(&asked, &queues, rows.len(), reached.is_none());
    let main = html! {
        h1 { (title) }
        (states(&asked, &queues))
        (form(&asked, &queues))
        @if let Some(reached) = reached {
            p.lede #searching {
                "Searched down to job " (reached.0) " so far. "
                span.scripted { "The search continues while this page is open. " }
                a href=(asked.link(asked.state, Some(reached))) { "Continue from there" }
            }
        } @else if rows.is_empty() { p.lede { "No matching jobs." } }
        @if app.settings.may_write && asked.can_be_changed() && !rows.is_empty() {
            p.below { a href={ (viewer.root) "failures/change" (asked.link(asked.state, None)) } { "Retry or discard all matching jobs…" } }
        }
        @if !rows.is_empty() { (table(app, viewer, &asked, &rows, retention, queues.clock())) }
        p.below {
            @if asked.before.is_some() { a href=(asked.link(asked.state, None)) { "Newest" } }
            @if let Some(last) = rows.last().filter(|_| rows.len() == usize::from(LIMIT)) {
                a href=(asked.link(asked.state, Some(id_of(last)))) { "Older" }
            }
        }
    };
    let status = if reached.is_some() { StatusCode::ACCEPTED } else { StatusCode::OK };
    Page { status, section, title, main, now: Some(queues.now) }
}

fn id_of(row: &Result<JobRow, UnreadableJob>) -> JobId {
    match row {
        Ok(row) => row.job,
        Err(bad) => bad.job,
    }
}

/// The jobs in a state: exactly, unless they must be searched for.
fn count(asked: &Asked<'_>, queues: &Queues, state: JobState) -> Option<i64> {
    let of = queues
        .all
        .iter()
        .filter(|queue| asked.jobs.queue.is_empty() || queue.queue.as_str() == asked.jobs.queue);
    let counts = of.map(|queue| {
        let counts = queue.counts.as_ref().ok()?;
        counts.named().into_iter().find(|(name, _)| *name == state.as_str()).map(|(_, n)| n)
    });
    if asked.is_search { None } else { counts.sum() }
}

fn heading(asked: &Asked<'_>, queues: &Queues, found: usize, is_over: bool) -> String {
    let (state, is_first) = (asked.state, asked.before.is_none());
    let has_all = is_first && is_over && found < usize::from(LIMIT);
    let jobs = match count(asked, queues, state).or(has_all.then_some(found as i64)) {
        Some(n) => counted(n, &format!("{state} job")),
        None if is_first && found > 0 => format!("{found} or more {state} jobs"),
        None => format!("{state} jobs"),
    };
    // The form below has the texts, which may be long.
    let conditions = Conditions { error: "", ..asked.jobs }.told();
    let with = match (asked.jobs.error, asked.key) {
        ("", "") => "",
        (_, "") => " with this error",
        ("", _) => " with this key",
        (_, _) => " with this error and key",
    };
    let text = format!("{jobs}{conditions}{with}");
    text.chars().take(1).flat_map(char::to_uppercase).chain(text.chars().skip(1)).collect()
}

/// Links to the same list in each state.
fn states(asked: &Asked<'_>, queues: &Queues) -> Markup {
    let shown = |state: JobState| match count(asked, queues, state) {
        _ if state == asked.state => true,
        Some(n) => n != 0 || state != JobState::WaitingExternal,
        None => state != JobState::WaitingExternal,
    };
    html! {
        nav.states aria-label="States" {
            @for state in JobState::ALL.into_iter().filter(|state| shown(*state)) {
                a href=(asked.link(state, None)) aria-current=[(state == asked.state).then_some("page")] {
                    (state.as_str()) @if let Some(n) = count(asked, queues, state) { " " small { (thousands(n)) } }
                }
            }
        }
    }
}

fn form(asked: &Asked<'_>, queues: &Queues) -> Markup {
    let event = if asked.state.is_terminal() { "Finished" } else { "Enqueued" };
    html! {
        form.filter method="get" {
            input type="hidden" name="state" value=(asked.state.as_str());
            label { "Queue"
                select name="queue" {
                    option value="" { "all" }
                    @for queue in &queues.all {
                        @let name = queue.queue.as_str();
                        option value=(name) selected[name == asked.jobs.queue] { (shown(name)) }
                    }
                }
            }
            label { "Kind" input type="text" name="kind" value=(asked.jobs.kind) placeholder="all" spellcheck="false" autocapitalize="off"; }
            label { "Error contains" input type="text" name="error" value=(asked.jobs.error) spellcheck="false" autocapitalize="off"; }
            label { "Unique key" input type="text" name="key" value=(asked.key) placeholder="requires a kind" spellcheck="false" autocapitalize="off"; }
            label { (event) " from (UTC)" input.when type="text" name="from" value=(asked.jobs.from) placeholder="2h, or 2026-12-17 03:12" spellcheck="false"; }
            label { "to" input.when type="text" name="to" value=(asked.jobs.to) placeholder="any time" spellcheck="false"; }
            button { "Filter" }
        }
    }
}

fn table(
    app: &App,
    viewer: &Viewer,
    asked: &Asked<'_>,
    rows: &[Result<JobRow, UnreadableJob>],
    retention: Retention,
    now: awa::Instant,
) -> Markup {
    let (when, has_errors) = match asked.state {
        JobState::Available => ("Due", false),
        JobState::Scheduled => ("Due", false),
        JobState::Retryable => ("Due", true),
        JobState::Running => ("Started", false),
        JobState::WaitingExternal => ("Last ran or enqueued", false),
        JobState::Completed => ("Finished", false),
        JobState::Failed | JobState::Cancelled => ("Finished", true),
    };
    html! {
        table.list {
            thead { tr { th { "Job" } th { "Kind" } th { "Queue" } th.n { "Attempts" } th.n { (when) } @if asked.state == JobState::Failed { th.n { "Retry within" } } @if has_errors { th { "Error" } } } }
            tbody { @for row in rows {
                @match row {
                    Ok(row) => tr {
                        td { a href={ (viewer.root) "jobs/" (row.job.0) } { (row.job.0) } }
                        td { (shown(&row.kind)) }
                        td { (shown(&row.queue)) }
                        td.n data-l="Attempts" { (row.attempt.0) " of " (row.max_attempts) }
                        td.n data-l=(when) { (time(instant_of(row), now)) }
                        @if let Some(until) = retention.retryable_until(row) { (retry_within(until, now)) }
                        @if has_errors { td.wide { @if let Some(error) = &row.last_error { code.cut { (shown(app.error_of(&row.kind, error))) } } } }
                    },
                    Err(bad) => tr { td { (bad.job.0) } td.wide.now colspan="5" { (shown(&bad.to_string())) } },
                }
            } }
        }
        @if rows.len() > 1 { p.soft { (counted(rows.len() as i64, "job")) ", newest first." } }
    }
}

/// A cell that says for how long a failure can be retried at least.
pub(super) fn retry_within(until: awa::Instant, now: awa::Instant) -> Markup {
    let left = until.since(now);
    let told = if left.is_zero() { "expired".to_owned() } else { span(left.into()) };
    html! { td.n.soon[left.whole_secs() < 3_600] data-l="Retry within" { (stamped(until, &told)) } }
}

/// The time that matters in a job's state: when it is due, began or ended.
fn instant_of(row: &JobRow) -> awa::Instant {
    let at = match row.state {
        JobState::Available | JobState::Scheduled | JobState::Retryable => None,
        JobState::Running => row.attempted_at,
        JobState::WaitingExternal => row.attempted_at.or(Some(row.created_at)),
        JobState::Completed | JobState::Failed | JobState::Cancelled => row.finalized_at,
    };
    at.unwrap_or(row.run_at)
}
