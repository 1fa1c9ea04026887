//! Results and durable steps: what an attempt records for later attempts of its job.

use std::error::Error as StdError;
use std::fmt;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::attempt::OwnEnd;
use awa_driver::core::ops::{Record, Recorded};
use awa_driver::core::promise::{Entry, Promise, PromiseKind, check_value};
use awa_driver::core::{Field, Refusal, UserError, check_name, in_range, limits};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::calls::{Call, CallId};
use super::journal::State;
use super::overlap::{Side, Writing};
use super::values::reads_back;
use super::writes::Turn;
use super::{decode, encode};
use crate::attempt::{Attempt, StopReason};
use crate::failure::{Failure, FailureError, IntoFailure};

/// The pauses between tries to store a promise grow from the first to the longest.
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// A name that this run has taken. Unless it is kept, it is free again, so that a failed step can be retried in a loop.
pub(super) struct Reserved<'a> {
    pub(super) call: Call<'a>,
    name: &'a str,
    is_kept: bool,
    /// Whether it is a step that no earlier attempt has stored.
    is_new_step: bool,
    /// What an earlier attempt stored under the name.
    pub(super) stored: Option<Promise>,
}

impl Reserved<'_> {
    pub(super) fn keep(mut self) {
        self.is_kept = true;
        #[cfg(feature = "testing")]
        self.call.journal.with(|state| {
            if let Some(trace) = state.trace.as_mut().filter(|_| self.call.enclosing.is_empty()) {
                trace.finished.insert(self.name.to_owned());
            }
        });
    }

    /// Ends a step that is stored.
    pub(super) fn complete(self) {
        self.call.journal.with(|state| state.has_new_step |= self.is_new_step);
        self.keep();
    }

    /// Ends a step with its stored value.
    pub(super) fn finish<T: DeserializeOwned>(self, stored: &Promise) -> Result<T, StepError> {
        let name = self.name;
        self.complete();
        decode(Field::Value, stored.value.as_deref()).map_err(named(PromiseKind::Step, name))
    }

    /// Ends a step with its error, which is replayed if it is permanent and the handler goes on.
    pub(super) fn fail(self, error: StepError) -> StepError {
        if !error.failure().is_permanent() {
            return error;
        }
        let add = |state: &mut State| {
            state.failures.add(self.name, &self.call, state.calls.last(), error.failure().message())
        };
        self.call.journal.with(add).map_or_else(named(PromiseKind::Step, self.name), |()| error)
    }
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        if !self.is_kept {
            self.call.journal.with(|state| state.used.remove(self.name));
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

    /// Sets a workflow's result, unless the handler's own commit has already stored the same one.
    pub(crate) fn return_result(&self, value: &impl Serialize) -> Result<(), StepError> {
        let value = encode(Field::Result, value)?;
        let is_set =
            self.journal().with(|state| state.result.as_deref().unwrap_or("null") == value);
        if is_set { Ok(()) } else { self.set_result_json(&value) }
    }

    /// Runs `step` and stores its value, unless an earlier attempt has: then it returns that value
    /// without running the step. This also holds after a manual retry, unless that
    /// [forgets the step](crate::Client::retry_from_step).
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
    /// with [`Until::Started`](crate::Until::Started) or [`Until::InTurn`](crate::Until::InTurn) cannot use them, because a replay would miss
    /// the changes of deduplicated enqueues.
    ///
    /// A step that fails runs again when it is next called. But if the failure is [permanent](Failure::permanent) and the
    /// handler goes on to another step or wait, the failure is stored, and later attempts get it instead of running the
    /// step. A handler that has compensated therefore never takes the other branch.
    ///
    /// # Errors
    /// The step's own error, or see [`StepError`].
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
        self.run_step(self.reserve(name, PromiseKind::Step).await?, step).await
    }

    /// Like [`Attempt::step`], but also begins after a cancellation, which the other steps of a
    /// [workflow](crate::Worker::workflow) don't. Use it to undo earlier steps within the grace period. It does not begin
    /// during a shutdown or after the deadline, because the job then runs again.
    ///
    /// # Errors
    /// See [`Attempt::step`].
    pub async fn cleanup_step<T, E, Form, Fut>(
        &self,
        name: &str,
        step: impl FnOnce() -> Fut,
    ) -> Result<T, StepError>
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        self.run_step(
            self.reserve_despite(name, PromiseKind::Step, Some(StopReason::Cancelled)).await?,
            step,
        )
        .await
    }

    async fn run_step<T, E, Form, Fut>(
        &self,
        mut reserved: Reserved<'_>,
        step: impl FnOnce() -> Fut,
    ) -> Result<T, StepError>
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        let name = reserved.name;
        if let Some(stored) = reserved.stored.take() {
            return reserved.finish(&stored);
        }
        let run = async {
            let value = step().await.map_err(|error| error.into_failure().into_step())?;
            step_entry(name, &value)
        };
        let ran = reserved.call.enclose(run).await;
        self.journal().with(|state| state.failures.forget_inside(reserved.call.id));
        let entry = match ran {
            Ok(entry) => entry,
            Err(error) => return Err(reserved.fail(error)),
        };
        #[cfg(feature = "testing")]
        self.journal().trace_effect().await;
        reserved.finish(&self.store_step(entry).await?)
    }

    async fn store_step(&self, entry: Entry) -> Result<Promise, StepError> {
        let _writing = Writing::begin(self.journal(), Side::Step).await;
        let _alone = match self.worker().step_writes.join(
            self.client(),
            self.claimed().attempt_id(),
            &entry,
        ) {
            Turn::Alone(alone) => Some(alone),
            Turn::Grouped(stored) => match stored.await {
                Ok(stored) => return Ok(stored),
                Err(_) => None,
            },
        };
        Ok(self.record(self.record_of(entry)).await?.promise)
    }

    /// Begins a call, and takes its name for this run. The error may be a step's replayed failure.
    pub(super) async fn reserve<'a>(
        &'a self,
        name: &'a str,
        kind: PromiseKind,
    ) -> Result<Reserved<'a>, StepError> {
        self.reserve_despite(name, kind, None).await
    }

    /// A workflow begins no new step if it is stopping, unless for the `tolerated` reason.
    async fn reserve_despite<'a>(
        &'a self,
        name: &'a str,
        kind: PromiseKind,
        tolerated: Option<StopReason>,
    ) -> Result<Reserved<'a>, StepError> {
        check_name(name, Field::Step, limits::NAME_BYTES_MAX).map_err(named(kind, name))?;
        let call = Call::begin(self.journal());
        self.register().await.map_err(named(kind, name))?;
        self.proceed(&call).await?;
        let stored = self.journal().with(|state| {
            #[cfg(feature = "testing")]
            if let Some(trace) = &mut state.trace {
                trace.visited.insert(name.to_owned());
            }
            let State { stored, used, failures, .. } = state;
            let stored = stored.get_or_insert_default();
            let earlier = stored.get(name).cloned();
            if used.contains(name) || earlier.as_ref().is_some_and(|promise| promise.kind != kind) {
                let name = Some(name.to_owned());
                return Err(UserError::Twice { field: Field::Step, name }.into());
            }
            if let Some(failure) = failures.replay(name, stored).map_err(named(kind, name))? {
                return Err(failure.into_step());
            }
            let new = used.iter().filter(|name| !stored.contains_key(*name)).count();
            let all = stored.len() + new + usize::from(earlier.is_none());
            in_range(Field::Steps, all as i64, 0, limits::JOURNAL_ENTRIES_MAX as i64)
                .map_err(named(kind, name))?;
            used.insert(name.to_owned());
            Ok(earlier)
        })?;
        let is_new_step = kind == PromiseKind::Step && stored.is_none();
        let reserved = Reserved { call, name, is_kept: false, is_new_step, stored };
        let is_stopped = || {
            self.journal().with(|state| state.is_workflow)
                && self.stop_reason().is_some_and(|reason| Some(reason) != tolerated)
        };
        if is_new_step && !is_stopped() {
            self.mark_handled().await?;
        }
        if is_new_step && is_stopped() {
            return Err(Failure::stopped().into_step());
        }
        Ok(reserved)
    }

    /// A step may act on another job's failure, so replays must see that failure even if the job is retried.
    async fn mark_handled(&self) -> Result<(), StepError> {
        if let Some(wait) = self.journal().with(|state| state.failures.failed_wait.clone()) {
            self.record(self.record_of(Entry::handled(&wait))).await?;
            self.journal().with(|state| state.failures.failed_wait.take_if(|last| *last == wait));
        }
        Ok(())
    }

    /// Registers the job and reads its journal, once. This activates the installation before any step runs.
    async fn register(&self) -> Result<(), StepError> {
        if self.journal().with(|state| state.stored.is_some()) {
            return Ok(());
        }
        let (job, payload) = (self.claimed(), self.claimed().payload());
        if payload.coalesces() {
            let why =
                "a job with Until::Started or Until::InTurn cannot use steps, signals or waits";
            return Err(UserError::Unsupported { why }.into());
        }
        // Tracking has done both, and nothing is stored before a job's first claim.
        let others = if payload.is_tracked() && job.receipt.run_lease.0 == 1 {
            Vec::new()
        } else {
            self.record(self.record_of(Entry::new("", PromiseKind::Job))).await?.others
        };
        let by_name = others.into_iter().map(|promise| (promise.name.clone(), promise));
        self.journal().with(|state| _ = state.stored.get_or_insert_with(|| by_name.collect()));
        Ok(())
    }

    /// Stores the failures that the handler has caught, before it goes on to `call`.
    pub(super) async fn proceed(&self, call: &Call<'_>) -> Result<(), StepError> {
        self.check_running()?;
        self.store_failures(Some(call.id)).await
    }

    pub(super) async fn store_failures(&self, before: Option<CallId>) -> Result<(), StepError> {
        while let Some(entry) = self.journal().with(|state| state.failures.first_unstored(before)) {
            let failure = self.record(self.record_of(entry)).await?.promise;
            self.journal().with(|state| {
                state.failures.mark_stored(&failure.name);
                state.stored.get_or_insert_default().insert(failure.name.clone(), failure);
            });
        }
        Ok(())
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
        let (mut pause, Entry { kind, name, .. }) = (PAUSE_FIRST, record.entry());
        loop {
            match self.client().run(record.clone()).await {
                Ok(Ok(Err(UserError::FailureRetried))) => {
                    return Err(self.journal().restart().into_step());
                }
                Ok(Ok(recorded)) => return Ok(Ok(recorded.map_err(named(*kind, name))?)),
                Ok(Err(refusal)) => return Ok(Err(refusal)),
                Err(error) if error.is_connection() && self.stop_reason().is_none() => {
                    self.client().log_failed("storing a step or a wait", &error);
                }
                Err(error) => return Err(named(*kind, name)(error)),
            }
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }
}

/// The entry of a step that succeeded. A value that doesn't read back, such as NaN, would fail every replay.
pub(super) fn step_entry<T: Serialize + DeserializeOwned>(
    name: &str,
    value: &T,
) -> Result<Entry, StepError> {
    let text = encode(Field::Value, value).map_err(named(PromiseKind::Step, name))?;
    reads_back::<T>(&text).map_err(named(PromiseKind::Step, name))?;
    let mut entry = Entry::new(name, PromiseKind::Step);
    entry.value = Some(text);
    Ok(entry)
}

/// Says in one of Awa's errors which step or wait it concerns.
pub(super) fn named<E: Into<StepError>>(kind: PromiseKind, name: &str) -> impl Fn(E) -> StepError {
    move |error| {
        let StepError(FailureError(failure)) = error.into();
        if name.is_empty() || failure.is_snooze() {
            return failure.into_step();
        }
        let error = Failure::retry(format_args!("{kind} {name:?}: {failure}")).error;
        Failure { error, ..failure }.into_step()
    }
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
