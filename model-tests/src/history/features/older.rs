//! Retries a job as a program before v057 does.

use awa_core::JobId;
use awa_core::action::RetryPage;
use awa_core::ask::MatchEnded;

use super::{nothing, recent, shown};
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

impl<S: Storage> Player<S> {
    pub(super) fn retry_as_older_program(&mut self, job: u16, acts: &mut Acts) -> Said {
        let jobs = self.jobs.iter().map(|job| JobId(*job)).collect();
        let ended = heard!(self.ask(MatchEnded { jobs, until: None }, acts));
        let Some(row) = recent(&ended, job) else { return nothing() };
        self.storage.set_older_retries(true);
        let done = self.ask(RetryPage::of(vec![row.job]), acts);
        self.storage.set_older_retries(false);
        let (sent, _) = heard!(done);
        Ok(Ok(shown(&sent.notes)))
    }
}
