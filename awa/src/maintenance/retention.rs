//! Publishes this process's retention, and adapts the ring policies to the stored one.

use std::sync::PoisonError;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ops::ChangeRetention;
use awa_driver::core::rules::Floor;
use awa_driver::core::runtime::policy::RingPolicyConfig;
use awa_driver::core::{Ring, StoredRetention, limits};

use super::candidacy::Candidate;
use super::{Maintenance, MaintenanceService, Shared};
use crate::client::Client;

/// The first and the longest wait before publishing is retried.
const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_LONGEST: Duration = Duration::from_secs(60);

impl Maintenance {
    pub(super) fn policy(&self, ring: Ring, stored: StoredRetention) -> RingPolicyConfig {
        let floor = self.floor(ring, stored);
        match ring {
            Ring::Queue => {
                let completed =
                    self.completed_retention.max(stored.completed.unwrap_or_default()).into();
                RingPolicyConfig::queue(limits::QUEUE_SLOTS as usize, completed, floor)
            }
            Ring::DeadLetter => {
                RingPolicyConfig::dead_letters(limits::DEAD_LETTER_SLOTS as usize, floor.span())
            }
            Ring::Lease | Ring::Claim => RingPolicyConfig::transient(),
        }
    }

    /// Raises the stored retention to these settings. Logs a failure, and returns whether it succeeded.
    pub(crate) async fn publish(self, client: &Client) -> bool {
        let raised = self.raise(client).await;
        raised.inspect_err(|error| client.log_failed("storing the retention", error)).is_ok()
    }

    /// Starts a worker's maintenance, which retries publishing if that has failed.
    pub(crate) fn start(
        self,
        client: Client,
        is_published: bool,
        candidate: Candidate,
    ) -> MaintenanceService {
        MaintenanceService::start_with(client, self, is_published, candidate)
    }

    pub(super) async fn publish_eventually(self, client: Client) {
        let mut wait = RETRY_FIRST;
        while !self.publish(&client).await {
            tokio::time::sleep(wait).await;
            wait = RETRY_LONGEST.min(wait * 2);
        }
    }

    /// Defaults are not published: they say nothing about what the application needs.
    async fn raise(self, client: &Client) -> Result<(), Error> {
        let chosen = |ring| {
            let own = self.retention_of(ring);
            (own != Self::default().retention_of(ring))
                .then(|| Floor::new(own.into()).span().into())
        };
        let mut own = StoredRetention::default();
        (own.failed, own.dead_letter) = (chosen(Ring::Queue), chosen(Ring::DeadLetter));
        own.completed = Some(self.completed_retention)
            .filter(|&own| own != Self::default().completed_retention);
        if own == StoredRetention::default() {
            return Ok(());
        }
        // Most starts find their values stored, and need no lock.
        let mut stored = client.retention().await?;
        if own.failed > stored.failed
            || own.dead_letter > stored.dead_letter
            || own.completed > stored.completed
        {
            stored = client.run_settled(ChangeRetention::raise(own)).await?;
        }
        client.warn_of_short_retention(stored);
        for (setting, own, stored) in [
            ("failed", own.failed, stored.failed),
            ("dead-letter", own.dead_letter, stored.dead_letter),
            ("completed", own.completed, stored.completed),
        ] {
            if let Some(message) = own.and_then(|own| overridden(client, setting, own, stored?)) {
                tracing::warn!("{message}");
            }
        }
        Ok(())
    }
}

/// Explains that a longer stored retention overrides this process's setting, if it does.
fn overridden(client: &Client, setting: &str, own: Duration, stored: Duration) -> Option<String> {
    // Rounded as it would be stored.
    let own = Duration::from(Floor::new(own.into()).span()).as_secs();
    let stored = stored.as_secs();
    (own < stored).then(|| {
        let command = client.command_line(&format!("retention --{setting}-retention-s {own}"));
        format!(
            "the stored {setting} retention of {stored} s applies instead of this program's {own} s: to lower it, run `{command}`"
        )
    })
}

impl Shared {
    /// Schedules prunes by `stored` from now on. Each prune reads its retention floor again itself.
    pub(super) fn adopt(&self, stored: StoredRetention) {
        let before = std::mem::replace(
            &mut *self.stored.lock().unwrap_or_else(PoisonError::into_inner),
            stored,
        );
        if stored != before {
            self.client.warn_of_short_retention(stored);
        }
        // A program that has returned to the default gets no warning at its start, because a longer stored value is usually intended.
        if let Some(completed) = stored.completed.filter(|_| stored.completed != before.completed)
            && let Some(message) = overridden(
                &self.client,
                "completed",
                self.maintenance.completed_retention,
                completed,
            )
        {
            tracing::info!("{message}");
        }
        let mut policies = self.policies();
        for (ring, policy) in policies.iter_mut() {
            policy.reconfigure(self.maintenance.policy(*ring, stored));
        }
    }

    /// The longer of this process's retention and the stored one, as last read.
    pub(super) fn retention_of(&self, ring: Ring) -> Duration {
        let stored = *self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        self.maintenance.floor(ring, stored).span().into()
    }
}
