//! `awa dead-letter`: moves failed jobs to the dead letters.

use awa::{Client, Effect, JobId, JobState, VerbWording};
use clap::Args;
use serde_json::json;

use super::actions::{Answer, Command, Outcome, Selected};
use super::{Done, Invocation, why_absent};
use crate::options::verbs::Verb;
use crate::options::{Which, state_of};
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
    #[arg(long, hide = true, value_parser = state_of(Verb::DeadLetter))]
    state: Option<JobState>,
}

pub(super) async fn dead_letter(invocation: &Invocation, options: &DeadLetter) -> Done {
    let selected = Selected::connect(invocation, &options.which, options.state).await?;
    selected.run(selected.jobs().dead_letter(), options).await
}

impl Command for &DeadLetter {
    const VERB: Verb = Verb::DeadLetter;

    fn later(&self) -> Option<&'static str> {
        Some("jobs that match later")
    }

    async fn result(&self, client: &Client, done: &Outcome) -> Result<Answer, Failed> {
        if let Some(jobs) = done.ids() {
            return each(client, jobs, done).await;
        }
        let moved = done.report.changed();
        let matched = done.report.matched();
        let skipped = matched - moved;
        let mut text = VerbWording::DEAD_LETTER.done(&counted(moved, "failed job")) + ".";
        if skipped > 0 {
            let skipped = counted(skipped, "job");
            text += &format!(" Skipped {skipped}: changed by another session, or without args.");
        }
        Ok(Answer::new(text, json!({ "moved": moved, "matched": matched, "skipped": skipped })))
    }
}

/// Exits with 4 if a job was not found, and otherwise with 3 if none is a dead letter now.
async fn each(client: &Client, jobs: &[JobId], done: &Outcome) -> Result<Answer, Failed> {
    let mut lines = Vec::new();
    for &job in jobs {
        lines.push(sentence(client, job, done).await?);
    }
    let moved = done.report.changed();
    let with = |wanted| lines.iter().filter(|(_, code)| *code == wanted).count() as u64;
    let json = json!({
        "matched": jobs.len(),
        "moved": moved,
        "already_moved": with(0) - moved,
        "skipped": with(NOT_ALLOWED),
        "not_found": with(NOT_FOUND),
    });
    Ok(Answer::of_each(lines, json))
}

async fn sentence(client: &Client, job: JobId, done: &Outcome) -> Result<(String, u8), Failed> {
    if done.has(job, Effect::Changed) {
        return Ok((VerbWording::DEAD_LETTER.done(&format!("job {job}")) + ".", 0));
    }
    // Only the row shows whether another session has just moved the job.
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
