//! The steps and waits that a handler has under way, which decide when a wait may suspend the job.
//!
//! A suspension is an error, so `try_join!` and `select!` drop the wait's siblings. A wait therefore stays pending until
//! all other calls have finished or are waiting too.

mod panics;
mod turns;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use awa_driver::core::promise::Watch;
use awa_driver::core::{JobId, Receipt};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::journal::Journal;
use super::pulse::Pulse;
use crate::failure::Failure;

/// How long a call that was woken may take to be polled.
const POLLED_WITHIN: Duration = Duration::from_millis(500);
/// How long a suspension waits for a call that is not polled, or for a step's transaction.
const PATIENCE: Duration = Duration::from_secs(5);
/// A suspension that drops a running step is this short at most, because the wait may depend on the step's effect.
const RESUME_DROPPED_AFTER: Duration = Duration::from_secs(10);
/// The same for a call that is not polled. Most likely the handler returns to it only after the wait.
const RESUME_NEGLECTED_AFTER: Duration = Duration::from_secs(3_600);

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
    /// Notified when the job can be suspended.
    idle: Arc<Notify>,
    /// Notified when a call ends or changes its phase.
    changed: Arc<Notify>,
    /// When the check of the calls' pulses that is under way began.
    probed_at: Option<Instant>,
}

#[derive(Debug)]
struct Open {
    enclosing: Vec<CallId>,
    phase: Phase,
    /// The name of the wait that the call is in.
    wait: Option<String>,
    /// The failure whose backoff that wait is.
    backs_off: Option<Failure>,
    pulse: Pulse,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Reading or writing the journal.
    Busy,
    /// Doing what a suspension would cut off: a step's body, or a wait in place.
    Running,
    /// Running a try of `try_step`.
    Trying,
    /// Holding the panic of a step's body. The first panic unwinds first.
    Panicked {
        nth: u32,
    },
    /// A new step, which begins only if the handler survives the panics that are held.
    BehindPanic,
    /// A step's transaction is open. The handler may wait meanwhile, which cannot be told from a wait beside it.
    InTransaction {
        since: Instant,
    },
    /// Waiting for the steps of a fan-out.
    Mapping,
    Racing {
        has_given_turn: bool,
    },
    /// Waiting for its turn in a race.
    Held,
    /// Waiting for a time or a promise.
    Parked {
        remaining: Duration,
        on: Option<Awaited>,
    },
}

impl Open {
    const fn is_parked(&self) -> bool {
        matches!(self.phase, Phase::Parked { .. })
    }

    const fn is_running(&self) -> bool {
        matches!(self.phase, Phase::Running | Phase::Trying)
    }

    fn is_neglected(&self) -> bool {
        self.pulse.neglected_since().is_some()
    }

    fn has_yielded(&self) -> bool {
        let since = if let Phase::InTransaction { since } = self.phase {
            Some(since)
        } else {
            self.pulse.neglected_since()
        };
        since.is_some_and(|since| since.elapsed() >= PATIENCE)
    }
}

impl Calls {
    pub(super) const fn last(&self) -> CallId {
        CallId(self.begun)
    }

    /// Changes whenever a call begins or ends.
    fn census(&self) -> (u64, usize) {
        (self.begun, self.open.len())
    }

    pub(super) fn is_trying(&self) -> bool {
        self.open.values().any(|call| call.phase == Phase::Trying)
    }

    /// The calls that contain a parked call.
    pub(super) fn around_parked(&self) -> BTreeSet<CallId> {
        let parked = self.open.values().filter(|call| call.is_parked());
        parked.flat_map(|call| &call.enclosing).copied().collect()
    }

    /// The calls that are not parked, and contain none that is.
    fn active(&self) -> impl Iterator<Item = &Open> {
        let enclosing = self.around_parked();
        let active =
            self.open.iter().filter(move |(id, call)| !call.is_parked() && !enclosing.contains(id));
        active.map(|(_, call)| call)
    }

    /// A snooze until the first parked call is due, and a watch on all that they wait for.
    pub(super) fn suspension(&self, receipt: Receipt) -> (Failure, Option<Watch>) {
        let (mut delays, mut awaited, mut causes) = (Vec::new(), Vec::new(), Vec::new());
        for call in self.open.values() {
            if let Phase::Parked { remaining, on } = &call.phase {
                delays.push(*remaining);
                awaited.extend(on.clone());
                causes.extend(&call.backs_off);
            }
        }
        for dropped in self.active() {
            delays.extend((!dropped.has_yielded()).then_some(RESUME_DROPPED_AFTER));
            delays.extend(dropped.is_neglected().then_some(RESUME_NEGLECTED_AFTER));
        }
        let watch = awaited.split_first().map(|((job, name), others)| {
            let mut watch = Watch::new(receipt.job, Some(receipt.run_lease), *job, name);
            watch.others.extend_from_slice(others);
            watch
        });
        let snooze = Failure {
            pauses_group: causes.iter().any(|cause| cause.pauses_group),
            pauses_queue: causes.iter().any(|cause| cause.pauses_queue),
            ..Failure::snooze(delays.into_iter().min().unwrap_or_default())
        };
        (snooze, watch)
    }

    /// Begins a check of all pulses, unless one is under way.
    fn probe(&mut self) -> (Instant, Vec<Waker>) {
        if let Some(at) = self.probed_at {
            return (at, Vec::new());
        }
        let wakers = self.open.values().filter_map(|call| call.pulse.probe()).collect();
        (*self.probed_at.insert(Instant::now()), wakers)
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
        let (phase, pulse) = (Phase::Busy, Pulse::current());
        let open = Open { enclosing: enclosing.clone(), phase, wait: None, backs_off: None, pulse };
        let id = journal.with(|state| {
            state.calls.begun += 1;
            state.calls.open.insert(state.calls.last(), open);
            state.calls.last()
        });
        Self { journal, id, enclosing }
    }

    fn calls<T>(&self, with: impl FnOnce(&mut Calls) -> T) -> T {
        self.journal.with(|state| with(&mut state.calls))
    }

    fn change(&self, id: CallId, change: impl FnOnce(&mut Open)) {
        let changed = self.calls(|calls| {
            calls.open.entry(id).and_modify(change);
            Arc::clone(&calls.changed)
        });
        changed.notify_waiters();
    }

    pub(super) fn enter(&self, phase: Phase) {
        self.change(self.id, |call| call.phase = phase);
    }

    /// Makes a suspension for the next wait pause what this failure pauses.
    pub(super) fn back_off_for(&self, failure: Failure) {
        self.change(self.id, |call| call.backs_off = Some(failure));
    }

    /// Runs `body` as a part of this call.
    pub(super) fn enclose<F: Future>(
        &self,
        phase: Phase,
        body: F,
    ) -> impl Future<Output = F::Output> + use<F> {
        self.enter(phase);
        ENCLOSING.scope([&self.enclosing[..], &[self.id]].concat(), body)
    }

    pub(super) fn is_inside(&self, phase: &Phase) -> bool {
        self.calls(|calls| {
            self.enclosing
                .iter()
                .filter_map(|id| calls.open.get(id))
                .any(|call| call.phase == *phase)
        })
    }

    /// Whether a replay may skip this call, because it is inside a step. An open step transaction may or may not contain it.
    pub(super) fn may_be_skipped(&self) -> bool {
        let is_in_transaction = |call: &Open| matches!(call.phase, Phase::InTransaction { .. });
        self.is_inside(&Phase::Running)
            || self.calls(|calls| calls.open.values().any(is_in_transaction))
    }

    /// Marks the call as waiting for a time or a promise. Resolves once the job can be suspended, or has been.
    pub(super) async fn park(&self, remaining: Duration, on: Option<Awaited>) {
        self.enter(Phase::Parked { remaining, on });
        let idle = self.calls(|calls| Arc::clone(&calls.idle));
        loop {
            // Siblings that have not been polled yet get to begin, such as a stream's next item.
            let before = self.calls(|calls| calls.census());
            tokio::task::yield_now().await;
            // Created before the check, so that a change in between wakes it.
            let notified = idle.notified();
            match (self.is_wait_over(), self.calls(|calls| calls.census()) == before) {
                (true, true) => return,
                (true, false) if self.journal.ending().is_some() => return,
                (true, false) => continue,
                (false, _) => {}
            }
            tokio::select! {
                biased;
                () = notified => {}
                () = self.check_pulses() => {}
            }
        }
    }

    /// Resolves if a running step cannot finish before this call does: it contains this call, or is no longer polled.
    pub(super) async fn holds_up_a_step(&self) {
        let is_stuck = |call: &Open| call.is_running() && call.is_neglected();
        while !self.is_inside(&Phase::Running)
            && !self.calls(|calls| calls.open.values().any(is_stuck))
        {
            self.check_pulses().await;
        }
    }

    /// Finds out which calls the handler has stopped polling.
    async fn check_pulses(&self) {
        let (at, wakers) = self.calls(Calls::probe);
        wakers.into_iter().for_each(Waker::wake);
        sleep_until(at + POLLED_WITHIN).await;
        // If the thread was blocked meanwhile, the others have not had their chance.
        tokio::task::yield_now().await;
        self.calls(|calls| {
            if calls.probed_at.take_if(|probed_at| *probed_at == at).is_some() {
                calls.open.values().for_each(|call| call.pulse.judge());
            }
        });
    }

    fn is_wait_over(&self) -> bool {
        self.journal.ending().is_some() || self.calls(|calls| calls.active().all(Open::has_yielded))
    }
}

/// The last call to park sees for itself that the job can be suspended, and wakes the others when it is dropped.
impl Drop for Call<'_> {
    fn drop(&mut self) {
        let (idle, changed) = self.calls(|calls| {
            calls.open.remove(&self.id);
            (Arc::clone(&calls.idle), Arc::clone(&calls.changed))
        });
        changed.notify_waiters();
        if self.is_wait_over() {
            idle.notify_waiters();
        }
    }
}
