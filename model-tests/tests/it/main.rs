//! Tests of the models, and checks of the repository itself. None needs a server.
#![allow(clippy::unwrap_used, unreachable_pub)]

mod docs;
mod explore;
mod explore_mutations;
mod explorer;
mod house;
mod ledger;
mod life;
mod limits;
mod packages;
mod planner;
mod promises;
mod properties;
mod scenarios;
mod time_limit;
mod world_claims;
mod world_common;
mod world_history;
mod world_locks;
mod world_mutations;
mod world_random;
mod world_sequences;
mod world_yielding;

/// The explorer clones a World for every transition, and is half as fast again with this allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
