//! `awa retry` and `awa discard`, and their answers for named jobs.

mod discard;
mod retry;
mod steps;

use awa::{Client, Effect, JobId, JobState, KeyConflict, Note};
use serde_json::json;

pub(super) use self::discard::discard;
pub(super) use self::retry::retry;
use super::actions::{Answer, FAILURE, Outcome, does_not_apply};
use super::why_absent;
use crate::options::verbs::Verb;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::suggest;
use crate::wording::RetryFailed;

const fn conflict(note: &Note) -> KeyConflict {
    KeyConflict { job: note.job, holder: note.cause }
}

/// A sentence for each named job, and counts that add up.
async fn each(client: &Client, jobs: &[JobId], verb: Verb, done: &Outcome) -> Answer {
    let participle = verb.wording().participle;
    let mut lines = Vec::new();
    for &job in jobs {
        // An error must not hide the jobs that were changed.
        let unreadable = |why| (format!("Job {job} was not {participle}: {why}"), FAILURE);
        lines.push(sentence(client, job, verb, done).await.unwrap_or_else(unreadable));
    }
    let conflicts = Vec::from_iter(
        jobs.iter().filter_map(|job| done.note(*job, Effect::KeyHeld)).map(conflict),
    );
    let with = |wanted| lines.iter().filter(|(_, code)| *code == wanted).count();
    let json = json!({
        "matched": jobs.len(),
        participle: with(0),
        "conflicts": RetryFailed::conflicts_json(&conflicts),
        "not_failed": with(NOT_ALLOWED) - conflicts.len(),
        "not_found": with(NOT_FOUND),
        "unreadable": with(FAILURE),
    });
    cover_conflicts(Answer::of_each(lines, json), jobs, done)
}

/// Omits the line on held keys, unless it concerns further jobs.
fn cover_conflicts(answer: Answer, jobs: &[JobId], done: &Outcome) -> Answer {
    if done.all(Effect::KeyHeld).all(|note| jobs.contains(&note.job)) {
        return answer.covering(&[Effect::KeyHeld]);
    }
    answer
}

/// The sentence and the exit code for a named job.
async fn sentence(
    client: &Client,
    job: JobId,
    verb: Verb,
    done: &Outcome,
) -> Result<(String, u8), Failed> {
    if done.has(job, Effect::Changed) {
        return Ok((verb.wording().done(&format!("job {job}")) + ".", 0));
    }
    if let Some(note) = done.note(job, Effect::KeyHeld) {
        return Ok((RetryFailed::left_one(&conflict(note)), NOT_ALLOWED));
    }
    let state = match done.wrong_state(job) {
        // This shows what a race has left, or how the job is damaged.
        None if !done.has(job, Effect::NotFound) => client.load(job).await?.map(|row| row.state),
        state => state,
    };
    let Some(state) = state else { return Ok((why_absent(client, job).await, NOT_FOUND)) };
    let wrong = does_not_apply(verb.wording(), job, state);
    let run_now = suggest::in_text(&format!("To run it now, use `awa reschedule {job}`."));
    let text = match (state, verb) {
        (JobState::Failed | JobState::Cancelled, _) => {
            format!("Job {job} changed state concurrently; check it and try again.")
        }
        (JobState::Retryable | JobState::Scheduled, Verb::Retry) => {
            format!("{wrong} {run_now} To change its args, cancel it first.")
        }
        _ => wrong,
    };
    Ok((text, NOT_ALLOWED))
}
