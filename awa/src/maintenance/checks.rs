//! Checks whether a maintenance task has anything to do, before the leader pays for the task's own reads.

use std::collections::BTreeMap;
use std::sync::PoisonError;

use awa_driver::Error;
use awa_driver::core::Ring;
use awa_driver::core::ask::CheckRings;
use awa_driver::core::ops::Ask;
use awa_driver::core::runtime::policy::RingObservation;
use awa_driver::core::runtime::ring_forecast::{RingCheck, RingForecast};

use super::Shared;
use super::shortcut::Shortcut;

impl Shared {
    /// Runs a check, which only reads and so needs no lease. If it returns `None`, run the task: that works around a locked or
    /// damaged table where it can, and reports it where it cannot.
    pub(super) async fn check<Q: Ask>(&self, check: Q) -> Result<Option<Q::Answer>, Error> {
        Shortcut::default().run(&self.client.led_by(None), check).await
    }

    /// Returns a forecast of the rings if that calls for no action, and otherwise measures them.
    pub(super) async fn forecast_or_observe(
        &self,
    ) -> Result<BTreeMap<Ring, RingObservation>, Error> {
        let Some((now, digest, open_bytes)) = self.check(CheckRings).await? else {
            return self.observe_all().await;
        };
        let check = RingCheck { now, digest, open_bytes };
        let last = || self.forecast.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(rings) = last().as_ref().and_then(|last| last.at(&check, &self.policies())) {
            return Ok(rings);
        }
        let rings = self.observe_all().await?;
        *last() =
            Some(RingForecast::new(check, rings.clone(), self.retention_of(Ring::Queue).into()));
        Ok(rings)
    }
}
