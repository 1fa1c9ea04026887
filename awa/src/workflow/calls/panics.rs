//! Holds a step's panic until the steps beside it are stored. Unwinding at once would drop them, and repeat their effects.

use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use super::{Call, CallId, Calls, Open, Phase};
use crate::catch_panic::{Panic, handler_panicked, said};

/// A sibling may be waiting for the step that panicked, in an attempt without a deadline.
const HOLD_MAX: Duration = Duration::from_secs(3_600);

impl Open {
    /// The call's place among the panics that are held. Nothing waits for a call that is not polled.
    fn held_panic(&self) -> Option<u32> {
        let Phase::Panicked { nth } = self.phase else { return None };
        (!self.is_neglected()).then_some(nth)
    }

    fn is_stalled(&self) -> bool {
        let waits_in_place = self.is_running() && self.wait.is_some();
        waits_in_place || matches!(self.phase, Phase::Parked { .. } | Phase::Panicked { .. })
    }
}

impl Calls {
    fn held_panics(&self) -> impl Iterator<Item = u32> {
        self.open.values().filter_map(Open::held_panic)
    }

    /// The running steps that contain neither a panic nor a pending wait.
    fn finishing(&self) -> impl Iterator<Item = CallId> {
        let stalled = self.open.values().filter(|call| call.is_stalled());
        let enclosing: BTreeSet<_> = stalled.flat_map(|call| &call.enclosing).collect();
        let is_working =
            |call: &Open| call.is_running() && !call.is_stalled() && !call.is_neglected();
        let working = self.open.iter().filter(move |(_, call)| is_working(call));
        working.map(|(id, _)| *id).filter(move |id| !enclosing.contains(id))
    }
}

/// Ends the attempt if the handler drops a step that holds a panic, as `try_join!` does after a sibling's error.
struct Held<'a> {
    call: &'a Call<'a>,
    message: Option<String>,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        if let Some(message) = self.message.take().filter(|_| !std::thread::panicking()) {
            self.call.journal.halt_despite_suspension(handler_panicked(&message));
        }
    }
}

impl Call<'_> {
    /// Resumes the unwinding of a plain step's body, once its siblings have finished.
    pub(in crate::workflow) async fn hold_panic(&self, step: &str, panic: Panic) -> ! {
        tracing::warn!(step, "a step panicked");
        let mut held = Held { call: self, message: Some(said(&*panic)) };
        let nth = self.calls(|calls| calls.held_panics().max().map_or(0, |last| last + 1));
        self.enter(Phase::Panicked { nth });
        let may_unwind = |calls: &Calls| {
            calls.finishing().next().is_none() && calls.held_panics().all(|other| other >= nth)
        };
        // After the timeout, the siblings are dropped.
        let _ = Box::pin(tokio::time::timeout(HOLD_MAX, self.until(may_unwind))).await;
        // A suspension in the meantime would hide the panic.
        held.message.take_if(|_| self.journal.ending().is_none());
        drop(held);
        resume_unwind(panic)
    }

    /// Keeps a new step from beginning while a panic is held, unless it is part of a step that the panic waits for.
    pub(in crate::workflow) async fn await_panics(&self) {
        let may_begin = |calls: &Calls| {
            calls.held_panics().next().is_none()
                || calls.finishing().any(|step| self.enclosing.contains(&step))
        };
        if !self.calls(|calls| may_begin(calls)) {
            self.enter(Phase::BehindPanic);
            Box::pin(self.until(may_begin)).await;
            self.enter(Phase::Busy);
        }
    }

    async fn until(&self, is_reached: impl Fn(&Calls) -> bool) {
        let changed = self.calls(|calls| Arc::clone(&calls.changed));
        loop {
            let notified = changed.notified();
            if self.calls(|calls| is_reached(calls)) {
                return;
            }
            tokio::select! {
                biased;
                () = notified => {}
                () = self.check_pulses() => {}
            }
        }
    }
}
