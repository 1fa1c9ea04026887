//! `awa dead-letter`: moves failed jobs to the dead letters.

use std::process::ExitCode;

use awa::{Client, JobId, JobState};
use clap::Args;
use serde_json::json;

use super::{Done, Place, actions, why_absent};
use crate::options::Which;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::wording::counted;

/// Move failed jobs to the dead letters.
///
/// The jobs stay failed, and are retained for the dead-letter retention period. Their queue need
/// not keep dead letters.
#[derive(Debug, Args)]
pub(crate) struct DeadLetter {
    #[command(flatten)]
    which: Which,
    /// Accepted so that the options of `awa retry` can be reused.
    #[arg(long, hide = true, value_parser = ["failed"])]
    state: Option<String>,
}

pub(super) async fn dead_letter(place: &Place, options: &DeadLetter) -> Done {
    let (which, state) = (&options.which, options.state.as_ref().map(|_| JobState::Failed));
    let (named, client) = (which.named(state)?, place.client().await?);
    if !named.is_empty() && !which.dry_run {
        return move_named(place, &client, &named).await;
    }
    let action = client.jobs(which.selection(&client, state).await?).dead_letter();
    let report = actions::run(place, "Moving", which, action).await?;
    if which.dry_run {
        return actions::would(place, "move", "failed", &report);
    }
    let (moved, matched) = (report.changed(), report.matched());
    let skipped = matched - moved;
    let mut text = format!("Moved {} to the dead letters.", counted(moved, "failed job"));
    if skipped > 0 {
        let skipped = counted(skipped, "job");
        text += &format!(" Skipped {skipped}: changed by another session, or without args.");
    }
    place.say(&text, &json!({ "moved": moved, "matched": matched, "skipped": skipped }))?;
    Ok(ExitCode::SUCCESS)
}

/// Exits with 4 if a job was not found, and otherwise with 3 if none is a dead letter now.
async fn move_named(place: &Place, client: &Client, jobs: &[JobId]) -> Done {
    let done = client.dead_letter(jobs).await?;
    let (mut text, mut codes) = (Vec::new(), Vec::new());
    for &job in jobs {
        let (line, code) = if done.moved.contains(&job) {
            (format!("Moved job {job} to the dead letters."), 0)
        } else {
            left_alone(client, job).await?
        };
        text.push(line);
        codes.push(code);
    }
    let (moved, with) = (done.moved.len(), |code| codes.iter().filter(|c| **c == code).count());
    let value = json!({
        "matched": jobs.len(),
        "moved": moved,
        "already_moved": with(0) - moved,
        "skipped": with(NOT_ALLOWED),
        "not_found": with(NOT_FOUND),
    });
    place.say(&text.join("\n"), &value)?;
    let code = [NOT_FOUND, 0].into_iter().find(|code| codes.contains(code));
    Ok(ExitCode::from(code.unwrap_or(NOT_ALLOWED)))
}

async fn left_alone(client: &Client, job: JobId) -> Result<(String, u8), Failed> {
    let Some(row) = client.load(job).await? else {
        return Ok((why_absent(client, job).await, NOT_FOUND));
    };
    Ok(if row.state != JobState::Failed {
        (format!("Job {job} is {}: only failed jobs can be moved.", row.state), NOT_ALLOWED)
    } else if row.is_kept_apart {
        (format!("Job {job} is already a dead letter."), 0)
    } else {
        (format!("Job {job} changed state concurrently; check it and try again."), NOT_ALLOWED)
    })
}
