//! Accepts a copy of an installation.

use std::process::ExitCode;

use serde_json::json;

use super::{Done, Place};
use crate::output::{NOT_ALLOWED, instant};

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
    let text = if is_incomplete {
        "Copy accepted, but Awa pruned while it was dumped, so jobs may be missing. Restore another backup if you can; otherwise run `awa rebuild-counts`."
    } else if was_copy {
        "Copy accepted: workers will now run its jobs."
    } else {
        "Nothing to accept: this database is not a copy, or was already accepted."
    };
    place.say(
        &crate::suggest::in_text(text),
        &json!({ "accepted": was_copy, "incomplete": is_incomplete }),
    )?;
    Ok(ExitCode::SUCCESS)
}
