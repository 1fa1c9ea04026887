//! Runs the guide's programs and tests.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod orders;
mod pages;
mod ship;
