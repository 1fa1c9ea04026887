//! The error of steps and waits.

use std::error::Error as StdError;
use std::fmt;

use awa_driver::Error;
use awa_driver::core::UserError;
use awa_driver::core::promise::PromiseKind;

use crate::failure::{Failure, FailureError};

/// Says in one of Awa's errors which step or wait it concerns.
pub(super) fn named<E: Into<StepError>>(kind: PromiseKind, name: &str) -> impl Fn(E) -> StepError {
    move |error| {
        let failure = Failure::from(error.into());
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
/// | The step failed | As for that error |
/// | The job has to wait (\*) | It is suspended |
/// | A stored value no longer fits its type (\*) | The job is snoozed as unsupported |
/// | A name is repeated, a limit is exceeded, or a new value cannot be stored (\*) | The job fails permanently |
/// | A handle is unknown, an address is taken, or a signal's value has never fitted | The job fails permanently |
/// | Workers of an older release prevent activation | The job is snoozed as unsupported |
/// | The database failed | The job is retried |
///
/// (\*) Catching the error changes nothing: no further step begins, and the attempt has this outcome.
#[derive(Debug)]
pub struct StepError {
    cause: FailureError,
    /// The step that returned the failure. Its own message stays as it is, because a handler may match on that.
    step: Option<String>,
}

impl Failure {
    pub(super) fn into_step(self) -> StepError {
        StepError { cause: FailureError(self), step: None }
    }

    pub(super) fn of_step(self, name: &str) -> StepError {
        StepError { step: (!self.is_snooze()).then(|| name.to_owned()), cause: FailureError(self) }
    }
}

impl StepError {
    /// The failure that the handler's attempt ends with if it returns this error. The error's own text also names the step.
    #[must_use]
    pub const fn failure(&self) -> &Failure {
        &self.cause.0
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
        self.step.iter().try_for_each(|name| write!(f, "{} {name:?}: ", PromiseKind::Step))?;
        self.cause.fmt(f)
    }
}

impl StdError for StepError {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        Some(&self.cause)
    }
}
