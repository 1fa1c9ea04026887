//! Integration tests of the dashboard.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod access;
mod browser;
mod common;
mod health;
mod limits;
mod many_queues;
mod retention;
mod suggestions;
mod times;
mod views;
mod workflows;
