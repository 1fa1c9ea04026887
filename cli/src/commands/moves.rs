//! Moves waiting jobs.

use std::process::ExitCode;
use std::time::Duration;

use awa::{Client, ContentFilter, JobFilter, JobId, JobState, MoveOutcome, QueueName};
use serde_json::json;

use super::{Done, Place, not_a_job};
use crate::options::{Move, content};
use crate::output::{Failed, NOT_ALLOWED};
use crate::wording::counted;

pub(super) async fn move_jobs(place: &Place, options: &Move) -> Done {
    let Move { job, all_of, group, to, priority } = options;
    let client = place.client().await?;
    let mut remaining = None;
    let (text, moved, code) = match (job, all_of) {
        (Some(job), _) => {
            let job = JobId(*job);
            let outcome = client.move_job(job, to.as_deref(), *priority).await?;
            match outcome {
                MoveOutcome::Moved => (format!("Moved job {job}."), 1, 0),
                MoveOutcome::NotFound => return not_a_job(place, &client, job).await,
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
            let mut text = format!("Moved {}.", counted(moved, "job"));
            if moved == 0 && priority.is_none() && to.as_ref() == Some(queue) {
                text += " --to names the queue that they are in.";
            }
            if let Some(to) = to.as_ref().filter(|to| *to != queue) {
                let note;
                (note, remaining) = about_order(&client, (queue, to), content).await?;
                text += &note;
            }
            (text, moved, 0)
        }
        // clap asks for one of them.
        (None, None) => return Err(Failed::input("specify a job id or --all-of QUEUE")),
    };
    client.flush_notifications().await;
    let mut value = json!({ "moved": moved });
    if let Some(jobs) = remaining {
        value["remaining"] = json!(jobs);
    }
    place.say(&text, &value)?;
    Ok(ExitCode::from(code))
}

/// What a move has meant for the keys of an ordered queue, and how many available jobs have stayed behind for their order.
async fn about_order(
    client: &Client,
    (from, to): (&str, &str),
    content: ContentFilter,
) -> Result<(String, Option<u64>), awa::Error> {
    let queues = client.limited_queues().await?;
    let order_of = |name: &str| {
        queues.iter().find(|of| of.queue.as_str() == name)?.limits.as_ref()?.order_arg()
    };
    if order_of(from).is_none() {
        return Ok((String::new(), None));
    }
    if order_of(from) != order_of(to) {
        return Ok((
            " The new queue is not ordered by the same argument, so their order no longer holds."
                .into(),
            None,
        ));
    }
    let jobs = JobFilter::of_queue(QueueName::existing(from)?);
    let available = client.cancel_all(Some(JobState::Available), jobs, Duration::ZERO);
    let remaining = available.matching(content).count().await?;
    let note = match remaining {
        0 => " No available job remains.".into(),
        jobs => format!(
            " Left {} behind, because a key stays while its first job runs or cannot keep its place. Repeat the command later.",
            counted(jobs, "job")
        ),
    };
    Ok((note, Some(remaining)))
}
