//! Signals, sleeps and waits for other jobs, which suspend a job.

use std::time::Duration;

use awa_driver::core::promise::{
    Entry, Handle, Promise, PromiseKind, PromiseOutcome, check_address,
};
use awa_driver::core::{Field, LeaseState, UserError, limits, span_in_range};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, sleep_until};

use super::calls::{Awaited, Call};
use super::overlap::{Side, Writing};
use super::steps::named;
use super::{JobResult, StepError, decode};
use crate::attempt::Attempt;
use crate::failure::Failure;

/// How long a job is suspended when its wait meets a signal that has not committed yet.
const BEHIND_SENDER: Duration = Duration::from_secs(1);
/// Time for a wait in place to record its timeout, on top of what the handler had left.
const AFTER_WAIT: Duration = Duration::from_secs(10);

/// How often a wait that is held up by a running step asks whether it is over.
const POLL_BESIDE_STEPS: Duration = Duration::from_secs(1);
/// Hundreds of waits ask less often, because a job's writes run one at a time.
const POLL_PER_CALL: Duration = Duration::from_millis(50);
/// How long steps hold up a suspension if the attempt has no earlier deadline. A step may depend on the wait, or no longer be polled.
const BESIDE_STEPS_MAX: Duration = Duration::from_secs(3_600);

enum Wait {
    Settled(Promise),
    Pending { remaining: Duration },
}

/// A value that a job expects from outside. See [`Attempt::signal`].
#[derive(Clone)]
pub struct Signal {
    attempt: Attempt,
    promise: Promise,
    token: String,
}

/// Omits the token.
impl std::fmt::Debug for Signal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Signal").field("name", &self.promise.name).finish_non_exhaustive()
    }
}

impl Attempt {
    /// Creates a signal, or returns the one that an earlier attempt created under this name. Hand
    /// its [token](Signal::token) to whoever will call [`Client::signal`](crate::Client::signal).
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # async fn request_payment(_: i64, _: &str) -> std::io::Result<()> { unimplemented!() }
    /// async fn order(attempt: awa::Attempt, order: i64) -> Result<(), awa::Failure> {
    ///     let paid = attempt.signal("paid").await?;
    ///     attempt.step("request", || request_payment(order, paid.token())).await?;
    ///     match paid.wait::<u64>(Duration::from_secs(3 * 86_400)).await? {
    ///         Some(cents) => Ok(attempt.set_result(&cents)?),
    ///         None => Err(awa::Failure::permanent("not paid within three days")),
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// See [`Attempt::step`], whose rules for names apply.
    pub async fn signal(&self, name: &str) -> Result<Signal, StepError> {
        self.create_signal(name, None).await
    }

    /// Like [`Attempt::signal`], and the signal can also be sent to `address`, such as `order/123`, with
    /// [`Client::signal_at`](crate::Client::signal_at). It receives a value that was sent there before this call.
    ///
    /// # Errors
    /// See [`Attempt::signal`]. The job fails permanently if another unfinished job holds the address.
    pub async fn signal_at(&self, name: &str, address: &str) -> Result<Signal, StepError> {
        check_address(address).map_err(named(PromiseKind::Signal, name))?;
        self.create_signal(name, Some(address)).await
    }

    async fn create_signal(&self, name: &str, address: Option<&str>) -> Result<Signal, StepError> {
        let mut reserved = self.reserve(name, PromiseKind::Signal).await?;
        // While a job is failed or cancelled, another can take its address.
        let is_final = |stored: &Promise| address.is_none() || stored.outcome.is_some();
        let promise = match reserved.stored.take().filter(is_final) {
            Some(stored) => stored,
            None => {
                let mut entry = Entry::new(name, PromiseKind::Signal);
                entry.address = address.map(str::to_owned);
                self.record(self.record_of(entry)).await?.promise
            }
        };
        reserved.keep();
        let token = promise.handle.ok_or(UserError::NotAHandle)?.to_string();
        Ok(Signal { attempt: self.clone(), promise, token })
    }

    /// Suspends the job until `duration` has passed since this sleep first began, across restarts
    /// and deploys. The handler then restarts from the top, as after [`Signal::wait`].
    ///
    /// # Errors
    /// The suspension, or see [`Attempt::step`].
    pub async fn sleep(&self, name: &str, duration: Duration) -> Result<(), StepError> {
        self.named_wait(Entry::new(name, PromiseKind::Sleep), duration, None).await.map(drop)
    }

    /// Suspends the job until a tracked job or a batch has finished, and returns its outcome, or
    /// `None` after `timeout`. A timeout does not affect the other job. See [`Signal::wait`].
    ///
    /// If the other job fails and is retried manually, this waits for its new outcome, also in a replay, unless the
    /// handler has begun a step after seeing the failure.
    ///
    /// # Errors
    /// The suspension, or see [`Attempt::step`].
    pub async fn wait_for(
        &self,
        name: &str,
        job: impl Into<Handle>,
        timeout: Duration,
    ) -> Result<Option<JobResult>, StepError> {
        let (mut entry, handle) = (Entry::new(name, PromiseKind::Wait), job.into());
        entry.awaits = Some(handle);
        let promise = self.named_wait(entry, timeout, Some((handle.id(), String::new()))).await?;
        if matches!(promise.outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled)) {
            self.journal().with(|state| state.failures.failed_wait = Some(name.to_owned()));
        }
        let has_finished = promise.outcome != Some(PromiseOutcome::TimedOut);
        Ok(has_finished.then(|| JobResult::of(promise).about(handle.id())))
    }

    async fn named_wait(
        &self,
        entry: Entry,
        timeout: Duration,
        on: Option<Awaited>,
    ) -> Result<Promise, StepError> {
        let name = entry.name.clone();
        let mut reserved = self.reserve(&name, entry.kind).await?;
        let promise = match reserved.stored.take().filter(|stored| stored.outcome.is_some()) {
            Some(stored) => stored,
            None => self.suspend_for(&reserved.call, entry, timeout, on).await?,
        };
        reserved.keep();
        Ok(promise)
    }

    /// Returns the settled promise, or suspends the job until its deadline or until `on` is settled. The suspension waits
    /// for the handler's other calls.
    async fn suspend_for(
        &self,
        call: &Call<'_>,
        entry: Entry,
        timeout: Duration,
        on: Option<Awaited>,
    ) -> Result<Promise, StepError> {
        let give_up_at = Instant::now() + BESIDE_STEPS_MAX;
        loop {
            let remaining = match self.poll_wait(entry.clone(), timeout).await? {
                Wait::Settled(settled) => return Ok(settled),
                Wait::Pending { remaining } => remaining,
            };
            let calls = self.journal().with(|state| state.calls.count());
            let pause = POLL_BESIDE_STEPS.max(POLL_PER_CALL * calls as u32);
            tokio::select! {
                biased;
                () = call.park(remaining, on.clone()) => break,
                _ = self.stopping() => break,
                () = sleep_until(give_up_at) => break,
                () = sleep(remaining.min(pause)) => {}
            }
        }
        Err(self.journal().suspend(self.claimed().receipt).into_step())
    }

    /// Begins a wait or times it out. Returns the settled promise, or else when to ask again.
    async fn poll_wait(&self, mut entry: Entry, timeout: Duration) -> Result<Wait, StepError> {
        self.check_running()?;
        let checked = span_in_range(Field::Timeout, timeout, Duration::ZERO, limits::DELAY_MAX);
        entry.timeout = Some(checked.map_err(named(entry.kind, &entry.name))?.into());
        let _writing = match entry.awaits {
            Some(_) => Some(Writing::begin(self.journal(), Side::Wait).await),
            None => None,
        };
        let Ok(recorded) = self.try_record(&self.record_of(entry)).await? else {
            return Ok(Wait::Pending { remaining: BEHIND_SENDER });
        };
        Ok(match (recorded.promise.outcome, recorded.promise.deadline) {
            (Some(_), _) => Wait::Settled(recorded.promise),
            (None, deadline) => Wait::Pending {
                remaining: deadline.map_or(timeout, |at| at.since(recorded.now).into()),
            },
        })
    }
}

impl Signal {
    /// An unguessable, URL-safe token that is the same in every attempt. Anyone who has it, and may
    /// enqueue jobs, can send the signal.
    #[must_use]
    pub fn token(&self) -> &str {
        &self.token
    }

    /// Returns the signal's value, or `None` once `timeout` has passed since the job first waited.
    ///
    /// If the signal has not arrived, this returns an error that suspends the job: it uses no
    /// capacity and no attempt, and has the state `waiting_external`. The handler later restarts from
    /// the top, so wrap the effects before this call in [steps](Attempt::step). Either the signal or
    /// the timeout wins, and every later attempt sees the same winner.
    ///
    /// Under `join!`, `try_join!`, `select!` or [`Attempt::race`], the suspension comes only once the steps beside the
    /// wait are stored, and any of the job's waits ends it.
    ///
    /// # Errors
    /// The suspension, or see [`StepError`].
    pub async fn wait<T: DeserializeOwned>(
        &self,
        timeout: Duration,
    ) -> Result<Option<T>, StepError> {
        if self.promise.outcome.is_some() {
            return received(&self.promise);
        }
        let call = Call::begin(self.attempt.journal());
        self.attempt.proceed(&call).await?;
        let on = Some((self.promise.job, self.promise.name.clone()));
        received(&self.attempt.suspend_for(&call, self.entry(), timeout, on).await?)
    }

    /// Like [`Signal::wait`], but the handler keeps running, for example to hold a connection or a
    /// subprocess open. The job has the state `waiting_external`, occupies capacity and polls for the
    /// signal. Its deadline is [extended](Attempt::extend) by the wait, so the handler has at least as
    /// much time left afterwards as before.
    ///
    /// A shutdown releases the job, and the next attempt waits for the rest of the timeout. This
    /// therefore cannot strictly limit the work that is under way at an external service.
    ///
    /// # Errors
    /// The attempt is [stopping](Attempt::stopping), or see [`StepError`].
    pub async fn wait_in_place<T: DeserializeOwned>(
        &self,
        timeout: Duration,
    ) -> Result<Option<T>, StepError> {
        let (attempt, client) = (&self.attempt, self.attempt.client());
        let token = self.promise.handle.ok_or(UserError::NotAHandle)?;
        let call = Call::begin(attempt.journal());
        attempt.proceed(&call).await?;
        let left = attempt
            .deadline()
            .map_or(Duration::ZERO, |at| at.saturating_duration_since(Instant::now()));
        let mut waiting = None;
        let signal = loop {
            let remaining = match attempt.poll_wait(self.entry(), timeout).await? {
                Wait::Settled(settled) => break settled,
                Wait::Pending { remaining } => remaining,
            };
            waiting.get_or_insert_with(|| InPlace::begin(attempt));
            lease(attempt, remaining + left + AFTER_WAIT, LeaseState::WaitingExternal).await?;
            let polled = tokio::select! {
                biased;
                _ = attempt.stopping() => return Err(Failure::stopped().into_step()),
                polled = client.await_promise(token, remaining) => polled,
            };
            if let Some(error) = polled.err().filter(|error| !error.is_connection()) {
                return Err(error.into());
            }
        };
        if waiting.is_some_and(|mut waiting| waiting.end().is_some()) {
            lease(attempt, left, LeaseState::Running).await?;
        }
        received(&signal)
    }

    fn entry(&self) -> Entry {
        Entry::new(&self.promise.name, PromiseKind::Signal)
    }
}

async fn lease(attempt: &Attempt, duration: Duration, state: LeaseState) -> Result<(), StepError> {
    // An attempt cannot be extended further, and would not last that long.
    let leased = attempt.lease(duration.min(limits::DELAY_MAX), Some(state)).await;
    leased.map_err(|error| Failure::from(error).into_step())
}

/// One of an attempt's waits in place. The job is `running` again once the last one has ended or was dropped.
struct InPlace(Option<Attempt>);

impl InPlace {
    fn begin(attempt: &Attempt) -> Self {
        attempt.journal().count_waits(1);
        Self(Some(attempt.clone()))
    }

    /// Returns the attempt if this was its last wait.
    fn end(&mut self) -> Option<Attempt> {
        self.0.take().filter(|attempt| attempt.journal().count_waits(-1) == 0)
    }
}

impl Drop for InPlace {
    fn drop(&mut self) {
        let Some(attempt) = self.end() else { return };
        attempt.client().process().clone().try_spawn(async move {
            if attempt.journal().count_waits(0) == 0
                && let Err(error) = lease(&attempt, Duration::ZERO, LeaseState::Running).await
            {
                tracing::debug!(%error, "an attempt keeps the state waiting_external until it ends");
            }
        });
    }
}

fn received<T: DeserializeOwned>(signal: &Promise) -> Result<Option<T>, StepError> {
    let has_arrived = signal.outcome == Some(PromiseOutcome::Completed);
    let value = has_arrived.then(|| decode(Field::Value, signal.value.as_deref())).transpose();
    value.map_err(named(PromiseKind::Signal, &signal.name))
}
