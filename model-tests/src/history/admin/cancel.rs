//! Cancels of running jobs: requests, and force. Requests of callers.

use awa_core::ask::{AppendRequests, FindAttempt, FindDueCancels};
use awa_core::limits::REQUESTS_AT_ONCE;
use awa_core::ops::{ForceCancel, RequestCancels, RunRequests};
use awa_core::{Asked, JobId, JobState, Request, RequestId, RequestOutcome, Span};

use crate::history::op::Which;
use crate::history::operate::heard;
use crate::history::play::{Player, Said, Wrong, listed};
use crate::history::{Acts, Storage};
use crate::ledger::{Retried, Scope, State};

impl<S: Storage> Player<S> {
    /// Requests that the job's attempt is cancelled, without a grace.
    pub(in crate::history) fn request_cancel(&mut self, which: Which, acts: &mut Acts) -> Said {
        let Some(job) = self.which(which) else { return Ok(Ok("no job".to_owned())) };
        let request = RequestCancels { jobs: vec![job], grace: Span::ZERO };
        let requests = heard!(self.ask(request, acts));
        self.to_cancel.extend(requests.iter().map(|request| request.receipt.id()));
        let said =
            requests.first().map(|r| format!("job {job} is to be cancelled, {}", r.receipt.id()));
        Ok(Ok(said.unwrap_or_else(|| format!("job {job} is not running"))))
    }

    /// Requests what a caller asks for, in a transaction of its own.
    pub(in crate::history) fn ask_for(
        &mut self,
        asked: Asked,
        which: Which,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = self.which(which) else { return Ok(Ok("no job".to_owned())) };
        let requests = heard!(self.ask(AppendRequests { asked: vec![(job, asked)] }, acts));
        self.requests.extend(
            requests.iter().map(|&id| (Request { id, job, asked, is_automatic: false }, false)),
        );
        Ok(Ok(format!("request {}", listed(requests.iter().map(|request| request.0)))))
    }

    /// Records that a direct action has decided whether a job runs, so that the earlier requests for the opposite must never run.
    pub(in crate::history) fn contradict(&mut self, job: JobId, is_opposite: fn(Asked) -> bool) {
        for (request, is_contradicted) in &mut self.requests {
            *is_contradicted |= request.job == job && is_opposite(request.asked);
        }
    }

    /// Runs requests of callers, as the leader does.
    pub(in crate::history) fn run_requests(&mut self, acts: &mut Acts) -> Said {
        let run = heard!(self.ask(RunRequests::new(RequestId(0), REQUESTS_AT_ONCE)?, acts));
        let mut said = format!("{} done", run.done.len());
        for job in run.revived {
            said += &format!("; job {job}: revived");
            let id = job.0 as u64;
            let report = Retried { jobs: vec![id], matched: 1, pruned_failed: None };
            if !self.planted {
                self.owe(|ledger| ledger.retry(Scope::One(id), &report, true))?;
            }
        }
        for (request @ Request { job, asked, .. }, outcome) in run.done {
            if self.requests.remove(&request) == Some(true) {
                return Err(Wrong(format!("{request:?} ran after a direct action on its job")));
            }
            said += &format!("; job {job}: {outcome}");
            let (id, now) = (job.0 as u64, self.clock());
            match (asked, outcome) {
                (Asked::Retry, RequestOutcome::Retried) if !self.planted => {
                    let report = Retried { jobs: vec![id], matched: 1, pruned_failed: None };
                    self.owe(|ledger| ledger.retry(Scope::One(id), &report, true))?;
                }
                (Asked::Cancel { .. }, RequestOutcome::Left(JobState::Cancelled)) => {
                    let told = Some(State::Cancelled);
                    if self.ledger.state(id) != told {
                        self.owe(|ledger| ledger.cancel(id, now, told))?;
                    }
                }
                (Asked::Cancel { .. }, RequestOutcome::Stopping) => {
                    let found = heard!(self.ask(FindAttempt { job }, &mut Acts::all()));
                    self.to_cancel.extend(found.map(|(receipt, _)| receipt.id()));
                }
                (Asked::Retry | Asked::Cancel { .. }, _) => {}
            }
        }
        Ok(Ok(said))
    }

    /// Ends the attempts whose requests are due, as the leader does.
    pub(in crate::history) fn force_cancels(&mut self, acts: &mut Acts) -> Said {
        let requests = heard!(self.ask(FindDueCancels { limit: 100 }, acts));
        let ended = heard!(self.ask(ForceCancel { requests: requests.clone() }, acts));
        let (now, told) = (self.clock(), Some(State::Cancelled));
        for receipt in &ended {
            let (job, lease) = (receipt.job.0 as u64, receipt.run_lease.0);
            self.owe(|ledger| ledger.stop(job, lease, now, told))?;
        }
        let ended = listed(ended.iter().map(|receipt| receipt.job.0));
        Ok(Ok(format!("{} due, cancelled {ended}", requests.len())))
    }
}
