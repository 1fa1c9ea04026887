//! Keeps the write of a step from overlapping a wait's look at another job.
//!
//! A step that is stored after a wait has copied a failure counts as handling it, so a downstream retry would leave the
//! other job failed. Under `try_join!`, a step that must wait here is dropped instead.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use super::journal::Journal;

/// The other side may be a future that its handler has stopped polling.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// How many writes of each side are in flight.
pub(super) type InFlight = watch::Sender<[u32; 2]>;

#[derive(Clone, Copy)]
pub(super) enum Side {
    Step,
    Wait,
}

/// A write in flight.
pub(super) struct Writing(InFlight, usize);

impl Writing {
    /// Waits until the other side has no write in flight.
    pub(super) async fn begin(journal: &Journal, side: Side) -> Self {
        let (in_flight, own) = (journal.with(|state| state.in_flight.clone()), side as usize);
        let is_free = |writes: &[u32; 2]| writes[1 - own] == 0;
        let enter = || {
            in_flight.send_if_modified(|writes| {
                writes[own] += u32::from(is_free(writes));
                is_free(writes)
            })
        };
        let wait = async {
            while !enter() {
                // The sender is `in_flight`, so this does not fail.
                let _ = in_flight.subscribe().wait_for(is_free).await;
            }
        };
        if timeout(WAIT_MAX, wait).await.is_err() {
            // Later writes don't wait for the same ones again.
            let fresh = InFlight::new([0, 1].map(|side| u32::from(side == own)));
            journal.with(|state| state.in_flight = fresh.clone());
            return Self(fresh, own);
        }
        Self(in_flight, own)
    }
}

impl Drop for Writing {
    fn drop(&mut self) {
        self.0.send_modify(|writes| writes[self.1] -= 1);
    }
}
