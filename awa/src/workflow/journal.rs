//! What an attempt remembers about its promises.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::Receipt;
use awa_driver::core::attempt::Suspension;
use awa_driver::core::promise::{Promise, Settlement, Watch};

use super::calls::Calls;
use super::failures::Failures;
use super::overlap::InFlight;
use crate::failure::Failure;

/// A suspension that drops a running step is this short at most, because the wait may depend on the step's effect.
const RESUME_DROPPED_AFTER: Duration = Duration::from_secs(10);

/// An attempt's promises. Empty, and one pointer wide, for a job that uses none.
#[derive(Debug, Default)]
pub(crate) struct Journal(Mutex<Option<Box<State>>>);

#[derive(Debug, Default)]
pub(super) struct State {
    /// What earlier attempts stored; `None` until the job is registered.
    pub(super) stored: Option<BTreeMap<String, Promise>>,
    /// The names that this run has used.
    pub(super) used: BTreeSet<String>,
    pub(super) result: Option<String>,
    /// Whether the handler was registered with `Worker::workflow`.
    pub(super) is_workflow: bool,
    pub(super) has_new_step: bool,
    pub(super) has_children: bool,
    pub(super) calls: Calls,
    pub(super) failures: Failures,
    pub(super) in_flight: InFlight,
    #[cfg(feature = "testing")]
    pub(super) trace: Option<super::trace::Trace>,
    waits_in_place: i32,
    suspension: Option<(Duration, Option<Watch>)>,
}

impl Journal {
    fn lock(&self) -> MutexGuard<'_, Option<Box<State>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(self.lock().get_or_insert_default())
    }

    /// Suspends the job for its parked waits, unless it is suspended. This decides the attempt's outcome.
    pub(super) fn suspend(&self, receipt: Receipt) -> Failure {
        Failure::snooze(self.with(|State { calls, suspension, .. }| {
            let suspend = || match calls.suspension(receipt) {
                parked if calls.may_suspend() => parked,
                (delay, watch) => (delay.min(RESUME_DROPPED_AFTER), watch),
            };
            suspension.get_or_insert_with(suspend).0
        }))
    }

    /// Ends the attempt so that the handler runs again, and sees the new state of what it waited for.
    pub(super) fn restart(&self) -> Failure {
        self.with(|state| state.suspension = Some((Duration::ZERO, None)));
        Failure::snooze(Duration::ZERO)
    }

    /// The error that ends a suspended attempt's further steps.
    pub(super) fn snooze(&self) -> Option<Failure> {
        Some(Failure::snooze(self.lock().as_ref()?.suspension.as_ref()?.0))
    }

    pub(crate) fn suspension(&self) -> Option<Suspension> {
        let (delay, watch) = self.lock().as_ref()?.suspension.clone()?;
        Some(Suspension { snooze: Failure::snooze(delay).into_handler_error(), watch })
    }

    /// Opts into the rules of `Worker::workflow`.
    pub(crate) fn begin_workflow(&self) {
        self.with(|state| state.is_workflow = true);
    }

    /// Whether the attempts of a workflow start over, because this one has stored a new step.
    pub(crate) fn has_advanced(&self) -> bool {
        self.lock().as_ref().is_some_and(|state| state.is_workflow && state.has_new_step)
    }

    /// Changes the number of waits in place, and returns it.
    pub(super) fn count_waits(&self, change: i32) -> i32 {
        self.with(|state| {
            state.waits_in_place += change;
            state.waits_in_place
        })
    }

    /// What to store with the attempt's success, if the job is tracked or has used a promise.
    pub(crate) fn settlement(&self, receipt: Receipt, is_tracked: bool) -> Option<Settlement> {
        let state = self.lock();
        let result = state.as_ref().and_then(|state| state.result.clone());
        let is_registered = state.as_ref().is_some_and(|state| state.stored.is_some());
        (result.is_some() || is_registered || is_tracked)
            .then(|| Settlement::completed(receipt.job, receipt.run_lease, result))
    }
}
