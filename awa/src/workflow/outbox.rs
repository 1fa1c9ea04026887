//! The results and watches that a worker stores together with its attempts' outcomes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};

use awa_driver::core::ops::{Close, Finished};
use awa_driver::core::promise::{Settlement, Watch};
use awa_driver::core::{AttemptId, ClaimId, Ending, Receipt};

use super::relations::Mark;
use super::wake_ups::WakeUps;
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
    pub(crate) wake_ups: WakeUps,
}

impl Outbox {
    fn pending(&self) -> MutexGuard<'_, BTreeMap<AttemptId, Pending>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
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
        if self.pending().is_empty() {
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
        close.with_promises(results, watches)
    }

    /// Forgets attempts whose outcomes are stored or stale, and serves the wake-ups that they appended.
    pub(crate) fn handle_stored(&self, attempts: impl Iterator<Item = AttemptId>) {
        let mut pending = self.pending();
        if !pending.is_empty() && attempts.filter_map(|id| pending.remove(&id)).count() > 0 {
            self.wake_ups.request();
        }
    }

    pub(crate) fn handle_rejected(&self, receipt: Receipt) {
        self.pending().retain(|id, _| id.receipt != receipt);
    }
}
