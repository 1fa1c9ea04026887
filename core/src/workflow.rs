//! Results, signals, steps, dependencies and batches (docs/internals/promises.md).

pub mod correction;
pub mod doubt;
pub mod graph;
pub mod mailbox;
pub(crate) mod operations;
pub mod overview;
pub mod promise;
pub(crate) mod rewind;
pub(crate) mod tries;
pub(crate) mod watches;
