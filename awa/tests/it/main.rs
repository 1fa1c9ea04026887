//! Integration tests of the library, on PostgreSQL.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod actions;
mod api;
mod claiming;
mod common;
mod connections;
mod counting;
mod doctor;
mod drops;
mod enqueue;
mod limits;
mod load;
mod outcomes;
mod rates;
mod ring;
mod schema;
mod security;
mod unique;
mod workers;
mod workflows;
