//! Decides when a producer stores a spare job instead of waiting for its key.
//!
//! `Started` and `InTurn` promise a run after the commit, not a single job. A spare keeps that promise by itself: it becomes visible
//! at the commit, and takes its key's turn like any other job. Instead of the key it holds the key's *twin*, if that is free,
//! so that the requests behind one slow transaction share a spare.

use crate::keys::types::Until;

/// How long a producer polls for a busy key before it stores a spare.
pub const SPARE_AFTER_MS: u32 = 200;

/// The shortest lock timeout that allows a spare. Callers with shorter ones handle the timeout themselves. In particular, workers
/// of every release use one for a successor, which must hold the key in order to wait for its producers.
pub const SPARE_TIMEOUT_MIN_MS: u32 = 50;

/// Whether an enqueue with this lock timeout stores a spare if its key stays busy.
#[must_use]
pub const fn allows_spare(until: Until, wait_ms: u32) -> bool {
    match until {
        Until::Started | Until::InTurn => wait_ms >= SPARE_TIMEOUT_MIN_MS,
        Until::Replaced | Until::Done | Until::For(_) | Until::Forever => false,
    }
}
