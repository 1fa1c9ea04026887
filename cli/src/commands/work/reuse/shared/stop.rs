//! Stops one job without harming the others in its process.
//!
//! Only a kill ends a job that ignores its stop. So its process *drains* first: it gets no new jobs, and is killed once its
//! other jobs have finished. The stuck job's attempt stays open until then, so that its next attempt cannot overlap it. The
//! worker bounds that time, and cuts it short if the lease is lost. Meanwhile another job uses the stuck job's capacity.
//!
//! A cancellation allows only its grace period. The process is killed then, and its other jobs run again.

use std::future::pending;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use awa::engine::Payload;
use awa::{Attempt, StopReason, Worker};
use awa_core::limits::DELAY_MAX;
use awa_core::runtime::shutdown::ShutdownLimits;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{sleep, sleep_until, timeout};

use super::running::Running;
use super::supervisor::{EOF_BEFORE_KILL, Order, SharedJobEnd};
use super::{Member, SharedProcesses, message};
use crate::commands::work::exec::Verdict;
use crate::commands::work::exec_pool::may_run_again;
use crate::commands::work::reuse::lock;

/// How long a job may clean up after its deadline.
const CLEANUP: Duration = Duration::from_secs(5);
/// How long a cancelled job may run before its process drains. It is short, because the others may have only the grace period.
const CANCELLED_CLEANUP: Duration = Duration::from_secs(1);
/// The default of `--kill-after` for a job that holds a key or a share of a limit, for which other jobs may be waiting.
const KILL_EXCLUSIVE_AFTER: Duration = Duration::from_secs(15 * 60);
/// The last chance to respond, and the wait for the kill after it. Both fit in the half second before a handler is aborted.
const LAST_CHANCE: Duration = Duration::from_millis(350);
const KILL_WITHIN: Duration = Duration::from_millis(100);
/// How long the process of a cancelled job may take to exit. Its remote work must be over before the job counts as cancelled.
const CANCELLED_EXIT: Duration = Duration::from_secs(3);
/// How many processes may drain at once. Each is replaced, so each costs memory.
pub(super) const DRAINING_MAX: usize = 4;
/// How many stuck jobs may free their capacity, as a multiple of the worker's. Each may hold a thread and a connection.
pub(super) const STUCK_PER_CAPACITY: usize = 4;

const BLOCKED: &str = "another job may have blocked its process";

/// Keeps a process from taking jobs. `None`: it could wait no longer for its turn.
pub(super) type DrainPermit = Option<OwnedSemaphorePermit>;

impl SharedProcesses {
    /// Sets the worker's deadlines, and how long stopped jobs may go on.
    pub(crate) fn configure(&self, worker: Worker) -> Worker {
        // Jobs clean up during half of the time that a shutdown keeps for storing outcomes.
        let grace = self.settings.grace;
        let storing = grace - Duration::from(ShutdownLimits::new(grace.into()).handlers);
        let after_shutdown = (storing / 2).saturating_sub(LAST_CHANCE);
        let paused = self.pause_allowance().unwrap_or_default();
        // A process waits for its turn to drain, and then for the last job that it took.
        let room = DELAY_MAX.saturating_sub(self.deadlines.longest() + paused + CLEANUP);
        let kill_after = self.kill_after.unwrap_or_else(|| room.min(2 * self.longest_drain()));
        let worker = self.deadlines.configure(worker).pause_allowance(paused);
        worker
            .overtime(CLEANUP + kill_after, after_shutdown)
            .exit_allowance(CANCELLED_EXIT)
            .max_exclusive_overtime(CLEANUP + self.kill_after.unwrap_or(KILL_EXCLUSIVE_AFTER))
    }

    /// The time within which all running jobs finish or are given up.
    fn longest_drain(&self) -> Duration {
        self.deadlines.longest() + CLEANUP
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
            let _held = tokio::join!(
                self.drain(&member, attempt, reason),
                self.give_up(&member, id, attempt)
            );
            pending().await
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
            Some(SharedJobEnd::Responded(
                verdict @ (Verdict::Completed | Verdict::Failed(..) | Verdict::Unknown(_)),
            )) => {
                return verdict;
            }
            Some(SharedJobEnd::Responded(_)) => true,
            Some(SharedJobEnd::Crashed(_) | SharedJobEnd::Interrupted(..)) | None => false,
        };
        let is_silent = !is_confirmed && !has_responded;
        let may_be_victim = jobs > 1 && (is_blocked || is_silent);
        if reason == StopReason::Deadline && may_be_victim && may_run_again(attempt) {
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

    /// Lets the process be killed after its other jobs, once this job has had its time to stop. The job then frees its capacity.
    async fn give_up(&self, member: &Member, id: u64, attempt: &Attempt) {
        cleanup_over(attempt).await;
        member.order(Order::GiveUp(id));
        if member.concurrency(self.concurrency) > 1 {
            // A process that has no other jobs is killed first.
            sleep(LAST_CHANCE).await;
            if self.stuck.available_permits() == 0 {
                tracing::warn!(
                    job = attempt.job().0,
                    "too many stopped jobs are still running, so this job keeps its share of --concurrency; a process per task avoids this"
                );
            }
            let _permit = self.stuck.acquire().await;
            attempt.free_capacity();
            pending::<()>().await;
        }
    }

    /// Waits until the job has had time to clean up and another process may drain. The process then takes no jobs until the
    /// returned permit is dropped.
    async fn drain(
        &self,
        member: &Member,
        attempt: &Attempt,
        reason: StopReason,
    ) -> Arc<DrainPermit> {
        if member.role.is_dedicated() {
            return pending().await;
        }
        sleep(if reason == StopReason::Cancelled { CANCELLED_CLEANUP } else { CLEANUP }).await;
        if let Some(shared) = member.drain_permit() {
            return shared;
        }
        let turn = timeout(self.longest_drain(), Arc::clone(&self.draining).acquire_owned());
        let own = turn.await.ok().and_then(Result::ok);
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

async fn cleanup_over(attempt: &Attempt) {
    match attempt.deadline() {
        Some(deadline) => sleep_until(deadline + CLEANUP).await,
        None => pending().await,
    }
}

async fn kill_before_abort(member: &Member, id: u64, attempt: &Attempt) {
    attempt.aborting().await;
    let exits_on_eof = member.startup.borrow().asks_for(|ready| ready.exits_on_eof);
    let (to_respond, to_exit) = if !exits_on_eof {
        (LAST_CHANCE, Duration::ZERO)
    } else if attempt.is_cancel_requested() {
        (LAST_CHANCE, CANCELLED_EXIT)
    } else {
        (LAST_CHANCE.saturating_sub(EOF_BEFORE_KILL), EOF_BEFORE_KILL)
    };
    sleep(to_respond).await;
    member.order(Order::Abandon(id, to_exit));
    sleep(to_exit + KILL_WITHIN).await;
}
