//! Detects sessions whose caller dropped its future, and closes them.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::Session;

/// The number of exchanges that began and have not ended. A dropped exchange stays counted.
#[derive(Default)]
pub(super) struct Exchanges(AtomicUsize);

impl Exchanges {
    pub(super) fn begin(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn end(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Session {
    /// Whether a statement may still be running, or a transaction be open.
    pub(crate) fn is_interrupted(&self) -> bool {
        self.under_way || self.exchanges.0.load(Ordering::Relaxed) > 0
    }

    /// Closes the session, and waits until the server has ended it or the connection is lost.
    ///
    /// Behind a pooler, a running statement is left to finish. The pooler would replace an
    /// interrupted server connection while its backend still runs.
    pub(crate) async fn close(self) {
        let interrupts = self.is_direct();
        if let Some(watch) = self.watch {
            watch.answered(false, watch.closer.retire(self.client, interrupts)).await;
        }
    }
}
