//! Results and durable steps: what an attempt records for later attempts of its job.

use std::error::Error as StdError;
use std::fmt;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::attempt::OwnEnd;
use awa_driver::core::ops::{Record, Recorded};
use awa_driver::core::promise::{Entry, Promise, PromiseKind, check_value};
use awa_driver::core::{Field, Refusal, Until, UserError, check_name, in_range, limits};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::journal::{Journal, State};
use super::{decode, encode};
use crate::attempt::Attempt;
use crate::failure::{Failure, FailureError, IntoFailure};

/// The pauses between tries to store a promise grow from the first to the longest.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A name that this run has taken. Unless it is kept, it is free again, so that a failed step can be retried in a loop.
pub(super) struct Reserved<'a> {
    journal: &'a Journal,
    name: Option<&'a str>,
    /// What an earlier attempt stored under the name.
    pub(super) stored: Option<Promise>,
}

impl Reserved<'_> {
    pub(super) fn keep(mut self) {
        self.name = None;
    }
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        if let Some(name) = self.name {
            self.journal.with(|state| state.used.remove(name));
        }
    }
}

impl Attempt {
    /// Sets the job's result: up to 64 KiB of JSON, stored in the same transaction as its success.
    /// [`Tracked::result`](crate::Tracked::result) returns it. A later call replaces the value, and
    /// an attempt that fails stores none. Call it before
    /// [`AttemptTransaction::commit`](crate::AttemptTransaction::commit).
    ///
    /// This never activates the installation. The result of an untracked job is kept too, for
    /// [`Client::workflow`](crate::Client::workflow).
    ///
    /// # Errors
    /// The value is too large or not valid JSON. Returned from the handler, this fails the job
    /// permanently.
    pub fn set_result<T: Serialize + ?Sized>(&self, value: &T) -> Result<(), StepError> {
        self.set_result_json(&encode(Field::Result, value)?)
    }

    /// Like [`Attempt::set_result`], with the value as JSON text.
    ///
    /// # Errors
    /// See [`Attempt::set_result`].
    pub fn set_result_json(&self, value: &str) -> Result<(), StepError> {
        check_value(Field::Result, value)?;
        if self.shared().own_end() == OwnEnd::Committed {
            return Err(UserError::AttemptEnded.into());
        }
        self.journal().with(|state| state.result = Some(value.to_owned()));
        Ok(())
    }

    /// Runs `step` and stores its value, unless an earlier attempt has: then it returns that value
    /// without running the step. This also holds after a manual retry.
    ///
    /// ```no_run
    /// # async fn charge(_: i64) -> std::io::Result<String> { unimplemented!() }
    /// # async fn ship(_: &str) -> std::io::Result<()> { unimplemented!() }
    /// async fn fulfil(attempt: awa::Attempt, order: i64) -> Result<(), awa::Failure> {
    ///     let receipt: String = attempt.step("charge", || charge(order)).await?;
    ///     attempt.step("ship", || ship(&receipt)).await?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// A step runs at least once: a worker can die between its effect and the write. For exactly
    /// once, see [`Attempt::begin_step`]. A job has at most 1,000 steps, signals, waits and sleeps, each
    /// with its own name. Their first use [activates](crate::Client::is_activated) the installation. Jobs
    /// with [`Until::Started`] or [`Until::InTurn`] cannot use them, because a replay would miss
    /// the changes of deduplicated enqueues.
    ///
    /// # Errors
    /// The step's own error, or see [`StepError`]. A step that fails stores nothing.
    pub async fn step<T, E, Form, Fut>(
        &self,
        name: &str,
        step: impl FnOnce() -> Fut,
    ) -> Result<T, StepError>
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        let mut reserved = self.reserve(name, PromiseKind::Step).await?;
        let stored = match reserved.stored.take() {
            Some(stored) => stored,
            None => {
                let entry = step_entry(name, step().await)?;
                self.record(self.record_of(entry)).await?.promise
            }
        };
        reserved.keep();
        Ok(decode(Field::Value, stored.value.as_deref())?)
    }

    /// Takes a name for this run. The first call registers the job, which activates the installation before any step runs.
    pub(super) async fn reserve<'a>(
        &'a self,
        name: &'a str,
        kind: PromiseKind,
    ) -> Result<Reserved<'a>, StepError> {
        check_name(name, Field::Step, limits::NAME_BYTES_MAX)?;
        let journal = self.journal();
        if journal.with(|state| state.stored.is_none()) {
            if self.claimed().payload().turn().is_some_and(|turn| turn.until != Until::Replaced) {
                let why =
                    "a job with Until::Started or Until::InTurn cannot use steps, signals or waits";
                return Err(UserError::Unsupported { why }.into());
            }
            let others =
                self.record(self.record_of(Entry::new("", PromiseKind::Job))).await?.others;
            let by_name = others.into_iter().map(|promise| (promise.name.clone(), promise));
            journal.with(|state| _ = state.stored.get_or_insert_with(|| by_name.collect()));
        }
        self.check_running()?;
        let stored = journal.with(|State { stored, used, .. }| {
            let stored = stored.get_or_insert_default();
            let earlier = stored.get(name).cloned();
            if used.contains(name) || earlier.as_ref().is_some_and(|promise| promise.kind != kind) {
                return Err(UserError::Twice { field: Field::Step, name: Some(name.to_owned()) });
            }
            let new = used.iter().filter(|name| !stored.contains_key(*name)).count();
            let all = stored.len() + new + usize::from(earlier.is_none());
            in_range(Field::Steps, all as i64, 0, limits::JOURNAL_ENTRIES_MAX as i64)?;
            used.insert(name.to_owned());
            Ok(earlier)
        })?;
        Ok(Reserved { journal, name: Some(name), stored })
    }

    /// Nothing more begins once the attempt has suspended.
    pub(super) fn check_running(&self) -> Result<(), StepError> {
        self.journal().snooze().map_or(Ok(()), |snooze| Err(snooze.into_step()))
    }

    pub(super) fn record_of(&self, entry: Entry) -> Record {
        Record::new(self.claimed().attempt_id(), entry)
    }

    /// Stores a promise, retrying while a lock is in the way.
    pub(super) async fn record(&self, record: Record) -> Result<Recorded, StepError> {
        loop {
            match self.try_record(&record).await? {
                Ok(recorded) => return Ok(recorded),
                Err(_) if self.stop_reason().is_some() => {
                    return Err(Failure::stopped().into_step());
                }
                Err(refusal) => tracing::debug!(%refusal, "retrying the write of a promise"),
            }
            tokio::time::sleep(PAUSE_FIRST).await;
        }
    }

    /// Stores a promise, retrying lost connections until the attempt is stopping. The write is idempotent.
    pub(super) async fn try_record(
        &self,
        record: &Record,
    ) -> Result<Result<Recorded, Refusal>, StepError> {
        let mut pause = PAUSE_FIRST;
        loop {
            match self.client().run(record.clone()).await {
                Ok(Ok(recorded)) => return Ok(Ok(recorded?)),
                Ok(Err(refusal)) => return Ok(Err(refusal)),
                Err(error) if error.is_connection() && self.stop_reason().is_none() => {
                    self.client().log_failed("storing a step or a wait", &error);
                }
                Err(error) => return Err(error.into()),
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}

pub(super) fn step_entry<T: Serialize, E: IntoFailure<Form>, Form>(
    name: &str,
    ran: Result<T, E>,
) -> Result<Entry, StepError> {
    let value = ran.map_err(|error| error.into_failure().into_step())?;
    let mut entry = Entry::new(name, PromiseKind::Step);
    entry.value = Some(encode(Field::Value, &value)?);
    Ok(entry)
}

/// Why a handler cannot continue past a step or a wait. Return it with `?`, also through `anyhow`
/// or another error type that keeps its source.
///
/// | Cause | Outcome of the attempt |
/// |---|---|
/// | The job has to wait | It is suspended, even if the handler ignores this error |
/// | The step failed | As for that error |
/// | A name is repeated, a value is too large or does not fit its type, or a handle is unknown | The job fails permanently |
/// | Workers of an older release prevent activation | The job is snoozed as unsupported |
/// | The database failed | The job is retried |
#[derive(Debug)]
pub struct StepError(FailureError);

impl Failure {
    pub(super) fn into_step(self) -> StepError {
        StepError(FailureError(self))
    }
}

impl StepError {
    /// The failure that the handler's attempt ends with if it returns this error.
    #[must_use]
    pub const fn failure(&self) -> &Failure {
        &self.0.0
    }
}

impl From<UserError> for StepError {
    fn from(error: UserError) -> Self {
        // After a failover, this outcome may still be stored.
        if error == UserError::AttemptEnded {
            Failure::retry(error)
        } else {
            Failure::permanent(error)
        }
        .into_step()
    }
}

impl From<Error> for StepError {
    fn from(error: Error) -> Self {
        Failure::from(error).into_step()
    }
}

impl fmt::Display for StepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl StdError for StepError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(&self.0)
    }
}
