//! Decides which timers start over after a repair.
//!
//! A retry lists the sleeps and timeouts that predate it. Only the handler's next run shows which of them are in an undecided race.

use std::collections::BTreeMap;

use awa_driver::core::promise::{Promise, PromiseKind, PromiseOutcome, STALE_TIMERS};
use awa_driver::core::{Field, UserError};
use serde::de::IgnoredAny;

use super::decode;
use super::journal::State;

/// The listed timers that this run has neither restarted nor decided to keep.
pub(super) type StaleTimers = BTreeMap<String, IgnoredAny>;

impl State {
    fn read_stale_timers(&mut self) -> Result<(), UserError> {
        if self.stale_timers.is_none()
            && let Some(list) = self.stored.get(STALE_TIMERS)
        {
            self.stale_timers = Some(decode(Field::Value, list.value.as_deref())?);
        }
        Ok(())
    }

    pub(super) fn is_stale(&self, timer: &str) -> bool {
        self.stale_timers.as_ref().is_some_and(|timers| timers.contains_key(timer))
    }

    fn unlist(&mut self, timer: &str) {
        if let Some(timers) = &mut self.stale_timers {
            timers.remove(timer);
        }
    }

    /// An event is final. So is a timeout that a step followed before the retry, because the handler may have acted on it.
    fn is_final(&self, wait: &Promise) -> bool {
        if wait.outcome != Some(PromiseOutcome::TimedOut) {
            return wait.outcome.is_some();
        }
        if self.has_later_receive(wait) {
            return true;
        }
        let mut steps = self.stored.values().filter(|entry| entry.kind == PromiseKind::Step);
        let last_before_retry = self.stored.get(STALE_TIMERS).and_then(|list| list.deadline);
        steps.any(|step| step.settled_at > wait.settled_at && step.settled_at <= last_before_retry)
    }

    /// A receive that started over would get the message that a later one has.
    fn has_later_receive(&self, wait: &Promise) -> bool {
        let is_receive =
            |entry: &Promise| entry.kind == PromiseKind::Signal && entry.handle.is_none();
        let is_later =
            |entry: &Promise| entry.outcome.is_none() || entry.settled_at > wait.settled_at;
        is_receive(wait) && self.stored.values().any(|entry| is_receive(entry) && is_later(entry))
    }

    /// Called when a wait begins. If its timer is still stale afterwards, the wait's next write restarts it.
    pub(super) fn review_timer(&mut self, name: &str, is_racing: bool) -> Result<(), UserError> {
        self.read_stale_timers()?;
        if !self.is_stale(name) {
            return Ok(());
        }
        if !is_racing || self.stored.get(name).is_some_and(|wait| self.is_final(wait)) {
            self.unlist(name);
        } else if let Some(wait) = self.stored.get_mut(name) {
            wait.deadline = None;
            wait.outcome = None;
        }
        Ok(())
    }

    pub(super) fn mark_restarted(&mut self, timer: &str) {
        self.unlist(timer);
        self.outlook = None;
    }
}
