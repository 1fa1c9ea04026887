//! Tests of the decisions in `awa-core`. None needs a server.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod admission;
mod amplification;
mod attempt;
mod batcher;
mod contention;
mod deaths;
mod dice;
mod json;
mod machines;
mod maintenance_schedule;
mod policy;
mod rules;
mod scheduler;
mod scheduler_histories;
