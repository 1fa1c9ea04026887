//! Integration tests of the dashboard.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod access;
mod actions;
mod audit;
mod browser;
mod bulk;
mod characters;
mod choices;
mod common;
mod find;
mod health;
mod installations;
mod job;
mod limits;
mod many_queues;
mod plans;
mod rerun;
mod retention;
mod search;
mod selections;
mod standby;
mod suggestions;
mod times;
mod views;
mod workflows;
