//! What a job waits for, its result, its batch, its dependencies and its children. Handles
//! and tokens are never rendered.

use awa::{
    BatchProgress, Instant, JobRow, JobState, Promise, PromiseKind, PromiseOutcome, Workflow,
};
use awa_core::promise::is_endless;
use axum::http::StatusCode;
use maud::{Markup, html};

use super::relatives;
use crate::act::{retry, signal, trees};
use crate::feed::OneJob;
use crate::layout::{Page, Section, Viewer};
use crate::words::{counted, indented, shown, thousands, time};
use crate::{App, bulk};

/// The signal, job, batch or sleep that the job is waiting for now.
pub(super) fn waits_for<'a>(job: &JobRow, flow: &'a Workflow) -> Option<&'a Promise> {
    let begun = |kind| {
        let is_open = |step: &&Promise| step.outcome.is_none() && step.deadline.is_some();
        flow.steps.iter().filter(is_open).find(|step| step.kind == kind)
    };
    if job.state == JobState::WaitingExternal {
        // A job that waits in place has no watch.
        flow.awaited.as_ref().or_else(|| begun(PromiseKind::Signal))
    } else {
        begun(PromiseKind::Sleep).filter(|_| job.state == JobState::Scheduled)
    }
}

pub(super) fn finding(awaited: &Promise) -> String {
    if awaited.kind == PromiseKind::Sleep {
        "is sleeping".to_owned()
    } else if awaited.kind == PromiseKind::Signal {
        format!("is waiting for the signal “{}”", shown(&awaited.name))
    } else {
        format!("is waiting for {} {}", awaited.kind, awaited.job)
    }
}

pub(super) fn timeout(deadline: Instant, now: Instant) -> Markup {
    let is_endless = is_endless(deadline.since(now).into());
    html! { @if is_endless { "has no timeout" } @else { "times out " (time(deadline, now)) } }
}

pub(super) fn outlook(
    app: &App,
    viewer: &Viewer,
    flow: &Workflow,
    awaited: &Promise,
    now: Instant,
) -> Markup {
    let is_waiting = |step: &&Promise| step.kind == PromiseKind::Wait && step.outcome.is_none();
    let deadline = awaited.deadline.or_else(|| flow.steps.iter().find(is_waiting)?.deadline);
    html! {
        @match (awaited.kind, deadline) {
            (PromiseKind::Sleep, Some(at)) => { "It continues " (time(at, now)) "." }
            (PromiseKind::Signal, Some(at)) => {
                "The wait " (timeout(at, now)) ". For the signal's token, run " code { (app.client.command_line("show")) " " (awaited.job.0) }
            }
            (_, Some(at)) => { "It continues when " (link(viewer, awaited)) " finishes. The wait " (timeout(at, now)) "." }
            (_, None) => { "It runs once everything that it depends on has succeeded, and is cancelled otherwise. It has no timeout." }
        }
        @if let Some(other) = flow.jobs.get(&awaited.job).filter(|_| awaited.kind == PromiseKind::Job) {
            " " a href={ (viewer.root) "jobs/" (other.id.0) } { "Job " (other.id.0) } " (" (shown(&other.kind)) ") is " (relatives::job_state(other.state)) "."
        }
    }
}

/// The view of a batch, or of a job whose outcome has outlasted its history. `None` if no outcome is stored either.
pub(super) fn page(app: &App, viewer: &Viewer, read: &OneJob) -> Option<Page> {
    let flow = &read.workflow;
    let own = flow.own.as_ref()?;
    let is_batch = own.kind == PromiseKind::Batch;
    let (status, title) = if is_batch {
        (StatusCode::OK, batch_title(own, flow))
    } else {
        (StatusCode::NOT_FOUND, format!("Job {} not found", own.job))
    };
    // The job's kind is unknown.
    let is_hidden = !is_batch && !app.settings.hidden_kinds.is_empty();
    let main = html! {
        h1 { (title) }
        @if !is_batch {
            p.lede {
                @if read.is_kept { "It has been pruned, but its args are kept for a repair." } @else { "It has been pruned or discarded." }
                @if own.outcome.is_some() { " Its outcome was: " (outcome(own.outcome)) "." }
            }
        }
        @if app.settings.may_write {
            div.do { (actions(viewer, read, false)) @if read.is_kept { (bulk::job_action(viewer, own.job, bulk::Action::Discard)) } }
        }
        (sections(viewer, flow, is_hidden))
    };
    Some(Page { status, section: Section::Workflows, title, main, now: Some(read.now) })
}

fn batch_title(batch: &Promise, flow: &Workflow) -> String {
    // A failed batch keeps its outcome while its members are retried.
    let is_open = flow.batch.is_some_and(|(_, members)| members.pending > 0);
    let state = match batch.outcome {
        Some(_) if flow.retried_members() > 0 => "is being repaired",
        None => "is in progress",
        Some(PromiseOutcome::Cancelled) => "was cancelled",
        Some(PromiseOutcome::Failed) if is_open => "is in progress",
        Some(PromiseOutcome::Failed) => "failed",
        Some(_) => "has finished",
    };
    format!("Batch {} {state}", batch.job)
}

/// Empty for a plain job. `is_hidden` withholds the result.
pub(super) fn sections(viewer: &Viewer, flow: &Workflow, is_hidden: bool) -> Markup {
    let Some(own) = &flow.own else { return html! {} };
    html! {
        @if let Some(result) = value_of(own) {
            h2 { "Result" }
            @if is_hidden { p.soft { "Hidden for jobs of this kind." } }
            @else { pre.value tabindex="0" { (indented(result)) } }
        }
        @if let Some((batch, progress)) = flow.batch {
            h2 { @if batch.id() == own.job { "Progress" } @else { a href={ (viewer.root) "jobs/" (batch.id().0) } { "Batch " (batch.id().0) } } }
            (progress_bar(progress))
            @if let retried @ 1.. = flow.retried_members() {
                p.lede.soon { "Being retried: " (counted(retried as i64, "member")) "." }
            }
        }
        @if own.kind == PromiseKind::Batch { (relatives::members(viewer, flow)) }
        (relatives::graph(viewer, own, flow))
        (relatives::family(viewer, flow))
    }
}

fn has_failed(outcome: Option<PromiseOutcome>) -> bool {
    matches!(outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled))
}

/// Whether a dependant or a child has failed or was cancelled, or a member unless its batch was cancelled.
fn has_stopped(flow: &Workflow) -> bool {
    let Some(own) = &flow.own else { return false };
    if own.kind == PromiseKind::Batch && own.outcome == Some(PromiseOutcome::Cancelled) {
        return false;
    }
    let members = flow.batch.filter(|(batch, _)| batch.id() == own.job);
    members.is_some_and(|(_, members)| members.failed + members.cancelled > 0)
        || flow.dependants.iter().any(|job| job.kind == PromiseKind::Job && has_failed(job.outcome))
        || flow.children.iter().any(|child| has_failed(child.outcome))
}

/// Explains why retrying a cancelled dependant on its own would have no effect.
pub(super) fn obstacle(viewer: &Viewer, flow: &Workflow) -> Markup {
    html! {
        @if let Some(parent) = flow.parents.iter().find(|parent| has_failed(parent.outcome)) {
            " It would be cancelled again, because " (link(viewer, parent)) " has not succeeded: retry downstream from there."
        }
    }
}

/// What a retry or a cancellation of the job leaves as it is.
pub(super) fn leftovers(flow: &Workflow) -> Markup {
    html! {
        @if let [first, others @ ..] = &flow.stored_failures[..] {
            " A retry will replay the stored failure of “" (shown(&first.step)) "”"
            @if !others.is_empty() { " and " (thousands(others.len() as i64)) " more" } "."
        }
        @if !flow.left_running.is_empty() {
            " It has descendants that will still run, such as job " (flow.left_running[0].0) ", unless you cancel the tree."
        }
    }
}

/// The changes that only workflows and batches have. A retry may also withdraw the pending cancellation of a child.
pub(super) fn actions(viewer: &Viewer, read: &OneJob, has_ended: bool) -> Markup {
    let flow = &read.workflow;
    let may_retry = has_stopped(flow) || read.has_doomed_child;
    html! {
        (signal::controls(viewer, flow))
        @if let Some(own) = flow.own.as_ref().filter(|_| !has_ended && may_retry) { (retry::button(viewer, own.job)) }
        (trees::controls(viewer, flow, has_ended))
    }
}

/// The value of a promise that completed. A wait's value belongs to another job, whose kind may be hidden.
pub(super) fn value_of(promise: &Promise) -> Option<&str> {
    let has_value = promise.outcome == Some(PromiseOutcome::Completed);
    promise.value.as_deref().filter(|_| has_value && promise.kind != PromiseKind::Wait)
}

pub(super) fn state(promise: &Promise) -> Markup {
    // A sleep is stored as a wait that times out.
    let is_over = promise.kind == PromiseKind::Sleep && promise.outcome.is_some();
    outcome(if is_over { Some(PromiseOutcome::Completed) } else { promise.outcome })
}

pub(super) fn outcome(outcome: Option<PromiseOutcome>) -> Markup {
    html! {
        @match outcome {
            None => "pending",
            Some(PromiseOutcome::Completed) => span.well { "completed" },
            Some(PromiseOutcome::Failed) => span.now { "failed" },
            Some(PromiseOutcome::TimedOut) => span.soon { "timed out" },
            Some(other) => (other.as_str()),
        }
    }
}

/// The members that have an outcome: its name, and their offset and number.
fn parts(progress: BatchProgress) -> [(&'static str, i64, i64); 3] {
    let BatchProgress { completed, failed, cancelled, .. } = progress;
    [
        ("completed", 0, completed),
        ("failed", completed, failed),
        ("cancelled", completed + failed, cancelled),
    ]
}

pub(super) fn bar(progress: BatchProgress) -> Markup {
    html! {
        svg.progress viewBox={ "0 0 " (progress.total().max(1)) " 1" } preserveAspectRatio="none" aria-hidden="true" {
            @for (name, x, width) in parts(progress) { rect class=(name) x=(x) width=(width) height="1" {} }
        }
    }
}

fn progress_bar(progress: BatchProgress) -> Markup {
    html! {
        (bar(progress))
        p.lede {
            (counted(progress.total(), "member")) ": " (thousands(progress.pending)) " pending"
            @for (name, _, jobs) in parts(progress) { ", " (thousands(jobs)) " " (name) }
        }
    }
}

fn link(viewer: &Viewer, to: &Promise) -> Markup {
    html! { a href={ (viewer.root) "jobs/" (to.job.0) } { (to.kind.as_str()) " " (to.job.0) } }
}
