//! Results, signals, dependencies, batches and durable steps. Start with
//! [`Client::track`](crate::Client::track) and [`Attempt::step`](crate::Attempt::step).

mod inspect;
pub(crate) mod journal;
pub(crate) mod polls;
pub(crate) mod relations;
mod signal;
mod step_transaction;
mod steps;
mod track;
mod tracked;
mod waits;
pub(crate) mod wake_ups;

use awa_driver::core::promise::check_value;
pub use awa_driver::core::promise::{
    BatchProgress, Handle, Promise, PromiseKind, PromiseOutcome, SignalOutcome,
};
use awa_driver::core::{Field, UserError, json};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use crate::payload::FailedJob;
pub use inspect::Workflow;
pub use signal::SendSignal;
pub use step_transaction::StepTransaction;
pub use steps::StepError;
pub use track::{NewBatch, Track};
pub use tracked::{Batch, JobResult, ResultError, Tracked};
pub use waits::Signal;

/// Serializes the value of a promise.
fn encode<T: Serialize + ?Sized>(field: Field, value: &T) -> Result<String, UserError> {
    let text = serde_json::to_string(value)
        .map_err(|error| UserError::NotJson { field, why: error.to_string() })?;
    check_value(field, &text).map(|()| text)
}

/// Deserializes the value of a promise. A missing value reads as `null`.
fn decode<T: DeserializeOwned>(field: Field, text: Option<&str>) -> Result<T, UserError> {
    let text = text.unwrap_or("null");
    if json::is_too_deep(text) {
        return Err(UserError::Misfit { field, why: "it is nested too deep".to_owned() });
    }
    crate::handler::read(text).map_err(|error| UserError::Misfit { field, why: error.to_string() })
}
