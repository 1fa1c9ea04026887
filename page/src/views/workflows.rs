//! The list of batches and workflows.

use awa::workflow::{JobSummary, PromiseOutcome, WorkflowCursor, WorkflowState, WorkflowSummary};
use awa::{JobExcerpt, JobState};
use axum::http::StatusCode;
use maud::{Markup, html};

use super::{listed_args, query, relatives, workflow};
use crate::App;
use crate::conditions::{Fields, text};
use crate::feed::Workflows;
use crate::layout::{self, Page, Section, Viewer};
use crate::words::{counted, shown, start_of, thousands, time};

const PER_PAGE: usize = 25;
/// Bytes of an error in a row.
const ERROR_LEN_MAX: usize = 400;

fn selection(asked: &Fields) -> Result<(Option<WorkflowState>, Option<WorkflowCursor>), String> {
    let given = |name| Some(text(asked, name)).filter(|text| !text.is_empty());
    let state = |word: &str| {
        WorkflowState::from_word(word).ok_or_else(|| format!("Unknown workflow state {word:?}."))
    };
    let after = |text: &str| text.parse().map_err(|why| format!("{text:?} is invalid: {why}."));
    Ok((given("state").map(state).transpose()?, given("after").map(after).transpose()?))
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields) -> Page {
    let section = Section::Workflows;
    let (state, after) = match selection(asked) {
        Ok(selection) => selection,
        Err(why) => {
            return layout::failed(section, StatusCode::BAD_REQUEST, "Invalid filter", &why);
        }
    };
    // One more shows whether there is a next page.
    let read = match app.feed.workflows(&app.client, state, after, PER_PAGE as i64 + 1).await {
        Ok(read) => read,
        Err(error) => return layout::unread(section, &error),
    };
    let (listed, rest) = read.page.split_at(read.page.len().min(PER_PAGE));
    let word = |state: Option<WorkflowState>| state.map_or("", WorkflowState::as_str);
    let link = |state, after: &str| {
        format!("{}workflows{}", viewer.root, query(&[("state", word(state)), ("after", after)]))
    };
    let title = "Batches and workflows".to_owned();
    let main = html! {
        h1 { (title) }
        p.lede { "Batches, and jobs with steps, children or dependencies. Failed and unfinished ones come first." }
        nav.states aria-label="States" {
            @for other in [None].into_iter().chain(WorkflowState::ALL.map(Some)) {
                a href=(link(other, "")) aria-current=[(other == state).then_some("page")] { (other.map_or("all", WorkflowState::as_str)) }
            }
        }
        @if let Err(error) = &read.excerpts { p.lede.now { "Could not read args, steps and errors: " (shown(&format!("{error:#}"))) } }
        @if listed.is_empty() { p.below { "There are " @if after.is_some() { "no more." } @else { "none." } } }
        @else {
            table.workflows {
                thead { tr { th { "Batch or workflow" } th { "State" } th { "Progress" } th.n { "Enqueued" } } }
                tbody { @for entry in listed { (row(app, viewer, entry, &read)) } }
            }
        }
        p.below {
            @if after.is_some() { a href=(link(state, "")) { "First page" } }
            @if let (Some(last), [_, ..]) = (listed.last(), rest) { a href=(link(state, &last.cursor().to_string())) { "Next" } }
        }
    };
    Page { status: StatusCode::OK, section, title, main, now: Some(read.now) }
}

fn state(entry: &WorkflowSummary) -> Markup {
    match (entry.progress, &entry.job, entry.outcome) {
        (None, Some(job), _) => relatives::job_state(job.state),
        (Some(_), _, None) => html! { "in progress" },
        (Some(members), _, Some(PromiseOutcome::Completed)) => html! {
            @if members.failed > 0 { span.now { "finished with failures" } } @else { span.well { "finished" } }
        },
        (_, _, outcome) => workflow::outcome(outcome),
    }
}

/// The cause of a job's last error, unless the job has got past it.
fn cause<'a>(app: &App, job: &JobSummary, excerpt: &'a JobExcerpt) -> Option<&'a str> {
    let error = app.error_of(&job.kind, excerpt.last_error.as_deref()?);
    matches!(job.state, JobState::Retryable | JobState::Failed | JobState::Cancelled)
        .then(|| awa::error_summary(error))
}

fn row(app: &App, viewer: &Viewer, entry: &WorkflowSummary, read: &Workflows) -> Markup {
    let [first, blocker] = [&entry.job, &entry.blocker].map(|job| {
        let job = job.as_ref()?;
        Some((job, read.excerpts.as_ref().ok()?.get(&job.id)?))
    });
    // The job of a batch is only one of its members.
    let own = first.filter(|_| entry.progress.is_none());
    let [own_cause, blocker_cause] =
        [own, blocker].map(|job| job.and_then(|(job, excerpt)| cause(app, job, excerpt)));
    let blocker_cause = blocker_cause.filter(|it| !own_cause.is_some_and(|own| own.contains(it)));
    let error = |cause: Option<&str>| html! { @if let Some(cause) = cause { code.cut { (shown(start_of(cause, ERROR_LEN_MAX))) } } };
    html! {
        tr id={ "workflow-" (entry.id.0) } {
            td {
                a href={ (viewer.root) "jobs/" (entry.id.0) } { b { @if entry.progress.is_some() { "batch " } @else { "job " } (entry.id.0) } }
                @if let Some(job) = &entry.job { small { (shown(&job.kind)) @if entry.progress.is_some() && first.is_some() { ", for example" } } }
                @if let Some((job, excerpt)) = first { (listed_args(app, &job.kind, excerpt.args_start.as_deref())) }
            }
            td { (state(entry)) }
            td.wide {
                @if let Some(members) = entry.progress {
                    (workflow::bar(members))
                    small {
                        (thousands(members.completed)) " of " (counted(members.total(), "member")) " completed"
                        @if members.failed > 0 { ", " span.now { (thousands(members.failed)) " failed" } }
                        @if members.cancelled > 0 { ", " (thousands(members.cancelled)) " cancelled" }
                    }
                }
                @if let Some((_, JobExcerpt { completed_steps, last_step: Some(last), .. })) = own {
                    small { (counted(*completed_steps, "step")) " completed, most recently “" (shown(last)) "”" }
                }
                (error(own_cause))
                @if let Some(name) = &entry.signal { small { "Waiting for the signal “" (shown(name)) "”" } }
                @if let Some(batch) = entry.awaited_batch { small { "Waiting for " a href={ (viewer.root) "jobs/" (batch.0) } { "batch " (batch.0) } } }
                @if let Some(job) = &entry.blocker {
                    small {
                        @if entry.state == WorkflowState::Failed { "See " } @else { "Held up by " }
                        a href={ (viewer.root) "jobs/" (job.id.0) } { "job " (job.id.0) } ", " (shown(&job.kind)) ": " (relatives::job_state(job.state))
                    }
                    (error(blocker_cause))
                }
            }
            td.n { @if let Some(job) = &entry.job { (time(job.created_at, read.now)) } }
        }
    }
}
