//! What claims need besides their lanes, which are in `lane.rs`.

pub(super) mod history;
