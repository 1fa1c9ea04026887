//! Keeps a repeated change from being confirmed before the synchronous standby has the original.
//!
//! A commit can be visible although the standby lacks it. A caller that repeats its call then finds nothing to do, and PostgreSQL
//! doesn't wait for a transaction that writes nothing. A failover could still undo the change, so such a call waits explicitly.

use awa_driver::Error;
use awa_driver::core::ask::AwaitStandby;

use super::Client;

impl Client {
    /// Waits until the synchronous standby, if there is one, has everything that this client has read. Intended for the `awa`
    /// command and `awa-page`.
    ///
    /// # Errors
    /// Fails on a database error.
    #[doc(hidden)]
    pub async fn await_standby(&self) -> Result<(), Error> {
        self.run_settled(AwaitStandby).await
    }

    /// Ends a change. If it has written something, its commit has already waited.
    pub(crate) async fn await_standby_unless(&self, has_written: bool) -> Result<(), Error> {
        if has_written { Ok(()) } else { self.await_standby().await }
    }
}
