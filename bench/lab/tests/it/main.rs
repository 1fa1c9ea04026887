//! The cost gate.

mod gate;
