//! What an attempt remembers about its promises.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::core::attempt::{StoppedIn, Suspension};
use awa_driver::core::doubt::Unmarked;
use awa_driver::core::promise::{Promise, Settlement, Watch};
use awa_driver::core::{ClaimedJob, Field, Receipt, UserError, in_range, limits};
use tokio::sync::OwnedMutexGuard;

use super::StepError;
use super::calls::{CallId, Calls};
use super::doubt::Release;
use super::dropped::Waits;
use super::failures::Failures;
use super::outlook::Outlook;
use super::overlap::InFlight;
use super::record::Unfinished;
use super::timers::StaleTimers;
use crate::failure::Failure;

/// An attempt's promises. Empty, and one pointer wide, for a job that uses none.
#[derive(Debug, Default)]
pub(crate) struct Journal(Mutex<Option<Box<State>>>);

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) is_registered: bool,
    /// The job's entries, as far as this attempt has read or written them.
    pub(super) stored: BTreeMap<String, Promise>,
    /// The names that this run has used.
    pub(super) used: BTreeSet<String>,
    /// The used names that had no entry then. `check_room` drops those that were stored or freed since.
    pub(super) unstored: BTreeSet<String>,
    /// The steps that this run has begun, even if they failed.
    pub(super) begun: BTreeSet<String>,
    /// The steps that this run has put in doubt. Their markers may not be stored yet.
    pub(super) doubted: BTreeSet<String>,
    /// Read from the payload at the first call.
    pub(super) earlier_doubt: Option<Unmarked>,
    /// The steps whose bodies have begun, until their outcomes are known.
    pub(super) effects: BTreeMap<CallId, String>,
    pub(super) release: Option<Release>,
    pub(super) stopped_in: StoppedIn,
    /// The waits for jobs that this run has begun. A wait may be dropped before it is stored.
    pub(super) begun_waits: Waits,
    /// How often this run has read each signal's value.
    pub(super) reads: BTreeMap<String, u32>,
    pub(super) result: Option<String>,
    /// Whether the handler was registered with `Worker::workflow`.
    pub(super) is_workflow: bool,
    pub(super) has_new_step: bool,
    /// The unfinished maps of which this run has stored a new item.
    pub(super) advancing_maps: BTreeSet<String>,
    pub(super) has_children: bool,
    pub(super) calls: Calls,
    /// The steps that were in a wait when the job was suspended.
    pub(super) suspended: BTreeSet<CallId>,
    pub(super) failures: Failures,
    pub(super) in_flight: InFlight,
    pub(super) unfinished: Unfinished,
    pub(super) outlook: Option<Arc<Outlook>>,
    /// Read from `stored` at the first wait.
    pub(super) stale_timers: Option<StaleTimers>,
    turn: Arc<tokio::sync::Mutex<()>>,
    #[cfg(feature = "testing")]
    pub(super) trace: Option<super::trace::Trace>,
    waits_in_place: i32,
    /// The attempt's outcome, whatever the handler returns.
    ending: Option<(Failure, Option<Watch>)>,
}

impl State {
    pub(super) fn settled(&self, name: &str) -> Option<&Promise> {
        self.stored.get(name).filter(|entry| entry.outcome.is_some())
    }

    /// Checks that the job can store `more` entries, besides those whose names are taken.
    pub(super) fn check_room(&mut self, more: usize) -> Result<(), UserError> {
        self.unstored.retain(|name| self.used.contains(name) && !self.stored.contains_key(name));
        let with_markers = self.stored.len() + self.unstored.len() + more;
        // Markers take no room, but counting them at every step would take quadratic time.
        if with_markers <= limits::JOURNAL_ENTRIES_MAX {
            return Ok(());
        }
        let markers = self.stored.values().filter(|entry| entry.is_marker()).count();
        let all = with_markers - markers;
        in_range(Field::Steps, all as i64, 0, limits::JOURNAL_ENTRIES_MAX as i64).map(drop)
    }
}

impl Journal {
    fn lock(&self) -> MutexGuard<'_, Option<Box<State>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        change(self.lock().get_or_insert_default())
    }

    /// The server runs an attempt's writes one at a time. Waiting here instead leaves the pool to others. Only a task that the
    /// handler does not poll may hold the turn.
    pub(super) async fn turn(&self) -> OwnedMutexGuard<()> {
        self.with(|state| Arc::clone(&state.turn)).lock_owned().await
    }

    pub(crate) fn is_writing(&self) -> bool {
        self.lock().as_ref().is_some_and(|state| !state.unfinished.borrow().is_empty())
    }

    /// Suspends the job for its parked waits, unless the attempt's outcome is decided.
    pub(super) fn suspend(&self, receipt: Receipt) -> StepError {
        self.with(|State { calls, ending, suspended, .. }| {
            suspended.extend(calls.around_parked());
            ending.get_or_insert_with(|| calls.suspension(receipt)).0.clone().into_step()
        })
    }

    /// Ends the attempt with one of Awa's own errors, so that a handler that catches it cannot compensate for it.
    pub(super) fn halt(&self, error: StepError) -> StepError {
        self.with(|state| state.ending.get_or_insert((error.into(), None)).0.clone().into_step())
    }

    /// Ends the attempt so that the handler runs again, and sees the new state of what it waited for.
    pub(super) fn restart(&self) -> StepError {
        self.halt_despite_suspension(Failure::snooze(Duration::ZERO))
    }

    pub(super) fn halt_despite_suspension(&self, failure: Failure) -> StepError {
        self.with(|state| state.ending.take_if(|(ending, _)| ending.is_snooze()));
        self.halt(failure.into_step())
    }

    /// The error of all further calls, once the attempt's outcome is decided.
    pub(super) fn ending(&self) -> Option<StepError> {
        Some(self.lock().as_ref()?.ending.as_ref()?.0.clone().into_step())
    }

    pub(crate) fn suspension(&self) -> Option<Suspension> {
        let (ending, watch) = self.lock().as_ref()?.ending.clone()?;
        Some(Suspension { snooze: ending.into_handler_error(), watch })
    }

    pub(crate) fn stopped_in(&self) -> StoppedIn {
        self.lock().as_ref().map_or(StoppedIn::Handler, |state| state.stopped_in)
    }

    /// Opts into the rules of `Worker::workflow`.
    pub(crate) fn begin_workflow(&self) {
        self.with(|state| state.is_workflow = true);
    }

    /// Whether the job's attempts start over, because this attempt has stored a new step of a workflow or of an unfinished map.
    /// The last attempt of a plain handler stays its last, because the handler may have compensated.
    pub(crate) fn has_advanced(&self, job: &ClaimedJob) -> bool {
        self.lock().as_ref().is_some_and(|state| {
            state.is_workflow && state.has_new_step
                || !state.advancing_maps.is_empty() && job.attempt.0 < job.max_attempts
        })
    }

    /// A workflow counts even before its first step.
    pub(crate) fn has_steps(&self) -> bool {
        self.lock().as_ref().is_some_and(|state| state.is_registered || state.is_workflow)
    }

    pub(crate) fn unmarked(&self) -> BTreeSet<String> {
        self.lock().as_deref().map(State::unmarked).unwrap_or_default()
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
        let is_registered = state.as_ref().is_some_and(|state| state.is_registered);
        (result.is_some() || is_registered || is_tracked)
            .then(|| Settlement::of_attempt(receipt, result))
    }
}
