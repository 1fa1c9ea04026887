//! Lets `awa work` keep an attempt open while its process starts, or cannot be killed yet.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::time::Instant;

use super::context::Attempt;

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
