//! Moves waiting jobs.

use std::process::ExitCode;

use awa::{Client, Effect, JobId, JobState, MoveOutcome, Selection};
use serde_json::json;

use super::{Done, Place, actions, not_a_job};
use crate::options::Move;
use crate::output::NOT_ALLOWED;
use crate::wording::counted;

pub(super) async fn move_jobs(place: &Place, options: &Move) -> Done {
    let Move { which, state, to, priority } = options;
    let (named, client) = (which.named(*state)?, place.client().await?);
    if let ([job], false) = (&named[..], which.dry_run) {
        return one(place, &client, *job, options).await;
    }
    let selection = which.selection(&client, *state).await?;
    let report = actions::run(
        place,
        "Moving",
        which,
        client.jobs(selection.clone()).move_to(to.as_deref(), *priority),
    )
    .await;
    client.flush_notifications().await;
    let report = report?;
    if which.dry_run {
        return actions::would(place, "move", "waiting", &report);
    }
    let (mut text, mut value) = (
        format!("Moved {}.", counted(report.changed(), "job")),
        json!({ "moved": report.changed() }),
    );
    if priority.is_none() && to.as_deref() == selection.texts()[0] {
        text += " --to names the queue that they are in.";
    }
    if report.count(Effect::LosesOrder) == 0
        && let Some(jobs) = remaining(&client, selection, to.as_deref()).await?
    {
        value["remaining"] = jobs.into();
        text += &match jobs {
            0 => " No available job remains.".into(),
            jobs => format!(
                " Left {} behind, because a key stays while its first job runs or cannot keep its place. Repeat the command later.",
                counted(jobs, "job")
            ),
        };
    }
    text +=
        &actions::lines(&report, |effect| !matches!(effect, Effect::Changed | Effect::LeftBehind));
    actions::print(place, &text, value, &report)?;
    Ok(actions::exit_code(&report))
}

async fn one(place: &Place, client: &Client, job: JobId, Move { to, priority, .. }: &Move) -> Done {
    let (text, code) = match client.move_job(job, to.as_deref(), *priority).await? {
        MoveOutcome::Moved => (format!("Moved job {job}."), 0),
        MoveOutcome::NotFound => return not_a_job(place, client, job).await,
        MoveOutcome::NotWaiting(state) => {
            (format!("Job {job} is {state}: only waiting jobs can be moved."), NOT_ALLOWED)
        }
        MoveOutcome::KeptMoving => {
            (format!("Job {job} changed state concurrently; try again."), NOT_ALLOWED)
        }
    };
    client.flush_notifications().await;
    place.say(&text, &json!({ "moved": u8::from(code == 0) }))?;
    Ok(ExitCode::from(code))
}

/// The available jobs that are left after a move between two queues with the same order, including new ones.
async fn remaining(
    client: &Client,
    selection: Selection,
    to: Option<&str>,
) -> Result<Option<u64>, awa::Error> {
    let ([from, ..], queues) = (selection.texts(), client.limited_queues().await?);
    let order_of = |name| {
        queues.iter().find(|of| Some(of.queue.as_str()) == name)?.limits.as_ref()?.order_arg()
    };
    if from == to || order_of(from).is_none() || order_of(from) != order_of(to) {
        return Ok(None);
    }
    client.jobs(selection.clone().in_any_state().state(JobState::Available)).count().await.map(Some)
}
