//! The search of all states, and its box.

use awa::{JobId, JobMatch, JobRef, JobSearch, JobState, Selection};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use super::{jobs, query, workflow};
use crate::App;
use crate::abandoned::{self, Abandoned};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{counted, shown, time};

pub(super) fn search_box(viewer: &Viewer) -> Markup {
    html! { form.jump role="search" method="get" action={ (viewer.root) "jobs/find" } { (fields("")) } }
}

/// The path of a search for the jobs with failed tries in a queue, or in all queues if the name is empty.
pub(super) fn failed_tries(queue: &str) -> String {
    let jobs = Selection::all().try_error("");
    path(&if queue.is_empty() { jobs } else { jobs.queue(queue) })
}

pub(super) fn path(jobs: &Selection) -> String {
    format!("jobs/find{}", query(&[("q", &jobs.to_string())]))
}

fn fields(typed: &str) -> Markup {
    html! {
        input type="text" name="q" value=(typed) placeholder="order=123, id, key or tag" aria-label="Find a job" spellcheck="false" autocapitalize="off" required;
        button { "Find" }
    }
}

/// Redirects to the job that `id` names, or to one that `q` names in another installation, as in `eu/17`.
pub(super) fn redirect(app: &App, viewer: &Viewer, asked: &Fields) -> Option<Response> {
    let is_search = asked.contains_key("q");
    let typed = text(asked, if is_search { "q" } else { "id" });
    let job = typed.trim().trim_start_matches('#').replace(',', "").parse::<JobRef>().ok();
    let path = job.and_then(|job| match (job.installation(), &app.listed) {
        (None, _) => (!is_search).then(|| format!("jobs/{}", job.job().0)),
        (Some(name), Some(listed)) => listed.path_of(name, &format!("jobs/{}", job.job().0)),
        (Some(_), None) => None,
    });
    match path {
        Some(path) => Some(layout::redirect(viewer, &path)),
        None if is_search => None,
        None => {
            let why = format!("{typed:?} is not a job id. Enter a number, such as 17.");
            let page =
                layout::failed(Section::Jobs, StatusCode::BAD_REQUEST, "Invalid job id", &why);
            Some(layout::whole(app, viewer, &page, false))
        }
    }
}

fn read(app: &App, asked: &Fields) -> Result<(Selection, Option<JobId>), String> {
    let query: Selection = text(asked, "q").parse().map_err(|error| format!("{error}"))?;
    let ([_, kind, error], mut content) =
        (query.texts().map(Option::unwrap_or_default), query.content().clone());
    app.check_search(kind, error)?;
    content.hidden_kinds.clone_from(&app.settings.hidden_kinds);
    let query = query.with_content(content);
    let before = match text(asked, "before") {
        "" => None,
        id => Some(JobId(id.parse().map_err(|_| format!("{id:?} is not a job id."))?)),
    };
    Ok((query, before))
}

fn form(typed: &str) -> Markup {
    html! {
        form.filter.find role="search" method="get" { (fields(typed)) }
        p.soft {
            "Type a job id, a handle, a unique key, a tag or the exact value of any argument. To be specific, combine "
            code { "order=123" } ", " code { "customer.id=7" } ", " code { "tag:vip" } ", " code { "key:order-123" } ", "
            code { "kind:ship" } ", " code { "queue:mail" } ", " code { "state:failed" } ", " code { "error:timeout" } ", "
            code { "try-error:503" } ", " code { "reason:\"no handler\"" } ", " code { "since:2h" } " or " code { "id:17" } "."
        }
    }
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let (section, typed) = (Section::Jobs, text(asked, "q"));
    let invalid = |why: &str| {
        let page = layout::failed(section, StatusCode::BAD_REQUEST, "Invalid search", why);
        Page { main: html! { (page.main) (form(typed)) }, ..page }
    };
    let sought = match read(app, asked) {
        Ok(sought) => sought,
        Err(why) => return invalid(&why),
    };
    let skips_kinds = !sought.0.content().is_empty() && !app.settings.hidden_kinds.is_empty();
    let (search, now) = match (
        app.searches.find(&app.client, sought.clone()).await,
        app.client.database_time().await,
    ) {
        (Ok(search), Ok(now)) => (search, now),
        (Err(error), _) if error.as_user_error().is_some() => {
            return invalid(&format!("{error:#}"));
        }
        (Err(error), _) | (_, Err(error)) => return layout::unread(section, &error.into()),
    };
    let rows = search.found().iter().map(|job| &job.row).collect();
    let abandoned = app.feed.abandoned(&app.client, rows).await;
    let title = title(&search);
    let older = search.reached().map(|job| query(&[("q", typed), ("before", &job.0.to_string())]));
    let main = html! {
        h1 { (title) }
        p.lede {
            @match (search.is_finished(), &older) {
                (_, None) => "The search is complete. ",
                (true, Some(older)) => { "The search stopped with a full page. " a href=(older) { "Search older jobs" } ". " }
                (false, Some(older)) => span #searching {
                    (format!("{:.0}%", 100.0 * search.progress())) " searched. "
                    span.scripted { "The search continues while this page is open. " }
                    a href=(older) { "Continue from there" } ". "
                },
            }
            "History reaches back to " (search.history_since().utc()) " UTC: jobs enqueued earlier may have been pruned."
            @if skips_kinds { " Kinds with hidden args are found only by id." }
        }
        (reading(viewer, &sought.0, &search))
        (form(typed))
        @if let Some((id, kind, outcome)) = search.tracked() {
            p { a href={ (viewer.root) "jobs/" (id.0) } { "Tracked " (kind.as_str()) " " (id.0) } ": " (workflow::outcome(outcome)) }
        }
        @if !search.found().is_empty() { (table(app, viewer, search.found(), &abandoned, now)) }
    };
    let status = if search.is_finished() { StatusCode::OK } else { StatusCode::ACCEPTED };
    Page { status, section, title, main, now: Some(now) }
}

/// How the terms were read. It leads to other readings if nothing was found, or else to the lists with their actions.
fn reading(viewer: &Viewer, jobs: &Selection, search: &JobSearch) -> Markup {
    let is_miss = search.is_complete() && search.found().is_empty() && search.tracked().is_none();
    let others = if is_miss { jobs.other_readings() } else { Vec::new() };
    let is_exact = jobs.named().is_none() && jobs.content().word.is_none();
    let states = JobState::ALL
        .into_iter()
        .filter(|state| is_exact && search.found().iter().any(|job| job.row.state == *state));
    let terms = jobs.clone().in_any_state().to_string();
    html! {
        p.lede #reading {
            "Read as: " (shown(&jobs.describe())) "."
            @for (at, other) in others.iter().map(Selection::to_string).enumerate() {
                @if at == 0 { " Did you mean " } @else { " or " }
                a href=(query(&[("q", &other)])) { code { (shown(&other)) } }
            }
            @if !others.is_empty() { "?" }
            @for state in states {
                " " a href={ (viewer.root) "jobs" (query(&[("state", state.as_str()), ("q", &terms)])) } { "List the " (state.as_str()) " jobs" } "."
            }
        }
    }
}

fn title(search: &JobSearch) -> String {
    let jobs = counted(search.found().len() as i64, "job");
    match search.tracked() {
        Some((id, kind, _)) if search.found().is_empty() => format!("Found {kind} {id}"),
        _ if !search.is_finished() => format!("Found {jobs} so far"),
        _ if !search.is_complete() => format!("Found {jobs} or more"),
        _ if search.found().is_empty() => "No job found".to_owned(),
        _ => format!("Found {jobs}"),
    }
}

fn table(
    app: &App,
    viewer: &Viewer,
    found: &[JobMatch],
    abandoned: &Abandoned,
    now: awa::Instant,
) -> Markup {
    html! {
        table.list {
            thead { tr { th { "Job" } th { "Kind" } th { "Queue" } th { "State" } th.n { "Time" } th { "Error and args" } } }
            tbody { @for JobMatch { row, args_start, reason, .. } in found { tr {
                td.id { a href={ (viewer.root) "jobs/" (row.job.0) } { (row.job.0) } }
                td { (shown(&row.kind)) (abandoned::mark(viewer, abandoned, row.job)) }
                td { (shown(&row.queue)) }
                td.well[row.state == JobState::Completed].now[row.state == JobState::Failed] data-l="State" { (row.state.as_str()) }
                td.n data-l="Time" { (time(jobs::instant_of(row), now)) }
                td.wide {
                    @if let Some(error) = row.last_error.as_ref().filter(|_| row.state != JobState::Completed) {
                        code.cut { (shown(awa::error_summary(app.error_of(&row.kind, error)))) }
                    }
                    (jobs::cannot_run(app, row, reason.as_deref()))
                    (jobs::listed_args(app, row, Some(args_start)))
                }
            } } }
        }
    }
}
