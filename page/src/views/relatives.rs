//! A batch's members, and a job's dependencies and children. The library lists those that have not succeeded first.

use awa::{JobId, JobState, Promise, PromiseKind, PromiseOutcome, Workflow};
use maud::{Markup, html};

use super::workflow::outcome;
use crate::layout::Viewer;
use crate::words::{shown, thousands};

/// How many parents and dependants the picture has.
const DRAWN_MAX: usize = 8;
/// How many rows a table has before it leaves out jobs that have completed.
const ROWS_MIN: usize = 10;

/// A related job or batch.
#[derive(Clone, Copy)]
struct Node {
    id: JobId,
    is_batch: bool,
    is_detached: bool,
    outcome: Option<PromiseOutcome>,
}

impl Node {
    fn of(promise: &Promise) -> Self {
        let is_batch = promise.kind == PromiseKind::Batch;
        Self { id: promise.job, is_batch, is_detached: false, outcome: promise.outcome }
    }

    const fn noun(self) -> &'static str {
        if self.is_batch { "batch" } else { "job" }
    }

    fn link(self, viewer: &Viewer) -> Markup {
        html! { a href={ (viewer.root) "jobs/" (self.id.0) } { (self.noun()) " " (self.id.0) } }
    }

    /// Empty for a batch, and for a job that is pruned.
    fn kind(self, flow: &Workflow) -> String {
        flow.jobs.get(&self.id).map(|job| shown(&job.kind)).unwrap_or_default()
    }

    fn state(self, flow: &Workflow) -> Markup {
        flow.jobs.get(&self.id).map_or_else(|| outcome(self.outcome), |job| job_state(job.state))
    }

    const fn has_completed(&self) -> bool {
        matches!(self.outcome, Some(PromiseOutcome::Completed))
    }
}

pub(super) fn job_state(state: JobState) -> Markup {
    html! {
        @match state {
            JobState::Completed => span.well { "completed" },
            JobState::Failed => span.now { "failed" },
            JobState::Retryable => span.soon { "retryable" },
            JobState::WaitingExternal => "waiting",
            JobState::Available | JobState::Scheduled | JobState::Running | JobState::Cancelled => (state.as_str()),
        }
    }
}

/// The first `len` nodes, which alternate between outcomes, with equal outcomes together.
fn first(nodes: impl Iterator<Item = Node>, len: usize) -> Vec<Node> {
    let mut nodes: Vec<_> = nodes.take(len).collect();
    nodes.sort_by_key(|node| (node.has_completed(), node.outcome, node.id));
    nodes
}

fn table(viewer: &Viewer, flow: &Workflow, heading: &str, nodes: &[Node]) -> Markup {
    html! {
        table.relatives {
            thead { tr { th { (heading) } th { "Kind" } th { "State" } } }
            tbody { @for node in nodes { tr {
                td { (node.link(viewer)) @if node.is_detached { small { "detached" } } }
                td { (node.kind(flow)) }
                td { (node.state(flow)) }
            } } }
        }
    }
}

/// The members of this batch.
pub(super) fn members(viewer: &Viewer, flow: &Workflow) -> Markup {
    let all = || flow.parents.iter().map(Node::of);
    let listed = first(all(), all().filter(|node| !node.has_completed()).count().max(ROWS_MIN));
    let Some((_, progress)) = flow.batch.filter(|_| !listed.is_empty()) else { return html! {} };
    let unlisted = progress.total() - listed.len() as i64;
    let open = progress.total() - progress.completed - listed.len() as i64;
    html! {
        h2 { "Members" }
        (table(viewer, flow, "Member", &listed))
        @if unlisted > 0 {
            p.soft {
                "Not listed: " (thousands(unlisted)) " more, "
                @if open > 0 { (thousands(open)) " of which have not succeeded." } @else { "which have completed." }
            }
        }
    }
}

/// The job that spawned this one, and its children.
pub(super) fn family(viewer: &Viewer, flow: &Workflow) -> Markup {
    let children = flow.children.iter().map(|child| Node {
        id: child.id,
        is_batch: child.is_batch,
        is_detached: child.is_detached,
        outcome: child.outcome,
    });
    let children = first(children, Workflow::NEIGHBOURS_MAX);
    html! {
        @if flow.spawner.is_some() || !children.is_empty() { h2 { "Tree" } }
        @if let Some(id) = flow.spawner {
            p {
                "Spawned by " a href={ (viewer.root) "jobs/" (id.0) } { "job " (id.0) }
                @if let Some(job) = flow.jobs.get(&id) { ", " (shown(&job.kind)) } "."
            }
        }
        @if !children.is_empty() { (table(viewer, flow, "Child", &children)) }
        @if children.len() == Workflow::NEIGHBOURS_MAX {
            p.soft { "Only " (Workflow::NEIGHBOURS_MAX) " children are listed. Completed ones are the first to be left out." }
        }
    }
}

/// The parents, the job and its dependants, in the order in which they finish. A batch's members are not drawn.
pub(super) fn graph(viewer: &Viewer, own: &Promise, flow: &Workflow) -> Markup {
    let own = Node::of(own);
    let parents = if own.is_batch { &[] } else { &flow.parents[..] };
    if parents.is_empty() && flow.dependants.is_empty() {
        return html! {};
    }
    let details = |node: Node| {
        let kind = node.kind(flow);
        html! { @if !kind.is_empty() { span.kind { (kind) } } small { (node.state(flow)) } }
    };
    let nodes = |label: &str, all: &[Promise]| {
        html! {
            ul aria-label=(label) {
                @for node in first(all.iter().map(Node::of), DRAWN_MAX) { li { (node.link(viewer)) (details(node)) } }
                @if all.len() > DRAWN_MAX {
                    li.soft { "and " @if all.len() == Workflow::NEIGHBOURS_MAX { "at least " } (all.len() - DRAWN_MAX) " more" }
                }
            }
        }
    };
    let arrow = html! {
        svg.arrow width="24" height="24" aria-hidden="true" { path d="M0 12H23M17 6l6 6-6 6" {} }
    };
    html! {
        h2 { "Dependencies" }
        div.graph {
            @if !parents.is_empty() { (nodes("Depends on", parents)) (arrow) }
            ul { li aria-current="true" { "this " (own.noun()) (details(own)) } }
            @if !flow.dependants.is_empty() { (arrow) (nodes("Needed by", &flow.dependants)) }
        }
    }
}
