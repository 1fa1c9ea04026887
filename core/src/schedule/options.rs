//! How a schedule skips overlapping runs, and applies its job's unique key and failure hook.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use super::ScheduledJob;
use super::fire::{Outcome, placed, rejected};
use crate::enqueue::declare::lane_of;
use crate::fault::UserError;
use crate::ids::JobId;
use crate::job::NewJob;
use crate::keys::enqueue::{EnqueueKeyed, EnqueueOutcome};
use crate::keys::types::{JobKey, KeyedNewJob, Until};
use crate::operation::part::within_another;
use crate::operation::{End, Transaction};
use crate::promise::{TrackedJob, Tracking};
use crate::step::ask::{EnqueueReady, FindLanes, LocateJob, TrackJobs};

/// A schedule's stored options, decoded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct FiringOptions {
    /// Whether an occurrence is skipped while the previous job is live.
    pub skip_overlap: bool,
    /// The job's unique key.
    pub key: Option<(JobKey, Until)>,
    /// The name and JSON value of the payload member that the key's mode needs.
    pub key_mark: Option<(&'static str, String)>,
    /// The failure hook, and whether a cancellation runs it too.
    pub hook: Option<(ScheduledJob, bool)>,
}

impl FiringOptions {
    /// Whether only the latest occurrence can get a job.
    pub(super) const fn takes_latest(&self) -> bool {
        self.skip_overlap || self.key.is_some()
    }

    /// The previous job, if it prevents a run.
    pub(super) async fn overlap<T: Transaction>(
        &self,
        tx: &mut T,
        previous: Option<JobId>,
    ) -> Result<Option<JobId>, End<Outcome>> {
        let (true, Some(job)) = (self.skip_overlap, previous) else { return Ok(None) };
        let found = tx.ask(LocateJob { job }).await?;
        Ok(found.is_some_and(|at| !at.state().is_terminal()).then_some(job))
    }

    /// Sends the steps that a producer sends for such jobs.
    pub(super) async fn enqueue<T: Transaction>(
        &self,
        tx: &mut T,
        jobs: Vec<NewJob>,
        wait_ms: u32,
    ) -> Result<Vec<EnqueueOutcome>, End<Outcome>> {
        if let Some((hook, on_cancel)) = &self.hook {
            let lanes = tx.ask(FindLanes { queue: hook.queue.clone() }).await?;
            let lane = lane_of(&hook.queue, &lanes, hook.priority.0.into(), hook.shard)
                .map_err(rejected)?;
            let key = self.key.map(|(key, until)| (key, until, wait_ms));
            let steps = Vec::from_iter(jobs.into_iter().map(|job| {
                let jobs = vec![TrackedJob::new(job, None, Some((placed(hook, lane), *on_cancel)))];
                TrackJobs { tracking: Box::new(Tracking { jobs, key, ..Tracking::default() }) }
            }));
            let outcomes = tx.ask(steps).await?.into_iter().map(|tracked| match tracked {
                Ok(new) if new.xid.is_some() => Ok(EnqueueOutcome::New(new.handle.id())),
                Ok(holder) => Ok(EnqueueOutcome::Exists(holder.handle.id())),
                Err(UserError::UntrackedHolder { job }) => Ok(EnqueueOutcome::Exists(job)),
                Err(error) => Err(error),
            });
            return outcomes.collect::<Result<_, _>>().map_err(rejected);
        }
        if self.key.is_some() {
            let jobs = Vec::from_iter(jobs.into_iter().map(|job| KeyedNewJob {
                job,
                run_at: None,
                key: self.key,
            }));
            let enqueue = EnqueueKeyed::new(jobs, wait_ms).map_err(rejected)?.alone();
            return Ok(within_another(tx, enqueue)
                .await
                .map_err(End::Stop)?
                .map_err(rejected)?
                .jobs);
        }
        let (jobs, _) = tx.ask(EnqueueReady { jobs }).await?;
        Ok(jobs.into_iter().map(EnqueueOutcome::New).collect())
    }
}
