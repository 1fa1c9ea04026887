//! Runs the programs and examples of the manual.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod blocking;
mod defaults;
mod invariants;
mod manual;
mod orders;
mod pages;
mod ship;
mod to_sql;
mod tokens;
mod traces;
mod workflows;
