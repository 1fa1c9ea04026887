//! Integration tests of the `awa` command.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod bulk;
mod cases;
mod command;
mod common;
mod damage;
mod demo;
mod deprecated;
mod doctor;
mod names;
mod pgbouncer;
mod poison;
mod psql;
mod python;
mod recipes;
mod reuse;
mod reuse_protocol;
mod roles;
mod secrets;
mod serve;
mod silence;
mod stops;
mod tls;
mod tls_common;
mod wakes;
mod work;
