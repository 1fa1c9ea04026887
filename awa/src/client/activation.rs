//! Activation, which excludes older workers from an installation that uses newer features.

use awa_driver::Error;
use awa_driver::core::DeactivateOutcome;
use awa_driver::core::ask::{Deactivate, ReadActivation};

use crate::client::Client;

/// Activation. The first use of a feature that release `618e84e` would mishandle activates the
/// installation. Programs of that release can then still enqueue and read jobs, but cannot claim
/// jobs, start a worker or lead. While one of them works or leads, the feature fails with
/// [`UserError::OlderPrograms`](crate::UserError::OlderPrograms).
impl Client {
    /// Whether the installation is activated.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn is_activated(&self) -> Result<bool, Error> {
        self.run_settled(ReadActivation).await
    }

    /// Lets workers of release `618e84e` run again, unless a feature is still in use. First stop
    /// the code that uses such features: their next use activates the installation again.
    ///
    /// # Errors
    /// Fails on a database error, or if a transaction that uses a feature stays open.
    pub async fn deactivate(&self) -> Result<DeactivateOutcome, Error> {
        self.run_settled(Deactivate).await
    }
}
