//! Plays the actions on a recent attempt's lease, start marker, progress and cancellation.

use awa_core::promise::PromiseKind;
use awa_core::{Asked, LeaseState, Step};

use super::{DELAY, DELAY_S, nothing, recent};
use crate::history::op::Which;
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

impl<S: Storage> Player<S> {
    pub(super) fn lease(&mut self, attempt: u16, waits: bool, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        self.extend(job.receipt.job.0, DELAY_S, waits.then_some(LeaseState::WaitingExternal), acts)
    }

    pub(super) fn wait_all(&mut self, acts: &mut Acts) -> Said {
        let mut said = Vec::new();
        for attempt in 0..self.open.len() as u16 {
            let waited = if attempt % 3 == 0 {
                self.lease(attempt, true, acts)?
            } else {
                self.record((attempt, false), PromiseKind::Signal, 2, true, acts)?
            };
            said.push(heard!(waited));
        }
        Ok(Ok(said.join("\n")))
    }

    pub(super) fn mark(&mut self, attempt: u16, clears: bool, acts: &mut Acts) -> Said {
        let Some(job) = self.worker.and(recent(&self.ever, attempt)) else { return nothing() };
        let job = job.receipt.job.0;
        if clears { self.clear(job, acts) } else { self.start(job, acts) }
    }

    pub(super) fn forget_progress(&mut self, is_lost: bool, acts: &mut Acts) -> Said {
        let Some((worker, job)) = self.worker.zip(self.ever.last()) else { return nothing() };
        let mut attempt = self.identity(job);
        if is_lost {
            attempt.claimed_at = attempt.claimed_at.after(DELAY);
        }
        self.send(vec![Step::SaveClaimedProgress { worker, of: vec![(attempt, None)] }], acts)
    }

    pub(super) fn cancel_later(&mut self, attempt: u16, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        self.ask_for(Asked::Cancel { grace: DELAY }, Which::Job(job.receipt.job.0), acts)
    }
}
