//! Moves waiting jobs.

use std::process::ExitCode;

use awa::{JobId, MoveOutcome};
use serde_json::json;

use super::{Done, Place, not_found};
use crate::options::{Move, content};
use crate::output::{Failed, NOT_ALLOWED};
use crate::wording::counted;

pub(super) async fn move_jobs(place: &Place, options: &Move) -> Done {
    let Move { job, all_of, group, to, priority } = options;
    let client = place.client().await?;
    let (text, moved, code) = match (job, all_of) {
        (Some(job), _) => {
            let job = JobId(*job);
            let outcome = client.move_job(job, to.as_deref(), *priority).await?;
            match outcome {
                MoveOutcome::Moved => (format!("Moved job {job}."), 1, 0),
                MoveOutcome::NotFound => return not_found(place, job),
                MoveOutcome::NotWaiting(state) => (
                    format!("Job {job} is {state}: only waiting jobs can be moved."),
                    0,
                    NOT_ALLOWED,
                ),
                MoveOutcome::KeptMoving => {
                    (format!("Job {job} changed state concurrently; try again."), 0, NOT_ALLOWED)
                }
            }
        }
        (None, Some(queue)) => {
            let content = content(group.as_deref());
            let moved = client.move_matching(queue, &content, to.as_deref(), *priority).await?;
            (format!("Moved {}.", counted(moved, "job")), moved, 0)
        }
        // clap asks for one of them.
        (None, None) => return Err(Failed::input("specify a job id or --all-of QUEUE")),
    };
    client.flush_notifications().await;
    place.say(&text, &json!({ "moved": moved }))?;
    Ok(ExitCode::from(code))
}
