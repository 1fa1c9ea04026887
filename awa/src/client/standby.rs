//! Keeps a change from being confirmed before the synchronous standby has it.
//!
//! A commit can be visible although the standby lacks it. A caller that repeats its call then finds nothing to do, and PostgreSQL
//! doesn't wait for a transaction that writes nothing. A failover could still undo the change, so such a call waits explicitly.

use std::sync::{Mutex, MutexGuard, PoisonError};

use awa_driver::core::ask::AwaitStandby;
use awa_driver::{Checkout, Error, Replication};
use tokio::time::Instant;

use super::Client;

/// A standby can become synchronous at any time, so the check is repeated after this multiple of `answer_within`.
const CHECK_AFTER: u32 = 6;

/// What a client knows of the synchronous standby.
#[derive(Default)]
pub(super) struct Standby {
    last_check: Mutex<Option<(Instant, Replication)>>,
}

impl Standby {
    fn last_check(&self) -> MutexGuard<'_, Option<(Instant, Replication)>> {
        self.last_check.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a cancelled wait would go unnoticed unless each transaction enables warnings.
    pub(super) fn needs_warnings(&self) -> bool {
        self.last_check().is_some_and(|(_, found)| found.has_standby && found.hides_warnings)
    }
}

impl Client {
    pub(super) fn is_standby_check_due(&self) -> bool {
        let standby = &self.shared.standby;
        let Some((at, found)) = *standby.last_check() else { return false };
        if found.has_standby {
            // A `log` logger that was installed since the check can have blinded the driver.
            return self.driver().detects_cancelled_waits().is_err();
        }
        // A connector reads the warning without knowing of the standby.
        let must_know = self.driver().connector().is_none() || found.hides_warnings;
        must_know && at.elapsed() / CHECK_AFTER >= self.options().answer_within
    }

    /// Checks for a synchronous standby, whose cancelled waits the driver must then detect. After a failure the
    /// check stays due, so every call fails until the driver or the server changes.
    pub(super) async fn find_standby(&self, connection: &mut Checkout<'_>) -> Result<(), Error> {
        let found = connection.find_standby(&**self.driver()).await?;
        *self.shared.standby.last_check() = Some((Instant::now(), found));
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
