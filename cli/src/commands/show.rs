//! `awa show`: one job, with its timeline, what it waits for, its result, dependencies and children.

mod requests;
mod timeline;

use std::mem::discriminant;
use std::process::ExitCode;
use std::time::SystemTime;

use awa::engine::Payload;
use awa::{
    BatchProgress, Client, Descendant, Handle, JobId, JobRow, JobState, Obstacle, Promise,
    PromiseKind, PromiseOutcome, TimelineEntry, WaitReason, Workflow,
};
use awa_core::promise::is_endless;
use serde::Serialize;
use serde_json::value::RawValue;
use unicode_width::UnicodeWidthStr as _;

use self::requests::RequestView;
use super::limits::report::{reason_json, reason_text};
use super::pause::{pause_json, pause_text};
use super::{Done, Invocation, not_found, shown};
use crate::draw::{self, Style, thousands};
use crate::output::{Failed, JobView, instant, is_terminal, job_text, json_shown};
use crate::suggest;
use crate::wording::counted;

/// How many parents, dependants and children the text form lists.
const DRAWN_MAX: usize = 10;
/// Characters of a step's value in the text form.
const VALUE_WIDTH: usize = 120;

pub(super) async fn show(invocation: &Invocation, job: JobId) -> Done {
    #[derive(Serialize)]
    struct View<'a> {
        /// Absent for a batch.
        #[serde(flatten)]
        job: Option<JobView<'a>>,
        /// Absent for a plain job.
        #[serde(skip_serializing_if = "Option::is_none")]
        workflow: Option<WorkflowView<'a>>,
        /// Absent unless the job is available in a limited queue.
        #[serde(skip_serializing_if = "Option::is_none")]
        wait_reason: Option<serde_json::Value>,
        /// The pauses of its queue. Absent unless they keep the job from starting.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        paused: Vec<serde_json::Value>,
        #[serde(flatten)]
        extras: Option<Extras>,
        timeline: Vec<timeline::EntryView<'a>>,
    }
    let client = invocation.client().await?;
    let (row, mut workflow) = (client.load(job).await?, client.workflow(job).await?);
    if row.as_ref().is_some_and(|row| row.state == JobState::WaitingExternal) {
        // A job that waits in place has no watch.
        let is_awaited = |step: &&Promise| step.outcome.is_none() && step.deadline.is_some();
        let in_place = || workflow.steps.iter().find(is_awaited).cloned();
        workflow.awaited = workflow.awaited.take().or_else(in_place);
    }
    let style = Style::of_stdout();
    let mut text = match (&row, &workflow.own) {
        (Some(row), _) => job_text(row, style),
        // A batch, or a job whose outcome has outlasted its history.
        (None, Some(own)) => outcome_text(own, &workflow, style),
        (None, None) => return not_found(invocation, job),
    };
    let is_available = row.as_ref().is_some_and(|row| row.state == JobState::Available);
    let reason = if is_available { client.wait_reason(job).await? } else { None };
    let extras = match &row {
        Some(row) => Some(Extras::read(&client, row, reason.as_ref()).await?),
        None => None,
    };
    text.extend(extras.as_ref().map(|extras| extras.text(style)));
    if let Some(reason) = &reason {
        text += &format!("\n{:<13} {}", "wait_reason", reason_text(reason));
    }
    let mut pauses = if is_available { client.pauses().await? } else { Vec::new() };
    pauses.retain(|pause| row.as_ref().is_some_and(|row| pause.covers(row.queue.as_str())));
    let paused = ("paused", pauses.iter().map(pause_text).collect());
    let entries = TimelineEntry::all(row.as_ref(), &workflow);
    let timeline = (
        "timeline",
        entries.iter().flat_map(|entry| timeline::lines(entry, &workflow, style)).collect(),
    );
    for (label, lines) in [paused].into_iter().chain(sections(&workflow, style)).chain([timeline]) {
        for (index, line) in lines.iter().enumerate() {
            text += &format!("\n{:<13} {line}", if index == 0 { label } else { "" });
        }
    }
    let view = View {
        job: row.as_ref().map(JobView::whole).transpose()?,
        workflow: workflow.own.as_ref().map(|own| WorkflowView::of(own, &workflow)).transpose()?,
        wait_reason: reason.as_ref().map(reason_json),
        paused: pauses.iter().map(pause_json).collect(),
        extras,
        timeline: entries.iter().map(timeline::EntryView::of).collect::<Result<_, _>>()?,
    };
    invocation.say(&text, &view)?;
    Ok(ExitCode::SUCCESS)
}

fn outcome_text(own: &Promise, workflow: &Workflow, style: Style) -> String {
    let mut text = format!("{:<13} {}", "state", state_of(own.outcome));
    if let Some(error) = own.outcome.and_then(|_| workflow.result()?.error()) {
        text += &format!("\n{:<13} {}", "error", draw::shown(&error, usize::MAX, style));
    }
    if own.kind == PromiseKind::Job && own.outcome.is_some() && is_terminal() {
        let note = "the job was pruned or discarded, so its kind, queue and args are not shown";
        text += &format!("\n{:<13} {note}", "note");
    }
    text
}

/// The facts about a job that are not columns of its row.
#[derive(Serialize)]
struct Extras {
    has_key: bool,
    worker: Option<WorkerView>,
    /// Why a worker could not run it.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rerun_of: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reruns: Vec<i64>,
    /// The job's own time limit. A worker's limits are not stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline_s: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    obstacles: Vec<ObstacleView>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pending_requests: Vec<RequestView>,
}

/// A reason why the job is not running.
#[derive(Serialize)]
struct ObstacleView {
    name: &'static str,
    message: String,
    /// Whether the text already has it as `paused` or `wait_reason`.
    #[serde(skip)]
    has_own_field: bool,
}

impl ObstacleView {
    /// A job is worth showing even if these cannot be read.
    async fn all(client: &Client, row: &JobRow, reason: Option<&WaitReason>) -> Vec<Self> {
        let obstacles = client.obstacles(row).await.unwrap_or_else(|error| {
            eprintln!("awa: {}", Failed::other("could not check why the job is waiting", error));
            Vec::new()
        });
        Vec::from_iter(obstacles.iter().map(|obstacle| Self {
            name: obstacle.as_str(),
            message: suggest::in_text(&obstacle.to_string()),
            has_own_field: match obstacle {
                Obstacle::Paused(_) => row.state == JobState::Available,
                Obstacle::Limit(limit) => reason.map(discriminant) == Some(discriminant(limit)),
                _ => false,
            },
        }))
    }
}

/// The host and process are null if the worker is no longer listed.
#[derive(Serialize)]
struct WorkerView {
    id: i64,
    host: Option<String>,
    process: Option<i64>,
}

impl Extras {
    async fn read(
        client: &Client,
        row: &JobRow,
        reason: Option<&WaitReason>,
    ) -> Result<Self, Failed> {
        let mut worker = None;
        if let Some(id) = row.worker {
            let listed = client.workers().await?.into_iter().find(|known| known.worker == id);
            let (host, process) = listed.map(|known| (known.host, known.process)).unzip();
            worker = Some(WorkerView { id: id.0, host, process });
        }
        let payload = Payload::parse(row.payload.as_deref());
        Ok(Self {
            has_key: client.has_unique_key(row).await?,
            worker,
            reason: Payload::reason_of(row),
            rerun_of: payload.rerun_of().map(|job| job.0),
            reruns: match row.state {
                JobState::Completed => {
                    client.reruns_of(row.job).await?.iter().map(|job| job.0).collect()
                }
                _ => Vec::new(),
            },
            deadline_s: payload.deadline().map(|limit| limit.as_secs_f64()),
            expires_at: payload.expires_at(row.created_at).map(instant),
            obstacles: ObstacleView::all(client, row, reason).await,
            pending_requests: RequestView::all(client, row.job).await,
        })
    }

    fn text(&self, style: Style) -> String {
        let key = self.has_key.then(|| ("key", "yes (only its digest is stored)".to_owned()));
        let worker = self.worker.as_ref().map(|worker| match (&worker.host, worker.process) {
            (Some(host), Some(process)) => {
                ("worker", format!("{}, process {process}", draw::shown(host, usize::MAX, style)))
            }
            _ => ("worker", format!("{} (no longer listed)", worker.id)),
        });
        let source = self.rerun_of.map(|job| ("rerun_of", format!("job {job}")));
        let deadline = self
            .deadline_s
            .map(|s| ("deadline", format!("{s} s per attempt, unless the worker caps it")));
        let expiry = self.expires_at.clone().map(|at| ("expires_at", at));
        let obstacles = self.obstacles.iter().filter(|obstacle| !obstacle.has_own_field);
        let obstacles = obstacles.map(|obstacle| ("obstacle", obstacle.message.clone()));
        let requests = self.pending_requests.iter().map(|request| ("request", request.text()));
        // Scripts parse the piped text, so they get these only in JSON.
        let reruns = self.reruns.iter().map(|job| ("rerun_as", format!("job {job}")));
        let advice = reruns.chain(obstacles).chain(requests).filter(|_| is_terminal());
        [key, worker, source, deadline, expiry]
            .into_iter()
            .flatten()
            .chain(advice)
            .map(|(name, value)| format!("\n{name:<13} {value}"))
            .collect()
    }
}

fn sections(workflow: &Workflow, style: Style) -> Vec<(&'static str, Vec<String>)> {
    let Some(own) = &workflow.own else { return Vec::new() };
    let result = value_of(own).map(|json| json_shown(json, style));
    let batch =
        workflow.batch.map(|(handle, progress)| vec![handle.to_string(), progress_text(progress)]);
    vec![
        ("handle", own.handle.iter().map(Handle::to_string).collect()),
        (
            "waiting_for",
            workflow.awaited.iter().flat_map(|on| awaited_text(on, workflow, style)).collect(),
        ),
        ("result", result.into_iter().collect()),
        ("batch", batch.unwrap_or_default()),
        ("dependencies", picture(own, workflow)),
        ("spawned_by", workflow.spawner.iter().map(|job| format!("job {job}")).collect()),
        ("children", children_text(own.job, workflow)),
    ]
}

fn children_text(job: JobId, workflow: &Workflow) -> Vec<String> {
    let children = &workflow.children;
    let line = |ChildView { kind, id, state, detached }| {
        let detached = if detached { ", detached" } else { "" };
        format!("{kind} {} ({state}{detached})", id_and_kind(JobId(id), workflow))
    };
    let more = (children.len() > DRAWN_MAX)
        .then(|| suggest::in_text(&format!("and more: see `awa tree {job}`")));
    children.iter().take(DRAWN_MAX).map(ChildView::of).map(line).chain(more).collect()
}

fn awaited_text(awaited: &Promise, workflow: &Workflow, style: Style) -> Vec<String> {
    if awaited.kind != PromiseKind::Signal {
        return vec![node(awaited, workflow)];
    }
    let token = awaited.handle.map(|token| format!("token {token}"));
    [format!("signal {}{}", name(awaited, style), until(awaited))]
        .into_iter()
        .chain(token)
        .collect()
}

fn step_text(step: &Promise, style: Style) -> String {
    let detail = match (step.outcome, stored_value(step), step.handle) {
        (None, _, Some(token)) => format!("{}, token {token}", until(step)),
        (None, _, None) => until(step),
        (Some(_), Some(json), _) => {
            format!(": {}", draw::shown(&json_shown(json, style), VALUE_WIDTH, style))
        }
        (Some(_), None, _) => String::new(),
    };
    format!("{} {} {}{detail}", step.kind, name(step, style), step_state(step))
}

fn name(promise: &Promise, style: Style) -> String {
    format!("\"{}\"", draw::shown(&promise.name, usize::MAX, style))
}

/// Scripts get the stored deadline in the piped text, even for a wait without a timeout.
fn until(promise: &Promise) -> String {
    let left = |at| awa::system_time(at).duration_since(SystemTime::now());
    match promise.deadline {
        Some(at) if is_terminal() && left(at).is_ok_and(is_endless) => {
            " with no timeout".to_owned()
        }
        Some(at) => format!(" until {}", instant(at)),
        None => String::new(),
    }
}

/// A sleep is stored as a wait that times out.
fn step_state(step: &Promise) -> &'static str {
    let is_over = step.kind == PromiseKind::Sleep && step.outcome.is_some();
    state_of(if is_over { Some(PromiseOutcome::Completed) } else { step.outcome })
}

/// The parents above the job, and its dependants below.
fn picture(own: &Promise, workflow: &Workflow) -> Vec<String> {
    let listed = |all: &[Promise]| {
        let mut lines: Vec<_> = all.iter().take(DRAWN_MAX).map(|it| node(it, workflow)).collect();
        if all.len() > DRAWN_MAX {
            let or_more = if all.len() == Workflow::NEIGHBOURS_MAX { "at least " } else { "" };
            lines.push(format!("and {or_more}{} more", all.len() - DRAWN_MAX));
        }
        lines
    };
    let (parents, dependants) = (listed(&workflow.parents), listed(&workflow.dependants));
    if parents.is_empty() && dependants.is_empty() {
        return Vec::new();
    }
    let width = parents.iter().map(|node| node.width()).max().unwrap_or(0);
    let mut lines: Vec<_> = parents.iter().map(|node| draw::padded(node, width) + " -+").collect();
    let own = format!("this {}", own.kind);
    let stem = if parents.is_empty() { String::new() } else { format!("{:width$}  +-> ", "") };
    lines.push(format!("{stem}{own}"));
    let indent = " ".repeat(stem.len() + 1);
    lines.extend(dependants.iter().map(|node| format!("{indent}+-> {node}")));
    lines
}

fn node(promise: &Promise, workflow: &Workflow) -> String {
    format!(
        "{} {} ({})",
        promise.kind,
        id_and_kind(promise.job, workflow),
        state_of(promise.outcome)
    )
}

/// Only the id is known of a batch, and of a job that is pruned or discarded.
fn id_and_kind(id: JobId, workflow: &Workflow) -> String {
    workflow
        .jobs
        .get(&id)
        .map_or_else(|| id.to_string(), |job| format!("{id} {}", shown(&job.kind)))
}

pub(super) fn state_of(outcome: Option<PromiseOutcome>) -> &'static str {
    outcome.map_or("pending", PromiseOutcome::as_str)
}

pub(super) fn progress_text(progress: BatchProgress) -> String {
    let BatchProgress { pending, completed, failed, cancelled, .. } = progress;
    let [pending, completed, failed, cancelled] =
        [pending, completed, failed, cancelled].map(thousands);
    let members = counted(progress.total(), "member");
    format!(
        "{members}: {pending} pending, {completed} completed, {failed} failed, {cancelled} cancelled"
    )
}

/// The value of a promise that completed. Other outcomes store an error there.
fn value_of(promise: &Promise) -> Option<&str> {
    promise.value.as_deref().filter(|_| promise.outcome == Some(PromiseOutcome::Completed))
}

/// Like [`value_of`], or the error of a step whose failure is replayed.
fn stored_value(step: &Promise) -> Option<&str> {
    if step.kind == PromiseKind::Step { step.value.as_deref() } else { value_of(step) }
}

/// Stored JSON as it is, so that no number is rounded.
pub(super) fn raw(json: Option<&str>) -> Result<Option<&RawValue>, Failed> {
    json.map(serde_json::from_str).transpose().map_err(|e| Failed::other("read a stored value", e))
}

#[derive(Serialize)]
struct WorkflowView<'a> {
    handle: Option<String>,
    state: &'static str,
    result: Option<&'a RawValue>,
    waiting_for: Option<PromiseView<'a>>,
    steps: Vec<PromiseView<'a>>,
    parents: Vec<PromiseView<'a>>,
    dependants: Vec<PromiseView<'a>>,
    batch: Option<ProgressView>,
    spawner: Option<i64>,
    children: Vec<ChildView>,
}

#[derive(Serialize)]
struct ChildView {
    kind: &'static str,
    id: i64,
    state: &'static str,
    detached: bool,
}

impl ChildView {
    fn of(child: &Descendant) -> Self {
        let kind = if child.is_batch { "batch" } else { "job" };
        Self { kind, id: child.id.0, state: state_of(child.outcome), detached: child.is_detached }
    }
}

impl<'a> WorkflowView<'a> {
    fn of(own: &'a Promise, workflow: &'a Workflow) -> Result<Self, Failed> {
        let all = |all: &'a [Promise]| all.iter().map(PromiseView::of).collect::<Result<_, _>>();
        Ok(Self {
            handle: own.handle.map(|handle| handle.to_string()),
            state: state_of(own.outcome),
            result: raw(value_of(own))?,
            waiting_for: workflow.awaited.as_ref().map(PromiseView::of).transpose()?,
            steps: all(&workflow.steps)?,
            parents: all(&workflow.parents)?,
            dependants: all(&workflow.dependants)?,
            batch: workflow.batch.map(|(handle, progress)| ProgressView::of(handle, progress)),
            spawner: workflow.spawner.map(|job| job.0),
            children: workflow.children.iter().map(ChildView::of).collect(),
        })
    }
}

#[derive(Serialize)]
#[serde(untagged)]
enum PromiseView<'a> {
    /// A job or a batch.
    Node { kind: &'static str, id: i64, state: &'static str, handle: Option<String> },
    Step {
        kind: &'static str,
        name: &'a str,
        state: &'static str,
        value: Option<&'a RawValue>,
        token: Option<String>,
        deadline: Option<String>,
    },
}

impl<'a> PromiseView<'a> {
    fn of(promise: &'a Promise) -> Result<Self, Failed> {
        let (kind, state) = (promise.kind.as_str(), step_state(promise));
        let handle = promise.handle.map(|handle| handle.to_string());
        Ok(if promise.name.is_empty() {
            Self::Node { kind, id: promise.job.0, state, handle }
        } else {
            let (value, deadline) = (raw(stored_value(promise))?, promise.deadline.map(instant));
            Self::Step { kind, name: &promise.name, state, value, token: handle, deadline }
        })
    }
}

#[derive(Serialize)]
pub(super) struct ProgressView {
    id: i64,
    handle: String,
    total: i64,
    pending: i64,
    completed: i64,
    failed: i64,
    cancelled: i64,
}

impl ProgressView {
    pub(super) fn of(batch: Handle, progress: BatchProgress) -> Self {
        let BatchProgress { pending, completed, failed, cancelled, .. } = progress;
        let (id, handle, total) = (batch.id().0, batch.to_string(), progress.total());
        Self { id, handle, total, pending, completed, failed, cancelled }
    }
}
