//! Integration tests of the sqlx adapter, on PostgreSQL.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod common;
mod conformance;
mod drops;
mod enqueue;
mod migrator;
#[path = "../../../driver/tests/it/on_postgres/mod.rs"]
#[allow(dead_code, reason = "the driver's tests use the rest")]
mod on_postgres;
