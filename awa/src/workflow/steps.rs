//! Results and durable steps: what an attempt records for later attempts of its job.

use std::panic::AssertUnwindSafe;

use awa_driver::core::attempt::OwnEnd;
use awa_driver::core::promise::{Promise, PromiseKind, check_value};
use awa_driver::core::{Field, UserError};
use awa_macros::opaque;
use futures_util::FutureExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::admit::Rules;
use super::calls::Phase;
use super::pulse::{Borrows, monitored};
use super::reserve::Reserved;
use super::{StepError, encode};
use crate::attempt::Attempt;
use crate::failure::{Failure, IntoFailure};

impl Attempt {
    /// Sets the job's result: up to 64 KiB of JSON, stored in the same transaction as its success.
    /// [`Tracked::result`](crate::Tracked::result) returns it. A later call replaces the value, and
    /// an attempt that fails stores none. Call it before
    /// [`AttemptTransaction::commit`](crate::AttemptTransaction::commit).
    ///
    /// The result of an untracked job is kept too, for [`Client::workflow`](crate::Client::workflow).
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
    /// with its own name. Jobs with [`Until::Started`](crate::Until::Started) or [`Until::InTurn`](crate::Until::InTurn) cannot use them,
    /// because a replay would miss the changes of deduplicated enqueues.
    ///
    /// No step begins once the attempt is [stopping](Attempt::stopping), except a [cleanup step](Attempt::cleanup_step). The call
    /// returns [`Failure::stopped`] instead.
    ///
    /// A step that fails runs again when it is next called. But if the failure is [permanent](crate::Failure::permanent) and the
    /// handler goes on to another step or wait, the failure is stored, and later attempts get it instead of running the
    /// step. A handler that has compensated therefore never takes the other branch. To compensate once a step has
    /// used up its attempts, see [`Attempt::try_step`].
    ///
    /// # Errors
    /// The step's own error, or see [`StepError`].
    pub fn step<T, E, Form, Fut>(
        &self,
        name: &str,
        step: impl FnOnce() -> Fut,
    ) -> opaque!(Future<Output = Result<T, StepError>> + Borrows<'_>)
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        monitored(self.named_step(name.to_owned(), Rules::Usual, step))
    }

    /// Like [`Attempt::step`], but also begins after a cancellation, which other steps don't.
    /// Use it to undo earlier steps within the grace period. It does not begin after any other stop, such as
    /// the deadline, because the job then runs again.
    ///
    /// # Errors
    /// See [`Attempt::step`].
    pub fn cleanup_step<T, E, Form, Fut>(
        &self,
        name: &str,
        step: impl FnOnce() -> Fut,
    ) -> opaque!(Future<Output = Result<T, StepError>> + Borrows<'_>)
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        monitored(self.named_step(name.to_owned(), Rules::Cleanup, step))
    }

    async fn named_step<T, E, Form, Fut>(
        &self,
        name: String,
        rules: Rules,
        step: impl FnOnce() -> Fut,
    ) -> Result<T, StepError>
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        let mut reserved = self.reserve(&name, PromiseKind::Step, rules).await?;
        match self.run_step(&mut reserved, rules, step).await {
            Ok(stored) => reserved.finish(&stored),
            Err(error) => Err(reserved.fail(error)),
        }
    }

    /// Runs a step and stores its value, unless it is stored.
    pub(super) async fn run_step<T, E, Form, Fut>(
        &self,
        reserved: &mut Reserved<'_>,
        rules: Rules,
        step: impl FnOnce() -> Fut,
    ) -> Result<Promise, StepError>
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        if let Some(stored) = reserved.stored.take() {
            return Ok(stored);
        }
        let effect = self.begin_effect(reserved.name, reserved.call.id)?;
        let run = async {
            let value = step().await.map_err(E::into_failure)?;
            if rules != Rules::Cleanup {
                self.check_finished()?;
            }
            Ok::<_, Failure>(reserved.entry(&value))
        };
        let run = AssertUnwindSafe(reserved.call.enclose(Phase::Running, run));
        let ran = match run.catch_unwind().await {
            Ok(ran) => ran,
            Err(panic) => reserved.call.hold_panic(reserved.name, panic).await,
        };
        self.journal().with(|state| state.failures.forget_inside(reserved.call.id));
        match ran {
            Ok(entry) => effect.store(entry).await,
            Err(failure) => {
                if !self.leaves_doubt(&failure) {
                    effect.settle();
                }
                // The step's marker has the doubt, which its later success must remove from the job too.
                Err(failure.accounted_for().of_step(reserved.name))
            }
        }
    }
}
