//! Pauses and resumes queues.

use std::env;
use std::process::ExitCode;

use awa::{Client, Pause, PauseOutcome};
use serde_json::{Value, json};

use super::limits::report::paused_groups;
use super::{Done, Invocation, shown};
use crate::options::{PauseQueue, Paused, times};
use crate::output::{Failed, NOT_ALLOWED, instant, is_terminal};
use crate::suggest;

/// The queue of a pause as a sentence's subject.
fn subject(queue: Option<&str>) -> String {
    queue.map_or_else(|| "All queues".to_owned(), |queue| format!("Queue {}", shown(queue)))
}

/// The name of the person or program that pauses something.
pub(super) fn user(by: Option<String>) -> String {
    let variable = |name| env::var(name).ok().filter(|user| !user.is_empty());
    by.or_else(|| ["USER", "LOGNAME"].into_iter().find_map(variable))
        .or_else(|| whoami::username().ok())
        // Containers often run under an id that has no account.
        .unwrap_or_else(|| format!("uid {}", rustix::process::getuid().as_raw()))
}

pub(super) async fn pause(invocation: &Invocation, options: &PauseQueue) -> Done {
    let PauseQueue { paused, reason, until, duration, by } = options;
    let by = user(by.clone());
    let client = invocation.client().await?;
    let until = times::resolve(until.or(duration.map(awa::parse::When::In)), &client)
        .await?
        .map(awa::system_time);
    let outcome = client.pause(paused.queue.as_deref(), &by, reason, until).await?;
    let (pause, is_stored) = (outcome.holds(), matches!(outcome, PauseOutcome::Paused(_)));
    let mut text = pause_text(pause);
    if !is_stored {
        text = format!(
            "An existing pause lasts at least as long, so this pause was not stored.\n{text}"
        );
    }
    let mut value = pause_json(pause);
    value["stored"] = json!(is_stored);
    invocation.say(&text, &value)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn resume(invocation: &Invocation, paused: &Paused) -> Done {
    let client = invocation.client().await?;
    let ended = client.resume(paused.queue.as_deref()).await?;
    let pauses = client.pauses().await?;
    let queue = paused.queue.as_deref();
    let still = still_paused(&pauses, queue);
    // The queue is resumed already, which the command must report even if this fails.
    let groups = groups_still_paused(&client, queue).await.unwrap_or_else(|error| {
        eprintln!("awa: {}", Failed::other("could not check for paused groups", error));
        Vec::new()
    });
    let first = match (&ended, queue) {
        (Some(_), _) => format!("{}: resumed.", subject(queue)),
        (None, None) => "--all ends only a pause of all queues, and there is none.".to_owned(),
        (None, Some(_)) if !still.is_empty() => {
            format!("{} has no pause of its own.", subject(queue))
        }
        (None, Some(_)) if !groups.is_empty() => {
            format!("{} itself is not paused.", subject(queue))
        }
        (None, Some(_)) => format!("{} is not paused.", subject(queue)),
    };
    let value = json!({ "queue": queue, "resumed": ended.is_some(), "paused": !still.is_empty() });
    let resumed = queue.into_iter().fold(awa::Selection::all(), awa::Selection::queue);
    let waiting = if ended.is_some() { still_waiting(&client, resumed).await } else { Vec::new() };
    invocation.say(&[vec![first], still, groups, waiting].concat().join("\n"), &value)?;
    Ok(ExitCode::from(if ended.is_some() { 0 } else { NOT_ALLOWED }))
}

/// A line about the resumed jobs that still wait for their own time, with the command that runs them.
pub(super) async fn still_waiting(client: &Client, resumed: awa::Selection) -> Vec<String> {
    let delayed = client.jobs(resumed).delayed().await.unwrap_or_else(|error| {
        eprintln!("awa: {}", Failed::other("could not check for delayed jobs", error));
        None
    });
    let Some((job, all)) = delayed else { return Vec::new() };
    let limits = super::limits::limits_of(client, job.queue.as_str()).await;
    let limits = limits.unwrap_or_else(|failed| {
        eprintln!("awa: {failed}");
        None
    });
    let is_ordered = limits.is_some_and(|limits| limits.order_path().is_some());
    let effect =
        if is_ordered { ", and holds back any later jobs of its ordering key" } else { "" };
    vec![format!(
        "Job {} is still {} until {}{effect}. To run such jobs now: {}",
        job.job,
        job.state,
        instant(job.run_at),
        suggest::on_jobs("reschedule", &all)
    )]
}

/// A line for each pause that holds the queue, or any queue, with the command that ends it.
pub(super) fn still_paused(pauses: &[Pause], queue: Option<&str>) -> Vec<String> {
    let line = |pause: &Pause| {
        let advice = match &pause.queue {
            // Its reason names the command.
            None if pause.is_of_copy() => "",
            None => " (end it with `awa resume --all`)",
            Some(_) => " (end it with `awa resume QUEUE`)",
        };
        format!("Still paused. {}{}", pause_text(pause), suggest::in_text(advice))
    };
    pauses.iter().filter(|pause| queue.is_none_or(|queue| pause.covers(queue))).map(line).collect()
}

async fn groups_still_paused(
    client: &Client,
    queue: Option<&str>,
) -> Result<Vec<String>, awa::Error> {
    let mut lines = Vec::new();
    for limited in client.limited_queues().await? {
        let name = limited.queue.as_str();
        let has_groups = limited.limits.as_ref().is_some_and(|limits| limits.group_arg().is_some());
        if has_groups && queue.is_none_or(|queue| queue == name) {
            lines.extend(paused_groups(client, name).await?);
        }
    }
    Ok(lines)
}

/// A pause as text.
pub(super) fn pause_text(pause: &Pause) -> String {
    if pause.is_of_copy() && is_terminal() {
        return suggest::in_text(
            "This database is a copy. No jobs run until you run `awa accept-copy`.",
        );
    }
    let queue = subject(pause.queue.as_ref().map(|queue| queue.as_str()));
    let until = pause.until.map_or_else(String::new, |until| format!(" until {}", instant(until)));
    let (by, reason) = (shown(&pause.by), shown(&pause.reason));
    // Awa itself pauses a copy, and names the command that accepts it.
    let reason = if pause.is_of_copy() { suggest::in_text(&reason) } else { reason };
    format!("{queue}: paused by {by} since {}{until}: {reason}", instant(pause.paused_at))
}

pub(super) fn pause_json(pause: &Pause) -> Value {
    json!({
        "queue": pause.queue.as_ref().map(|queue| queue.as_str()),
        "since": instant(pause.paused_at),
        "until": pause.until.map(instant),
        "by": pause.by,
        "reason": pause.reason,
    })
}
