//! Tells whether a race has dropped the future in which something happened.
//!
//! A replay runs only a race's winner. So whatever a loser has changed in the handler's memory must be undone in the first run too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

tokio::task_local! {
    static CURRENT: Branches;
}

/// The futures of races inside which some code has run. Each flag is set once its future has lost.
#[derive(Clone, Debug, Default)]
pub(super) struct Branches(Vec<Arc<AtomicBool>>);

impl Branches {
    pub(super) fn current() -> Self {
        // Outside a race, the variable is not set.
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    pub(super) fn has_lost(&self) -> bool {
        self.0.iter().any(|has_lost| has_lost.load(Ordering::Relaxed))
    }
}

/// One of a race's two futures.
#[derive(Default)]
pub(super) struct Branch(Arc<AtomicBool>);

impl Branch {
    pub(super) fn run<F: Future>(&self, future: F) -> impl Future<Output = F::Output> + use<F> {
        let mut branches = Branches::current();
        branches.0.push(Arc::clone(&self.0));
        CURRENT.scope(branches, future)
    }

    pub(super) fn lose(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
