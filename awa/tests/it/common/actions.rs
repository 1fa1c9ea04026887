//! Collects the jobs of actions and lists.

use awa::{Action, Effect, JobId, JobRow, Listing};

/// Runs an action, and returns all the jobs that it has changed or revived, in the order of its notes.
pub async fn changed_by(action: Action<'_>) -> Vec<JobId> {
    let mut notes = Vec::new();
    action.on_note(|note| notes.push((note.effect, note.job))).await.unwrap();
    notes.retain(|(effect, _)| matches!(effect, Effect::Changed | Effect::Revived));
    notes.into_iter().map(|(_, job)| job).collect()
}

/// The rows of a list, all of which must be readable.
pub async fn rows_of(listing: Listing<'_>) -> Vec<JobRow> {
    listing.without_args().await.unwrap().into_iter().map(|job| job.unwrap().row).collect()
}
