//! `awa list`: one page of the selected jobs, or their number.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, stderr};
use std::process::ExitCode;

use awa::tokio_postgres::error::SqlState;
use awa::{Client, FoundJob, Instant, JobId, JobRow, JobState};
use serde_json::json;

use super::actions::explain_kind;
use super::{Done, Invocation, find};
use crate::draw::Style;
use crate::options::List;
use crate::output::{Columns, Failed, ListedView, is_terminal, listed_line};

pub(super) async fn list(invocation: &Invocation, list: List) -> Done {
    let client = invocation.client().await?;
    let selection = list.conditions.selection(&client, &list.terms, list.state).await?;
    let (jobs, after) = (client.jobs(selection.clone()), list.after.map(JobId));
    if list.count {
        let count = jobs.count().await?;
        invocation.say(&count.to_string(), &json!({ "count": count }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let page = jobs.list(list.limit);
    let page = match (list.by_due, list.oldest) {
        (true, _) => page.by_due_time(place_of(&client, after).await?),
        (false, true) => page.oldest_first().after(after),
        (false, false) => page.after(after),
    };
    let (rows, retention) = (page.await?, list.retention.or_stored(client.retention().await?));
    let abandoned = abandoned(&client, rows.iter().flatten().map(|job| &job.row)).await;
    let workflow_of =
        |job: &Result<FoundJob, _>| abandoned.get(&job.as_ref().ok()?.row.job).copied();
    let style = Style::of_stdout();
    let columns = Columns::of(rows.iter().flatten().map(|job| &job.row), style);
    let mut text = Vec::from_iter(columns.headings());
    text.extend(rows.iter().map(|job| {
        listed_line(job, retention, columns, style) + &abandoned_line(workflow_of(job))
    }));
    if rows.is_empty() {
        let state = list.state.map(|state| format!("{state} ")).unwrap_or_default();
        text.push(format!("No {state}jobs match."));
        text.extend(
            (!list.terms.is_empty() || list.conditions.error.is_some())
                .then(|| find::readings("list", &selection, &selection.other_readings())),
        );
    }
    invocation.say(
        &text.join("\n"),
        &Vec::from_iter(rows.iter().map(|row| ListedView::of(row, retention, workflow_of(row)))),
    )?;
    // Scripts that read pages would only fill their logs with this.
    if rows.len() == usize::from(list.limit)
        && invocation.progress.is_told()
        && stderr().is_terminal()
        && let Some(last) = rows.iter().flatten().next_back()
    {
        eprintln!("awa: there may be more jobs: raise --limit, or add --after {}", last.row.job);
    }
    // A script may poll an empty list, and should not pay for the search.
    if rows.is_empty() && is_terminal() {
        explain_kind(invocation, &client, &selection).await;
    }
    Ok(ExitCode::SUCCESS)
}

/// The abandoned children among the jobs that could still run, each with its workflow. A list is still useful without them.
pub(super) async fn abandoned(
    client: &Client,
    rows: impl Iterator<Item = &JobRow>,
) -> BTreeMap<JobId, JobId> {
    let rows = rows.filter(|row| row.state != JobState::Completed);
    client.abandoned(&Vec::from_iter(rows.map(|row| row.job))).await.unwrap_or_else(|error| {
        if error.sqlstate() != Some(&SqlState::INSUFFICIENT_PRIVILEGE) {
            eprintln!("awa: {}", Failed::other("could not check for abandoned children", error));
        }
        BTreeMap::new()
    })
}

pub(super) fn abandoned_line(workflow: Option<JobId>) -> String {
    workflow.map(|job| format!("\n{:14}abandoned by job {job}", "")).unwrap_or_default()
}

/// A job's place in a list by due time.
async fn place_of(client: &Client, job: Option<JobId>) -> Result<Option<(Instant, JobId)>, Failed> {
    let Some(job) = job else { return Ok(None) };
    match client.load(job).await? {
        Some(row) if matches!(row.state, JobState::Scheduled | JobState::Retryable) => {
            Ok(Some((row.run_at, job)))
        }
        Some(_) | None => Err(Failed::input(format!(
            "job {job} is no longer scheduled or retryable: omit --after"
        ))),
    }
}
