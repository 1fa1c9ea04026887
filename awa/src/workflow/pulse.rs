//! Tells whether a handler still polls one of its calls.
//!
//! The futures of a stream are not polled while its consumer is busy. If that consumer waited for them, it would wait for ever.

use std::future::poll_fn;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use tokio::time::Instant;

tokio::task_local! {
    static CURRENT: Pulse;
}

/// Marks a future that borrows its attempt, but not its name.
#[doc(hidden)]
pub trait Borrows<'a> {}

impl<T> Borrows<'_> for T {}

#[derive(Clone, Debug, Default)]
pub(super) struct Pulse(Arc<Mutex<State>>);

#[derive(Debug, Default)]
enum State {
    /// It is being polled, or has finished.
    #[default]
    Active,
    Pending(Waker),
    Woken,
    NeglectedSince(Instant),
}

/// Runs one of a handler's calls with a pulse of its own.
pub(super) fn monitored<F: Future>(call: F) -> impl Future<Output = F::Output> {
    let (pulse, mut call) = (Pulse::default(), Box::pin(call));
    poll_fn(move |context| {
        *pulse.lock() = State::Active;
        let polled = CURRENT.sync_scope(pulse.clone(), || call.as_mut().poll(context));
        if polled.is_pending() {
            *pulse.lock() = State::Pending(context.waker().clone());
        }
        polled
    })
}

impl Pulse {
    /// The pulse of the innermost call that is being polled.
    pub(super) fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a check. The caller must wake the returned waker.
    pub(super) fn probe(&self) -> Option<Waker> {
        let mut state = self.lock();
        match mem::replace(&mut *state, State::Woken) {
            State::Pending(waker) => return Some(waker),
            other @ (State::Active | State::Woken | State::NeglectedSince(_)) => *state = other,
        }
        None
    }

    /// Ends a check: a call that was woken and not polled is neglected.
    pub(super) fn judge(&self) {
        let mut state = self.lock();
        if matches!(*state, State::Woken) {
            *state = State::NeglectedSince(Instant::now());
        }
    }

    pub(super) fn neglected_since(&self) -> Option<Instant> {
        if let State::NeglectedSince(at) = *self.lock() { Some(at) } else { None }
    }
}
