//! `awa send`.

use std::process::ExitCode;

use awa::workflow::SendOutcome;
use serde_json::json;

use super::signal::{JOB_ENDED, read_value};
use crate::commands::{Done, Invocation};
use crate::options::workflows::Message;
use crate::output::{Failed, NOT_ALLOWED, NOT_FOUND};

pub(super) async fn send(invocation: &Invocation, message: Message) -> Done {
    let Message { value, address, token, id, encoding } = message;
    let value = if value == "-" { read_value(encoding)? } else { value };
    let client = invocation.client().await?;
    let mut send = match address {
        Some(address) => client.send_json(&address, &value),
        None => client.send_json_by_token(&token.unwrap_or_default(), &value),
    };
    if let Some(id) = id {
        send = send.id(id);
    }
    let outcome = send.await?;
    client.flush_notifications().await;
    let (text, code) = match outcome {
        SendOutcome::Queued => ("The message was queued.", 0),
        SendOutcome::Duplicate => ("A message with this id was queued earlier.", 0),
        SendOutcome::Full => ("Not sent: the mailbox is full.", NOT_ALLOWED),
        SendOutcome::UnknownToken => ("Not sent: no mailbox has this token.", NOT_FOUND),
        SendOutcome::Closed => ("Not sent: the job has closed its mailbox.", JOB_ENDED),
        SendOutcome::JobCancelled => ("Not sent: the job was cancelled.", JOB_ENDED),
        SendOutcome::JobCompleted => ("Not sent: the job has completed.", JOB_ENDED),
        other => return Err(Failed::other("send the message", other)),
    };
    invocation.say(text, &json!({ "outcome": outcome.as_str() }))?;
    Ok(ExitCode::from(code))
}
