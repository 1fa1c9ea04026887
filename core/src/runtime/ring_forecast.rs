//! Decides whether the leader needs to measure the rings again.
//!
//! Measuring every slot costs far more than a job, and between two rotations little changes except the size of the open slots.
//! So the leader checks only those, and shows the policy its last measurement with the new sizes and time. If the policy would
//! then do anything, the leader measures first: it never acts on a forecast.
//!
//! A forecast misses late outcomes in sealed slots, and failures that pass the retention floor. That can only delay a prune or
//! a rotation, until the next audit.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::policy::{RingAction, RingObservation, RingPolicy};
use crate::ring::Ring;
use crate::time::{Instant, Span};

/// The longest time between two measurements.
const AUDIT_EVERY: Span = Span::from_secs(300);
/// A short retention is audited this many times within its length, so that the delay stays small beside it.
const AUDITS_PER_RETENTION: u64 = 100;

/// The reply to `CheckRings`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RingCheck {
    /// The database's clock.
    pub now: Instant,
    /// Changes with any rotation or prune, and with the stored retention.
    pub digest: i64,
    /// The size of each ring's open slot, in the order of [`Ring::ALL`].
    pub open_bytes: Vec<i64>,
}

/// A measurement of all rings, from which later ones are forecast.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RingForecast {
    check: RingCheck,
    measured: BTreeMap<Ring, RingObservation>,
    audit_at: Instant,
}

impl RingForecast {
    /// `check` must precede the measurement, so that a change between the two is noticed. `retention` is that of failed jobs.
    #[must_use]
    pub fn new(
        check: RingCheck,
        measured: BTreeMap<Ring, RingObservation>,
        retention: Span,
    ) -> Self {
        let share = Span::from_us(retention.us().unsigned_abs() / AUDITS_PER_RETENTION);
        Self { audit_at: check.now.after(AUDIT_EVERY.min(share)), check, measured }
    }

    /// The rings as they probably are at `check`. `None`: they must be measured.
    #[must_use]
    pub fn at(
        &self,
        check: &RingCheck,
        policies: &BTreeMap<Ring, RingPolicy>,
    ) -> Option<BTreeMap<Ring, RingObservation>> {
        if check.digest != self.check.digest
            || !(self.check.now..self.audit_at).contains(&check.now)
        {
            return None;
        }
        let forecast = |(place, ring): (usize, Ring)| {
            let mut observed = self.measured.get(&ring)?.clone();
            observed.view.now = check.now;
            let open =
                observed.loads.iter_mut().find(|load| load.slot == observed.view.current.slot)?;
            let bytes = *check.open_bytes.get(place)?;
            open.has_droppable |= bytes != *self.check.open_bytes.get(place)?;
            open.bytes = bytes;
            let action = policies.get(&ring)?.clone().decide(&observed);
            matches!(action, Ok(RingAction::Nothing { .. })).then_some((ring, observed))
        };
        Ring::ALL.into_iter().enumerate().map(forecast).collect()
    }
}
