//! Waits with a time limit. The tests of other crates include this file with `#[path]`.
//!
//! `correctness/plant` recognises a timeout by its message.
#![allow(dead_code, reason = "each test binary uses a subset")]

use std::panic::Location;
use std::time::{Duration, Instant};

/// The time limit of one wait: generous, for a slow machine. `.cargo/run-with-limit` limits the whole test binary.
pub const WAIT_MAX: Duration = Duration::from_secs(180);

/// Awaits `future`, which must finish within the time limit.
#[track_caller]
pub fn soon<T>(what: &str, future: impl IntoFuture<Output = T>) -> impl Future<Output = T> {
    // `#[track_caller]` has no effect on an `async fn`.
    let caller = Location::caller();
    async move {
        let ended = tokio::time::timeout(WAIT_MAX, future).await;
        ended.unwrap_or_else(|_| panic!("{caller}: {what}: nothing within {WAIT_MAX:?}"))
    }
}

/// Sleeps between two polls of a condition.
pub async fn pause() {
    tokio::time::sleep(Duration::from_millis(10)).await;
}

/// Polls until `holds` returns true.
#[track_caller]
pub fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) -> impl Future<Output = ()> {
    soon(what, async move {
        while !holds().await {
            pause().await;
        }
    })
}

/// Blocks the thread until `holds` returns true.
#[track_caller]
pub fn until_blocking(what: &str, mut holds: impl FnMut() -> bool) {
    let begun = Instant::now();
    let mut polled = begun;
    while !holds() {
        assert!(begun.elapsed() < WAIT_MAX, "{what}: nothing within {WAIT_MAX:?}");
        // A cheap check may have to catch a brief state; a costly one must not occupy a core.
        let cost = polled.elapsed();
        std::thread::sleep(cost.clamp(Duration::from_millis(2), Duration::from_millis(20)));
        polled = Instant::now();
    }
}
