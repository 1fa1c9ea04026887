//! `awa retry --downstream`, and warnings about the jobs that a retry has left behind.

use std::process::ExitCode;

use awa::{ActionReport, Client, Effect, JobId, RetryFailedOutcome};
use serde_json::{Value, json};

use crate::commands::{Done, Place, actions, no_such};
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::progress::Unit;
use crate::wording::{RetryFailed, counted};

/// Retries downstream of the jobs and batches with these ids.
pub(super) async fn named(place: &Place, client: &Client, roots: &[JobId]) -> Done {
    let mut missing = Vec::new();
    for root in roots {
        if client.load(*root).await?.is_none() && client.workflow(*root).await?.own.is_none() {
            missing.push(*root);
        }
    }
    let done = run(place, client, roots).await?;
    let (text, mut json) = report(client, &done).await?;
    json["not_found"] = missing.len().into();
    let lines: Vec<_> = missing.iter().copied().map(no_such).chain([text]).collect();
    place.say(&lines.join("\n"), &json)?;
    let code = if done.retried.is_empty() { NOT_ALLOWED } else { 0 };
    Ok(ExitCode::from(if missing.is_empty() { code } else { NOT_FOUND }))
}

pub(super) fn would(place: &Place, plan: &ActionReport) -> Done {
    let (roots, revived) =
        (plan.matched() - plan.count(Effect::GivenUp), plan.count(Effect::Revived));
    let mut text = format!("Would retry {}", counted(plan.changed() + revived, "job"));
    text += &match (roots, revived) {
        (0, 1..) => ".".to_owned(),
        _ => format!(", starting from {}.", counted(roots, &actions::noun(plan, "failed"))),
    };
    actions::print_plan(
        place,
        (text, "starting points that match later"),
        json!({ "matched": roots + revived, "roots": roots }),
        plan,
    )
}

pub(super) async fn run(
    place: &Place,
    client: &Client,
    roots: &[JobId],
) -> Result<RetryFailedOutcome, Failed> {
    let bar = place.progress.bar("Retrying", None, Unit::Jobs);
    let done = client.retry_downstream(roots).await;
    bar.finish_and_clear();
    client.flush_notifications().await;
    done.map_err(|error| {
        Failed::from(error).with("Some jobs may have been retried; use --downstream for the rest")
    })
}

/// Warns of what is left behind, and returns the text and the JSON of the result.
pub(super) async fn report(
    client: &Client,
    done: &RetryFailedOutcome,
) -> Result<(String, Value), Failed> {
    warn(client, done).await;
    let said = RetryFailed::of(done).map_err(|fault| Failed::other("retry", fault))?;
    Ok((said.of_any_state().sentences(), said.to_json()))
}

/// The retry is committed, so a failure to read what it has left undone is only a warning too.
pub(super) async fn warn(client: &Client, done: &RetryFailedOutcome) {
    match client.review_retry(done).await {
        Ok(report) => actions::warn(&report),
        Err(error) => eprintln!("awa: {}", Failed::other("could not check dependencies", error)),
    }
}
