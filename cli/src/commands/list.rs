//! `awa list`: one page of the selected jobs, or their number.

use std::process::ExitCode;

use awa::{Client, Instant, JobId, JobState};
use serde_json::json;

use super::{Done, Place, find};
use crate::draw::Style;
use crate::options::List;
use crate::output::{Failed, ListedView, listed_line};

pub(super) async fn list(place: &Place, list: List) -> Done {
    let client = place.client().await?;
    let selection = list.conditions.selection(&client, &list.terms, list.state).await?;
    let (jobs, after) = (client.jobs(selection.clone()), list.after.map(JobId));
    if list.count {
        let count = jobs.count().await?;
        place.say(&count.to_string(), &json!({ "count": count }))?;
        return Ok(ExitCode::SUCCESS);
    }
    let page = jobs.list(list.limit);
    let page = match (list.by_due, list.oldest) {
        (true, _) => page.by_due_time(place_of(&client, after).await?),
        (false, true) => page.oldest_first().after(after),
        (false, false) => page.after(after),
    };
    let (rows, retention) = (page.await?, list.retention.or_stored(client.retention().await?));
    let mut text =
        Vec::from_iter(rows.iter().map(|row| listed_line(row, retention, Style::of_stdout())));
    if rows.is_empty() {
        let state = list.state.map(|state| format!("{state} ")).unwrap_or_default();
        text.push(format!("No {state}jobs match."));
        text.extend(
            (!list.terms.is_empty())
                .then(|| find::readings("list", &selection, &selection.other_readings())),
        );
    }
    place.say(
        &text.join("\n"),
        &Vec::from_iter(rows.iter().map(|row| ListedView::of(row, retention))),
    )?;
    Ok(ExitCode::SUCCESS)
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
