//! Writes an attempt's promises.
//!
//! Each write runs on a task of its own, so a call that is not polled holds no connection and no lock. A write can therefore outlive its
//! caller: it updates the journal itself, and the attempt's outcome waits for it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ops::{Record, Recorded, RetractTry, TryPart};
use awa_driver::core::promise::{Entry, Promise, PromiseKind, PromiseOutcome};
use awa_driver::core::{Instant, LaneId, Refusal, UserError};
use tokio::sync::watch;
use tracing::Instrument as _;

use super::error::{StepError, named};
use super::journal::Journal;
use super::overlap::{Side, Writing};
use super::writes::Turn;
use crate::attempt::Attempt;
use crate::failure::Failure;
use crate::process::joined;

/// The pauses between tries to store a promise grow from the first to the longest.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// A group skips a step while another job of its claim completes. That is brief, and a later group costs far less than a write
/// of its own.
const GROUPS_MAX: u32 = 3;
/// How often a statement that the server has rejected is retried, unless it stores an effect and the attempt has time left.
const RETRIES_MAX: u32 = 3;

/// Whether an error passes by itself: a lost connection, a cancelled statement, or a lack of resources.
fn is_transient(error: &Error) -> bool {
    let is_of = |class| error.sqlstate().is_some_and(|state| state.code().starts_with(class));
    error.is_connection() || ["53", "57", "58"].into_iter().any(is_of)
}

/// Also covers what an operator can repair, such as a missing privilege.
fn is_repairable(error: &Error) -> bool {
    is_transient(error) || error.sqlstate().is_some() && !error.is_invalid_data()
}

/// The names of the calls whose writes have not finished.
pub(super) type Unfinished = watch::Sender<Vec<String>>;

/// A promise as it is stored, and the database's clock if it was asked.
type Stored = (Promise, Option<Instant>);

/// Lists a write as unfinished until it is dropped.
struct Listed(Unfinished, String);

impl Listed {
    fn new(journal: &Journal, entry: &str) -> Self {
        let name = entry.split(char::is_control).next().unwrap_or_default();
        let list = journal.with(|state| state.unfinished.clone());
        list.send_modify(|names| names.push(name.to_owned()));
        Self(list, name.to_owned())
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.0.send_modify(|names| {
            if let Some(place) = names.iter().position(|name| *name == self.1) {
                names.swap_remove(place);
            }
        });
    }
}

impl Journal {
    /// Waits for the writes of the call with this name, or of all calls.
    pub(crate) async fn written(&self, name: Option<&str>) {
        let list = self.with(|state| state.unfinished.clone());
        let is_done =
            |names: &Vec<String>| names.iter().all(|other| name.is_some_and(|name| name != other));
        if !is_done(&list.borrow()) {
            // The sender is `list`, so this does not fail.
            let _ = list.subscribe().wait_for(is_done).await;
        }
    }
}

impl Attempt {
    pub(super) fn record_of(&self, entry: Entry) -> Record {
        Record::new(self.claimed().attempt_id(), entry)
    }

    /// Stores how a step ended. Its effect has happened, so the write continues if the call is dropped.
    pub(super) async fn store_step(&self, entry: Entry) -> Result<Promise, StepError> {
        let writing = Writing::begin(self.journal(), Side::Step).await;
        let (attempt, listed) = (self.clone(), Listed::new(self.journal(), &entry.name));
        let write = async move {
            let _held = (writing, listed);
            let stored = attempt.write_step(entry).await?;
            attempt.journal().with(|state| {
                state.has_new_step |= TryPart::of(&stored.name).is_none();
                state.stored.insert(stored.name.clone(), stored.clone());
            });
            Ok(stored)
        };
        joined(self.client().process().spawn(write.in_current_span()).await).await
    }

    async fn write_step(&self, entry: Entry) -> Result<Promise, StepError> {
        let (writes, mut groups) = (&self.worker().step_writes, 0);
        let _alone = loop {
            groups += 1;
            match writes.join(self.client(), self.claimed().attempt_id(), &entry) {
                Turn::Alone(alone) => break Some(alone),
                Turn::Grouped(stored) => match stored.await {
                    Ok(stored) => return Ok(stored),
                    Err(_) if groups < GROUPS_MAX && !self.is_stop_requested() => {}
                    Err(_) => break None,
                },
            }
        };
        let record = self.record_of(entry);
        self.despite_locks(|| self.write(&record, None)).await
    }

    /// Stores a marker without holding up its caller. If that fails, the next attempt stores it.
    pub(super) fn record_later(&self, marker: Entry) {
        let (attempt, listed) = (self.clone(), Listed::new(self.journal(), &marker.name));
        self.client().process().try_spawn(async move {
            let (_listed, record) = (listed, attempt.record_of(marker));
            if let Err(error) = attempt.despite_locks(|| attempt.write(&record, None)).await {
                tracing::debug!(%error, "a marker was not stored");
            }
        });
    }

    /// Deletes the start of a try that does not count. If that fails, the try counts as interrupted, which is safe.
    pub(super) fn retract_try(&self, start: String) {
        let (attempt, listed) = (self.clone(), Listed::new(self.journal(), &start));
        self.client().process().try_spawn(async move {
            let _held = (listed, attempt.journal().turn().await);
            let retract =
                RetractTry { attempt: attempt.claimed().attempt_id(), start: start.clone() };
            let retracted =
                attempt.reconnecting(|| attempt.client().run_settled(retract.clone())).await;
            match retracted.and_then(|done| Ok(done?)) {
                Ok(()) => drop(attempt.journal().with(|state| state.stored.remove(&start))),
                Err(error) => {
                    tracing::debug!(%error, "a try that did not run counts as interrupted")
                }
            }
        });
    }

    /// Stores a promise, retrying while a lock is in the way.
    pub(super) async fn record(&self, entry: Entry) -> Result<Promise, StepError> {
        self.record_waking(self.record_of(entry), Vec::new()).await
    }

    /// Stores a promise together with jobs, and announces their `lanes`.
    pub(super) async fn record_waking(
        &self,
        record: Record,
        lanes: Vec<LaneId>,
    ) -> Result<Promise, StepError> {
        self.despite_locks(|| self.try_record(record.clone(), lanes.clone())).await
    }

    /// Stores a promise, unless a lock is in the way or the call is dropped before its turn.
    pub(super) async fn try_record(
        &self,
        record: Record,
        lanes: Vec<LaneId>,
    ) -> Result<Result<Stored, Refusal>, StepError> {
        let writing = match record.entry() {
            Entry { kind: PromiseKind::Step, .. } => {
                Some(Writing::begin(self.journal(), Side::Step).await)
            }
            Entry { awaits: Some(_), .. } => Some(Writing::begin(self.journal(), Side::Wait).await),
            Entry { .. } => None,
        };
        let (attempt, listed, alive) =
            (self.clone(), Listed::new(self.journal(), &record.entry().name), Arc::new(()));
        let caller = Arc::downgrade(&alive);
        let write = async move {
            let _listed = listed;
            let written = attempt.write(&record, Some(caller)).await;
            let Ok(Ok((promise, _))) = &written else { return (written, None) };
            if !lanes.is_empty() {
                attempt.client().wake(lanes);
            }
            // Steps are held back until the handler has seen a failure.
            let is_failure =
                matches!(promise.outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled));
            (written, writing.filter(|_| is_failure))
        };
        joined(self.client().process().spawn(write.in_current_span()).await).await.0
    }

    /// The write is idempotent, so one that a concurrent call has made is skipped.
    async fn write(
        &self,
        record: &Record,
        caller: Option<Weak<()>>,
    ) -> Result<Result<Stored, Refusal>, StepError> {
        let (_turn, Entry { kind, name, .. }) = (self.journal().turn().await, record.entry());
        // A write that outlives its caller records an effect, which a failure would repeat.
        let stores_effect = caller.is_none();
        if caller.is_some_and(|caller| caller.strong_count() == 0) {
            return Err(Failure::stopped().into_step());
        }
        let known = self.journal().with(|state| match kind {
            PromiseKind::Job => {
                state.is_registered.then(|| Promise::new(self.job(), String::new(), *kind, None))
            }
            _ => state.settled(name).cloned(),
        });
        if let Some(known) = known {
            return Ok(Ok((known, None)));
        }
        let written = self.retrying(stores_effect, || self.client().run(record.clone())).await;
        if self.is_stop_requested() && written.as_ref().is_err_and(is_repairable) {
            return Err(Failure::stopped().into_step());
        }
        let Recorded { now, promise, others, .. } = match written.map_err(named(*kind, name))? {
            Ok(Err(UserError::FailureRetried)) => return Err(self.journal().restart()),
            Ok(recorded) => recorded.map_err(named(*kind, name))?,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let entries = others.into_iter().chain((!name.is_empty()).then(|| promise.clone()));
        self.journal().with(|state| {
            state.is_registered = true;
            state.stored.extend(entries.map(|entry| (entry.name.clone(), entry)));
        });
        Ok(Ok((promise, Some(now))))
    }

    async fn despite_locks<Fut>(&self, write: impl Fn() -> Fut) -> Result<Promise, StepError>
    where
        Fut: Future<Output = Result<Result<Stored, Refusal>, StepError>>,
    {
        loop {
            match write().await? {
                Ok((promise, _)) => return Ok(promise),
                Err(_) if self.is_stop_requested() => return Err(Failure::stopped().into_step()),
                Err(refusal) => tracing::debug!(%refusal, "retrying the write of a promise"),
            }
            tokio::time::sleep(PAUSE_FIRST).await;
        }
    }

    /// Retries an idempotent operation after lost connections until the attempt is stopping, and a few times after other transient errors.
    pub(super) async fn reconnecting<T, Fut>(&self, operation: impl Fn() -> Fut) -> Result<T, Error>
    where
        Fut: Future<Output = Result<T, Error>>,
    {
        self.retrying(false, operation).await
    }

    async fn retrying<T, Fut>(
        &self,
        stores_effect: bool,
        operation: impl Fn() -> Fut,
    ) -> Result<T, Error>
    where
        Fut: Future<Output = Result<T, Error>>,
    {
        let mut pause = PAUSE_FIRST;
        let mut retries = 0;
        let may_pass = if stores_effect { is_repairable } else { is_transient };
        loop {
            let error = match operation().await {
                Err(error) if may_pass(&error) => error,
                done => return done,
            };
            if self.is_stop_requested() || !stores_effect && !error.is_connection() {
                if error.sqlstate().is_none() || retries == RETRIES_MAX {
                    return Err(error);
                }
                retries += 1;
                pause = PAUSE_FIRST;
            }
            self.client().log_failed("storing a step or a wait", &error);
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}
