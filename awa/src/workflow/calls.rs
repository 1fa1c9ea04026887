//! The steps and waits that a handler has under way, which decide when a wait may suspend the job.
//!
//! A suspension is an error, so `try_join!` and `select!` drop the wait's siblings. A wait therefore stays pending until
//! all other calls have finished or are waiting too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::promise::Watch;
use awa_driver::core::{JobId, Receipt};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::journal::Journal;

tokio::task_local! {
    /// The steps and races inside which the current future runs.
    static ENCLOSING: Vec<CallId>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallId(u64);

/// A promise, by owner and name.
pub(super) type Awaited = (JobId, String);

#[derive(Debug, Default)]
pub(super) struct Calls {
    begun: u64,
    open: BTreeMap<CallId, Open>,
    changed: Arc<Notify>,
}

#[derive(Debug)]
struct Open {
    enclosing: Vec<CallId>,
    /// Set once the call has nothing to do but wait.
    parked: Option<Parked>,
    /// When the call stops holding up a suspension.
    yields_at: Option<Instant>,
}

#[derive(Debug)]
struct Parked {
    remaining: Duration,
    on: Option<Awaited>,
}

impl Calls {
    pub(super) fn count(&self) -> usize {
        self.open.len()
    }

    pub(super) const fn last(&self) -> CallId {
        CallId(self.begun)
    }

    /// Whether every call is parked, contains one that is, or has yielded.
    pub(super) fn may_suspend(&self) -> bool {
        let parked = self.open.values().filter(|call| call.parked.is_some());
        let enclosing: BTreeSet<_> = parked.flat_map(|call| &call.enclosing).collect();
        self.open.iter().all(|(id, call)| {
            call.parked.is_some()
                || enclosing.contains(id)
                || call.yields_at.is_some_and(|at| at <= Instant::now())
        })
    }

    /// The time until the first parked call is due, and a watch on all that they wait for.
    pub(super) fn suspension(&self, receipt: Receipt) -> (Duration, Option<Watch>) {
        let parked = || self.open.values().filter_map(|call| call.parked.as_ref());
        let mut awaited = parked().filter_map(|call| call.on.clone());
        let watch = awaited.next().map(|(job, name)| {
            let mut watch = Watch::new(receipt.job, Some(receipt.run_lease), job, &name);
            watch.others.extend(awaited);
            watch
        });
        (parked().map(|call| call.remaining).min().unwrap_or_default(), watch)
    }
}

/// A call that is under way until it is dropped.
pub(super) struct Call<'a> {
    pub(super) journal: &'a Journal,
    pub(super) id: CallId,
    pub(super) enclosing: Vec<CallId>,
}

impl<'a> Call<'a> {
    pub(super) fn begin(journal: &'a Journal) -> Self {
        // Outside a step, the variable is not set.
        let enclosing = ENCLOSING.try_with(Vec::clone).unwrap_or_default();
        let id = journal.with(|state| {
            state.calls.begun += 1;
            let id = CallId(state.calls.begun);
            state
                .calls
                .open
                .insert(id, Open { enclosing: enclosing.clone(), parked: None, yields_at: None });
            id
        });
        Self { journal, id, enclosing }
    }

    /// Runs `body` as a part of this call.
    pub(super) fn enclose<F: Future>(&self, body: F) -> impl Future<Output = F::Output> + use<F> {
        ENCLOSING.scope([&self.enclosing[..], &[self.id]].concat(), body)
    }

    /// Lets a suspension drop this call after `patience`.
    pub(super) fn yield_after(&self, patience: Duration) {
        self.change(|call| call.yields_at = Some(Instant::now() + patience));
    }

    /// Marks the call as waiting for a time or a promise. Resolves once the job can be suspended, or has been.
    pub(super) async fn park(&self, remaining: Duration, on: Option<Awaited>) {
        self.change(|call| call.parked = Some(Parked { remaining, on }));
        let changed = self.journal.with(|state| Arc::clone(&state.calls.changed));
        // Siblings that have not been polled yet get to begin.
        tokio::task::yield_now().await;
        loop {
            // Created before the check, so that a change in between wakes it.
            let notified = changed.notified();
            if self.is_wait_over() {
                return;
            }
            notified.await;
        }
    }

    fn is_wait_over(&self) -> bool {
        self.journal.snooze().is_some() || self.journal.with(|state| state.calls.may_suspend())
    }

    fn change(&self, change: impl FnOnce(&mut Open)) {
        self.journal.with(|state| state.calls.open.get_mut(&self.id).map(change));
    }
}

/// The last call to park sees for itself that the job can be suspended, and wakes the others when it is dropped.
impl Drop for Call<'_> {
    fn drop(&mut self) {
        let changed = self.journal.with(|state| {
            state.calls.open.remove(&self.id);
            Arc::clone(&state.calls.changed)
        });
        if self.is_wait_over() {
            changed.notify_waiters();
        }
    }
}
