//! Shows what an action would do to the selected jobs, and offers to confirm it or to choose another.

use std::sync::Arc;
use std::time::Duration;

use awa::{ActionReport, Effect, JobState};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};
use tokio::sync::watch;

use super::run::{Action, Goal};
use super::{answer, cancel_warning, target};
use crate::act::message;
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::selection::Selection;
use crate::words::{counted, thousands};
use crate::{App, effects};

/// Time before a count from which on finished jobs are left out: some of them may not be committed yet, so that they can't be counted.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
/// With more jobs, the other actions are planned only on request.
const ALL_PLANS_MAX: u64 = 10_000;

type Rejection = (StatusCode, String);

const fn invalid(why: String) -> Rejection {
    (StatusCode::BAD_REQUEST, why)
}

fn unread(error: awa::Error) -> Rejection {
    (
        if error.as_user_error().is_some() {
            StatusCode::BAD_REQUEST
        } else {
            StatusCode::BAD_GATEWAY
        },
        message(error),
    )
}

pub(super) async fn preview(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let (progress, lines) = watch::channel(String::new());
    let render = |app: Arc<App>, viewer| async move {
        let uncounted = |(status, why): (_, String)| {
            layout::failed(Section::Jobs, status, "These jobs could not be counted", &why)
        };
        offer(&app, &viewer, &asked, &progress).await.unwrap_or_else(uncounted)
    };
    let page = render(Arc::clone(&app), viewer.clone());
    live::with_progress(app, viewer, Section::Jobs, Updates::None, page, lines).await
}

async fn planned(
    action: awa::Action<'_>,
    progress: &watch::Sender<String>,
) -> Result<ActionReport, Rejection> {
    let progress = progress.clone();
    let show = move |jobs, total| {
        progress.send_replace(match total {
            None => format!("Selected {}…", counted(jobs, "job")),
            Some(total) => format!("Planned {} of {}…", thousands(jobs), counted(total, "job")),
        });
    };
    action.on_progress(show).plan().await.map_err(unread)
}

async fn offer(
    app: &App,
    viewer: &Viewer,
    asked: &Fields,
    progress: &watch::Sender<String>,
) -> Result<Page, Rejection> {
    let filter = Selection::read(asked).map_err(invalid)?;
    let state = filter.state;
    let (action, others) = match (text(asked, "do"), Action::of(state)) {
        (_, []) => return Err(invalid(format!("There are no actions on {state} jobs."))),
        ("", [first, others @ ..]) => (*first, others),
        (name, _) => (Action::named(name, state).map_err(invalid)?, &[][..]),
    };
    let now = app.client.database_time().await.map_err(unread)?;
    let cutoff = if state.is_terminal() { now.before(SETTLED_AFTER.into()) } else { now };
    let (selection, described) = target(app, asked, cutoff).map_err(invalid)?;
    let (jobs, goal) = (
        app.client.jobs(selection.clone()),
        Goal::read(action, asked, Some(now)).map_err(invalid)?,
    );
    let plan = planned(action.on(&jobs, &goal), progress).await?;
    let (count, until) = (plan.matched(), plan.cutoff().unwrap_or(cutoff));
    let fields = html! {
        input type="hidden" name="state" value=(state.as_str());
        @for (name, value) in filter.fields() { input type="hidden" name=(name) value=(value); }
        @for (name, value) in goal.fields() { input type="hidden" name=(name) value=(value); }
        @for job in selection.named().unwrap_or_default() { input type="hidden" name={ "job-" (job.0) } value="on"; }
        input type="hidden" name="until" value=(until.unix_us());
        input type="hidden" name="jobs" value=(count);
    };
    let forms = Forms { viewer, fields, goal: &goal };
    let mut choices = vec![forms.confirmation(action, &plan, false)];
    for &other in others.iter().filter(|_| count > 0) {
        choices.push(match other {
            Action::Retry if plan.count(Effect::Revived) == 0 => continue,
            Action::Move | Action::Reschedule => forms.request(other),
            _ if count > ALL_PLANS_MAX => forms.request(other),
            _ => forms.confirmation(other, &planned(other.on(&jobs, &goal), progress).await?, true),
        });
    }
    // The number of jobs in the group of failures from which the viewer comes.
    let group = text(asked, "group").parse::<u64>().ok().filter(|group| *group != count);
    let main = html! {
        @if asked.contains_key("resumed") { p.lede.soon { "The group is resumed, but these jobs still wait for their retry, and hold back any later jobs of their ordering keys." } }
        p.lede {
            @match selection.named() {
                Some([]) => "Tick some rows of the list first.",
                Some(_) => { "This applies to the " (described) "." }
                None => {
                    "This applies to " (described) " that " @if state.is_terminal() { "finished" } @else { "were enqueued" }
                    " by " (until.utc()) " UTC, and takes no more than " (counted(count, "job")) "."
                }
            }
        }
        @if let Some(group) = group {
            p.lede.soon { "The failure group you selected had " (counted(group, "job")) ". This action applies to every job whose error contains this text." }
        }
        (effects::list(viewer, &plan, |_| true))
        @if count > 0 {
            @match action {
                Action::RetryDownstream | Action::Retry => p.lede { "A retried job goes to the back of its queue with its attempt count reset." },
                Action::RunNow => p.lede { "A job that is run now goes to the back of its queue and keeps its attempt count. Pauses and limits still apply." },
                Action::Discard | Action::Cancel | Action::Reschedule | Action::Move => {}
            }
            div.do { @for choice in choices { (choice) } }
        }
    };
    Ok(answer(title(&plan, state), main))
}

fn title(plan: &ActionReport, state: JobState) -> String {
    match (plan.cutoff(), plan.matched()) {
        (None, count) => format!("{} selected", counted(count, "job")),
        (Some(_), 1) => format!("1 {state} job matches"),
        (Some(_), count) => format!("{} {state} jobs match", thousands(count)),
    }
}

struct Forms<'a> {
    viewer: &'a Viewer,
    /// The selection, its cutoff and its size.
    fields: Markup,
    goal: &'a Goal,
}

impl Forms<'_> {
    fn form(&self, method: &str, action: Action, content: &Markup) -> Markup {
        html! {
            form method=(method) action={ (self.viewer.root) "jobs/change" } {
                input type="hidden" name="do" value=(action.name()); (self.fields) (content)
            }
        }
    }

    /// An action that is destructive, or is not the page's own, is folded.
    fn confirmation(&self, action: Action, plan: &ActionReport, is_other: bool) -> Markup {
        let jobs = counted(plan.changed() + plan.count(Effect::Revived), "job");
        let (label, warning) = match action {
            Action::RetryDownstream => (format!("Retry {jobs}"), None),
            Action::Retry => (format!("Retry only the {jobs} selected"), None),
            Action::RunNow => (format!("Run {jobs} now"), None),
            Action::Reschedule => (format!("Reschedule {jobs}{}", self.goal.described()), None),
            Action::Move => (format!("Move {jobs}{}", self.goal.described()), None),
            Action::Discard => (
                format!("Discard {jobs}"),
                Some("This deletes the jobs and cannot be undone.".to_owned()),
            ),
            Action::Cancel => (format!("Cancel {jobs}"), Some(cancel_warning())),
        };
        if !is_other && warning.is_none() {
            return self.form("post", action, &html! { button.go { (label) } });
        }
        let content = html! {
            @if is_other { (effects::list(self.viewer, plan, |effect| effect != Effect::Changed)) }
            @if let Some(warning) = &warning { (warning) " " }
            button.gone[warning.is_some()] { (label) }
        };
        html! { details.ask { summary { (label) "…" } (self.form("post", action, &content)) } }
    }

    /// Leads to the plan of another action.
    fn request(&self, action: Action) -> Markup {
        let label = match action {
            Action::RetryDownstream => "Retry",
            Action::Retry => "Retry only the selected jobs",
            Action::RunNow => "Run now",
            Action::Reschedule => "Reschedule",
            Action::Move => "Move",
            Action::Discard => "Discard",
            Action::Cancel => "Cancel",
        };
        let content = html! {
            @if action == Action::Move {
                label { "To queue " input type="text" name="target" placeholder="unchanged" spellcheck="false" autocapitalize="off"; }
                label { "Priority " select name="priority" { option value="" { "unchanged" } @for priority in 1..=4 { option { (priority) } } } }
            }
            @if action == Action::Reschedule {
                label { "Run at (UTC) " input type="text" name="at" placeholder="2h, or 2026-12-17 03:12" spellcheck="false" required; }
            }
            button { "Show the plan" }
        };
        html! { details.ask { summary { (label) "…" } (self.form("get", action, &content)) } }
    }
}
