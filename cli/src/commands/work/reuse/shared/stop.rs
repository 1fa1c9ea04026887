//! Stops one job without harming the others in its process.
//!
//! Only a kill ends a job that ignores its stop. So its process *drains* first: it gets no new jobs, and is killed once its
//! other jobs have finished. The stuck job's attempt stays open until then, so that its next attempt cannot overlap it. The
//! worker bounds that time, and cuts it short if the lease is lost.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use awa::engine::Payload;
use awa::engine::runtime::shutdown::ShutdownLimits;
use awa::{Attempt, StopReason, Worker};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, sleep_until};

use super::running::Running;
use super::supervisor::{Ending, Order};
use super::{Member, SharedProcesses, message};
use crate::commands::work::exec::Verdict;
use crate::commands::work::reuse::lock;

/// How long a job may clean up after its deadline.
const CLEANUP: Duration = Duration::from_secs(5);
/// How long a cancelled job may run before its process drains. It is short, because the others have only the grace period.
const CANCELLED_CLEANUP: Duration = Duration::from_secs(1);
/// The last chance to respond, and the wait for the kill after it. Both fit in the half second before a handler is aborted.
const LAST_CHANCE: Duration = Duration::from_millis(350);
const KILL_WITHIN: Duration = Duration::from_millis(100);
/// How many processes may drain at once. Each is replaced, so each costs memory.
pub(super) const DRAINING_MAX: usize = 4;

const BLOCKED: &str = "another job may have blocked its process";

impl SharedProcesses {
    /// Sets the worker's deadlines, and how long stopped jobs may go on.
    pub(crate) fn configure(&self, worker: Worker) -> Worker {
        // Jobs clean up during half of the time that a shutdown keeps for storing outcomes.
        let grace = self.settings.grace;
        let storing = grace - ShutdownLimits::new(grace.into()).handlers.into();
        let after_shutdown = (storing / 2).saturating_sub(LAST_CHANCE);
        self.deadlines.configure(worker).overtime(CLEANUP + self.kill_after, after_shutdown)
    }

    /// Asks the process to stop the job, and waits until the job or the process has ended.
    pub(super) async fn stop(
        &self,
        mut running: Running,
        attempt: &Attempt,
        reason: StopReason,
        share: &mut Option<usize>,
    ) -> Verdict {
        let (member, id) = (Arc::clone(&running.seat.member), running.id);
        let jobs = member.seated.load(Ordering::Relaxed);
        let limit =
            self.deadlines.describe(attempt.kind(), Payload::parse(attempt.payload()).deadline());
        member.order(Order::Stop(id, message::stop(id, reason, &limit)));
        let spare_others = async {
            let (_permit, ()) =
                tokio::join!(self.drain(&member, attempt, reason), give_up(&member, id, attempt));
            std::future::pending().await
        };
        let end = tokio::select! {
            biased;
            end = running.end() => end,
            () = kill_before_abort(&member, id, attempt) => None,
            never = spare_others => never,
        };
        let (is_blocked, is_confirmed, stack) =
            (running.is_blocked, running.is_stopping, running.stack.take());
        drop((running, member));

        let has_responded = match end {
            Some(Ending::Responded(
                verdict @ (Verdict::Completed | Verdict::Failed(..) | Verdict::Unknown(_)),
            )) => {
                return verdict;
            }
            Some(Ending::Responded(_)) => true,
            Some(Ending::Crashed(_) | Ending::Interrupted(..)) | None => false,
        };
        let is_silent = !is_confirmed && !has_responded;
        if reason == StopReason::Deadline && jobs > 1 && (is_blocked || is_silent) {
            self.suspect(share, jobs);
            attempt
                .log(&format!("awa: this run missed its deadline, but does not count: {BLOCKED}"));
            return Verdict::Released(BLOCKED);
        }
        if !has_responded {
            // Its next attempt may need a kill too.
            self.suspect(share, 1);
        }
        if reason != StopReason::Deadline {
            if let Some(stack) = stack {
                attempt.log(&format!("The job was stopped here:\n{stack}"));
            }
            return Verdict::Stopped;
        }
        let stack = stack.map_or_else(String::new, |stack| format!("\n{stack}"));
        let error = format!("the handler did not finish by its deadline of {limit}{stack}");
        if !is_confirmed {
            self.report_failure(attempt, &error).await;
        }
        Verdict::Overdue(error)
    }

    /// Waits until the job has had time to clean up and another process may drain. The process then takes no jobs until the
    /// returned permit is dropped.
    async fn drain(
        &self,
        member: &Member,
        attempt: &Attempt,
        reason: StopReason,
    ) -> Arc<OwnedSemaphorePermit> {
        sleep(if reason == StopReason::Cancelled { CANCELLED_CLEANUP } else { CLEANUP }).await;
        if let Some(shared) = member.drain_permit() {
            return shared;
        }
        let own = Arc::clone(&self.draining)
            .acquire_owned()
            .await
            .expect("the semaphore is never closed");
        let mut draining = lock(&member.draining);
        draining.as_ref().and_then(Weak::upgrade).unwrap_or_else(|| {
            let own = Arc::new(own);
            *draining = Some(Arc::downgrade(&own));
            tracing::warn!(
                job = attempt.job().0,
                "a stopped job is still running, so its process takes no more jobs"
            );
            own
        })
    }
}

/// Lets the process be killed after its other jobs, once this job has had its time to clean up after its deadline.
async fn give_up(member: &Member, id: u64, attempt: &Attempt) {
    if let Some(deadline) = attempt.deadline() {
        sleep_until(deadline + CLEANUP).await;
        member.order(Order::GiveUp(id));
    }
}

async fn kill_before_abort(member: &Member, id: u64, attempt: &Attempt) {
    attempt.aborting().await;
    sleep(LAST_CHANCE).await;
    member.order(Order::Abandon(id));
    sleep(KILL_WITHIN).await;
}
