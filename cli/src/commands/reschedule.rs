//! `awa reschedule`: gives scheduled and retryable jobs another run time.

use std::process::ExitCode;

use awa::{Client, Effect, Instant, JobId, RescheduleOutcome};
use serde_json::json;

use super::{Done, Place, actions, not_a_job};
use crate::options::{Reschedule, times};
use crate::output::{NOT_ALLOWED, instant};
use crate::suggest;
use crate::wording::counted;

pub(super) async fn reschedule(
    place: &Place,
    Reschedule { which, state, at }: &Reschedule,
) -> Done {
    let (named, client) = (which.named(*state)?, place.client().await?);
    let at = times::resolve(*at, &client).await?;
    if let ([job], false) = (&named[..], which.dry_run) {
        return one(place, &client, *job, at).await;
    }
    let action =
        client.jobs(which.selection(&client, *state).await?).reschedule(at.map(awa::system_time));
    let report = actions::run(place, "Rescheduling", which, action).await;
    client.flush_notifications().await;
    let report = report?;
    if which.dry_run {
        return actions::would(place, "reschedule", "scheduled or retryable", &report);
    }
    let when = at.map_or_else(|| "now".to_owned(), |at| format!("at {}", instant(at)));
    let text = format!(
        "Rescheduled {} to run {when}.{}",
        counted(report.changed(), "job"),
        actions::lines(&report, Effect::is_skip)
    );
    actions::print(
        place,
        &text,
        json!({ "matched": report.matched(), "changed": report.changed() }),
        &report,
    )?;
    Ok(actions::exit_code(&report))
}

async fn one(place: &Place, client: &Client, job: JobId, at: Option<Instant>) -> Done {
    let outcome = client.reschedule(job, at.map(awa::system_time)).await?;
    client.flush_notifications().await;
    let (text, code) = match (outcome, at) {
        (RescheduleOutcome::Rescheduled(_), None) => (format!("Job {job} is now available."), 0),
        (RescheduleOutcome::Rescheduled(_), Some(at)) => {
            (format!("Job {job} will run at {}.", instant(at)), 0)
        }
        (RescheduleOutcome::NotFound, _) => return not_a_job(place, client, job).await,
        (RescheduleOutcome::NotDeferred(awa::JobState::WaitingExternal), _) => (
            suggest::in_text(&format!(
                "Job {job} is waiting for a signal or another job, so it cannot be rescheduled: see `awa show {job}`."
            )),
            NOT_ALLOWED,
        ),
        (RescheduleOutcome::NotDeferred(state), _) => (
            format!("Job {job} is {state}: only scheduled and retryable jobs can be rescheduled."),
            NOT_ALLOWED,
        ),
        (RescheduleOutcome::KeptMoving, _) => {
            (format!("Job {job} changed state concurrently; try again."), NOT_ALLOWED)
        }
    };
    place.say(&text, &json!({ "job": job.0, "rescheduled": code == 0 }))?;
    Ok(ExitCode::from(code))
}
