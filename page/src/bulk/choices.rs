//! The controls with which an operator chooses an action. Each leads to a plan, and changes nothing.

use awa::{JobId, JobState};
use maud::{Markup, html};

use super::Action;
use super::subject::Subject;
use crate::App;
use crate::act::retry;
use crate::layout::Viewer;
use crate::search::Search;
use crate::views::hidden;

/// Whether any action applies to jobs in this state.
pub(crate) fn is_offered(state: JobState) -> bool {
    !Action::offered(&[state]).is_empty()
}

/// Puts a list's table in a form, below the actions that apply to `states`.
///
/// The links take all matching jobs. Once a row is ticked, the style sheet shows the buttons instead, which take only ticked rows.
pub(crate) fn actions(
    app: &App,
    viewer: &Viewer,
    search: &Search,
    states: &[JobState],
    offers_all: bool,
    table: &Markup,
) -> Markup {
    if !app.settings.may_write {
        return table.clone();
    }
    let offered = Action::offered(states);
    let label = |action: Action| match action {
        Action::RetryDownstream
            if offered.contains(&Action::RetryNow) && states.contains(&JobState::Failed) =>
        {
            "Retry failed…"
        }
        // Beside "Retry now", the usual label would not show that it takes future jobs too.
        Action::RunNow if offered.contains(&Action::RetryNow) => "Run early…",
        _ => action.label(),
    };
    let all = Subject::all(search.clone());
    html! {
        form #rows method="get" action={ (viewer.root) "jobs/change" } {
            (hidden(&search.fields()))
            input type="hidden" name="selected" value="on";
            div.choices {
                @if offers_all {
                    div.all role="group" aria-label="Actions on all matching jobs" {
                        small { "All matching jobs" }
                        @for &action in &offered {
                            a.button.small.gone[action.is_destructive()] href={ (viewer.root) (all.path(action)) } { (label(action)) }
                        }
                    }
                }
                div.ticked role="group" aria-label="Actions on selected jobs" {
                    small { "Selected jobs" }
                    @for &action in &offered {
                        button.small.gone[action.is_destructive()] name="do" value=(action.name()) { (label(action)) }
                    }
                }
                label.check.scripted { input #tick-all type="checkbox"; "Whole page" }
            }
            (table)
        }
    }
}

pub(super) fn link(viewer: &Viewer, subject: &Subject, action: Action) -> Markup {
    html! { a.button.gone[action.is_destructive()] href={ (viewer.root) (subject.path(action)) } { (action.label()) } }
}

pub(crate) fn job_action(viewer: &Viewer, job: JobId, action: Action) -> Markup {
    link(viewer, &Subject::Job(job), action)
}

/// The actions on one job. Only a retry is primary, because a job that has not failed needs no action.
pub(crate) fn job_actions(viewer: &Viewer, job: JobId, state: JobState) -> Markup {
    html! { @for action in Action::offered(&[state]) {
        @match action {
            Action::RetryDownstream => (retry::button(viewer, job)),
            Action::RetryNow => a.button.go href={ (viewer.root) (Subject::Job(job).path(action)) } { (action.label()) },
            _ => (job_action(viewer, job, action)),
        }
    } }
}
