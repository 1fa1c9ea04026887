//! Integration tests of `awa-sim`, and through it of every driver.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod activity;
mod conformance;
mod fleet;
mod installation;
mod lost_claims;
mod lost_heartbeats;
mod progress;
mod round_trips;
mod schedules;
mod sequences;
mod timing;
mod unannounced;

/// The fleet simulator spends much of its time allocating.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
