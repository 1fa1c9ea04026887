//! Stores the progress of a worker's running attempts, in batches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::SaveClaimedProgress;
use awa_driver::core::{AttemptId, WorkerId};

use crate::catch_panic::operate;
use crate::client::Client;

/// Minimum time between two writes of a worker.
const EVERY: Duration = Duration::from_secs(1);
/// Attempts whose progress is stored together at most.
const ROWS_MAX: usize = 512;

/// The progress of all attempts that a worker runs. One task stores what is new, each second.
#[derive(Debug)]
pub(crate) struct ProgressStore {
    client: Client,
    worker: WorkerId,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    of: BTreeMap<AttemptId, Value>,
    /// Whether a task stores what is new.
    has_task: bool,
}

#[derive(Clone, Debug)]
struct Value {
    /// JSON text; `None`: the attempt has ended, and the stored value is to be deleted.
    text: Option<String>,
    is_new: bool,
    /// Whether the server may have a value of this attempt.
    is_stored: bool,
}

/// State of an attempt's progress, which all clones of the attempt share.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Whether the handler has ever reported any. Most never do, and don't meet the lock.
    is_used: AtomicBool,
    /// Whether the attempt has ended. Changes under the store's lock, if progress is used.
    is_over: AtomicBool,
    /// Whether the handler has set a checkpoint, so that a changed value means finished work.
    pub(super) is_checkpoint: AtomicBool,
}

impl ProgressStore {
    pub(crate) fn new(client: Client, worker: WorkerId) -> Self {
        Self { client, worker, kept: Mutex::default() }
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces an attempt's value, unless the attempt has ended.
    pub(super) fn report(self: &Arc<Self>, attempt: AttemptId, own: &Progress, text: String) {
        let mut kept = self.kept();
        if !own.is_over.load(Ordering::Relaxed) {
            own.is_used.store(true, Ordering::Release);
            self.set(&mut kept, attempt, Some(text));
        }
    }

    pub(super) fn last(&self, attempt: AttemptId, own: &Progress) -> Option<String> {
        if !own.is_used.load(Ordering::Acquire) {
            return None;
        }
        self.kept().of.get(&attempt)?.text.clone()
    }

    /// Ignores the attempt's later values.
    pub(super) fn close(&self, own: &Progress) {
        let _kept = own.is_used.load(Ordering::Acquire).then(|| self.kept());
        own.is_over.store(true, Ordering::Relaxed);
    }

    /// Deletes what is stored of an attempt, whose end is stored now. Short attempts are over before anything is.
    pub(crate) fn forget(self: &Arc<Self>, attempt: AttemptId) {
        let mut kept = self.kept();
        if kept.of.get(&attempt).is_some_and(|value| value.is_stored) {
            self.set(&mut kept, attempt, None);
        } else {
            kept.of.remove(&attempt);
        }
    }

    fn set(self: &Arc<Self>, kept: &mut Kept, attempt: AttemptId, text: Option<String>) {
        let is_stored = kept.of.get(&attempt).is_some_and(|value| value.is_stored);
        kept.of.insert(attempt, Value { text, is_new: true, is_stored });
        // Without a runtime, values are stored with the attempts' ends alone.
        if !kept.has_task {
            kept.has_task = self.client.process().try_spawn(Arc::clone(self).store_each_second());
        }
    }

    async fn store_each_second(self: Arc<Self>) {
        loop {
            let new: Vec<_> = {
                let mut kept = self.kept();
                let new = kept.of.iter_mut().filter(|(_, value)| value.is_new).take(ROWS_MAX);
                let new = new.map(|(attempt, value)| {
                    (value.is_new, value.is_stored) = (false, true);
                    (*attempt, value.text.clone())
                });
                let new: Vec<_> = new.collect();
                if new.is_empty() {
                    kept.has_task = false;
                    return;
                }
                new
            };
            let is_full = new.len() == ROWS_MAX;
            let save = SaveClaimedProgress { worker: self.worker, of: new.clone() };
            let saved = operate("store progress", self.client.run_settled(save)).await;
            // Values that are not saved are new again: without a pause they would be sent at once, and for ever.
            let has_more = is_full && matches!(saved, Ok(true));
            self.handle_saved(new, saved);
            if !has_more {
                tokio::time::sleep(EVERY).await;
            }
        }
    }

    fn handle_saved(&self, new: Vec<(AttemptId, Option<String>)>, saved: Result<bool, Error>) {
        if let Err(error) = &saved {
            self.client.log_failed("storing the progress of attempts", error);
        }
        let mut kept = self.kept();
        let run = |attempt: &AttemptId| (attempt.receipt.job, attempt.receipt.run_lease);
        let mut deleted = BTreeSet::new();
        for (attempt, text) in new {
            // Nothing is stored for a worker that isn't known, as after a failover that lost it, or after its end.
            let is_saved = saved.as_ref().is_ok_and(|is_known| *is_known || text.is_none());
            let Some(value) = kept.of.get_mut(&attempt) else { continue };
            // One that changed meanwhile is new already.
            value.is_new |= !is_saved;
            if is_saved && text.is_none() {
                kept.of.remove(&attempt);
                deleted.insert(run(&attempt));
            }
        }
        // After a failover, a lost attempt and a live attempt can share a row.
        for (attempt, value) in &mut kept.of {
            value.is_new |= deleted.contains(&run(attempt));
        }
    }
}
