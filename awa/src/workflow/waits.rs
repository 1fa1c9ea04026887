//! Signals, sleeps and waits for other jobs, which suspend a job.

use std::time::Duration;

use awa_driver::core::attempt::StoppedIn;
use awa_driver::core::mailbox::MailboxUse;
use awa_driver::core::promise::{
    Entry, Handle, Promise, PromiseKind, PromiseOutcome, check_address,
};
use awa_driver::core::{Field, LeaseState, UserError, limits, span_in_range};
use awa_macros::opaque;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep, sleep_until};

use super::admit::Rules;
use super::calls::{Awaited, Call, Phase};
use super::error::named;
use super::pulse::{Borrows, monitored};
use super::{JobResult, StepError, decode};
use crate::attempt::Attempt;
use crate::failure::Failure;

/// How long a job is suspended when its wait meets a signal that has not committed yet.
const BEHIND_SENDER: Duration = Duration::from_secs(1);
/// Time for a wait in place to record its timeout, on top of what the handler had left.
const AFTER_WAIT: Duration = Duration::from_secs(10);

/// How often a wait that is held up by a running step asks whether it is over.
const POLL_BESIDE_STEPS: Duration = Duration::from_secs(1);
/// How long one step holds up a suspension if the attempt has no earlier deadline. A step may depend on the wait. A try has
/// its own timeout instead.
const BESIDE_STEPS_MAX: Duration = Duration::from_secs(3_600);

/// How many reads of signals a job marks. In a loop, the first read already shows that the type has changed.
const MARKED_READS_MAX: u32 = 16;

enum Wait {
    Settled(Promise),
    Pending { remaining: Duration },
}

/// A value that a job expects from outside. See [`Attempt::signal`].
#[derive(Clone)]
pub struct Signal {
    pub(super) attempt: Attempt,
    pub(super) promise: Promise,
    token: String,
    address: Option<String>,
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
    pub fn signal(
        &self,
        name: &str,
    ) -> opaque!(Future<Output = Result<Signal, StepError>> + Borrows<'_>) {
        monitored(self.create_signal(name.to_owned(), None, None))
    }

    /// Like [`Attempt::signal`], and the signal can also be sent to `address`, such as `order/123`, with
    /// [`Client::signal_at`](crate::Client::signal_at). It receives a value that was sent there before this call.
    ///
    /// # Errors
    /// See [`Attempt::signal`]. The job fails permanently if another unfinished job holds the address.
    pub fn signal_at(
        &self,
        name: &str,
        address: &str,
    ) -> opaque!(Future<Output = Result<Signal, StepError>> + Borrows<'_>) {
        monitored(self.create_signal(name.to_owned(), Some(address.to_owned()), None))
    }

    pub(super) async fn create_signal(
        &self,
        name: String,
        address: Option<String>,
        mailbox: Option<MailboxUse>,
    ) -> Result<Signal, StepError> {
        address
            .as_deref()
            .map(check_address)
            .transpose()
            .map_err(named(PromiseKind::Signal, &name))?;
        let mut reserved = self.reserve(&name, PromiseKind::Signal, Rules::Usual).await?;
        // While a job is failed or cancelled, another can take its address. An earlier deploy may have stored a mailbox as a signal.
        let is_final =
            |stored: &Promise| stored.outcome.is_some() || address.is_none() && mailbox.is_none();
        let promise = match reserved.stored.take().filter(is_final) {
            Some(stored) => stored,
            None => {
                let mut entry = Entry::new(&name, PromiseKind::Signal);
                entry.address.clone_from(&address);
                entry.mailbox = mailbox;
                self.record(entry).await?
            }
        };
        reserved.keep();
        let token = promise.handle.ok_or(UserError::NotAHandle)?.to_string();
        Ok(Signal { attempt: self.clone(), promise, token, address })
    }

    /// Suspends the job until `duration` has passed since this sleep first began, across restarts
    /// and deploys. The handler then restarts from the top, as after [`Signal::wait`].
    ///
    /// # Errors
    /// The suspension, or see [`Attempt::step`].
    pub fn sleep(
        &self,
        name: &str,
        duration: Duration,
    ) -> opaque!(Future<Output = Result<(), StepError>> + Borrows<'_>) {
        let entry = Entry::new(name, PromiseKind::Sleep);
        monitored(async move { self.named_wait(entry, duration, None).await.map(drop) })
    }

    /// Suspends the job until a tracked job or a batch has finished, and returns its outcome, or
    /// `None` after `timeout`. A timeout does not affect the other job. See [`Signal::wait`].
    ///
    /// If the other job fails and is retried manually, this waits for its new outcome, also in a replay, unless the
    /// handler has begun a step after seeing the failure.
    ///
    /// # Errors
    /// The suspension, or see [`Attempt::step`].
    pub fn wait_for(
        &self,
        name: &str,
        job: impl Into<Handle>,
        timeout: Duration,
    ) -> opaque!(Future<Output = Result<Option<JobResult>, StepError>> + Borrows<'_>) {
        let (mut entry, handle) = (Entry::new(name, PromiseKind::Wait), job.into());
        entry.awaits = Some(handle);
        monitored(async move {
            let promise =
                self.named_wait(entry, timeout, Some((handle.id(), String::new()))).await?;
            if matches!(promise.outcome, Some(PromiseOutcome::Failed | PromiseOutcome::Cancelled)) {
                self.journal()
                    .with(|state| state.failures.failed_wait = Some(promise.name.clone()));
            }
            let has_finished = promise.outcome != Some(PromiseOutcome::TimedOut);
            Ok(has_finished.then(|| JobResult::of(promise).about(handle.id())))
        })
    }

    async fn named_wait(
        &self,
        entry: Entry,
        timeout: Duration,
        on: Option<Awaited>,
    ) -> Result<Promise, StepError> {
        let name = entry.name.clone();
        let reserved = self.reserve(&name, entry.kind, Rules::Usual).await?;
        if let Some(job) = entry.awaits {
            self.journal().with(|state| state.begun_waits.insert(name.clone(), Some(job.id().0)));
        }
        let promise = self.suspend_for(&reserved.call, entry, timeout, on).await?;
        reserved.keep();
        Ok(promise)
    }

    /// Returns the settled promise, or suspends the job until its deadline or until `on` is settled. The suspension waits
    /// for the handler's other calls.
    pub(super) async fn suspend_for(
        &self,
        call: &Call<'_>,
        entry: Entry,
        timeout: Duration,
        on: Option<Awaited>,
    ) -> Result<Promise, StepError> {
        let last_call = || self.journal().with(|state| state.calls.last());
        let (mut newest, mut since) = (last_call(), Instant::now());
        call.begin_wait(&entry.name)?;
        loop {
            let remaining = match self.still_pending(&entry).await? {
                Some(remaining) => remaining,
                None => match self.poll_wait(entry.clone(), timeout).await? {
                    Wait::Pending { remaining } => remaining,
                    Wait::Settled(settled) => {
                        call.end_wait().await;
                        return Ok(settled);
                    }
                },
            };
            if newest != last_call() || self.journal().with(|state| state.calls.is_trying()) {
                (newest, since) = (last_call(), Instant::now());
            }
            tokio::select! {
                biased;
                () = call.park(remaining, on.clone()) => break,
                _ = self.stop_requested() => break,
                () = sleep_until(since + BESIDE_STEPS_MAX) => break,
                () = sleep(remaining.min(POLL_BESIDE_STEPS)) => {}
            }
        }
        Err(self.journal().suspend(self.claimed().receipt))
    }

    /// Passes on the decoded value of a signal. A value that doesn't fit is its sender's mistake, which the handler may catch, unless an
    /// earlier attempt could read it.
    pub(super) fn check_fit<T>(
        &self,
        signal: &str,
        value: Result<T, StepError>,
    ) -> Result<T, StepError> {
        let journal = self.journal();
        let (marker, has_fitted, has_room) = journal.with(|state| {
            // A handler may try one type after another.
            let nth = state.reads.entry(signal.to_owned()).and_modify(|nth| *nth += 1).or_insert(1);
            let marker = Entry::read(signal, *nth);
            let has_fitted = state.stored.contains_key(&marker.name);
            (marker, has_fitted, state.reads.values().sum::<u32>() <= MARKED_READS_MAX)
        });
        if value.is_ok() && !has_fitted && has_room {
            self.record_later(marker);
        }
        match value {
            Err(error) if has_fitted => Err(journal.halt(Failure::unsupported(error).into_step())),
            value => value,
        }
    }

    /// Begins a wait or times it out. Returns the settled promise, or else when to ask again.
    async fn poll_wait(&self, mut entry: Entry, timeout: Duration) -> Result<Wait, StepError> {
        if let Some(settled) = self.journal().with(|state| state.settled(&entry.name).cloned()) {
            return Ok(Wait::Settled(settled));
        }
        self.check_running()?;
        let checked = span_in_range(Field::Timeout, timeout, Duration::ZERO, limits::DELAY_MAX);
        let checked = checked.map_err(named(entry.kind, &entry.name));
        entry.timeout = Some(checked.map_err(|error| self.journal().halt(error))?.into());
        let restarts = self.journal().with(|state| state.is_stale(&entry.name));
        // Another job may have taken the address of a signal that had timed out.
        entry.address.take_if(|_| !restarts);
        let record = self.record_of(entry);
        let record = if restarts { record.restarting() } else { record };
        let Ok((promise, now)) = self.try_record(record, Vec::new()).await? else {
            return Ok(Wait::Pending { remaining: BEHIND_SENDER });
        };
        if restarts {
            self.journal().with(|state| state.mark_restarted(&promise.name));
        }
        let remaining = promise.deadline.zip(now).map_or(timeout, |(at, now)| at.since(now).into());
        Ok(if promise.outcome.is_some() {
            Wait::Settled(promise)
        } else {
            Wait::Pending { remaining }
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
        let wait = async {
            let call = Call::begin(self.attempt.journal());
            if self.promise.outcome.is_none() {
                self.attempt.proceed(&call).await?;
            }
            let on = Some((self.promise.job, self.promise.name.clone()));
            self.received(&self.attempt.suspend_for(&call, self.entry(), timeout, on).await?)
        };
        monitored(wait).await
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
        monitored(self.poll_in_place(timeout)).await
    }

    async fn poll_in_place<T: DeserializeOwned>(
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
        call.begin_wait(&self.promise.name)?;
        let signal = loop {
            let remaining = match attempt.poll_wait(self.entry(), timeout).await? {
                Wait::Settled(settled) => break settled,
                Wait::Pending { remaining } => remaining,
            };
            call.enter(Phase::Running);
            waiting.get_or_insert_with(|| InPlace::begin(attempt));
            lease(attempt, remaining + left + AFTER_WAIT, LeaseState::WaitingExternal).await?;
            let polled = tokio::select! {
                biased;
                _ = attempt.stop_requested() => return Err(Failure::stopped().into_step()),
                polled = client.await_promise(token, remaining) => polled,
            };
            if let Some(error) = polled.err().filter(|error| !error.is_connection()) {
                return Err(error.into());
            }
        };
        if waiting.is_some_and(|mut waiting| waiting.end().is_some()) {
            lease(attempt, left, LeaseState::Running).await?;
        }
        call.end_wait().await;
        self.received(&signal)
    }

    fn received<T: DeserializeOwned>(&self, signal: &Promise) -> Result<Option<T>, StepError> {
        if signal.outcome != Some(PromiseOutcome::Completed) {
            return Ok(None);
        }
        let value = decode(Field::Value, signal.value.as_deref())
            .map_err(named(PromiseKind::Signal, &signal.name));
        self.attempt.check_fit(&signal.name, value).map(Some)
    }

    fn entry(&self) -> Entry {
        let mut entry = Entry::new(&self.promise.name, PromiseKind::Signal);
        entry.address.clone_from(&self.address);
        entry
    }
}

async fn lease(attempt: &Attempt, duration: Duration, state: LeaseState) -> Result<(), StepError> {
    // An attempt cannot be extended further, and would not last that long.
    let leased = attempt.lease(duration.min(limits::DELAY_MAX), Some(state)).await;
    leased.map_err(|error| Failure::from(error).accounted_for().into_step())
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
        attempt.note_stopped(StoppedIn::Wait);
        attempt.client().process().clone().try_spawn(async move {
            if attempt.journal().count_waits(0) == 0
                && let Err(error) = lease(&attempt, Duration::ZERO, LeaseState::Running).await
            {
                tracing::debug!(%error, "an attempt keeps the state waiting_external until it ends");
            }
        });
    }
}
