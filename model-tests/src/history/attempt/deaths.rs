//! Start markers, and the outcomes that rescued attempts must have.

use std::collections::BTreeMap;

use awa_core::ask::{ClearStarted, MarkStarted};
use awa_core::death::{Deaths, Involvement};
use awa_core::ops::{Finished, PAST_DEADLINE};
use awa_core::{ClaimedJob, Ending, JobId, OverdueAttempt, Receipt, WorkerId};

use crate::history::play::{Player, Said, Wrong};
use crate::history::{Acts, Storage};

/// The markers and deaths that the storage must remember, tracked independently of it.
#[derive(Clone, Debug, Default)]
pub(in crate::history) struct Suspects {
    markers: BTreeMap<WorkerId, Receipt>,
    deaths: BTreeMap<JobId, Deaths>,
}

impl Suspects {
    /// The outcome of a rescued attempt. `dead` is its worker, if that died.
    pub(in crate::history) fn rescue(
        &mut self,
        job: &ClaimedJob,
        dead: Option<WorkerId>,
    ) -> Ending {
        let Some(worker) = dead else {
            return Finished::failed(job, PAST_DEADLINE.as_bytes(), None).ending;
        };
        let ClaimedJob { receipt, attempt, max_attempts, .. } = *job;
        let involvement = match self.markers.get(&worker) {
            Some(marked) if *marked == receipt => Involvement::Blamed,
            Some(_) => Involvement::Bystander,
            None => Involvement::Unexplained,
        };
        let attempt = OverdueAttempt { receipt, attempt, max_attempts, fenced: true };
        let deaths = self.deaths.entry(receipt.job).or_default();
        let (ending, after) = deaths.judge(&attempt, involvement, "its worker died");
        // Only deferred jobs record a death.
        if !matches!(ending, Ending::Failed { .. }) {
            *deaths = after;
        }
        ending
    }

    /// Removing a worker deletes its marker.
    pub(in crate::history) fn remove(&mut self, worker: WorkerId) {
        self.markers.remove(&worker);
    }
}

impl<S: Storage> Player<S> {
    /// The current worker, and the job's latest attempt.
    fn marker(&self, job: i64) -> Result<(WorkerId, Receipt), Wrong> {
        let receipt = self.ever.iter().map(|job| job.receipt).rfind(|r| r.job.0 == job);
        self.worker.zip(receipt).ok_or_else(|| Wrong(format!("no worker has claimed job {job}")))
    }

    pub(in crate::history) fn start(&mut self, job: i64, acts: &mut Acts) -> Said {
        let (worker, receipt) = self.marker(job)?;
        Ok(self.ask(MarkStarted { worker, receipt }, acts).map(|is_known| {
            if !is_known {
                return "no worker".to_owned();
            }
            self.suspects.markers.insert(worker, receipt);
            "marked".to_owned()
        }))
    }

    pub(in crate::history) fn clear(&mut self, job: i64, acts: &mut Acts) -> Said {
        let (worker, receipt) = self.marker(job)?;
        Ok(self.ask(ClearStarted { worker, receipt }, acts).map(|()| {
            self.suspects.markers.retain(|of, marked| (*of, *marked) != (worker, receipt));
            "cleared".to_owned()
        }))
    }
}
