//! Low-level types for tools, tests and database client adapters. Most applications do not need
//! them.
//!
//! - **Operator tools** inspect, rotate and prune the rings of table partitions that store jobs:
//!   [`Client::ring`], [`Client::measure_ring`], [`Client::prune`].
//! - **Tests** run a single operation from [`ops`] or [`ask`] with [`Client::run`], and validate
//!   names and JSON as the engine does: [`QueueName`], [`json`], [`limits`].
//! - **Adapters** for clients other than tokio-postgres implement [`Executor`], so that
//!   [`Enqueue::tx`] accepts their transactions. `awa-sqlx` does this for `sqlx`.
//!
//! `ARCHITECTURE.md` explains the engine and has a glossary.
//!
//! [`Client::ring`]: crate::Client::ring
//! [`Client::measure_ring`]: crate::Client::measure_ring
//! [`Client::prune`]: crate::Client::prune
//! [`Client::run`]: crate::Client::run
//! [`Enqueue::tx`]: crate::Enqueue::tx

pub use awa_driver::core::*;
pub use awa_driver::{Executor, Link, SchemaLock, Stream};

pub use crate::client::{PruneReport, installations, lock_schema_name};
pub use crate::doctor::{RingOutlook, SlotPin};

/// Returns the statement that gives a tool's own transaction the idle timeout of Awa's transactions,
/// which allows for statements of about `upload_bytes`.
#[must_use]
pub fn limit_idle_time(upload_bytes: usize) -> String {
    awa_driver::Sql::limit_idle_time(upload_bytes)
}
