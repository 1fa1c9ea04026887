//! Finds out whether commits wait for a synchronous standby, so that only such servers pay for detecting cancelled waits.

use std::sync::atomic::{AtomicBool, Ordering};

use awa_sqlgen::Sql;

use crate::checkout::Checkout;
use crate::error::Error;
use crate::interface::Driver;

static HAS_STANDBY: AtomicBool = AtomicBool::new(false);

/// Whether any client of this process has found a synchronous standby. Intended for `awa-sqlx`, whose adapter has no client.
#[must_use]
pub fn has_standby() -> bool {
    HAS_STANDBY.load(Ordering::Relaxed)
}

impl Checkout<'_> {
    /// Returns whether commits wait for a synchronous standby. Logs an error if `driver` would then miss a cancelled wait.
    #[doc(hidden)]
    pub async fn find_standby(&mut self, driver: &dyn Driver) -> Result<bool, Error> {
        let rows = self.query("check for a synchronous standby", Sql::find_standby()).await?;
        let Some(hides_warnings) = rows.first().map(|row| row.is_true(0)) else { return Ok(false) };
        HAS_STANDBY.store(true, Ordering::Relaxed);
        let remedy = match driver.detects_cancelled_waits() {
            Err(remedy) => remedy,
            Ok(()) if hides_warnings => "set client_min_messages = warning for Awa's role",
            Ok(()) => return Ok(true),
        };
        // An error, because `env_logger` shows nothing else by default.
        tracing::error!(
            remedy,
            "this client cannot detect a cancelled wait for the synchronous standby, so it may confirm a change that a failover loses"
        );
        Ok(true)
    }
}
