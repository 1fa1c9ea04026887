//! Unique keys and idempotency tokens.

pub(crate) mod enqueue;
pub mod spare;
pub(crate) mod start;
pub(crate) mod types;
