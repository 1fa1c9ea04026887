//! Integration tests of the sqlx adapter, on PostgreSQL.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod chains;
mod common;
mod drops;
mod enqueue;
mod migrator;
mod pool;
mod saturated;
mod shared_pool;
mod statements;
mod views;
