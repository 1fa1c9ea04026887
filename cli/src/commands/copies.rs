//! Accepts a copy of an installation.

use std::process::ExitCode;

use awa::Client;
use awa::engine::ops::CompareSequences;
use serde_json::json;

use super::{Done, Place};
use crate::output::{Failed, NOT_ALLOWED, instant};
use crate::suggest::in_text;

const SEQUENCES_BEHIND: &str = "advance the sequences before you start producers or workers, or new jobs get the ids of existing jobs. \
    `awa doctor` prints the statements, which the schema's owner can run";

pub(super) async fn accept(place: &Place, in_advance: bool) -> Done {
    let client = place.client().await?;
    if in_advance {
        let until = client.accept_copies_in_advance().await?.map(instant);
        let text = match &until {
            Some(until) => format!(
                "Copies made from now on, including test copies, will run their jobs if first used before {until}."
            ),
            None => "This database is itself an unaccepted copy: accept it first.".to_owned(),
        };
        place.say(&text, &json!({ "accepted_until": until }))?;
        return Ok(ExitCode::from(if until.is_some() { 0 } else { NOT_ALLOWED }));
    }
    let is_incomplete = client.is_incomplete_copy().await?;
    let was_copy = client.accept_copy().await?;
    let is_behind = has_sequences_behind(&client).await;
    let text = if is_incomplete {
        "Copy accepted, but Awa pruned while it was dumped, so jobs may be missing. Restore another backup if you can; otherwise run `awa rebuild-counts`."
    } else if !was_copy {
        "Nothing to accept: this database is not a copy, or was already accepted."
    } else if is_behind {
        "Copy accepted, but its sequences are behind."
    } else {
        "Copy accepted: workers will now run its jobs."
    };
    place.say(&in_text(text), &json!({ "accepted": was_copy, "incomplete": is_incomplete }))?;
    if is_behind {
        eprintln!("awa: {}", in_text(SEQUENCES_BEHIND));
    }
    Ok(ExitCode::SUCCESS)
}

/// The copy is already accepted, which the command must report even if this check fails.
async fn has_sequences_behind(client: &Client) -> bool {
    let doing = "could not check the sequences";
    match client.run(CompareSequences).await {
        Ok(Ok(behind)) => return !behind.is_empty(),
        Ok(Err(refusal)) => eprintln!("awa: {doing}: {refusal}"),
        Err(error) => eprintln!("awa: {}", Failed::other(doing, error)),
    }
    false
}
