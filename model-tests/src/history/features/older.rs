//! Retries a job as a program before v057 does.

use awa_core::JobId;
use awa_core::ask::MatchEnded;
use awa_core::ops::RetryFailed;

use super::{nothing, recent, shown};
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

impl<S: Storage> Player<S> {
    pub(super) fn retry_as_older_program(&mut self, job: u16, acts: &mut Acts) -> Said {
        let jobs = self.jobs.iter().map(|job| JobId(*job)).collect();
        let ended = heard!(self.ask(MatchEnded { jobs, until: None }, acts));
        let Some(row) = recent(&ended, job) else { return nothing() };
        let mut scan = RetryFailed::selected(vec![row.job], None)?;
        while let Some(piece) = scan.next() {
            self.storage.set_older_retries(true);
            let done = self.ask(piece, acts);
            self.storage.set_older_retries(false);
            scan.take(heard!(done))?;
        }
        Ok(Ok(shown(&scan.outcome())))
    }
}
