//! The waits for other jobs that a handler has dropped, such as the losers of a race or the rest of a failed `try_join!`.
//!
//! In the journal, they look like any pending wait. The marker of the race or of the caught failure therefore lists them, which
//! tells a retry that the handler has abandoned those jobs.

use std::collections::BTreeMap;

use awa_driver::core::Field;
use awa_driver::core::promise::{Entry, PromiseKind};

use super::journal::State;
use super::{decode, encode};

/// The names of waits, each with the awaited job's id if this run has begun the wait.
pub(super) type Waits = BTreeMap<String, Option<i64>>;

impl State {
    /// The dropped waits that no marker lists yet.
    fn dropped_waits(&self) -> Waits {
        let stored = self.stored.values().filter(|entry| entry.kind == PromiseKind::Wait);
        let mut waits: Waits = stored.map(|wait| (wait.name.clone(), None)).collect();
        waits.extend(self.begun_waits.clone());
        waits.retain(|name, _| !self.used.contains(name) && self.settled(name).is_none());
        for marker in self.stored.values().filter(|entry| entry.is_marker()) {
            if let Ok(listed) = decode::<Waits>(Field::Value, marker.value.as_deref()) {
                waits.retain(|name, _| !listed.contains_key(name));
            }
        }
        waits
    }

    /// The marker that the handler continues after the race, or the failed wait or step, with this name.
    pub(super) fn marker(&self, name: &str) -> Entry {
        let mut marker = Entry::handled(name);
        // Without a value, which may be too long, the marker stands for all pending waits.
        marker.value = encode(Field::Value, &self.dropped_waits()).ok();
        marker
    }

    /// A step's caught failure needs a marker only if waits were dropped.
    pub(super) fn take_marker_of_failed_step(&mut self) -> Option<Entry> {
        let failure = self.stored.get(&self.failures.last.take()?)?;
        (!self.dropped_waits().is_empty()).then(|| self.marker(failure.step_name()))
    }
}
