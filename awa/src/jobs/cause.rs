//! Selects the jobs of one failure group. SQL cannot compute an [`error_pattern`], so it only narrows the search.

use awa_driver::core::quote::before_quote;
use awa_driver::core::{FoundJob, JobRow, UnreadableJob};

use crate::error_pattern::{MARK, error_pattern};

#[derive(Clone, Debug)]
pub(super) struct Cause {
    pub(super) pattern: String,
    /// Whether errors end where they quote a child, whose kind may be hidden.
    pub(super) omits_quotes: bool,
}

impl Cause {
    /// The longest text that each of its errors contains.
    pub(super) fn longest_piece(&self) -> Option<String> {
        let pieces = self.pattern.split(MARK).filter(|piece| !piece.is_empty());
        pieces.max_by_key(|piece| piece.len()).map(str::to_owned)
    }

    pub(super) fn fits(&self, row: &JobRow) -> bool {
        let error = row.last_error.as_deref().unwrap_or_default();
        let own = before_quote(error).filter(|_| self.omits_quotes);
        error_pattern(own.unwrap_or(error)) == self.pattern
    }

    pub(super) fn fits_listed(&self, job: &Result<FoundJob, UnreadableJob>) -> bool {
        job.as_ref().is_ok_and(|job| self.fits(&job.row))
    }
}
