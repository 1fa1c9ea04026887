//! Models that judge Awa, and any service or client that uses it: the Ledger, the World, the explorer
//! and histories that run on every storage. `docs/internals/models.md` is the guide.
//!
//! The feature `random` adds random histories, and with them `proptest`. Without it the models need
//! only `awa-core` and `awa-world`.

pub mod actions;
pub mod explore;
pub mod history;
pub mod ledger;
pub mod prune;
#[cfg(feature = "random")]
pub mod random_tests;
pub mod samples;

pub use awa_world as world;
pub use awa_world::drive;

/// The guide's examples are tests.
#[cfg(doctest)]
#[doc = include_str!("../../docs/internals/models.md")]
struct Guide;
