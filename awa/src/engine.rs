//! Low-level types for tools, tests and database client adapters. Most applications do not need
//! them.
//!
//! - **Operator tools** inspect, rotate and prune the rings of table partitions that store jobs:
//!   [`Client::ring`], [`Client::measure_ring`], [`Client::prune`].
//! - **Tests** run a single operation from [`ops`] or [`ask`] with [`Client::run`], and validate
//!   names and JSON as the engine does: [`QueueName`], [`json`], [`limits`].
//! - **Drivers** for other client libraries implement [`Driver`] and [`Connection`] for
//!   [`Client::with_driver`], and [`Executor`] so that [`Enqueue::tx`] accepts their transactions.
//!   `docs/internals/drivers.md` is the guide.
//!
//! `ARCHITECTURE.md` explains the engine and has a glossary.
//!
//! [`Client::ring`]: crate::Client::ring
//! [`Client::measure_ring`]: crate::Client::measure_ring
//! [`Client::prune`]: crate::Client::prune
//! [`Client::run`]: crate::Client::run
//! [`Client::with_driver`]: crate::Client::with_driver
//! [`Enqueue::tx`]: crate::Enqueue::tx

pub use awa_driver::core::ops::PruneReport;
pub use awa_driver::core::*;
pub use awa_driver::listen::{Notification, Notified};
pub use awa_driver::{
    Answer, Answers, Begin, Begun, BoxFuture, Checkout, ClientError, Connection, Driver, Era,
    Executor, Flush, Flushed, Link, Mode, Need, Row, SchemaLock, ServerError, Sql, Statement,
    Stream, Subscription, TextRow,
};

pub use crate::client::{PruneRetention, installations, lock_schema_name};
pub use crate::doctor::ring::{RingOutlook, SlotPin};
pub use crate::job::digest::{JobsDigester, token_digest};
pub use crate::payload::{AttemptError, Payload};
pub use crate::process::{Host, TaskGate, gated};

#[allow(hidden_glob_reexports, reason = "keeps an internal module of core out of the API")]
mod attempt {}

/// Returns the statement that gives a tool's own transaction the idle timeout of Awa's transactions,
/// which allows for statements of about `upload_bytes`.
#[must_use]
pub fn limit_idle_time(upload_bytes: usize) -> String {
    awa_driver::Sql::limit_idle_time(upload_bytes)
}
