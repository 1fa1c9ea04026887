//! Concurrency limits, rate limits, fairness between groups and ordering by key (docs/internals/limits.md).
//!
//! [`Limits`] are what a user asks for. A queue's [`Flow`] and its [`Group`]s and [`Order`]s are what limited claims
//! derive from them; they change only under the queue's lock.

mod bucket;
pub(crate) mod chores;
pub(crate) mod claim;
pub(crate) mod declare;
mod halts;
pub(crate) mod moves;
mod plan;
mod records;
pub(crate) mod replace;
mod room;
mod settings;
mod status;

pub use bucket::*;
pub use chores::{CHECK_EVERY_US, DUE_AHEAD_US};
pub use claim::{LockedClaim, ReadHint};
pub use halts::*;
pub use records::*;
pub use room::Room;
pub use settings::*;
pub use status::*;

use crate::time::Instant;

/// The `run_at` of a parked job. No other job can be scheduled this late, so nothing promotes it.
pub const PARKED_AT: Instant = Instant::from_unix_us(crate::limits::RUN_AT_MAX.unix_us() + 1);

/// The most jobs that one claim parks, and the most groups or ordering keys that it reviews.
pub const PAGE: i64 = 1_000;

/// The most bytes of args and payloads that one claim parks.
pub const PARKED_BYTES_MAX: i64 = 16 << 20;
