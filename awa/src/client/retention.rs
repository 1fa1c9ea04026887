//! Reads and changes the retention that is stored in the installation.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::ReadRetention;
use awa_driver::core::ops::{
    ChangeRetention, ExplainPrune, PreviewPrune, Prune, PruneOutcome, PrunePreview,
};
use awa_driver::core::{Ring, Slot, StoredRetention};

use super::operate::prune_of;
use crate::client::Client;
use crate::maintenance::Maintenance;

/// Stored retention. Each process that starts with a non-default [`Maintenance::failed_retention`]
/// or [`Maintenance::dead_letter_retention`] raises the stored value to its own. Automatic pruning
/// uses the longer of the stored value and the leader's setting.
impl Client {
    /// Returns the stored retention.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn retention(&self) -> Result<StoredRetention, Error> {
        self.run_settled(ReadRetention).await
    }

    /// Replaces the stored retention of failed jobs, in whole seconds, and returns the new values.
    /// `None` removes it, and anything from 292,000 years up to `Duration::MAX` means for ever.
    ///
    /// A process with a longer setting still applies it while it leads, and raises the stored value
    /// when it restarts. To shorten the retention, change your workers first.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn set_failed_retention(
        &self,
        retention: Option<Duration>,
    ) -> Result<StoredRetention, Error> {
        self.run_settled(ChangeRetention::set_failed(retention)).await
    }

    /// Like [`Client::set_failed_retention`], for dead letters and retained completed jobs.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn set_dead_letter_retention(
        &self,
        retention: Option<Duration>,
    ) -> Result<StoredRetention, Error> {
        self.run_settled(ChangeRetention::set_dead_letter(retention)).await
    }

    /// Like [`Client::prune`], with the longer of the stored and the default retention.
    ///
    /// # Errors
    /// See [`Client::prune_oldest`].
    pub async fn prune_expired(
        &self,
        ring: Ring,
        slot: Option<Slot>,
    ) -> Result<PruneOutcome, Error> {
        Ok(self.run_prune(default_prune(ring, slot)).await?.outcome)
    }

    /// Like [`Client::explain_prune`], for [`Client::prune_expired`].
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn explain_prune_expired(
        &self,
        ring: Ring,
        slot: Option<Slot>,
    ) -> Result<String, Error> {
        self.run_settled(ExplainPrune::new(default_prune(ring, slot))).await
    }

    /// Returns the plan that a prune would execute now, without taking locks. Without a
    /// `retention`, it uses that of [`Client::prune_expired`].
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn preview_prune(
        &self,
        ring: Ring,
        slot: Option<Slot>,
        retention: Option<Duration>,
    ) -> Result<PrunePreview, Error> {
        let prune = match retention {
            Some(retention) => prune_of(ring, slot, retention),
            None => default_prune(ring, slot),
        };
        self.run_settled(PreviewPrune::new(prune)).await
    }
}

pub(super) fn default_prune(ring: Ring, slot: Option<Slot>) -> Prune {
    prune_of(ring, slot, Maintenance::default().retention_of(ring)).with_stored_retention()
}
