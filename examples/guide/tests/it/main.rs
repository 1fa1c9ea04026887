//! Runs the programs and examples of the manual.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod blocking;
mod classify;
mod defaults;
mod invariants;
mod manual;
mod next_page;
mod orders;
mod pages;
mod ship;
mod to_sql;
mod tokens;
mod traces;
mod workflows;
