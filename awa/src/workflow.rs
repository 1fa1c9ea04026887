//! Results, signals, dependencies, batches and durable steps. Start with
//! [`Client::track`](crate::Client::track) and [`Attempt::step`](crate::Attempt::step).

mod admit;
mod branches;
mod calls;
mod children;
mod doubt;
mod dropped;
mod error;
mod failures;
mod inspect;
pub(crate) mod journal;
mod list;
mod mailbox;
mod map;
mod outlook;
mod overlap;
mod policy;
pub(crate) mod polls;
mod pulse;
mod race;
mod record;
pub(crate) mod relations;
mod reserve;
mod rewind;
mod signal;
mod spawn_all;
mod step_transaction;
mod steps;
mod timers;
#[cfg(feature = "testing")]
pub(crate) mod trace;
mod track;
mod tracked;
mod tree;
mod tries;
mod values;
mod waits;
pub(crate) mod wake_ups;
pub(crate) mod writes;

pub use awa_driver::core::mailbox::SendOutcome;
pub use awa_driver::core::overview::{JobSummary, WorkflowState};
pub use awa_driver::core::promise::{
    BatchProgress, Handle, Promise, PromiseKind, PromiseOutcome, SignalOutcome, StoredFailure,
};

pub use crate::handler::workflow::WorkflowHandler;
pub use crate::job::args::JobOutput;
pub use crate::payload::FailedJob;
pub use awa_driver::core::ops::Rewound;
pub use children::{Child, Spawn};
pub use error::StepError;
pub use futures_util::future::Either;
pub use inspect::Workflow;
pub use list::{WorkflowCursor, WorkflowSummary};
pub use mailbox::Mailbox;
pub use policy::StepPolicy;
pub use pulse::Borrows;
pub use rewind::Rewind;
pub use signal::{SendMessage, SendSignal};
pub use spawn_all::Children;
pub use step_transaction::StepTransaction;
pub use track::{NewBatch, Track};
pub use tracked::{Batch, JobResult, ResultError, Tracked};
pub use tree::Descendant;
pub use tries::Tried;
use values::{decode, encode};
pub use waits::Signal;
