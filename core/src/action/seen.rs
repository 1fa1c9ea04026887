//! What an action remembers from one page to the next.

use super::{Effect, IdSet, Note, cancel, erase, moves, rerun, retry};
use crate::state::JobState;

/// Stands in for the changes of earlier pages, which a preview has not made.
#[derive(Debug, Default)]
pub struct Seen {
    pub(super) selected: IdSet,
    /// The jobs of the coming pages, unless the verb has its own order.
    pub(super) pending: IdSet,
    /// The selected jobs, and those that walks have added.
    pub(super) known: IdSet,
    /// The jobs that have been in a page.
    pub(super) processed: IdSet,
    /// The jobs that are reported as changed or skipped.
    pub(super) settled: IdSet,
    pub(super) changed: IdSet,
    pub(super) withdrawn: IdSet,
    pub(super) retry: retry::Memory,
    pub(super) cancel: cancel::Memory,
    pub(super) erase: erase::Memory,
    pub(super) moves: moves::Memory,
    pub(super) rerun: rerun::Memory,
}

impl Seen {
    /// The jobs that have been selected so far.
    #[must_use]
    pub const fn selected(&self) -> &IdSet {
        &self.selected
    }

    /// Those, and the matching jobs that were skipped before they could count against the limit.
    #[must_use]
    pub fn matched(&self) -> IdSet {
        self.selected.iter().chain(self.retry.abandoned.keys().copied()).collect()
    }

    /// The jobs and batches that are changed.
    #[must_use]
    pub const fn changed(&self) -> &IdSet {
        &self.changed
    }

    /// The jobs that stay as they are, but whose pending requests are withdrawn.
    #[must_use]
    pub const fn withdrawn(&self) -> &IdSet {
        &self.withdrawn
    }

    /// The number of processed jobs, and the total that is known so far.
    #[must_use]
    pub const fn progress(&self) -> (u64, u64) {
        (self.processed.len() as u64, self.known.len() as u64)
    }

    pub(super) fn record(&mut self, note: &Note) {
        if note.effect.is_verdict() {
            self.settled.insert(note.job);
        }
        if note.effect.is_change() {
            self.changed.insert(note.job);
        }
        if matches!(note.state(), Some(JobState::Completed | JobState::Failed)) {
            self.cancel.escaped.insert(note.job);
        }
        if note.effect == Effect::Abandons {
            self.retry.rewinds.replaced.insert(note.job);
        }
    }
}
