//! Changes that operators decide on after looking at the stored state. Intended for the CLI and the dashboard.

use std::sync::Arc;

use awa_driver::Error;
use awa_driver::core::ask::{ReadFlow, Wake};
use awa_driver::core::flow::{GroupStatus, Limit, Limits};
use awa_driver::core::ops::{IfUnchanged, ReplaceLimits, Seen, SeenLimits};
use awa_driver::core::{Operation, QueueName};

use super::Client;

/// The most groups that [`Client::list_groups`] returns.
const GROUPS_MAX: i64 = 100_000;

impl Client {
    /// Returns a client for one change of what was `seen`: a queue's pause, its limits or groups, or a schedule. The change
    /// fails with `UserError::ChangedMeanwhile` if that is no longer stored.
    #[doc(hidden)]
    #[must_use]
    pub fn expecting(&self, seen: Seen) -> Self {
        Self { seen: Some(Arc::new(seen)), ..self.clone() }
    }

    /// Reads a queue's limits. A queue that is not declared has none.
    ///
    /// # Errors
    /// Fails on an invalid name or a database error.
    #[doc(hidden)]
    pub async fn seen_limits(&self, queue: &str) -> Result<SeenLimits, Error> {
        let queue = QueueName::existing(queue)?;
        let flow = self.run_settled(ReadFlow { queue: queue.clone() }).await?;
        Ok(SeenLimits::new(queue, flow.settings))
    }

    /// Lists the groups whose pauses or overrides would end if `limits` replaced those that were `seen`.
    ///
    /// # Errors
    /// Fails on a database error.
    #[doc(hidden)]
    pub async fn groups_ended_by(
        &self,
        seen: &SeenLimits,
        limits: Option<&Limits>,
    ) -> Result<Vec<GroupStatus>, Error> {
        if !seen.is_regrouped_by(limits) {
            return Ok(Vec::new());
        }
        let mut groups = self.list_groups(seen.queue().as_str(), GROUPS_MAX).await?;
        groups.retain(|group| group.paused_until.is_some() || group.limit != Limit::default());
        Ok(groups)
    }

    /// Replaces or removes the limits that were `seen`, and ends the pauses of the groups that [`Client::groups_ended_by`] has
    /// listed. Returns whether anything changed.
    ///
    /// # Errors
    /// Fails as [`Client::set_limits`] does, and if the limits have changed since they were `seen`. For a new grouping, that
    /// includes the overrides of groups.
    #[doc(hidden)]
    pub async fn replace_limits(
        &self,
        seen: &SeenLimits,
        limits: Option<Limits>,
        ended: &[GroupStatus],
    ) -> Result<bool, Error> {
        if let Some(limits) = &limits {
            limits.check()?;
        }
        let queue = seen.queue().clone();
        self.lanes(&queue).await?;
        let paused = ended.iter().filter(|group| group.paused_until.is_some());
        let resumed = Vec::from_iter(paused.map(|group| group.name.clone()));
        let client = self.expecting(if seen.is_regrouped_by(limits.as_ref()) {
            Seen::Groups(seen.clone())
        } else {
            Seen::Limits(seen.clone())
        });
        let is_changed = client.run_change(ReplaceLimits { queue, limits, resumed }).await??;
        self.send_wake(Wake::ALL).await;
        Ok(is_changed)
    }

    /// Like [`Client::run_settled`], unless the state that this client is [expecting](Client::expecting) has changed.
    pub(super) async fn run_change<O: Operation + Clone>(
        &self,
        change: O,
    ) -> Result<O::Outcome, Error> {
        let seen = self.seen.as_deref().cloned();
        Ok(self.run_settled(IfUnchanged { seen, change }).await??)
    }
}
