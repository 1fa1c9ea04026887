//! Integration tests of the dashboard.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod access;
mod actions;
mod audit;
mod browser;
mod bulk;
mod characters;
mod common;
mod find;
mod health;
mod installations;
mod limits;
mod many_queues;
mod plans;
mod retention;
mod selections;
mod standby;
mod suggestions;
mod times;
mod views;
mod workflows;
