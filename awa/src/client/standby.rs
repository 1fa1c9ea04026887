//! Keeps a change from being confirmed before the synchronous standby has it.
//!
//! A commit can be visible although the standby lacks it. A caller that repeats its call then finds nothing to do, and PostgreSQL
//! doesn't wait for a transaction that writes nothing. A failover could still undo the change, so such a call waits explicitly.

use std::sync::{MutexGuard, PoisonError};

use awa_driver::core::ask::AwaitStandby;
use awa_driver::{Checkout, Error};
use tokio::time::Instant;

use super::Client;

/// A standby can become synchronous at any time, so the check is repeated after this multiple of `answer_within`.
const CHECK_AFTER: u32 = 6;

impl Client {
    fn had_no_standby_at(&self) -> MutexGuard<'_, Option<Instant>> {
        self.shared.had_no_standby_at.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_standby_check_due(&self) -> bool {
        self.had_no_standby_at()
            .is_some_and(|at| at.elapsed() / CHECK_AFTER >= self.options().answer_within)
    }

    /// Checks for a synchronous standby, whose cancelled waits the driver must then detect.
    pub(super) async fn find_standby(&self, connection: &mut Checkout<'_>) -> Result<(), Error> {
        let has_standby = connection.find_standby(&**self.driver()).await?;
        *self.had_no_standby_at() = (!has_standby).then(Instant::now);
        Ok(())
    }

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
