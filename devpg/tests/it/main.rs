//! Integration tests of private servers.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod common;
mod faults;
mod lifecycle;
mod proxy;
mod sources;
mod tcp;
