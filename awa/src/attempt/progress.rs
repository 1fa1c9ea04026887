//! Progress that an attempt leaves to the next one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{LoadJob, SaveClaimedProgress};
use awa_driver::core::{AttemptId, Field, JobId, JobState, UserError, WorkerId, json, limits};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::catch_panic::operate;
use crate::client::Client;
use crate::handler::Attempt;
use crate::workflow::outbox::Outbox;

/// Minimum time between two writes of a worker.
const EVERY: Duration = Duration::from_secs(1);
/// Attempts whose progress is stored together at most.
const ROWS_MAX: usize = 512;

/// The progress of all attempts that a worker runs. One task stores what is new, each second.
#[derive(Debug)]
pub(crate) struct ProgressStore {
    pub(crate) client: Client,
    pub(crate) worker: WorkerId,
    /// The other values that accompany outcomes.
    pub(crate) promises: Outbox,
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
    /// Whether the attempt has ended. Changes under the store's lock.
    is_over: AtomicBool,
}

impl ProgressStore {
    pub(crate) fn new(client: Client, worker: WorkerId) -> Self {
        Self { client, worker, promises: Outbox::default(), kept: Mutex::default() }
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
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

impl Attempt {
    /// Records the job's progress. Each call replaces the previous value.
    ///
    /// If this attempt fails, is snoozed or released, or its worker dies, the next attempt reads
    /// the value with [`Attempt::checkpoint`]. Other processes can read it with
    /// [`Client::progress`], up to a second later.
    ///
    /// This call does not wait for the database. The value is written with the attempt's outcome,
    /// and once per second in a batch for the whole worker in case the worker dies.
    ///
    /// # Errors
    /// Fails if the value cannot be stored as JSON or exceeds 64 KiB
    /// ([`limits::PROGRESS_BYTES_MAX`]).
    pub fn progress<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), UserError> {
        let field = Field::Progress;
        let text = serde_json::to_string(value)
            .map_err(|error| UserError::NotJson { field, why: error.to_string() })?;
        let (bytes, max) = (text.len(), limits::PROGRESS_BYTES_MAX);
        if bytes > max {
            return Err(UserError::TooLong { field, bytes, max });
        }
        // It becomes a part of the job's payload, one level deeper.
        json::check_field(field, &format!("[{text}]"))?;
        let (own, store) = (&self.shared().progress, &self.shared().store);
        let mut kept = store.kept();
        if !own.is_over.load(Ordering::Relaxed) {
            own.is_used.store(true, Ordering::Release);
            store.set(&mut kept, self.claimed().attempt_id(), Some(text));
        }
        Ok(())
    }

    /// Returns the last value that an earlier attempt passed to [`Attempt::progress`], if any.
    ///
    /// # Errors
    /// Fails if the value does not deserialize as `T`, for example after a deploy changed the type.
    pub fn checkpoint<T: DeserializeOwned>(&self) -> Result<Option<T>, serde_json::Error> {
        self.payload().map_or(Ok(None), checkpoint)
    }

    /// The last value, for the attempt's end.
    pub(crate) fn last_progress(&self) -> Option<String> {
        let shared = self.shared();
        if !shared.progress.is_used.load(Ordering::Acquire) {
            return None;
        }
        shared.store.kept().of.get(&self.claimed().attempt_id())?.text.clone()
    }

    /// Takes no more values, and gives the last one. It stays stored until the attempt's end is.
    pub(crate) fn end_progress(&self) -> Option<String> {
        let shared = self.shared();
        if shared.progress.is_used.load(Ordering::Acquire) {
            let _kept = shared.store.kept();
            shared.progress.is_over.store(true, Ordering::Relaxed);
        }
        self.last_progress()
    }
}

impl Client {
    /// Returns the last value that the job's handler passed to [`Attempt::progress`]. For a running
    /// job, it can be up to a second old. Returns `None` if the job does not exist or has no
    /// progress value; completion clears the value.
    ///
    /// # Errors
    /// Fails if the value does not deserialize as `T`.
    pub async fn progress<T: DeserializeOwned>(&self, job: JobId) -> Result<Option<T>, Error> {
        let row = self.run_settled(LoadJob { job }).await?;
        // A success doesn't store its own progress: the one that is there is of an earlier attempt.
        let row = row.filter(|row| row.state != JobState::Completed);
        let Some(payload) = row.and_then(|row| row.payload) else { return Ok(None) };
        let read = checkpoint(&payload);
        Ok(read.map_err(|e| UserError::Misfit { field: Field::Progress, why: e.to_string() })?)
    }
}

/// The progress in a job's payload.
fn checkpoint<T: DeserializeOwned>(payload: &str) -> Result<Option<T>, serde_json::Error> {
    let members: BTreeMap<String, &RawValue> = serde_json::from_str(payload)?;
    members.get("progress").map(|value| serde_json::from_str(value.get())).transpose()
}
