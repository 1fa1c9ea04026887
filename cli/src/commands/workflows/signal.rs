//! `awa signal`.

use std::process::ExitCode;

use awa::{Client, Handle, JobId, JobRef, JobState, PromiseKind, SignalOutcome};
use encoding_rs::Encoding;
use serde_json::json;

use super::TIMED_OUT;
use super::target::look_up;
use crate::commands::absent::why_absent;
use crate::commands::{Done, Invocation, shown};
use crate::input::{ENCODING_ADVICE, Flaw, VALUE_TEXT_BYTES_MAX, read_text};
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};
use crate::suggest;

/// The job that holds an address has ended without the signal.
pub(super) const JOB_ENDED: u8 = 6;

pub(super) enum Recipient {
    /// Never taken for an id: a script may pass a token from an untrusted sender.
    Token(String),
    Address(String),
    Job {
        job: JobId,
        name: Option<String>,
    },
}

enum Found {
    /// The signal's token, and the state of its job.
    Token(Handle, JobState),
    /// Why the job has no such signal.
    Missing(String),
}

pub(super) async fn signal(
    invocation: &Invocation,
    to: Recipient,
    value: String,
    encoding: Option<&'static Encoding>,
) -> Done {
    let value = if value == "-" { read_value(encoding)? } else { value };
    let client = invocation.client().await?;
    let value = &value;
    let mut state = None;
    let (outcome, used, unknown) = match &to {
        Recipient::Token(token) => {
            (client.signal_json(token, value).await?, "used this token", why_unknown(token))
        }
        Recipient::Address(address) => {
            let unknown = "no signal has this address.".to_owned();
            (client.signal_json_at(address, value).await?, "used this address", unknown)
        }
        Recipient::Job { job, name } => match find(&client, *job, name.as_deref()).await? {
            Found::Token(token, of_job) => {
                state = Some(of_job);
                let outcome = client.signal_json(&token.to_string(), value).await?;
                (
                    outcome,
                    "has already been accepted",
                    format!("job {job} no longer has this signal."),
                )
            }
            Found::Missing(why) => (SignalOutcome::UnknownToken, "", why),
        },
    };
    client.flush_notifications().await;
    let (why, code) = match outcome {
        SignalOutcome::Accepted => (None, 0),
        SignalOutcome::Duplicate => (Some(format!("an earlier signal {used}.")), NOT_ALLOWED),
        SignalOutcome::TimedOut => {
            (Some("the job's wait has already timed out.".into()), TIMED_OUT)
        }
        SignalOutcome::UnknownToken => (Some(unknown), NOT_FOUND),
        SignalOutcome::JobCancelled => (Some("the job was cancelled.".into()), JOB_ENDED),
        SignalOutcome::JobCompleted => (Some("the job completed without it.".into()), JOB_ENDED),
        other => return Err(Failed::other("send the signal", other)),
    };
    let text = match (why, state) {
        (Some(why), _) => format!("Not sent: {why}"),
        (None, Some(state @ (JobState::Failed | JobState::Cancelled))) => {
            format!(
                "The signal was accepted, but the job is {state}: only a retry would receive it."
            )
        }
        (None, Some(JobState::Completed)) => {
            "The signal was accepted, but the job has already completed without it.".to_owned()
        }
        (None, Some(_) | None) => "The signal was accepted.".to_owned(),
    };
    invocation.say(&text, &json!({ "outcome": outcome.as_str() }))?;
    Ok(ExitCode::from(code))
}

/// Judges by the text alone, which tells its sender nothing about stored jobs.
fn why_unknown(token: &str) -> String {
    let by_id = |what: &str, job: &dyn std::fmt::Display| {
        format!("this is the {what} of a job, not a signal's token. Use `awa signal --job {job}`.")
    };
    suggest::in_text(&match (token.parse::<Handle>(), token.parse::<JobRef>()) {
        (Ok(token), _) if token.kind() == PromiseKind::Signal => format!(
            "no signal of job {} has this token. It may have expired, belong to another installation, or have been lost in a restore.",
            token.id()
        ),
        (Ok(batch), _) if batch.kind() == PromiseKind::Batch => {
            "this is the handle of a batch, not a signal's token.".to_owned()
        }
        (Ok(handle), _) => by_id("handle", &handle.id()),
        (_, Ok(job)) if job.installation().is_none() => by_id("id", &job),
        // Such as order/123, which is also the form of a job in a listed installation.
        _ => "this is not a token: one begins with signal_, followed by an id and 32 hex digits. \
              For an address, use --address, and for a job id, --job."
            .to_owned(),
    })
}

/// Without a name, the job must have just one signal. A repeated command could otherwise reach the next one.
async fn find(client: &Client, job: JobId, name: Option<&str>) -> Result<Found, Failed> {
    let mut signals = look_up(client, job).await?.steps;
    // A mailbox's receives are signals without a token.
    signals.retain(|step| step.kind == PromiseKind::Signal && step.handle.is_some());
    let Some(row) = client.load(job).await? else {
        return Ok(Found::Missing(why_absent(client, job).await.replacen("Job ", "job ", 1)));
    };
    let names = signals.iter().map(|signal| {
        let state = if signal.outcome.is_none() { " (pending)" } else { "" };
        shown(&format!("{:?}{state}", signal.name))
    });
    let names = names.collect::<Vec<_>>().join(", ");
    let signal = match (name, signals.as_slice()) {
        (_, []) => {
            return Ok(Found::Missing(format!(
                "job {job} is {}, and has created no signal.",
                row.state
            )));
        }
        (None, [only]) => Some(only),
        (None, _) => {
            return Err(Failed::input(format!(
                "job {job} has the signals {names}; choose one with --name"
            )));
        }
        (Some(name), all) => all.iter().find(|signal| signal.name == name),
    };
    Ok(match signal.and_then(|signal| signal.handle) {
        Some(token) => Found::Token(token, row.state),
        None => {
            Found::Missing(format!("job {job} has created no signal with this name, only {names}."))
        }
    })
}

pub(super) fn read_value(encoding: Option<&'static Encoding>) -> Result<String, Failed> {
    read_text(std::io::stdin(), encoding, VALUE_TEXT_BYTES_MAX).map_err(|error| {
        let invalid = Failed::input(format!("standard input: {error}"));
        match error.flaw {
            Flaw::Unreadable(error) => Failed::other("read standard input", error),
            Flaw::Malformed(_) => invalid.with(ENCODING_ADVICE),
            _ => invalid,
        }
    })
}
