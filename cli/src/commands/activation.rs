//! Deactivates an installation before a rollback.

use std::process::ExitCode;

use awa::DeactivateOutcome;
use serde_json::json;

use super::{Done, Place};
use crate::output::NOT_ALLOWED;

pub(super) async fn deactivate(place: &Place) -> Done {
    let outcome = place.client().await?.deactivate().await?;
    let is_done = outcome == DeactivateOutcome::Deactivated;
    let blockers = if let DeactivateOutcome::InUse(blockers) = outcome { blockers } else { vec![] };
    let text = if !blockers.is_empty() {
        let listed: Vec<_> = blockers.iter().map(|(name, n)| format!("{name} ({n})")).collect();
        format!("Not deactivated, because features are in use: {}.", listed.join(", "))
    } else if is_done {
        "Deactivated: workers of schema v044 can run again.".to_owned()
    } else {
        "Nothing to do: this installation is not activated.".to_owned()
    };
    let in_use: Vec<_> =
        blockers.iter().map(|(name, n)| json!({ "feature": name, "uses": n })).collect();
    place.say(&text, &json!({ "deactivated": is_done, "in_use": in_use }))?;
    Ok(ExitCode::from(if in_use.is_empty() { 0 } else { NOT_ALLOWED }))
}
