//! Tells an attempt's work when and why to stop, even after the handler's future is dropped.

use std::sync::atomic::Ordering;

use awa_driver::core::attempt::By;

use super::context::Attempt;
use super::stop::{StopReason, Stopping};
use crate::failure::Failure;

/// Stops the attempt if its task is dropped with the worker.
pub(crate) struct StopOnDrop<'a>(pub(crate) &'a Attempt);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.stop(StopReason::Shutdown);
    }
}

impl Attempt {
    /// Resolves when the job is cancelled ([`Client::cancel`](crate::Client::cancel)), and
    /// otherwise never. The worker learns of a cancellation immediately, or within 5 s without
    /// notifications.
    ///
    /// The handler then has the caller's grace period to return before it is aborted. Once this has resolved,
    /// the job is cancelled even if the handler returns `Ok`, because its work may be unfinished. Only
    /// [`Failure::permanent`], which fails the job, and the handler's [own commit](Attempt::begin) have another outcome.
    ///
    /// ```
    /// # async fn export(_: i64) {}
    /// # fn register(worker: awa::Worker) -> awa::Worker {
    /// worker.handler_of("export", |attempt, year: i64| async move {
    ///     tokio::select! {
    ///         () = export(year) => Ok(()),
    ///         () = attempt.cancelled() => Err(awa::Failure::cancelled()),
    ///     }
    /// })
    /// # }
    /// ```
    pub fn cancelled(&self) -> impl Future<Output = ()> + Send + use<> {
        let attempt = self.clone();
        async move {
            attempt.cancel_requested().await;
            attempt.note_seen(StopReason::Cancelled);
        }
    }

    /// Like [`Attempt::cancelled`], for code that only passes a cancellation on. A later success stands.
    #[doc(hidden)]
    pub fn cancel_requested(&self) -> impl Future<Output = ()> + Send + use<> {
        self.worker().cancels.requested(self.claimed().attempt_id())
    }

    /// Returns whether the job has been cancelled ([`Attempt::cancelled`]), for handlers that check
    /// between steps.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        let is_cancelled = self.is_cancel_requested();
        if is_cancelled {
            self.note_seen(StopReason::Cancelled);
        }
        is_cancelled
    }

    /// Like [`Attempt::is_cancelled`], but a later success stands.
    #[doc(hidden)]
    #[must_use]
    pub fn is_cancel_requested(&self) -> bool {
        self.worker().cancels.has(self.claimed().attempt_id())
    }

    /// Resolves as soon as the worker begins to [shut down](crate::RunningWorker::shutdown), while
    /// the handler still has its whole grace period. Dropping the worker resolves it too.
    ///
    /// A long job should finish its current piece of work, [set a checkpoint](Attempt::set_checkpoint)
    /// and return [`Failure::snooze`]. Another worker then continues it, and
    /// the attempt is not counted. If the handler abandons work whose effect is unknown, it should
    /// return [`Failure::stopped`], which ends the attempt like an abort.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # async fn file_arrives() {}
    /// async fn await_file(attempt: awa::Attempt) -> Result<(), awa::Failure> {
    ///     tokio::select! {
    ///         () = file_arrives() => Ok(()),
    ///         () = attempt.shutting_down() => Err(awa::Failure::snooze(Duration::ZERO)),
    ///     }
    /// }
    /// ```
    pub fn shutting_down(&self) -> impl Future<Output = ()> + Send + use<> {
        let attempt = self.clone();
        async move {
            let mut drain = attempt.worker().drain.subscribe();
            loop {
                let recorded = attempt.shared().stopping.recorded.notified();
                if attempt.is_shutting_down() {
                    return;
                }
                tokio::select! {
                    biased;
                    () = recorded => {}
                    _ = drain.changed() => {}
                }
            }
        }
    }

    /// Returns whether the worker has begun to shut down ([`Attempt::shutting_down`]). It is cheap
    /// and works on any thread.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        let Stopping { reason, has_noticed_shutdown, .. } = &self.shared().stopping;
        let has_begun =
            self.worker().drain.borrow().is_some() || reason.get() == Some(&StopReason::Shutdown);
        if has_begun {
            has_noticed_shutdown.store(true, Ordering::Release);
        }
        has_begun
    }

    /// What a `Failure::stopped` responds to: a stop, or else a shutdown that the handler has noticed.
    pub(crate) fn stop_behind(&self, failure: &Failure) -> Option<StopReason> {
        if failure.by != By::Stop {
            return None;
        }
        let has_noticed = self.shared().stopping.has_noticed_shutdown.load(Ordering::Acquire);
        self.stop_reason().or(has_noticed.then_some(StopReason::Shutdown))
    }

    /// Resolves when the attempt's work should stop, with the reason.
    ///
    /// Awa aborts a handler by dropping its future, which does not stop the threads, tasks or
    /// processes that it started. Give that work a clone of the attempt, or this future: both keep
    /// working after the handler is gone.
    ///
    /// The handler is aborted half a second later, or after the caller's grace period if the job
    /// was cancelled. Once this has resolved, an `Ok` from the handler or from a step counts as
    /// [`Failure::stopped`], because the work may be unfinished. A [cleanup step](Attempt::cleanup_step) and
    /// the handler's [own commit](Attempt::begin) still succeed.
    ///
    /// A shutdown resolves this future when the handlers' grace period ends. To learn when it begins, use
    /// [`Attempt::shutting_down`].
    pub fn stopping(&self) -> impl Future<Output = StopReason> + Send + use<> {
        let attempt = self.clone();
        async move {
            let reason = attempt.stop_requested().await;
            attempt.note_seen(reason);
            reason
        }
    }

    /// Like [`Attempt::stopping`], for code that only passes a stop on. A later success stands.
    #[doc(hidden)]
    pub fn stop_requested(&self) -> impl Future<Output = StopReason> + Send + use<> {
        let attempt = self.clone();
        async move {
            loop {
                // Created before the check, so that a reason recorded in between wakes it.
                let recorded = attempt.shared().stopping.recorded.notified();
                if let Some(reason) = attempt.stop_reason() {
                    return reason;
                }
                tokio::select! {
                    biased;
                    () = recorded => {}
                    () = attempt.cancel_requested() => return attempt.stop(StopReason::Cancelled),
                }
            }
        }
    }

    /// Returns whether the attempt's work should stop ([`Attempt::stopping`]). It is cheap and
    /// works on any thread, so blocking work can check it between steps. Once it has returned `true`, an `Ok`
    /// counts as [`Failure::stopped`].
    ///
    /// ```
    /// # fn resize(_: &str) {}
    /// async fn thumbnails(attempt: awa::Attempt, files: Vec<String>) -> Result<(), awa::Failure> {
    ///     let work = move || {
    ///         for file in &files {
    ///             if attempt.is_stopping() {
    ///                 return Err(awa::Failure::stopped());
    ///             }
    ///             resize(file);
    ///         }
    ///         Ok(())
    ///     };
    ///     tokio::task::spawn_blocking(work).await?
    /// }
    /// ```
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        let Some(reason) = self.stop_reason() else { return false };
        self.note_seen(reason);
        true
    }

    /// Like [`Attempt::is_stopping`], but a later success stands.
    #[doc(hidden)]
    #[must_use]
    pub fn is_stop_requested(&self) -> bool {
        self.stop_reason().is_some()
    }

    fn note_seen(&self, reason: StopReason) {
        self.stop(reason);
        self.shared().stopping.has_seen_stop.store(true, Ordering::Release);
    }

    /// Judges a success of the handler or of a step. Code that has seen a stop may have skipped the rest of its work.
    pub(crate) fn check_finished(&self) -> Result<(), Failure> {
        if self.shared().stopping.has_seen_stop.load(Ordering::Acquire) {
            return Err(Failure::stopped());
        }
        Ok(())
    }

    /// Returns why the attempt's work should stop, if it should. Once there is a reason, it never
    /// changes. Unlike [`Attempt::is_stopping`], this never affects the outcome.
    #[must_use]
    pub fn stop_reason(&self) -> Option<StopReason> {
        let Stopping { reason, signal, .. } = &self.shared().stopping;
        reason.get().copied().or_else(|| {
            // The attempt's task cannot record a reason while the handler blocks its thread.
            let cancelled = self.is_cancel_requested().then_some(StopReason::Cancelled);
            let signalled = || *signal.as_ref()?.borrow();
            let overdue = || self.shared().deadline.has_passed().then_some(StopReason::Deadline);
            Some(self.stop(cancelled.or_else(signalled).or_else(overdue)?))
        })
    }

    /// Records a reason unless there is one already, and returns the recorded reason.
    pub(crate) fn stop(&self, reason: StopReason) -> StopReason {
        let stopping = &self.shared().stopping;
        if stopping.reason.set(reason).is_ok() {
            stopping.recorded.notify_waiters();
        }
        stopping.reason.get().copied().unwrap_or(reason)
    }
}
