//! `awa workflows`: a page of batches and workflows.

use std::process::ExitCode;

use awa::workflow::{JobSummary, WorkflowCursor, WorkflowState, WorkflowSummary};
use serde_json::{Value, json};

use crate::commands::show::{progress_text, state_of};
use crate::commands::{Done, Invocation, shown};
use crate::output::{instant, is_terminal};

fn line(entry: &WorkflowSummary) -> String {
    let kind = entry.job.as_ref().map(|job| format!(" {}", shown(&job.kind))).unwrap_or_default();
    let mut line = match (entry.progress, &entry.job) {
        (Some(members), Some(_)) if is_terminal() => {
            format!("batch {}, which includes{kind} ({})", entry.id, progress_text(members))
        }
        (Some(members), _) => format!("batch {}{kind} ({})", entry.id, progress_text(members)),
        (None, Some(job)) => format!("job {}{kind} ({})", entry.id, job.state),
        (None, None) if entry.outcome.is_some() && is_terminal() => {
            format!("job {} ({}, no longer stored)", entry.id, state_of(entry.outcome))
        }
        (None, None) => format!("job {} ({})", entry.id, state_of(entry.outcome)),
    };
    if let Some(signal) = &entry.signal {
        line += &format!(", waiting for the signal \"{}\"", shown(signal));
    }
    line.extend(entry.awaited_batch.map(|batch| format!(", waiting for batch {batch}")));
    if let Some(JobSummary { id, kind, state, .. }) = &entry.blocker {
        line += &format!(", held up by job {id} {} ({state})", shown(kind));
    }
    format!("{:<11} {line}", entry.state.as_str())
}

fn job_json(job: &JobSummary) -> Value {
    let (state, created_at) = (job.state.as_str(), instant(job.created_at));
    json!({ "id": job.id.0, "kind": job.kind, "state": state, "created_at": created_at })
}

fn entry_json(entry: &WorkflowSummary) -> Value {
    let members = entry.progress.map(|of| {
        json!({ "total": of.total(), "pending": of.pending, "completed": of.completed,
                "failed": of.failed, "cancelled": of.cancelled })
    });
    json!({
        "id": entry.id.0,
        "is_batch": members.is_some(),
        "state": entry.state.as_str(),
        "outcome": state_of(entry.outcome),
        "members": members,
        "job": entry.job.as_ref().map(job_json),
        "blocker": entry.blocker.as_ref().map(job_json),
        "signal": entry.signal,
        "awaited_batch": entry.awaited_batch.map(|batch| batch.0),
    })
}

pub(super) async fn list(
    invocation: &Invocation,
    state: Option<WorkflowState>,
    after: Option<WorkflowCursor>,
    limit: i64,
) -> Done {
    let page = invocation.client().await?.list_workflows(state, after, limit).await?;
    let last = page.last().filter(|_| page.len() as i64 == limit);
    let next = last.map(|last| last.cursor().to_string());
    let mut lines: Vec<_> = page.iter().map(line).collect();
    if page.is_empty() {
        lines.push("No matching batches or workflows.".to_owned());
    } else if is_terminal() {
        lines.insert(0, format!("{:<11} workflow or batch", "state"));
    }
    lines.extend(next.iter().map(|next| format!("There may be more: add --after {next}")));
    let workflows: Vec<_> = page.iter().map(entry_json).collect();
    invocation.say(&lines.join("\n"), &json!({ "workflows": workflows, "next": next }))?;
    Ok(ExitCode::SUCCESS)
}
