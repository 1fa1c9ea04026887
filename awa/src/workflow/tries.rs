//! A step with its own attempts, whose final failure is a value.

use std::collections::BTreeSet;
use std::time::Duration;

use awa_driver::core::attempt::By;
use awa_driver::core::ops::TryPart;
use awa_driver::core::promise::{Entry, Promise, PromiseKind, PromiseOutcome};
use awa_driver::core::{Field, map_of};
use awa_macros::opaque;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::admit::Rules;
use super::calls::Phase;
use super::doubt::Effect;
use super::pulse::{Borrows, monitored};
use super::reserve::Reserved;
use super::{StepError, StepPolicy, decode, doubt, encode};
use crate::attempt::Attempt;
use crate::catch_panic::caught;
use crate::failure::{Failure, IntoFailure};
use crate::worker::failed_tries::TryEnd;

const INTERRUPTED: &str = "it was interrupted";

/// The final outcome of a step or a child. It is stored, so every replay gets the same.
///
/// Returned from a handler, either error fails the job permanently. Compensate only on `Failed`.
#[derive(Debug)]
#[must_use = "the step may have failed"]
#[non_exhaustive]
pub enum Tried<T> {
    /// It succeeded.
    Done(T),
    /// It failed, and no effect is in doubt. A child's finished steps and a fan-out's successes have still had theirs.
    Failed(StepError),
    /// It did not succeed, but may have had its effect. A try or an attempt timed out, panicked, was interrupted, or returned
    /// an unclassified error or [`Failure::unknown`], or the child was cancelled or has a descendant in doubt. After a crash, every later step of the job
    /// is in doubt too. Find out before you compensate.
    Unknown(StepError),
}

impl<T> Tried<T> {
    pub(super) const fn unsuccessful(error: StepError, is_in_doubt: bool) -> Self {
        if is_in_doubt { Self::Unknown(error) } else { Self::Failed(error) }
    }
}

/// How a try ended that did not succeed. This is stored.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum End {
    Failed {
        error: String,
        is_permanent: bool,
        retry_after: Option<Duration>,
    },
    Unknown {
        error: String,
        #[serde(default)]
        is_permanent: bool,
        retry_after: Option<Duration>,
    },
}

impl End {
    fn unknown(error: &str) -> Self {
        Self::Unknown { error: error.to_owned(), is_permanent: false, retry_after: None }
    }

    fn error(&self) -> &str {
        let (Self::Failed { error, .. } | Self::Unknown { error, .. }) = self;
        error
    }
}

/// The start of a try, which is retracted if the call ends before the step begins.
struct Starting<'a>(&'a Attempt, Option<String>);

impl Drop for Starting<'_> {
    fn drop(&mut self) {
        if let Some(start) = self.1.take() {
            self.0.retract_try(start);
        }
    }
}

impl Attempt {
    /// Like [`Attempt::step`], but the step has its own attempts, backoff and timeout, and its final failure is a value.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// use awa::workflow::{StepPolicy, Tried};
    /// # async fn ship(_: u64) -> Result<u64, awa::Failure> { unimplemented!() }
    /// # async fn refund(_: u64) -> std::io::Result<()> { unimplemented!() }
    /// # async fn ask_courier(_: u64) -> std::io::Result<()> { unimplemented!() }
    ///
    /// async fn fulfil(attempt: awa::Attempt, order: u64) -> Result<(), awa::Failure> {
    ///     let policy = StepPolicy::new().attempts(3).timeout(Duration::from_secs(30));
    ///     match attempt.try_step("ship", policy, || ship(order)).await? {
    ///         Tried::Done(parcel) => attempt.set_result(&parcel)?,
    ///         Tried::Failed(_) => attempt.step("refund", || refund(order)).await?,
    ///         Tried::Unknown(_) => attempt.step("ask courier", || ask_courier(order)).await?,
    ///         _ => return Err(awa::Failure::unsupported("a new kind of outcome")),
    ///     }
    ///     Ok(())
    /// }
    /// ```
    ///
    /// The outcome is [`Tried::Failed`] only if every try has returned [`Failure::retry`], [`Failure::retry_after`] or
    /// [`Failure::permanent`], because any other error may follow the effect.
    ///
    /// Each try is counted before it begins, so the count survives a crash. [`Failure::permanent`] ends the tries, and
    /// [`Failure::retry_after`] replaces the backoff. No try begins once the attempt is stopping or its worker is shutting down.
    /// The step cannot contain other steps or waits.
    ///
    /// # Errors
    /// Never the step's failure, so return it with `?`: a suspension, the step's own [`Failure::snooze`] or
    /// [`Failure::unsupported`], or see [`StepError`].
    pub fn try_step<T, E, Form, Fut>(
        &self,
        name: &str,
        policy: StepPolicy,
        mut step: impl FnMut() -> Fut,
    ) -> opaque!(Future<Output = Result<Tried<T>, StepError>> + Borrows<'_>)
    where
        T: Serialize + DeserializeOwned,
        E: IntoFailure<Form>,
        Fut: Future<Output = Result<T, E>>,
    {
        let name = name.to_owned();
        monitored(async move {
            let (mut reserved, replayed) = self.take_name(&name, PromiseKind::Step).await?;
            if let Some(failure) = replayed {
                return given_up(reserved, failure);
            } else if let Some(stored) = reserved.stored.take() {
                return reserved.finish(&stored).map(Tried::Done);
            }
            policy.check().map_err(|error| reserved.halt(error))?;
            loop {
                let (nth, effect) = match self.begin_try(&reserved, policy).await? {
                    Ok(begun) => begun,
                    Err(failure) => return given_up(reserved, failure),
                };
                let run = async {
                    let value = step().await.map_err(E::into_failure)?;
                    self.check_finished().map(|()| reserved.entry(&value))
                };
                let timeout = policy.timeout.unwrap_or(Duration::MAX);
                let run = caught(Box::pin(reserved.call.enclose(Phase::Trying, run)));
                let ran = tokio::time::timeout(timeout, run).await;
                let ran = ran.map(|ran| {
                    ran.unwrap_or_else(|said| {
                        Err(Failure::unknown(format!("it panicked: {said}")).by(By::Panic))
                    })
                });
                match ran {
                    Ok(Ok(entry)) => {
                        let stored = effect.store(entry).await?;
                        return reserved.finish(&stored).map(Tried::Done);
                    }
                    Ok(Err(failure)) => {
                        self.fail_try(&reserved, policy, nth, failure, effect).await?
                    }
                    Err(_) => {
                        let error = format!("it timed out after {timeout:?}");
                        self.end_try(
                            &reserved,
                            policy,
                            nth,
                            End::unknown(&error),
                            By::Deadline,
                            Some(effect),
                        )
                        .await?;
                    }
                }
            }
        })
    }

    /// Waits for the backoff, and counts the next try. If none is left, stores the step's failure instead.
    async fn begin_try<'a>(
        &'a self,
        step: &Reserved<'a>,
        policy: StepPolicy,
    ) -> Result<Result<(u32, Effect<'a>), Failure>, StepError> {
        let tries = stored_tries(step)?;
        let last = tries.len() as u32;
        if last > 0 && stored_part(step, TryPart::End, last).is_none() {
            self.end_try(step, policy, last, End::unknown(INTERRUPTED), By::Worker, None).await?;
        }
        let (is_permanent, delay) = match tries.last() {
            Some(
                &(End::Failed { is_permanent, retry_after, .. }
                | End::Unknown { is_permanent, retry_after, .. }),
            ) => (is_permanent, retry_after),
            None => (false, Some(Duration::ZERO)),
        };
        if let Some(error) =
            tries.last().map(End::error).filter(|_| is_permanent || last >= policy.attempts)
        {
            // Doubt from a crash, a plain step or a forgotten try becomes a last try, so that every release reads the same verdict.
            if !is_unknown(&tries) && self.journal().with(|state| state.is_doubted(step.name)) {
                // Its end comes first, or a crash would leave an interrupted try, which another may follow.
                let end =
                    End::Unknown { error: error.to_owned(), is_permanent: true, retry_after: None };
                self.store_end(step, last + 1, &end).await?;
                let start = TryPart::Start.name(step.name, last + 1);
                self.store_step(Entry::new(&start, PromiseKind::Step)).await?;
            }
            let doubt = if has_unknown_try(step)? { "; a try may have had its effect" } else { "" };
            let failure = Failure::permanent(format!("{error}{doubt}"));
            let entry =
                self.journal().with(|state| state.failures.count(step.name, failure.message()));
            self.store_step(entry.map_err(|error| step.halt(error))?).await?;
            return Ok(Err(failure));
        }
        let delay = delay.unwrap_or_else(|| policy.delay(last, self.client().process().random()));
        if !delay.is_zero() {
            let backoff = Entry::new(&TryPart::Backoff.name(step.name, last), PromiseKind::Sleep);
            self.suspend_for(&step.call, backoff, delay, None).await?;
        }
        let (start, rules) =
            (TryPart::Start.name(step.name, last + 1), Rules::Strict(policy.timeout));
        self.journal().with(|state| state.check_room(1)).map_err(|error| step.halt(error))?;
        self.admit(&step.call, &start, rules).await?;
        let mut starting = Starting(self, Some(start.clone()));
        self.record(Entry::new(&start, PromiseKind::Step)).await?;
        self.check_may_begin(rules)?;
        let effect = self.begin_effect(step.name, step.call.id)?;
        starting.1.take();
        Ok(Ok((last + 1, effect)))
    }

    async fn fail_try(
        &self,
        step: &Reserved<'_>,
        policy: StepPolicy,
        nth: u32,
        failure: Failure,
        effect: Effect<'_>,
    ) -> Result<(), StepError> {
        // A try that has stopped halfway counts as interrupted.
        self.check_running()?;
        if self.stop_behind(&failure).is_some()
            || self.is_stop_requested() && failure.is_cancellation
        {
            return Err(failure.into_step());
        }
        if failure.is_snooze() || failure.is_unsupported() {
            if !failure.is_unknown() {
                self.retract_try(TryPart::Start.name(step.name, nth));
                effect.settle();
            }
            return Err(failure.of_step(step.name));
        }
        let (error, is_permanent, retry_after) =
            (failure.message().to_owned(), failure.is_permanent(), failure.delay());
        let end = if self.leaves_doubt(&failure) {
            End::Unknown { error, is_permanent, retry_after }
        } else {
            End::Failed { error, is_permanent, retry_after }
        };
        let by = failure.by;
        step.call.back_off_for(failure);
        self.end_try(step, policy, nth, end, by, Some(effect)).await
    }

    async fn end_try(
        &self,
        step: &Reserved<'_>,
        policy: StepPolicy,
        nth: u32,
        end: End,
        by: By,
        effect: Option<Effect<'_>>,
    ) -> Result<(), StepError> {
        let (End::Failed { is_permanent, .. } | End::Unknown { is_permanent, .. }) = end;
        let mut tries = stored_tries(step)?;
        // This try has no end yet, and so reads as interrupted.
        tries.pop();
        let follows_doubt =
            is_unknown(&tries) || self.journal().with(|state| state.is_doubted(step.name));
        self.report_try(TryEnd {
            step: step.name,
            nth,
            error: end.error(),
            is_unknown: matches!(end, End::Unknown { .. }),
            follows_doubt,
            is_last: is_permanent || nth >= policy.attempts,
            by,
        });
        if let End::Unknown { .. } = end {
            // A retry may forget the try's own entries.
            self.mark_doubt(step.name, doubt::REPORTED);
        }
        // A certain failure stays certain if this call is dropped during the write.
        if let Some(effect) = effect {
            effect.settle();
        }
        self.store_end(step, nth, &end).await?;
        step.call.enter(Phase::Busy);
        Ok(())
    }

    async fn store_end(&self, step: &Reserved<'_>, nth: u32, end: &End) -> Result<(), StepError> {
        let mut entry = Entry::new(&TryPart::End.name(step.name, nth), PromiseKind::Step);
        entry.value = step.entry(end)?.value;
        self.store_step(entry).await.map(drop)
    }
}

fn stored_part(step: &Reserved<'_>, part: TryPart, nth: u32) -> Option<Promise> {
    step.call.journal.with(|state| state.stored.get(&part.name(step.name, nth)).cloned())
}

/// How the step's tries have ended. None of them is running.
fn stored_tries(step: &Reserved<'_>) -> Result<Vec<End>, StepError> {
    let stored = |part, nth| stored_part(step, part, nth);
    let end = |nth| match stored(TryPart::End, nth) {
        Some(end) => step.read(&end),
        None => Ok(End::unknown(INTERRUPTED)),
    };
    (1..).take_while(|nth| stored(TryPart::Start, *nth).is_some()).map(end).collect()
}

fn is_unknown(tries: &[End]) -> bool {
    tries.iter().any(|end| matches!(end, End::Unknown { .. }))
}

pub(super) fn has_unknown_try(step: &Reserved<'_>) -> Result<bool, StepError> {
    Ok(is_unknown(&stored_tries(step)?))
}

fn given_up<T>(step: Reserved<'_>, failure: Failure) -> Result<Tried<T>, StepError> {
    let tries = stored_tries(&step)?;
    let has_tries = !tries.is_empty();
    let is_unknown = is_unknown(&tries)
        || step.call.journal.with(|state| state.has_failed_in_doubt(step.name, has_tries));
    let error = failure.of_step(step.name);
    step.keep();
    Ok(Tried::unsuccessful(error, is_unknown))
}

/// The entries of a try that has ended.
struct Ended<'a> {
    start: &'a Promise,
    end: &'a Promise,
}

impl Ended<'_> {
    fn how(&self) -> Option<End> {
        decode(Field::Value, self.end.value.as_deref()).ok()
    }

    /// Whether the step left this doubt marker when this try was dropped, and not earlier as a plain step.
    fn explains(&self, marker: &Promise) -> bool {
        self.start.settled_at <= marker.settled_at
            && self.how().is_some_and(|end| end.error() == INTERRUPTED)
    }

    /// Whether this try never ran, and only adds the step's doubt to the error of the one before.
    fn repeats(&self, before: &Self) -> bool {
        let Some(End::Unknown { error, is_permanent: true, .. }) = self.how() else { return false };
        self.end.settled_at <= self.start.settled_at
            && before.how().is_some_and(|end| end.error() == error)
    }
}

/// Leaves one entry for each call of a step. The step's failure stands for its last try, and an interrupted try for its doubt marker.
pub(super) fn hide_repeats(entries: &mut Vec<Promise>) {
    let named = map_of(entries.iter().map(|entry| (&entry.name, entry)));
    let tries_of = |step: &str| {
        let part = |part: TryPart, nth| named.get(&part.name(step, nth)).copied();
        let ended =
            |nth| Some(Ended { start: part(TryPart::Start, nth)?, end: part(TryPart::End, nth)? });
        let begun = (1..).take_while(|nth| part(TryPart::Start, *nth).is_some());
        Vec::from_iter(begun.map(ended))
    };
    let mut hidden = BTreeSet::new();
    for tries in entries.iter().filter_map(Promise::failed_step).map(tries_of) {
        let [earlier @ .., Some(last)] = &tries[..] else { continue };
        hidden.insert(last.end.name.clone());
        if let [.., Some(before)] = earlier
            && last.repeats(before)
        {
            hidden.insert(before.end.name.clone());
        }
    }
    for marker in entries.iter().filter(|entry| doubt::is_own(entry)) {
        if tries_of(marker.step_name()).iter().flatten().any(|ended| ended.explains(marker)) {
            hidden.insert(marker.name.clone());
        }
    }
    entries.retain(|entry| !hidden.contains(&entry.name));
}

/// What operators see of a try's entry: its error, or the backoff that is under way.
pub(super) fn shown(part: TryPart, mut entry: Promise) -> Option<Promise> {
    entry.name = entry.step_name().to_owned();
    match part {
        TryPart::Start => return None,
        TryPart::Backoff => return entry.outcome.is_none().then_some(entry),
        TryPart::End => entry.outcome = Some(PromiseOutcome::Failed),
    }
    // What a later release has stored is shown as it is.
    if let Ok(end) = decode::<End>(Field::Value, entry.value.as_deref()) {
        entry.value = encode(Field::Value, end.error()).ok();
    }
    Some(entry)
}
