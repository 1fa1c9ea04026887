//! Low-level types for tools, tests and database client adapters. Most applications do not need
//! them.
//!
//! - **Operator tools** inspect, rotate and prune the rings of table partitions that store jobs:
//!   [`Client::ring`], [`Client::measure_ring`], [`Client::prune`].
//! - **Tests** validate names and JSON as the engine does: [`QueueName`], [`json`], [`limits`].
//! - **Drivers** for other client libraries implement [`Driver`] and [`Connection`] for
//!   [`Client::with_driver`], and [`Executor`] so that [`Enqueue::tx`] accepts their transactions.
//!   `docs/internals/drivers.md` is the guide.
//!
//! The engine's types that appear in Awa's signatures are here too, at the paths that they have in
//! the `awa-core` crate. That crate also has the operations and steps for [`Client::run`], which can
//! change in any release. `ARCHITECTURE.md` explains the engine and has a glossary.
//!
//! [`Client::ring`]: crate::Client::ring
//! [`Client::measure_ring`]: crate::Client::measure_ring
//! [`Client::prune`]: crate::Client::prune
//! [`Client::run`]: crate::Client::run
//! [`Client::with_driver`]: crate::Client::with_driver
//! [`Enqueue::tx`]: crate::Enqueue::tx

pub use awa_driver::core::ops::PruneReport;
pub use awa_driver::core::{
    Attempt, BatchId, BelowZero, Fault, Field, Gate, Generation, JobKey, JobsDigest, JsonReason,
    LaneId, LaneSeq, Miscount, Operation, Priority, QueueName, ReceiptId, Refusal, Reply, Ring,
    RingView, RunLease, ScheduledJob, Segment, Shard, Slot, SlotLoad, SlotState, SlotView,
    SoughtValue, Span, Step, Unreadable, WaitingJobs, WrongCounts, Xid, Yield, death, json, limits,
};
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

/// The outcomes of maintenance, and the plan of a prune.
pub mod ops {
    pub use awa_driver::core::ops::{
        Cargo, CarrySet, DeltaAppend, PruneLock, PruneOutcome, PrunePlan, PrunePreview,
        RebuildOutcome, Rescued, RollupOutcome, RollupSplit, RotateOutcome, Transfer, Waste,
    };
}

/// The retention floor and its cutoff.
pub mod rules {
    pub use awa_driver::core::rules::{Cutoff, Floor};
}

/// What the maintenance leader reports.
pub mod runtime {
    /// The state of a ring, and the reasons why its slots are not pruned.
    pub mod policy {
        pub use awa_driver::core::runtime::policy::{
            BlockedReason, BlockedSlot, FullCause, RingReport,
        };
    }
}

/// Returns the statement that gives a tool's own transaction the idle timeout of Awa's transactions,
/// which allows for statements of about `upload_bytes`.
#[must_use]
pub fn limit_idle_time(upload_bytes: usize) -> String {
    awa_driver::Sql::limit_idle_time(upload_bytes)
}
