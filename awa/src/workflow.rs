//! Results, signals, dependencies, batches and durable steps. Start with
//! [`Client::track`](crate::Client::track) and [`Attempt::step`](crate::Attempt::step).

mod calls;
mod children;
mod downstream;
mod failures;
mod inspect;
pub(crate) mod journal;
mod list;
mod overlap;
pub(crate) mod polls;
mod race;
pub(crate) mod relations;
mod rewind;
mod signal;
mod step_transaction;
mod steps;
#[cfg(feature = "testing")]
pub(crate) mod trace;
mod track;
mod tracked;
mod tree;
mod values;
mod waits;
pub(crate) mod wake_ups;
pub(crate) mod writes;

pub use awa_driver::core::overview::{JobSummary, WorkflowState};
pub use awa_driver::core::promise::{
    BatchProgress, Handle, Promise, PromiseKind, PromiseOutcome, SignalOutcome,
};

pub use crate::handler::workflow::WorkflowHandler;
pub use crate::job::args::JobOutput;
pub use crate::payload::FailedJob;
pub use awa_driver::core::ops::Rewound;
pub use children::{Child, Spawn};
pub use inspect::Workflow;
pub use list::{WorkflowCursor, WorkflowSummary};
pub use rewind::Rewind;
pub use signal::SendSignal;
pub use step_transaction::StepTransaction;
pub use steps::StepError;
pub use track::{NewBatch, Track};
pub use tracked::{Batch, JobResult, ResultError, Tracked};
pub use tree::Descendant;
use values::{decode, encode};
pub use waits::Signal;
