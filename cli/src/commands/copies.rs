//! Accepts a copy of an installation.

use std::process::ExitCode;

use awa::UserError;
use clap::Args;
use serde_json::json;

use super::{Done, Invocation};
use crate::output::{Failed, NOT_ALLOWED, instant};
use crate::suggest::in_text;

#[derive(Debug, Args)]
pub(crate) struct AcceptCopy {
    /// Run on the original before a move, to pre-approve copies first used within a day.
    #[arg(long)]
    in_advance: bool,
    /// Accept the copy even if jobs may be missing from its dump.
    #[arg(long, conflicts_with = "in_advance")]
    accept_loss: bool,
}

pub(super) async fn accept(invocation: &Invocation, options: &AcceptCopy) -> Done {
    let client = invocation.client().await?;
    if options.in_advance {
        let until = client.accept_copies_in_advance().await?.map(instant);
        let text = match &until {
            Some(until) => format!(
                "Copies made from now on, including test copies, will run their jobs if first used before {until}."
            ),
            None => "This database is itself an unaccepted copy: accept it first.".to_owned(),
        };
        invocation.say(&text, &json!({ "accepted_until": until }))?;
        return Ok(ExitCode::from(if until.is_some() { 0 } else { NOT_ALLOWED }));
    }
    let is_incomplete = client.is_incomplete_copy().await?;
    let accepted = if options.accept_loss {
        client.accept_copy_with_loss().await
    } else {
        client.accept_copy().await
    };
    let was_copy = accepted.map_err(rejection)?;
    let text = if is_incomplete {
        "Copy accepted, although jobs may be missing. Run `awa rebuild-counts`, so that the counts match the jobs that were restored."
    } else if was_copy {
        "Copy accepted: workers will now run its jobs."
    } else {
        "Nothing to accept: this database is not a copy, or was already accepted."
    };
    invocation
        .say(&in_text(text), &json!({ "accepted": was_copy, "incomplete": is_incomplete }))?;
    Ok(ExitCode::SUCCESS)
}

/// Whether the error says why a copy stays on hold.
pub(super) fn is_on_hold(error: &awa::Error) -> bool {
    matches!(
        error.as_user_error(),
        Some(UserError::UnacceptedCopy | UserError::IncompleteCopy | UserError::SequencesBehind)
    )
}

pub(super) fn rejection(error: awa::Error) -> Failed {
    if is_on_hold(&error) { Failed::from(error).with_code(NOT_ALLOWED) } else { error.into() }
}
