//! Integration tests of the driver, on PostgreSQL.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod conformance;
mod embedded;
mod errors;
mod installation;
mod migrations;
mod on_postgres;
mod plans;
mod pooler;
mod prepares;
mod scenarios;
