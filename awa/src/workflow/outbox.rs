//! The results, watches and group pauses that a worker stores together with its attempts' outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use awa_driver::core::ops::{Close, Finished};
use awa_driver::core::promise::{Settlement, Watch};
use awa_driver::core::{AttemptId, ClaimId, Ending, Receipt, Span};

use super::relations::Mark;
use super::wake_ups::WakeUps;
use crate::failure::Failure;
use crate::handler::Attempt;

/// What an outcome means for promises. Each kind appends a wake-up.
#[derive(Debug)]
enum Pending {
    Result(Settlement),
    Watch(Watch),
    /// The database settles a failure or a cancellation by itself.
    Failure,
}

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    pending: Mutex<BTreeMap<AttemptId, Pending>>,
    pauses: Mutex<BTreeMap<AttemptId, Span>>,
    pub(crate) wake_ups: WakeUps,
}

impl Outbox {
    fn pending(&self) -> MutexGuard<'_, BTreeMap<AttemptId, Pending>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pauses(&self) -> MutexGuard<'_, BTreeMap<AttemptId, Span>> {
        self.pauses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes the pause that `failure` asks for, if any, before `end` is queued.
    pub(crate) fn add_pause(&self, attempt: AttemptId, failure: &Failure, end: &Finished) {
        let span = match end.ending {
            Ending::Retry { delay, .. } | Ending::Snooze { delay, .. } => Some(delay),
            Ending::Completed | Ending::Failed { .. } | Ending::Cancelled { .. } => {
                failure.delay().map(Into::into)
            }
        };
        self.pauses().extend(span.filter(|_| failure.pauses_group).map(|span| (attempt, span)));
    }

    /// Notes what to store with `end`, before that is queued.
    pub(crate) fn add(&self, attempt: &Attempt, end: &Finished) {
        let pending = match end.ending {
            Ending::Completed => attempt.settlement().map(Pending::Result),
            Ending::Snooze { .. } => attempt.journal().watch().map(Pending::Watch),
            Ending::Failed { .. } | Ending::Cancelled { .. } => {
                Mark::of(attempt.claimed()).map(|_| Pending::Failure)
            }
            Ending::Retry { .. } => None,
        };
        if let Some(pending) = pending {
            self.pending().insert(attempt.claimed().attempt_id(), pending);
        }
    }

    pub(crate) fn add_watch(&self, attempt: AttemptId, watch: Watch) {
        self.pending().insert(attempt, Pending::Watch(watch));
    }

    /// Gives `close` what belongs to the attempts of these claims.
    pub(crate) fn attach(&self, close: Close, claims: impl FnOnce() -> BTreeSet<ClaimId>) -> Close {
        if self.pending().is_empty() && self.pauses().is_empty() {
            return close;
        }
        let claims = claims();
        let (mut results, mut watches) = (Vec::new(), Vec::new());
        let is_own = |id: &AttemptId| claims.contains(&id.claim()) && close.names(&id.receipt);
        for (id, pending) in self.pending().iter().filter(|(id, _)| is_own(id)) {
            match pending {
                Pending::Result(result) => results.push((id.receipt, result.clone())),
                Pending::Watch(watch) => watches.push((id.receipt, watch.clone())),
                Pending::Failure => {}
            }
        }
        let pauses = self
            .pauses()
            .iter()
            .filter(|(id, _)| is_own(id))
            .map(|(id, span)| (id.receipt, *span))
            .collect();
        close.with_promises(results, watches).pausing_groups(pauses)
    }

    /// Forgets attempts whose outcomes are stored or stale, and serves the wake-ups that they appended.
    pub(crate) fn handle_stored(&self, attempts: impl Iterator<Item = AttemptId>) {
        let (mut pending, mut pauses) = (self.pending(), self.pauses());
        if pending.is_empty() && pauses.is_empty() {
            return;
        }
        let attempts = attempts.inspect(|id| _ = pauses.remove(id));
        if attempts.filter_map(|id| pending.remove(&id)).count() > 0 {
            self.wake_ups.request();
        }
    }

    pub(crate) fn handle_rejected(&self, receipt: Receipt) {
        self.pending().retain(|id, _| id.receipt != receipt);
        self.pauses().retain(|id, _| id.receipt != receipt);
    }
}
