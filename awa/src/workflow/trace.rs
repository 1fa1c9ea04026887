//! Lets [`disturb`](crate::testing::disturb) see the path of a run, and lose one of its steps.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::Notify;

use super::journal::Journal;

#[derive(Debug, Default)]
pub(crate) struct Trace {
    /// How many more steps are stored before one is lost.
    pub(crate) loses_after: Option<u8>,
    /// Notified once a step has run that will never be stored.
    pub(crate) lost: Arc<Notify>,
    pub(super) visited: BTreeSet<String>,
    /// The steps and waits that have finished, except those inside others, which a replay need not reach.
    pub(crate) finished: BTreeSet<String>,
    has_run_step: bool,
}

impl Journal {
    pub(crate) fn start_trace(&self, trace: Trace) {
        self.with(|state| state.trace = Some(trace));
    }

    pub(crate) fn take_finished(&self) -> BTreeSet<String> {
        self.with(|state| state.trace.take()).map(|trace| trace.finished).unwrap_or_default()
    }

    /// One of the `earlier` steps that this run has left out, if it has run another in its place.
    pub(crate) fn skipped_step(&self, earlier: &BTreeSet<String>) -> Option<String> {
        self.with(|state| {
            let (trace, stored) = (state.trace.as_ref()?, &state.stored);
            let mut skipped = earlier.difference(&trace.visited);
            skipped.find(|name| trace.has_run_step && stored.contains_key(*name)).cloned()
        })
    }

    /// Called between a step's effect and its write. Never resolves if the step is to be lost.
    pub(super) async fn trace_effect(&self) {
        let lost = self.with(|state| {
            let trace = state.trace.as_mut()?;
            trace.has_run_step = true;
            trace.loses_after = trace.loses_after?.checked_sub(1);
            trace.loses_after.is_none().then(|| Arc::clone(&trace.lost))
        });
        if let Some(lost) = lost {
            lost.notify_one();
            std::future::pending().await
        }
    }
}
