//! Test tools for Awa: a conformance suite for drivers, and a fleet simulator.
