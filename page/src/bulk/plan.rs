//! Shows what an action would do to the selected jobs, and offers to confirm it or to choose another.

use std::sync::Arc;
use std::time::Duration;

use awa::{Effect, Instant, JobState};
use axum::extract::{Query, State};
use axum::response::Response;
use maud::{Markup, html};
use tokio::sync::watch;

use super::{
    Action, Options, Rejection, Request, answer, borrowed, cancel_warning, invalid, plan_fields,
    request, ticked, unread,
};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::plans::{Plan, Progress};
use crate::selection::Selection;
use crate::views::hidden;
use crate::words::{counted, thousands};
use crate::{App, abandoned, effects};

/// Time before a count from which on finished jobs are left out: some of them may not be committed yet, so that they can't be counted.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
/// With more jobs, the other actions are planned only on request.
const ALL_PLANS_MAX: u64 = 10_000;
const FORGETTING: &str = "Each step or child whose failure is stored runs again, even if its job has compensated for it. Other steps are kept.";

pub(super) async fn preview(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    Query(asked): Query<Fields>,
) -> Response {
    let (progress, lines) = watch::channel(String::new());
    let render =
        |app: Arc<App>, viewer| async move { page(&app, &viewer, &asked, &progress).await };
    let page = render(Arc::clone(&app), viewer.clone());
    live::with_progress(app, viewer, Section::Jobs, Updates::None, page, lines).await
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields, progress: &Progress) -> Page {
    offer(app, viewer, asked, progress).await.unwrap_or_else(|(status, why)| {
        layout::failed(Section::Jobs, status, "These jobs could not be counted", &why)
    })
}

async fn offer(
    app: &App,
    viewer: &Viewer,
    asked: &Fields,
    progress: &Progress,
) -> Result<Page, Rejection> {
    let filter = Selection::read(asked).map_err(invalid)?;
    let state = filter.state;
    let (action, others) = match (text(asked, "do"), Action::of(state)) {
        (_, []) => return Err(invalid(format!("There are no actions on {state} jobs."))),
        ("", [first, others @ ..]) => (*first, others),
        (name, _) => (Action::named(name, state).map_err(invalid)?, &[][..]),
    };
    let now = app.client.database_time().await.map_err(unread)?;
    let is_settled = !state.is_terminal() || ticked(asked).map_err(invalid)?.is_some();
    let cutoff = if is_settled { now } else { now.before(SETTLED_AFTER.into()) };
    let request_of =
        |action, options| request(app, asked, action, options, cutoff).map_err(invalid);
    let options_of = |action| Options::read(action, asked, Some(now)).map_err(invalid);
    let own = request_of(action, options_of(action)?)?;
    let plan = Plan::of(own.action(&app.client), progress).await.map_err(unread)?;
    let report = &plan.report;
    let count = report.matched();
    let until = report.cutoff().unwrap_or(cutoff);
    let forms = Forms { app, viewer, filter, until };
    let mut choices = vec![forms.confirmation(&own, &plan, false)];
    if report.count(Effect::GivenUp) > 0 && !abandoned::is_ticked(asked) {
        choices.push(abandoned::option(&forms.address(), &forms.fields(&own)));
    }
    for &other in others.iter().filter(|_| count > 0) {
        choices.push(match other {
            Action::Retry if report.count(Effect::Revived) == 0 => continue,
            Action::RetryForgetting if report.count(Effect::Replays) == 0 => continue,
            Action::Move | Action::Reschedule => {
                forms.request(&request_of(other, Options::default())?)
            }
            // The preview of a retry that forgets takes write locks.
            _ if other == Action::RetryForgetting || count > ALL_PLANS_MAX => {
                forms.request(&request_of(other, options_of(other)?)?)
            }
            _ => {
                let other = request_of(other, options_of(other)?)?;
                let plan = Plan::of(other.action(&app.client), progress).await.map_err(unread)?;
                forms.confirmation(&other, &plan, true)
            }
        });
    }
    // The number of jobs in the group of failures from which the viewer comes.
    let group = text(asked, "group").parse::<u64>().ok().filter(|group| *group != count);
    let main = html! {
        @if asked.contains_key("resumed") { p.lede.soon { "The group is resumed, but these jobs still wait for their retry, and hold back any later jobs of their ordering keys." } }
        (scope(&own, state, count, until))
        @if let Some(group) = group {
            p.lede.soon { "The failure group you selected had " (counted(group, "job")) ". This action applies to every job whose error contains this text." }
        }
        (effects::list(app, viewer, report, |_| true))
        @if effects::changed(report) > 0 {
            @match action {
                Action::RetryDownstream | Action::Retry => p.lede { "A retried job goes to the back of its queue with its attempt count reset." },
                Action::RetryForgetting => p.lede.soon { (FORGETTING) },
                Action::RunNow => p.lede { "A job that is run now goes to the back of its queue and keeps its attempt count. Pauses and limits still apply." },
                Action::Discard | Action::Cancel | Action::Reschedule | Action::Move => {}
            }
        }
        div.do { @for choice in choices { (choice) } }
        (effects::jobs(app, viewer, report, now))
    };
    Ok(answer(title(&own, state, count), main))
}

fn title(request: &Request, state: JobState, count: u64) -> String {
    match count {
        _ if request.ticked.is_some() => format!("{} selected", counted(count, "job")),
        1 => format!("1 {state} job matches"),
        _ => format!("{} {state} jobs match", thousands(count)),
    }
}

fn scope(request: &Request, state: JobState, count: u64, until: Instant) -> Markup {
    html! {
        p.lede {
            @match request.ticked.as_deref() {
                Some([]) => "Tick some rows of the list first.",
                Some(rows) => {
                    "This applies to the " (request.described) "."
                    @if let gone @ 1.. = (rows.len() as u64).saturating_sub(count) {
                        " It leaves out " (counted(gone, "job")) " that the list’s filter no longer matches."
                    }
                }
                None => {
                    "This applies to " (request.described) " that " @if state.is_terminal() { "finished" } @else { "were enqueued" }
                    " by " (until.utc()) " UTC. It leaves out jobs that begin to match after this plan."
                }
            }
        }
    }
}

struct Forms<'a> {
    app: &'a App,
    viewer: &'a Viewer,
    filter: Selection<'a>,
    until: Instant,
}

impl Forms<'_> {
    fn address(&self) -> String {
        format!("{}jobs/change", self.viewer.root)
    }

    fn fields(&self, request: &Request) -> Markup {
        hidden(&borrowed(&plan_fields(&self.filter, request)))
    }

    /// An action that is destructive, or is not the page's own, is folded.
    fn confirmation(&self, request: &Request, plan: &Plan, is_other: bool) -> Markup {
        // An interrupted retry can have jobs left downstream although none matches.
        let jobs = match effects::changed(&plan.report) {
            0 => return html! {},
            jobs => counted(jobs, "job"),
        };
        let (label, warning) = match request.action {
            Action::RetryDownstream => (format!("Retry {jobs}"), None),
            Action::Retry => (format!("Retry only the {jobs} selected"), None),
            Action::RetryForgetting => (format!("Forget failures and retry {jobs}"), None),
            Action::RunNow => (format!("Run {jobs} now"), None),
            Action::Reschedule => {
                (format!("Reschedule {jobs}{}", request.options.described()), None)
            }
            Action::Move => (format!("Move {jobs}{}", request.options.described()), None),
            Action::Discard => (
                format!("Discard {jobs}"),
                Some("This deletes the jobs and cannot be undone.".to_owned()),
            ),
            Action::Cancel => (format!("Cancel {jobs}"), Some(cancel_warning())),
        };
        let is_folded = is_other || warning.is_some();
        let form = html! {
            form method="post" action=(self.address()) {
                (self.fields(request))
                input type="hidden" name="until" value=(self.until.unix_us());
                input type="hidden" name="jobs" value=(plan.report.matched());
                (self.app.plans.keep(request.key(), plan))
                @if is_other { (effects::list(self.app, self.viewer, &plan.report, |effect| effect != Effect::Changed)) }
                @if let Some(warning) = &warning { (warning) " " }
                button.go[!is_folded].gone[warning.is_some()] { (label) }
            }
        };
        html! { @if is_folded { details.ask { summary { (label) "…" } (form) } } @else { (form) } }
    }

    /// Leads to the plan of another action.
    fn request(&self, request: &Request) -> Markup {
        let action = request.action;
        let label = match action {
            Action::RetryDownstream => "Retry",
            Action::Retry => "Retry only the selected jobs",
            Action::RetryForgetting => "Retry without stored failures",
            Action::RunNow => "Run now",
            Action::Reschedule => "Reschedule",
            Action::Move => "Move",
            Action::Discard => "Discard",
            Action::Cancel => "Cancel",
        };
        let content = html! {
            (self.fields(request))
            @if action == Action::RetryForgetting { (FORGETTING) }
            @if action == Action::Move {
                label { "To queue " input type="text" name="target" placeholder="unchanged" spellcheck="false" autocapitalize="off"; }
                label { "Priority " select name="priority" { option value="" { "unchanged" } @for priority in 1..=4 { option { (priority) } } } }
            }
            @if action == Action::Reschedule {
                label { "Run at (UTC) " input type="text" name="at" placeholder="2h, or 2026-12-17 03:12" spellcheck="false" required; }
            }
            button { "Show the plan" }
        };
        html! { details.ask { summary { (label) "…" } form method="get" action=(self.address()) { (content) } } }
    }
}
