//! Pauses and resumes queues.

use std::env;
use std::process::ExitCode;

use awa::{Pause, PauseOutcome};
use serde_json::{Value, json};

use super::{Done, Place, shown};
use crate::options::{PauseQueue, Paused, times};
use crate::output::{NOT_ALLOWED, instant};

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

pub(super) async fn pause(place: &Place, options: &PauseQueue) -> Done {
    let PauseQueue { paused, reason, until, by } = options;
    let by = user(by.clone());
    let client = place.client().await?;
    let until = times::resolve(*until, &client).await?.map(awa::system_time);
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
    place.say(&text, &value)?;
    Ok(ExitCode::SUCCESS)
}

pub(super) async fn resume(place: &Place, paused: &Paused) -> Done {
    let client = place.client().await?;
    let ended = client.resume(paused.queue.as_deref()).await?;
    let pauses = client.pauses().await?;
    let queue = paused.queue.as_deref();
    let still = pauses.iter().find(|pause| queue.is_none_or(|queue| pause.covers(queue)));
    let (mut text, code) = match ended {
        Some(_) => (format!("{}: resumed.", subject(queue)), 0),
        None => (format!("{}: no such pause.", subject(queue)), NOT_ALLOWED),
    };
    if let Some(pause) = still {
        text += &format!("\nStill paused. {}", pause_text(pause));
    }
    place
        .say(&text, &json!({ "queue": queue, "resumed": code == 0, "paused": still.is_some() }))?;
    Ok(ExitCode::from(code))
}

/// A pause as text.
pub(super) fn pause_text(pause: &Pause) -> String {
    let queue = subject(pause.queue.as_ref().map(|queue| queue.as_str()));
    let until = pause.until.map_or_else(String::new, |until| format!(" until {}", instant(until)));
    let (by, reason) = (shown(&pause.by), shown(&pause.reason));
    // Awa itself pauses a copy, and names the command that accepts it.
    let reason = if by == "awa" { crate::suggest::in_text(&reason) } else { reason };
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
