//! Cancels and deletions in a scene: whether they come true, and whether their callers are told the truth.

use std::fmt::Debug;

use awa_core::ask::{AppendRequests, FindDueCancels, FindRequests};
use awa_core::limits::REQUESTS_AT_ONCE;
use awa_core::ops::{
    Cancel, CancelClaimed, CancelOutcome, DeadLetterFailed, DeleteCompleted, DeleteOutcome,
    ForceCancel, RequestCancels, RunRequests,
};
use awa_core::{
    Asked, CancelRequest, ClaimedJob, JobId, JobState, RequestId, RequestOutcome, Span,
};

use super::judge::{ONLOOKER, shown};
use super::produce::number;
use super::running::Twisted;
use super::{Actor, Doing, Outcome, RunningOperation, Scene, State, Task, Twist, promise};
use crate::drive::{Driving, run};
use crate::explore::Broken;
use crate::ledger;
use crate::world::SessionId;

impl Scene {
    /// The operation for a task that cancels or deletes jobs; `None` if there is nothing to do for it yet.
    pub(super) fn cancelling(&self, state: &State, a: u8, task: Task) -> Option<RunningOperation> {
        let s = SessionId(a);
        if let Task::Cancel(job) = task {
            return Some(RunningOperation::Cancel(Driving::new(s, Cancel::new(job))));
        }
        if let Task::Delete(job) = task {
            return Some(RunningOperation::Delete(Driving::new(s, DeleteCompleted::new(job))));
        }
        if let Task::DeadLetter(job) = task {
            let moves = DeadLetterFailed::jobs(vec![job]);
            return Some(RunningOperation::DeadLetter(Driving::new(s, moves)));
        }
        if let Task::RequestCancel(job) = task {
            let request = RequestCancels { jobs: vec![job], grace: Span::ZERO };
            let request = Twisted::new(request, self.twist);
            return Some(RunningOperation::RequestCancels(Driving::new(s, request)));
        }
        if let Task::Ask(job) = task {
            let asked = vec![(job, Asked::Cancel { grace: Span::ZERO })];
            return Some(RunningOperation::Ask(Driving::new(s, AppendRequests { asked })));
        }
        if task == Task::RunRequests {
            let run =
                RunRequests::new(RequestId(0), REQUESTS_AT_ONCE).unwrap_or_else(|e| panic!("{e}"));
            return Some(RunningOperation::RunRequests(Driving::new(s, run)));
        }
        if task == Task::CancelClaimed {
            let receipts = state.hand.iter().map(|job| job.receipt).collect();
            let cancel = CancelClaimed { receipts };
            return Some(RunningOperation::CancelClaimed(Driving::new(s, cancel)));
        }
        let mut request = state.actors[usize::from(a)].request?;
        if self.twist == Twist::ForcesByJob {
            let mut newest = state.hand.iter().rev().map(|job| job.receipt);
            request.receipt = newest.find(|receipt| receipt.job == request.receipt.job)?;
        }
        let force = Twisted::new(ForceCancel { requests: vec![request] }, self.twist);
        Some(RunningOperation::ForceCancel(Driving::new(s, force)))
    }
}

impl State {
    /// All committed requests, whether they are due or not.
    #[must_use]
    pub fn cancel_requests(&self) -> Vec<CancelRequest> {
        let mut world = self.committed();
        world.now = world.now.after(Span::from_secs(86_400));
        match run(&mut world, ONLOOKER, FindDueCancels { limit: 100 }) {
            Ok(Ok(requests)) => requests,
            other => panic!("requests are {other:?}"),
        }
    }

    /// Reports the outcome of a cancel of a job that waits.
    pub(super) fn has_cancelled_waiting(&mut self, job: JobId, did: CancelOutcome) {
        let (own, now_us) = (self.ledger.state(number(job)), self.world.now.unix_us());
        let is_true = match did {
            CancelOutcome::Cancelled => {
                let told = Some(ledger::State::Cancelled);
                return self.told(|ledger| ledger.cancel(number(job), now_us, told));
            }
            // The attempt may have ended since.
            CancelOutcome::Running => self.hand.iter().any(|claimed| claimed.receipt.job == job),
            CancelOutcome::AlreadyEnded(state) => own == Some(shown(state)) || is_gone(own),
            CancelOutcome::NotFound => is_gone(own),
            CancelOutcome::KeptMoving => true,
            CancelOutcome::Stopped | CancelOutcome::Forced => false,
        };
        self.check_answer(is_true, job, &did);
    }

    /// Reports the outcome of a deletion.
    pub(super) fn has_deleted(&mut self, job: JobId, did: DeleteOutcome) {
        let own = self.ledger.state(number(job));
        let is_true = match did {
            DeleteOutcome::Deleted => {
                return self.told(|ledger| ledger.delete_completed(&[number(job)]));
            }
            // It may have been completed since.
            DeleteOutcome::NotCompleted(state) => state != JobState::Completed,
            DeleteOutcome::NotFound => is_gone(own),
        };
        self.check_answer(is_true, job, &did);
    }

    fn check_answer(&mut self, is_true: bool, job: JobId, did: &dyn Debug) {
        if !is_true {
            let own = self.ledger.state(number(job));
            let detail = format!("job {job} is in state {own:?}, and {did:?} was answered");
            self.breaks(Broken { name: promise::ENDED_ONCE, detail });
        }
    }

    /// Records the outcome of an operation that cancels running jobs, which actor `a` ran.
    pub(super) fn has_cancelled(&mut self, a: u8, outcome: &Outcome) {
        if let Outcome::RequestCancels(Ok(requests)) = outcome {
            self.asked.extend(requests.iter().map(|request| request.receipt.job));
        }
        self.has_requested(outcome);
        let Outcome::ForceCancel(Ok(ended)) = outcome else { return };
        let (now_us, told) = (self.world.now.unix_us(), Some(ledger::State::Cancelled));
        for receipt in ended {
            if !self.asked.contains(&receipt.job) {
                let detail =
                    format!("job {} was retried after its cancel, and is cancelled", receipt.job);
                self.breaks(Broken { name: promise::CANCELLED_AS_ASKED, detail });
            }
            let (job, lease) = (number(receipt.job), receipt.run_lease.0);
            self.told(|ledger| ledger.stop(job, lease, now_us, told));
        }
        // An attempt that force did not end had ended before.
        let asked = self.actors[usize::from(a)].request.map(|request| request.receipt);
        if let Some(late) = asked.filter(|receipt| !ended.contains(receipt)) {
            let (job, lease) = (number(late.job), late.run_lease.0);
            self.told(|ledger| ledger.stop(job, lease, now_us, None));
        }
    }

    /// Records what became of requests of callers.
    fn has_requested(&mut self, outcome: &Outcome) {
        let (now_us, told) = (self.world.now.unix_us(), Some(ledger::State::Cancelled));
        if let Outcome::Ask(Ok(_)) = outcome {
            let claims = |actor: &Actor| {
                matches!(
                    actor.doing,
                    Doing::Running(RunningOperation::Claim(_), _)
                        | Doing::Unconfirmed(Outcome::Claim(_), _)
                )
            };
            let find = FindRequests { of: Vec::new(), after: RequestId(0), limit: 100 };
            let Ok(Ok(waiting)) = run(&mut self.committed(), ONLOOKER, find) else { return };
            let is_claimed = |job| self.hand.iter().any(|claimed| claimed.receipt.job == job);
            let jobs = waiting.iter().map(|request| request.job).filter(|job| !is_claimed(*job));
            if !self.actors.iter().any(claims) {
                let jobs: Vec<JobId> = jobs.collect();
                self.never.extend(jobs);
            }
        }
        if let Outcome::RunRequests(Ok(run)) = outcome {
            for (request, outcome) in &run.done {
                let job = number(request.job);
                if *outcome == RequestOutcome::Stopping {
                    self.asked.insert(request.job);
                } else if self.ledger.state(job) != told {
                    self.told(|ledger| ledger.cancel(job, now_us, told));
                }
            }
        }
        let Outcome::CancelClaimed(Ok(cancelled)) = outcome else { return };
        for receipt in cancelled {
            let (job, lease) = (number(receipt.job), receipt.run_lease.0);
            self.told(|ledger| ledger.stop(job, lease, now_us, told));
        }
        let begins = |claimed: &&ClaimedJob| !cancelled.contains(&claimed.receipt);
        let begun = self.hand.iter().filter(begins).map(|claimed| claimed.receipt.job);
        if let Some(job) = begun.into_iter().find(|job| self.never.contains(job)) {
            let detail = format!("job {job} begins, and its cancel was committed before its claim");
            self.breaks(Broken { name: promise::NOT_BEGUN, detail });
        }
    }

    /// Checks that each job that was to be cancelled has ended, or has a request for its attempt.
    pub(super) fn check_cancels(&self) -> Result<(), Broken> {
        use ledger::State as S;
        let goes_on = |job: &&JobId| {
            let live = [S::Available, S::Scheduled, S::Retryable, S::Running, S::Waiting];
            self.ledger.state(number(**job)).is_some_and(|state| live.contains(&state))
        };
        let Some(job) = self.asked.iter().find(goes_on) else { return Ok(()) };
        let is_of_its_attempt = |request: &CancelRequest| {
            let receipt = request.receipt;
            receipt.job == *job && self.ledger.is_live(number(*job), receipt.run_lease.0)
        };
        if self.cancel_requests().iter().any(is_of_its_attempt) {
            return Ok(());
        }
        let detail = format!("job {job} goes on, and nothing is left that would cancel it");
        Err(Broken { name: promise::CANCEL_KEPT, detail })
    }
}

/// Whether no job that is retained has this state in the Ledger.
fn is_gone(own: Option<ledger::State>) -> bool {
    use ledger::State as S;
    own.is_none_or(|own| [S::PrunedOther, S::PrunedFailed, S::Dlq, S::Deleted].contains(&own))
}
