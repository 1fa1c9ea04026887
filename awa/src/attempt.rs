//! An attempt, as its handler sees it. `worker/run.rs` runs attempts.

pub(crate) mod cancels;
mod context;
pub(crate) mod extend;
mod log;
mod overtime;
mod progress;
mod progress_store;
mod rates;
mod stop;
pub(crate) mod stopping;
mod transaction;

pub use context::Attempt;
pub(crate) use context::WorkerContext;
pub use log::AttemptLog;
#[cfg(feature = "logs")]
pub use log::layer::LogLayer;
pub use stop::StopReason;
pub(crate) use stop::{Deadline, Renewal, StopSignal};
pub use transaction::{AttemptTransaction, CommitError};
