//! Cancels jobs that may be running: asks their workers first, and uses force after that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::action::{
    CancelAfterRequests, WithdrawRetries, mark_deliberate, requests_for, unmarked,
};
use awa_driver::core::ask::{CancelDeferred, LoadJob, LocateJob, LocateReady, WaitBriefly};
use awa_driver::core::limits::MOVE_ROWS_MAX;
use awa_driver::core::ops::{Cancel, CancelOutcome, CancelReady, ForceCancel, RequestCancels};
use awa_driver::core::{CancelRequest, JobId, JobState, Location, Request};

use super::Client;
use crate::payload::Payload;

/// Pause before running jobs are looked at again. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(20);
/// The longest of these pauses.
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// Jobs that are looked at in one transaction.
pub(crate) const JOBS_AT_ONCE: usize = 100;
/// Jobs in lanes that are cancelled in one transaction. Claims of their lane wait for it.
const READY_AT_ONCE: usize = 1_000;
/// Jobs that are sought in lanes by one statement. The search visits every lane, and each lane with jobs takes a transaction.
const LOCATED_AT_ONCE: usize = MOVE_ROWS_MAX as usize;
/// How often in a row a job may be busy: it changed its state at each look, or another session held a lock.
const BUSY_MAX: u32 = 20;
/// Unknown outcomes in a row after which a cancellation fails. Each may leave a session behind that waits for a standby.
const UNKNOWN_MAX: u32 = 3;

pub(super) const ALREADY_FAILED: CancelOutcome = CancelOutcome::AlreadyEnded(JobState::Failed);

/// A job that is being cancelled.
#[derive(Clone, Copy, Debug, Default)]
struct Pending {
    /// Whether its worker was asked to end an attempt.
    is_asked: bool,
    /// How often in a row it was busy.
    busy: u32,
}

impl Client {
    pub(super) async fn cancel_alone(
        &self,
        jobs: &[JobId],
        grace: Duration,
    ) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
        self.begin_cancel(jobs).await?;
        let outcomes = self.finish_cancel(jobs, grace).await?;
        let has_failed = |job: &JobId| outcomes.get(job) == Some(&ALREADY_FAILED);
        self.keep_failed(jobs.iter().copied().filter(has_failed).collect(), grace).await?;
        Ok(outcomes)
    }

    /// Keeps the pending retries of other jobs from undoing the cancellation of these failed jobs.
    pub(crate) async fn keep_failed(&self, jobs: Vec<JobId>, grace: Duration) -> Result<(), Error> {
        if jobs.is_empty() {
            return Ok(());
        }
        let cancel = CancelAfterRequests { jobs, grace: grace.into() };
        persistently(|| self.run_settled(cancel.clone())).await
    }

    /// Cancels jobs whose pending retries have been withdrawn.
    pub(crate) async fn finish_cancel(
        &self,
        jobs: &[JobId],
        grace: Duration,
    ) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
        let mut pending: BTreeMap<_, _> =
            jobs.iter().map(|job| (*job, Pending::default())).collect();
        let (mut outcomes, mut pause) = (BTreeMap::new(), FIRST_PAUSE);
        // Workers go on claiming meanwhile, so those that wait come first.
        if let &[job] = jobs {
            let outcome = self.cancel_unclaimed(job, &mut Pending::default()).await?;
            outcomes.extend(outcome.map(|outcome| (job, outcome)));
        } else {
            outcomes = self.cancel_together(jobs).await?;
        }
        pending.retain(|job, _| !outcomes.contains_key(job));
        while !pending.is_empty() {
            let jobs: Vec<JobId> = pending.keys().copied().collect();
            for jobs in jobs.chunks(JOBS_AT_ONCE) {
                let running = self.request(jobs, grace, &mut pending, &mut outcomes).await?;
                for job in jobs.iter().filter(|job| !running.contains(job)) {
                    let Some(state) = pending.get_mut(job) else { continue };
                    if let Some(outcome) = self.cancel_unclaimed(*job, state).await? {
                        outcomes.insert(*job, outcome);
                    }
                }
            }
            pending.retain(|job, _| !outcomes.contains_key(job));
            if !pending.is_empty() {
                tokio::time::sleep(pause).await;
                pause = LONGEST_PAUSE.min(2 * pause);
            }
        }
        self.await_standby_unless(jobs.is_empty() || outcomes.values().copied().any(has_written))
            .await?;
        Ok(outcomes)
    }

    /// Does what [`Client::mark_deliberate`] and [`Client::withdraw_retries`] do, usually in one round trip.
    pub(super) async fn begin_cancel(&self, jobs: &[JobId]) -> Result<(), Error> {
        for jobs in jobs.chunks(READY_AT_ONCE) {
            persistently(|| self.try_withdraw(jobs, jobs)).await?;
        }
        Ok(())
    }

    /// Comes before the cancellation of jobs that somebody has chosen, so that the retry of another job does not revive them.
    pub(crate) async fn mark_deliberate(&self, jobs: &[JobId]) -> Result<(), Error> {
        for jobs in jobs.chunks(READY_AT_ONCE) {
            let found = persistently(|| self.run_settled(unmarked(jobs.to_vec()))).await?;
            if let Some(mark) = found.and_then(mark_deliberate) {
                persistently(|| self.run_settled(mark.clone())).await?;
            }
        }
        Ok(())
    }

    /// Comes before a cancellation, so that an earlier request to retry one of the jobs cannot revive it. Returns the jobs that had one.
    pub(crate) async fn withdraw_retries(&self, jobs: &[JobId]) -> Result<Vec<JobId>, Error> {
        let mut withdrawn = Vec::new();
        for jobs in jobs.chunks(READY_AT_ONCE) {
            withdrawn.extend(persistently(|| self.try_withdraw(jobs, &[])).await?);
        }
        Ok(withdrawn)
    }

    /// Returns the requests for these jobs that the leader has not executed yet, oldest first.
    #[doc(hidden)]
    pub async fn pending_requests(&self, jobs: &[JobId]) -> Result<Vec<Request>, Error> {
        Ok(self.run_settled(requests_for(jobs.to_vec())).await?.unwrap_or_default())
    }

    async fn try_withdraw(&self, jobs: &[JobId], chosen: &[JobId]) -> Result<Vec<JobId>, Error> {
        let look = (unmarked(chosen.to_vec()), requests_for(jobs.to_vec()));
        let (to_mark, mut found) = self.run_settled(look).await?;
        if let Some(mark) = to_mark.and_then(mark_deliberate) {
            // A repair may have asked for a retry before the mark.
            (_, found) = self.run_settled((mark, requests_for(jobs.to_vec()))).await?;
        }
        let Some(withdraw) = WithdrawRetries::among(found) else { return Ok(Vec::new()) };
        self.run_settled(withdraw).await
    }

    /// Cancels those of the jobs that wait, one by one, and leaves alone those that run by now. For jobs of which most have been claimed.
    pub(crate) async fn cancel_unless_running(
        &self,
        jobs: &[JobId],
    ) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
        let looks: Vec<_> = jobs.iter().map(|&job| LocateJob { job }).collect();
        let found = again(self.run_settled((WaitBriefly, looks)).await)?;
        let found = jobs.iter().zip(found.into_iter().flat_map(|((), found)| found));
        let mut outcomes: BTreeMap<_, _> =
            found.filter_map(|(job, at)| Some((*job, Cancel::leaves_alone(at)?))).collect();
        // `Cancel` confirms these only once they are replicated.
        outcomes.retain(|_, it| *it != CancelOutcome::AlreadyEnded(JobState::Cancelled));
        for job in jobs {
            let (mut busy, mut pause) = (0, FIRST_PAUSE);
            while !outcomes.contains_key(job) {
                let outcome = self.try_cancel(*job).await?;
                busy += 1;
                if outcome != CancelOutcome::KeptMoving || busy == BUSY_MAX {
                    outcomes.insert(*job, outcome);
                } else {
                    tokio::time::sleep(pause).await;
                    pause = LONGEST_PAUSE.min(2 * pause);
                }
            }
        }
        Ok(outcomes)
    }

    /// Cancels those of the jobs that wait, many in a transaction. The others have no outcome, and need another look.
    pub(crate) async fn cancel_together(
        &self,
        jobs: &[JobId],
    ) -> Result<BTreeMap<JobId, CancelOutcome>, Error> {
        // Ascending, so that two cancels lock deferred jobs in the same order.
        let mut left: BTreeSet<JobId> = jobs.iter().copied().collect();
        self.cancel_ready(&mut left).await?;
        for jobs in Vec::from_iter(left.clone()).chunks(JOBS_AT_ONCE) {
            let cancels: Vec<_> = jobs.iter().map(|&job| CancelDeferred { job }).collect();
            let moved = again(self.run_settled((WaitBriefly, cancels)).await)?;
            for (job, _) in moved.into_iter().flat_map(|((), moved)| moved).flatten() {
                left.remove(&job);
            }
        }
        // Some may have become due meanwhile, or gone along with a prune.
        self.cancel_ready(&mut left).await?;
        let cancelled = jobs.iter().filter(|job| !left.contains(job));
        Ok(cancelled.map(|job| (*job, CancelOutcome::Cancelled)).collect())
    }

    /// Cancels those of the jobs that wait in lanes, and removes them from `left`. Jobs with large args take several rounds.
    async fn cancel_ready(&self, left: &mut BTreeSet<JobId>) -> Result<(), Error> {
        for piece in Vec::from_iter(left.clone()).chunks(LOCATED_AT_ONCE).rev() {
            loop {
                let jobs = piece.iter().copied().filter(|job| left.contains(job)).collect();
                let found =
                    again(self.run_settled(LocateReady { jobs }).await)?.unwrap_or_default();
                // A transaction for each slot, because the bytes that a step copies are limited, and claims wait for all of them.
                let slots = found.chunk_by(|a, b| a.slot == b.slot);
                let parts = Vec::from_iter(slots.flat_map(|slot| slot.rchunks(READY_AT_ONCE)));
                let mut cancelled = 0;
                for part in parts {
                    for cancel in
                        CancelReady::in_each_lane(part.iter().copied().map(Location::Ready))
                    {
                        let jobs = again(self.run_settled(cancel).await)?.unwrap_or_default();
                        cancelled += jobs.iter().filter(|job| left.remove(job)).count();
                    }
                }
                if cancelled == 0 || cancelled == found.len() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Has the workers of those of the jobs that run end their attempts, and uses force where that is due. Returns the jobs
    /// that run, or ran until now.
    async fn request(
        &self,
        jobs: &[JobId],
        grace: Duration,
        pending: &mut BTreeMap<JobId, Pending>,
        outcomes: &mut BTreeMap<JobId, CancelOutcome>,
    ) -> Result<Vec<JobId>, Error> {
        let request = RequestCancels { jobs: jobs.to_vec(), grace: grace.into() };
        let Some(requests) = again(self.run_settled(request).await)? else { return Ok(Vec::new()) };
        for request in &requests {
            pending.insert(request.receipt.job, Pending { is_asked: true, busy: 0 });
        }
        let is_due = |request: &&CancelRequest| request.force_in.is_zero();
        let due: Vec<_> = requests.iter().filter(is_due).copied().collect();
        // If some are refused, the next look tries again, and so does the leader.
        let forced = again(self.run_settled(ForceCancel { requests: due }.if_still_due()).await)?;
        let forced = forced.into_iter().flatten();
        outcomes.extend(forced.map(|receipt| (receipt.job, CancelOutcome::Forced)));
        Ok(requests.iter().map(|request| request.receipt.job).collect())
    }

    /// Cancels a job that waits, or says how it ended. `None`: look again.
    async fn cancel_unclaimed(
        &self,
        job: JobId,
        pending: &mut Pending,
    ) -> Result<Option<CancelOutcome>, Error> {
        let outcome = self.try_cancel(job).await?;
        Ok(match outcome {
            CancelOutcome::Running | CancelOutcome::KeptMoving => {
                pending.busy += 1;
                (pending.busy == BUSY_MAX).then_some(outcome)
            }
            CancelOutcome::AlreadyEnded(JobState::Cancelled) if pending.is_asked => {
                let is_forced = self.was_forced(job).await?;
                Some(if is_forced { CancelOutcome::Forced } else { CancelOutcome::Stopped })
            }
            CancelOutcome::Cancelled
            | CancelOutcome::Stopped
            | CancelOutcome::Forced
            | CancelOutcome::AlreadyEnded(_)
            | CancelOutcome::NotFound => Some(outcome),
        })
    }

    /// Cancels a job that waits, and repeats that while its outcome is unknown. A refusal counts as `KeptMoving`.
    async fn try_cancel(&self, job: JobId) -> Result<CancelOutcome, Error> {
        let mut unknown = 0;
        loop {
            match self.run_settled(Cancel::new(job)).await {
                Err(error) if error.is_outcome_unknown() => {
                    unknown += 1;
                    if unknown == UNKNOWN_MAX {
                        return Err(error);
                    }
                }
                done => return Ok(again(done)?.unwrap_or(CancelOutcome::KeptMoving)),
            }
        }
    }

    /// Whether the last attempt of a cancelled job was ended by force.
    async fn was_forced(&self, job: JobId) -> Result<bool, Error> {
        let row = self.run_settled(LoadJob { job }).await?;
        Ok(row.is_some_and(|row| Payload::parse(row.payload.as_deref()).was_forced()))
    }
}

/// Whether the cancellation has committed a write. `Cancel` also does that for a job that is already cancelled.
pub(super) fn has_written(outcome: CancelOutcome) -> bool {
    match outcome {
        CancelOutcome::Cancelled | CancelOutcome::Stopped | CancelOutcome::Forced => true,
        CancelOutcome::AlreadyEnded(state) => state == JobState::Cancelled,
        CancelOutcome::NotFound | CancelOutcome::Running | CancelOutcome::KeptMoving => false,
    }
}

/// Repeats an idempotent operation while it is refused or its answer is lost, up to [`BUSY_MAX`] times.
async fn persistently<T, Tried: Future<Output = Result<T, Error>>>(
    operation: impl Fn() -> Tried,
) -> Result<T, Error> {
    let mut pause = FIRST_PAUSE;
    for _ in 1..BUSY_MAX {
        if let Some(outcome) = again(operation().await)? {
            return Ok(outcome);
        }
        tokio::time::sleep(pause).await;
        pause = LONGEST_PAUSE.min(2 * pause);
    }
    operation().await
}

/// The outcome; `None` if the operation was refused, or its answer was lost: each of them can be repeated.
fn again<T>(done: Result<T, Error>) -> Result<Option<T>, Error> {
    match done {
        Ok(outcome) => Ok(Some(outcome)),
        Err(error) if error.as_refusal().is_some() || error.is_connection_lost() => {
            tracing::debug!(error = %format_args!("{error:#}"), "retrying a cancellation");
            Ok(None)
        }
        Err(error) => Err(error),
    }
}
