//! Detects that a worker no longer enforces its deadlines.
//!
//! Attempts end on the service's runtime, which a log subscriber or an observer can block. The heartbeat thread would then keep the
//! jobs claimed, so it checks before each heartbeat that no attempt has outlived its deadline. A handler that blocks its own thread
//! doesn't count: only its attempt is affected, and the leader rescues that attempt at its claim's deadline.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::AttemptId;
use tokio::time::Instant;

use crate::attempt::Attempt;
use crate::worker::blocking;

/// The attempts whose outcomes a worker has yet to decide and report.
#[derive(Default)]
pub(crate) struct OpenAttempts(Mutex<BTreeMap<AttemptId, Attempt>>);

/// Keeps an attempt in [`OpenAttempts`] until it is dropped.
pub(crate) struct Registration<'a> {
    attempts: &'a OpenAttempts,
    attempt: &'a Attempt,
}

impl OpenAttempts {
    pub(crate) fn register<'a>(&'a self, attempt: &'a Attempt) -> Registration<'a> {
        self.locked().insert(attempt.claimed().attempt_id(), attempt.clone());
        Registration { attempts: self, attempt }
    }

    /// Whether an attempt that no thread is polling is further past its deadline than `limit`.
    pub(crate) fn any_later_than(&self, limit: Duration) -> bool {
        let now = Instant::now();
        let is_late = |deadline| now.saturating_duration_since(deadline) > limit;
        self.locked().values().any(|attempt| {
            attempt.deadline().is_some_and(is_late) && !blocking::is_polling(attempt.claimed())
        })
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<AttemptId, Attempt>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.attempts.locked().remove(&self.attempt.claimed().attempt_id());
    }
}
