//! Test tools for Awa: a conformance suite for drivers, and a fleet simulator.

mod conformance;
pub mod fleet;

pub use conformance::{Conformance, ConformanceError, conformance};
#[doc(hidden)]
pub use conformance::{OnPostgres, conform};

/// The driver guide's examples are tests.
#[cfg(doctest)]
#[doc = include_str!("../../docs/internals/drivers.md")]
struct DriverGuide;
