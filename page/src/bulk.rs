//! Changes selected jobs, or all that match a filter: first their exact number, then the progress, then what became of each.

mod group;
mod progress;
mod run;

use std::sync::Arc;
use std::time::Duration;

use awa::{Instant, JobId, JobState};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{get, post};
use axum::{Form, Router};
use maud::{Markup, html};
pub(crate) use progress::{Changes, under_way};

use self::progress::Change;
use self::run::{Action, Target};
use crate::App;
use crate::act::{GRACE, message};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::selection::Selection;
use crate::views::query;
use crate::words::{counted, thousands};

/// Time before a count from which on finished jobs are left out: some of them may not be committed yet, so that they can't be counted.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
/// A change that ends within this time is first shown with its result.
const SHOW_AFTER: Duration = Duration::from_millis(200);

pub(crate) fn routes() -> Router<Arc<App>> {
    let of_failures = |action| move |app, viewer, form| change_failures(app, viewer, action, form);
    Router::new()
        .route("/jobs/change", get(preview).post(start))
        .route("/changes/{change}", get(progress::page))
        .route("/groups/cancel", get(group::preview).post(group::start))
        .route("/failures/change", get(preview))
        .route("/failures/retry", post(of_failures(Action::Retry)))
        .route("/failures/discard", post(of_failures(Action::Discard)))
}

/// The actions on jobs in a state, such as `Retry or discard`. `None` if there are none.
pub(crate) fn offered(state: JobState) -> Option<&'static str> {
    match Action::of(state) {
        [] => None,
        [Action::Retry, ..] => Some("Retry or discard"),
        [Action::RunNow, ..] => Some("Run or cancel"),
        [_, ..] => Some("Cancel"),
    }
}

/// The ticked rows, if the request comes from a list's checkboxes. None being ticked must not mean all jobs.
fn ticked(asked: &Fields) -> Result<Option<Vec<JobId>>, String> {
    let ids = asked.keys().filter_map(|name| name.strip_prefix("job-"));
    let id = |id: &str| id.parse().map(JobId).map_err(|_| format!("{id:?} is not a job id."));
    let mut jobs = ids.map(id).collect::<Result<Vec<_>, _>>()?;
    jobs.sort();
    jobs.dedup();
    Ok((asked.contains_key("selected") || !jobs.is_empty()).then_some(jobs))
}

/// The jobs that the fields select, without those that finished or were enqueued after `until`, and their description.
fn target(app: &App, asked: &Fields, until: Instant) -> Result<(Target, String), String> {
    let selection = Selection::read(asked)?;
    if let Some(jobs) = ticked(asked)? {
        let ids: Vec<_> = jobs.iter().map(JobId::to_string).collect();
        return Ok((Target::Named(jobs), format!("selected jobs {}", ids.join(", "))));
    }
    let (mut filter, content) = selection.filters(app, 1)?;
    filter.jobs.until = Some(filter.jobs.until.map_or(until, |asked| asked.min(until)));
    Ok((Target::Matching(filter, content), selection.described()))
}

fn answer(title: String, main: Markup) -> Page {
    let main = html! { h1 { (title) } (main) };
    Page { status: StatusCode::OK, section: Section::Jobs, title, main, now: None }
}

fn unchanged(status: StatusCode, why: &str) -> Page {
    layout::failed(Section::Jobs, status, "Nothing was changed", why)
}

/// Counts the jobs, and offers to change exactly these.
async fn preview(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let render = |app: Arc<App>, viewer| async move {
        let uncounted = |(status, why): (_, String)| {
            layout::failed(Section::Jobs, status, "These jobs could not be counted", &why)
        };
        offer(&app, &viewer, &asked).await.unwrap_or_else(uncounted)
    };
    live::document(app, viewer, Section::Jobs, Updates::None, render).await
}

async fn offer(app: &App, viewer: &Viewer, asked: &Fields) -> Result<Page, (StatusCode, String)> {
    let invalid = |why| (StatusCode::BAD_REQUEST, why);
    let unread = |error: awa::Error| match error.as_user_error() {
        Some(_) => invalid(message(error)),
        None => (StatusCode::BAD_GATEWAY, message(error)),
    };
    let selection = Selection::read(asked).map_err(invalid)?;
    let state = selection.state;
    let Some(first) = Action::of(state).first() else {
        return Err(invalid(format!("There are no actions on {state} jobs.")));
    };
    let now = app.client.database_time().await.map_err(unread)?;
    let cutoff = if state.is_terminal() { now.before(SETTLED_AFTER.into()) } else { now };
    let (target, described) = target(app, asked, cutoff).map_err(invalid)?;
    let jobs = target.count(app, *first).await.map_err(unread)?;
    let (title, until, selected) = match &target {
        Target::Named(ids) => {
            let fields = ids.iter().map(|job| (format!("job-{job}"), "on"));
            (format!("{} selected", counted(jobs, "job")), cutoff, fields.collect())
        }
        Target::Matching(filter, _) => {
            let verb = if jobs == 1 { "job matches" } else { "jobs match" };
            let until = filter.jobs.until.unwrap_or(cutoff);
            (format!("{} {state} {verb}", thousands(jobs)), until, Vec::new())
        }
    };
    let fields = html! {
        input type="hidden" name="state" value=(state.as_str());
        @for (name, value) in selection.fields() { input type="hidden" name=(name) value=(value); }
        @for (name, value) in &selected { input type="hidden" name=(name) value=(value); }
        input type="hidden" name="until" value=(until.unix_us());
        input type="hidden" name="jobs" value=(jobs);
    };
    // The number of jobs in the group of failures from which the viewer comes.
    let group = text(asked, "group").parse::<u64>().ok().filter(|group| *group != jobs);
    let main = html! {
        p.lede {
            @match &target {
                Target::Named(ids) if ids.is_empty() => "Tick some rows of the list first.",
                Target::Named(_) => { "This applies to the " (described) "." }
                Target::Matching(..) => {
                    "This applies to " (described) " that " @if state.is_terminal() { "finished" } @else { "were enqueued" }
                    " by " (until.utc()) " UTC, and changes no more than " (counted(jobs, "job")) "."
                }
            }
        }
        @if let Some(group) = group {
            p.lede.soon { "The failure group you selected had " (counted(group, "job")) ". This action applies to every job whose error contains this text." }
        }
        @if jobs > 0 { (buttons(viewer, state, jobs, &fields)) }
    };
    Ok(answer(title, main))
}

fn buttons(viewer: &Viewer, state: JobState, jobs: u64, fields: &Markup) -> Markup {
    let jobs = counted(jobs, "job");
    let form = |action: Action, content: Markup| {
        html! {
            form method="post" action={ (viewer.root) "jobs/change" } {
                input type="hidden" name="do" value=(action.name()); (fields) (content)
            }
        }
    };
    let ask = |action, verb: &str, warning: String| {
        let content = html! { (warning) " " button.gone { (verb) " " (jobs) } };
        html! { details.ask { summary { (verb) " " (jobs) "…" } (form(action, content)) } }
    };
    html! {
        @match Action::of(state) {
            [Action::Retry, ..] => p.lede { "A retried job goes to the back of its queue with its attempt count reset." },
            [Action::RunNow, ..] => p.lede { "A job that is run now goes to the back of its queue and keeps its attempt count. Pauses and limits still apply." },
            _ => {}
        }
        div.do {
            @for &action in Action::of(state) {
                @match action {
                    Action::Retry => (form(action, html! { button.go { "Retry " (jobs) } })),
                    Action::RunNow => (form(action, html! { button.go { "Run " (jobs) " now" } })),
                    Action::Discard => (ask(action, "Discard", "This deletes the jobs and cannot be undone.".to_owned())),
                    Action::Cancel => (ask(action, "Cancel", cancel_warning())),
                }
            }
        }
    }
}

fn cancel_warning() -> String {
    let grace = GRACE.as_secs();
    format!(
        "Running handlers have {grace} s to stop. Jobs that depend on these, and their children, are cancelled too. The jobs can be retried until their slot is pruned, which may be soon."
    )
}

/// The time of the count and its result: no later jobs are changed, and no more.
fn counted_earlier(asked: &Fields) -> Result<(Instant, u64), String> {
    let (Ok(until), Ok(jobs)) = (text(asked, "until").parse(), text(asked, "jobs").parse()) else {
        return Err("The jobs must be counted first. Start from the list of jobs.".to_owned());
    };
    Ok((Instant::from_unix_us(until), jobs))
}

/// Starts a change of the jobs that were counted. It continues if the browser leaves.
fn begin(
    app: &Arc<App>,
    viewer: &Viewer,
    name: &str,
    asked: &Fields,
) -> Result<Arc<Change>, String> {
    let (until, jobs) = counted_earlier(asked)?;
    let selection = Selection::read(asked)?;
    let state = selection.state;
    let action = Action::of(state).iter().find(|action| action.name() == name);
    let action = *action.ok_or_else(|| format!("{name:?} is not an action on {state} jobs."))?;
    let (target, described) = target(app, asked, until)?;
    let list = query(&[vec![("state", state.as_str())], selection.fields()].concat());
    let request = progress::Request { action, described, jobs, list };
    Ok(progress::start(app, viewer, request, move |app, processed| async move {
        target.change(&app, action, jobs, &processed).await
    }))
}

/// Redirects to a change that has just started.
async fn show(viewer: &Viewer, change: &Change) -> Response {
    tokio::select! {
        () = change.finished() => {}
        () = tokio::time::sleep(SHOW_AFTER) => {}
    }
    layout::redirect(viewer, &change.path())
}

async fn start(State(app): State<Arc<App>>, viewer: Viewer, Form(asked): Form<Fields>) -> Response {
    match begin(&app, &viewer, text(&asked, "do"), &asked) {
        Ok(change) => show(&viewer, &change).await,
        Err(why) => layout::whole(&app, &viewer, &unchanged(StatusCode::BAD_REQUEST, &why), false),
    }
}

/// Changes failed jobs and responds with the result, however long that takes.
async fn change_failures(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    action: Action,
    Form(asked): Form<Fields>,
) -> Response {
    let begun = begin(&app, &viewer, action.name(), &asked);
    let render = |_, viewer| async move {
        match begun {
            Ok(change) => {
                change.finished().await;
                change.page(&viewer)
            }
            Err(why) => unchanged(StatusCode::BAD_REQUEST, &why),
        }
    };
    live::document(app, viewer, Section::Jobs, Updates::None, render).await
}
