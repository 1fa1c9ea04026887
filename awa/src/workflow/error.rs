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
        failure.prefixed(&label(kind, name)).into_step()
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
/// | The database failed | The job is retried |
///
/// (\*) Catching the error changes nothing: no further step begins, and the attempt has this outcome.
///
/// A step's failure displays as the text that the step returned. Logs, lists and the dashboard add the step's name.
#[derive(Debug)]
pub struct StepError(FailureError);

fn label(kind: PromiseKind, name: &str) -> String {
    format!("{kind} {name:?}: ")
}

impl Failure {
    pub(super) fn into_step(self) -> StepError {
        StepError(FailureError(self))
    }

    /// Names the step that returned the failure. The message stays as it is, because a handler may match on it.
    pub(super) fn of_step(self, name: &str) -> StepError {
        if self.is_snooze() {
            return self.into_step();
        }
        let detail = label(PromiseKind::Step, name) + self.detail.as_deref().unwrap_or(&self.error);
        self.with_detail(Some(detail)).into_step()
    }

    /// The detail that the failure had before [`Failure::of_step`], from the steps inside that step.
    pub(super) fn detail_inside(&self, step: &str) -> Option<&str> {
        let inside = self.detail.as_ref()?.strip_prefix(&label(PromiseKind::Step, step))?;
        (inside != self.error).then_some(inside)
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
        Failure::from(error).accounted_for().into_step()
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
