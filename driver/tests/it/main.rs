//! Integration tests of the driver, on PostgreSQL.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod embedded;
mod errors;
mod migrations;
mod plans;
mod pooler;
mod prepares;
#[path = "../../../devpg/tests/it/common/wait.rs"]
mod wait;
