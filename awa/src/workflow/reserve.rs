//! How a call begins: it takes its name, and finds what an earlier attempt stored under it.

use awa_driver::core::promise::{Entry, Promise, PromiseKind};
use awa_driver::core::{Field, UserError, check_name, limits};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::admit::Rules;
use super::calls::{Call, CallId, Phase};
use super::error::{StepError, named};
use super::journal::State;
use super::pulse::monitored;
use super::tries::has_unknown_try;
use super::values::reads_back;
use super::{decode, encode};
use crate::attempt::Attempt;
use crate::failure::Failure;

/// A name that this run has taken. Unless it is kept, it is free again, so that a failed step can be retried in a loop.
pub(super) struct Reserved<'a> {
    pub(super) call: Call<'a>,
    pub(super) name: &'a str,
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

    /// The entry of a step that succeeded. A value that doesn't read back, such as NaN, would fail every replay.
    pub(super) fn entry<T: Serialize + DeserializeOwned>(
        &self,
        value: &T,
    ) -> Result<Entry, StepError> {
        let text =
            encode(Field::Value, value).and_then(|text| reads_back::<T>(&text).map(|()| text));
        let mut entry = Entry::new(self.name, PromiseKind::Step);
        entry.value = Some(text.map_err(|error| self.halt(error))?);
        Ok(entry)
    }

    /// Reads a stored value. If a deploy has changed its type, another worker may still read it.
    pub(super) fn read<T: DeserializeOwned>(&self, stored: &Promise) -> Result<T, StepError> {
        decode(Field::Value, stored.value.as_deref())
            .map_err(|error| self.halt(Failure::unsupported(error).into_step()))
    }

    /// Ends a step with its stored value.
    pub(super) fn finish<T: DeserializeOwned>(self, stored: &Promise) -> Result<T, StepError> {
        let value = self.read(stored);
        self.complete();
        value
    }

    /// Ends the attempt with one of Awa's own errors about this step.
    pub(super) fn halt(&self, error: impl Into<StepError>) -> StepError {
        self.call.journal.halt(named(PromiseKind::Step, self.name)(error))
    }

    /// Ends a step with its error, which is replayed if it is permanent and the handler goes on.
    pub(super) fn fail(self, error: StepError) -> StepError {
        if !error.failure().is_permanent() || self.call.journal.ending().is_some() {
            return error;
        }
        let add = |state: &mut State| {
            if let Some(marker) = state.marker_of_failure(self.name) {
                state.failures.add_entry(&self.call, state.calls.last(), marker);
            }
            state.failures.add(self.name, &self.call, state.calls.last(), error.failure())
        };
        self.call.journal.with(add).map_or_else(|error| self.halt(error), |()| error)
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
    /// Begins a call, and admits it if it is a new step. The error may be a step's replayed failure.
    pub(super) async fn reserve<'a>(
        &'a self,
        name: &'a str,
        kind: PromiseKind,
        rules: Rules,
    ) -> Result<Reserved<'a>, StepError> {
        let (reserved, replayed) = self.take_name(name, kind).await?;
        // A plain step has no way to report doubt, so its handler might compensate.
        if reserved.is_new_step && has_unknown_try(&reserved)? {
            let why =
                "an earlier try may have had its effect, so only try_step can continue this step";
            return Err(reserved.halt(Failure::unsupported(why).into_step()));
        }
        if let Some(failure) = replayed {
            return Err(failure.of_step(name));
        }
        if reserved.is_new_step {
            self.admit(&reserved.call, name, rules).await?;
        }
        Ok(reserved)
    }

    /// Begins a call, and takes its name for this run. Also returns the failure that it replays.
    pub(super) async fn take_name<'a>(
        &'a self,
        name: &'a str,
        kind: PromiseKind,
    ) -> Result<(Reserved<'a>, Option<Failure>), StepError> {
        let halt = |error| self.journal().halt(error);
        check_name(name, Field::Step, limits::NAME_BYTES_MAX)
            .map_err(named(kind, name))
            .map_err(halt)?;
        if !self.journal().with(|state| state.is_registered) && self.claimed().payload().coalesces()
        {
            let why = "a job with Until::Started or Until::InTurn cannot use steps, signals or waits: use Until::Replaced instead";
            return Err(halt(named(kind, name)(UserError::Unsupported { why })));
        }
        let call = Call::begin(self.journal());
        self.register().await.map_err(named(kind, name))?;
        // A call with this name may have been dropped.
        self.journal().written(Some(name)).await;
        self.proceed(&call).await?;
        let taken = self.journal().with(|state| {
            #[cfg(feature = "testing")]
            if let Some(trace) = &mut state.trace {
                trace.visited.insert(name.to_owned());
            }
            state.earlier_doubt.get_or_insert_with(|| self.claimed().payload().doubt().unmarked());
            let stored = state.stored.get(name).cloned();
            if state.used.contains(name)
                || stored.as_ref().is_some_and(|promise| promise.kind != kind)
            {
                let name = Some(name.to_owned());
                return Err(UserError::Twice { field: Field::Step, name }.into());
            }
            let replayed = state.failures.replay(name, &state.stored).map_err(named(kind, name))?;
            if stored.is_none() && replayed.is_none() {
                state.check_room(1).map_err(named(kind, name))?;
            }
            state.used.insert(name.to_owned());
            if stored.is_none() {
                state.unstored.insert(name.to_owned());
            }
            Ok((stored, replayed))
        });
        let (stored, replayed) = taken.map_err(halt)?;
        let is_new_step = kind == PromiseKind::Step && stored.is_none();
        Ok((Reserved { call, name, is_kept: false, is_new_step, stored }, replayed))
    }

    /// Runs `work` as a call without a name, so that no wait beside it suspends the job meanwhile.
    pub(super) async fn as_call<T>(&self, work: impl Future<Output = T>) -> T {
        monitored(async {
            let _call = Call::begin(self.journal());
            work.await
        })
        .await
    }

    /// Registers the job and reads its journal, once.
    async fn register(&self) -> Result<(), StepError> {
        if self.journal().with(|state| state.is_registered) {
            return Ok(());
        }
        // Tracking has done both, and nothing is stored before a job's first claim.
        if self.claimed().receipt.run_lease.0 == 1 && self.claimed().payload().is_tracked() {
            self.journal().with(|state| state.is_registered = true);
            return Ok(());
        }
        self.record(Entry::new("", PromiseKind::Job)).await.map(drop)
    }

    /// Stores the failures that the handler has caught, before it goes on to `call`.
    pub(super) async fn proceed(&self, call: &Call<'_>) -> Result<(), StepError> {
        self.check_running()?;
        if call.is_inside(&Phase::Trying) {
            let why = "try_step cannot contain other steps or waits: call them before or after it";
            return Err(self.journal().halt(UserError::Unsupported { why }.into()));
        }
        self.store_failures(Some(call.id)).await
    }

    pub(super) async fn store_failures(&self, before: Option<CallId>) -> Result<(), StepError> {
        while let Some(entry) = self.journal().with(|state| state.failures.first_unstored(before)) {
            let failure = self.record(entry).await?;
            self.journal().with(|state| state.failures.mark_stored(&failure.name));
        }
        Ok(())
    }

    /// Nothing more begins once the attempt's outcome is decided.
    pub(super) fn check_running(&self) -> Result<(), StepError> {
        self.journal().ending().map_or(Ok(()), Err)
    }
}
