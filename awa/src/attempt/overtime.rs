//! Lets `awa work` keep an attempt open while its process starts, or cannot be killed yet.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::JobState;
use awa_driver::core::ask::{FindAttempt, LocateJob};
use tokio::time::{Instant, sleep};

use super::context::Attempt;

/// How often an attempt that has outlasted its cancellation checks whether its job was retried.
const POLL_EVERY: Duration = Duration::from_secs(1);

struct ResumeOnDrop<'a>(&'a Attempt);

impl Drop for ResumeOnDrop<'_> {
    fn drop(&mut self) {
        self.0.shared().deadline.resume();
    }
}

impl Attempt {
    /// Stops the deadline's clock until the returned guard is dropped, or `until` at the latest. All pauses together must fit in
    /// the worker's [allowance](crate::Worker::pause_allowance).
    #[doc(hidden)]
    #[must_use]
    pub fn pause_deadline(&self, until: Instant) -> impl Sized {
        self.shared().deadline.pause(until);
        ResumeOnDrop(self)
    }

    /// Resolves when a cancellation's grace period ends. Once this is polled, the handler is not aborted then, but when its
    /// [overtime](crate::Worker::overtime) ends or the job is retried. The job is still force-cancelled at the usual time,
    /// so this does not apply to a job that takes turns on a unique key, or whose queue has limits.
    #[doc(hidden)]
    pub async fn outlast_grace(&self) {
        self.shared().stopping.outlasts_grace.store(true, Ordering::Release);
        self.grace_over().await;
    }

    /// Resolves when a cancellation's grace period ends.
    #[doc(hidden)]
    pub async fn grace_over(&self) {
        self.worker().cancels.grace_over(self.claimed().attempt_id()).await;
    }

    pub(crate) fn outlasts_grace(&self) -> bool {
        self.shared().stopping.outlasts_grace.load(Ordering::Acquire)
    }

    /// Lets the worker start another job while this attempt is in [overtime](crate::Worker::overtime).
    #[doc(hidden)]
    pub fn free_capacity(&self) {
        self.announce(&self.shared().stopping.needs_no_capacity);
    }

    /// Resolves when the caller must free the attempt's capacity.
    pub(crate) async fn take_capacity(&self) {
        let stopping = &self.shared().stopping;
        self.announced(&stopping.needs_no_capacity).await;
        stopping.has_freed_capacity.store(true, Ordering::Release);
    }

    pub(crate) fn has_freed_capacity(&self) -> bool {
        self.shared().stopping.has_freed_capacity.load(Ordering::Acquire)
    }

    /// Resolves half a second before the handler is aborted: after any grace period and [overtime](crate::Worker::overtime).
    #[doc(hidden)]
    pub async fn aborting(&self) {
        self.announced(&self.shared().stopping.is_aborting).await;
    }

    pub(crate) fn announce_abort(&self) {
        self.announce(&self.shared().stopping.is_aborting);
    }

    /// Resolves once the job is neither cancelled nor in this attempt.
    pub(crate) async fn superseded(&self) {
        loop {
            sleep(POLL_EVERY).await;
            match self.is_superseded().await {
                Ok(true) => return,
                Ok(false) => {}
                Err(error) => {
                    self.client().log_failed("checking whether a cancelled job was retried", &error)
                }
            }
        }
    }

    async fn is_superseded(&self) -> Result<bool, Error> {
        let job = self.job();
        match self.client().run_settled(LocateJob { job }).await?.map(|at| at.state()) {
            None | Some(JobState::Cancelled) => Ok(false),
            Some(JobState::Running) => {
                let open = self.client().run_settled(FindAttempt { job }).await?;
                Ok(open.is_some_and(|(receipt, _)| {
                    receipt.run_lease != self.claimed().receipt.run_lease
                }))
            }
            Some(_) => Ok(true),
        }
    }

    fn announce(&self, flag: &AtomicBool) {
        flag.store(true, Ordering::Release);
        self.shared().stopping.recorded.notify_waiters();
    }

    async fn announced(&self, flag: &AtomicBool) {
        loop {
            let recorded = self.shared().stopping.recorded.notified();
            if flag.load(Ordering::Acquire) {
                return;
            }
            recorded.await;
        }
    }
}
