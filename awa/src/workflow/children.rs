//! Jobs and batches that a job starts exactly once, and then awaits.

use std::fmt;
use std::future::IntoFuture;
use std::marker::PhantomData;

use awa_driver::BoxFuture;
use awa_driver::core::graph::Bond;
use awa_driver::core::promise::{Entry, Handle, PromiseKind, PromiseOutcome};
use awa_driver::core::{Field, JobId, UserError, check_name, limits};
use serde::de::DeserializeOwned;

use super::steps::named;
use super::{JobOutput, StepError, decode};
use crate::attempt::Attempt;
use crate::enqueue::request::TrackRequest;
use crate::enqueue::send::{Sender, woken_lanes};
use crate::failure::Failure;
use crate::job::Job;

/// Follows a child's name in the name of the wait for its result.
const RESULT: &str = " result";

impl Attempt {
    /// Enqueues a child job exactly once: this is a [step](Attempt::step) called `name`, which commits with the child.
    ///
    /// ```no_run
    /// #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
    /// #[job(kind = "print_label", output = String)]
    /// struct PrintLabel { order: u64 }
    ///
    /// async fn ship(attempt: awa::Attempt, order: u64) -> Result<String, awa::Failure> {
    ///     let label = attempt.spawn("label", PrintLabel { order }).await?;
    ///     Ok(label.result().await?)
    /// }
    /// ```
    ///
    /// The child's result is kept for as long as this job is. Cancelling this job cancels the child, unless it is
    /// [detached](Spawn::detached); this job's success or failure does not. If a tracked job holds the child's unique key,
    /// that job takes its place, detached.
    ///
    /// # Errors
    /// See [`Attempt::step`] and [`Client::track`](crate::Client::track).
    pub fn spawn<'a, A: JobOutput>(&'a self, name: &'a str, args: A) -> Spawn<'a, A::Output> {
        self.spawn_job(name, args)
    }

    /// Like [`Attempt::spawn`], for a [`Job`] with its own settings. Its result is read as `T`.
    pub fn spawn_job<'a, T>(&'a self, name: &'a str, job: impl Into<Job>) -> Spawn<'a, T> {
        Spawn::new(self, name, TrackRequest::single(self.client(), job.into()))
    }

    /// Like [`Attempt::spawn`], for a [batch](crate::Client::batch). It finishes once all its members have, and fails unless
    /// they all succeeded. [`Client::tracked_batch`](crate::Client::tracked_batch) reads their results.
    pub fn spawn_batch<'a, J: Into<Job>>(
        &'a self,
        name: &'a str,
        members: impl IntoIterator<Item = J>,
    ) -> Spawn<'a, ()> {
        let mut request = TrackRequest::members(self.client(), members);
        if let Ok(TrackRequest { tracking, .. }) = &mut request {
            (tracking.opens_batch, tracking.is_strict) = (true, true);
        }
        Spawn::new(self, name, request)
    }

    async fn start_child(
        &self,
        name: &str,
        request: Result<TrackRequest, UserError>,
        bond: Bond,
    ) -> Result<Handle, StepError> {
        let longest = limits::NAME_BYTES_MAX - RESULT.len();
        check_name(name, Field::Step, longest).map_err(named(PromiseKind::Step, name))?;
        let mut reserved = self.reserve(name, PromiseKind::Step).await?;
        self.journal().with(|state| state.has_children = true);
        if let Some(stored) = reserved.stored.take() {
            return reserved.finish(&stored);
        }
        let request = request.map_err(named(PromiseKind::Step, name))?;
        let child = Sender::alone(self.client()).place_tracked(request).await;
        let child = child.map_err(named(PromiseKind::Step, name))?;
        let (lanes, entry) = (woken_lanes(&child), Entry::new(name, PromiseKind::Step));
        let stored = self.record(self.record_of(entry).spawning(child, bond)).await?.promise;
        self.client().wake(lanes);
        reserved.finish(&stored)
    }
}

/// A pending [`Attempt::spawn`]. Await it to start the child.
#[derive(Debug)]
#[must_use = "nothing is enqueued until this is awaited"]
pub struct Spawn<'a, T> {
    attempt: &'a Attempt,
    name: &'a str,
    request: Result<TrackRequest, UserError>,
    bond: Bond,
    result: PhantomData<fn() -> T>,
}

impl<'a, T> Spawn<'a, T> {
    const fn new(
        attempt: &'a Attempt,
        name: &'a str,
        request: Result<TrackRequest, UserError>,
    ) -> Self {
        Self { attempt, name, request, bond: Bond::Attached, result: PhantomData }
    }

    /// Lets the child run on if its parent is cancelled.
    pub fn detached(self) -> Self {
        Self { bond: Bond::Detached, ..self }
    }
}

impl<'a, T: 'a> IntoFuture for Spawn<'a, T> {
    type Output = Result<Child<T>, StepError>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { attempt, name, request, bond, result } = self;
        Box::pin(async move {
            let handle = attempt.start_child(name, request, bond).await?;
            Ok(Child { attempt: attempt.clone(), wait: format!("{name}{RESULT}"), handle, result })
        })
    }
}

/// A job or batch that this job has spawned. See [`Attempt::spawn`].
pub struct Child<T> {
    attempt: Attempt,
    wait: String,
    handle: Handle,
    result: PhantomData<fn() -> T>,
}

impl<T> Child<T> {
    /// The id of the job or batch.
    #[must_use]
    pub const fn id(&self) -> JobId {
        self.handle.id()
    }

    /// Identifies the child in any process.
    #[must_use]
    pub const fn handle(&self) -> Handle {
        self.handle
    }

    /// Suspends the job until the child has finished, and returns its result. This is a wait called `NAME result`. For
    /// a timeout, pass the child to [`Attempt::wait_for`] instead.
    ///
    /// # Errors
    /// The suspension, or a permanent failure if the child failed or was cancelled, or its result does not fit `T`.
    pub async fn result(self) -> Result<T, StepError>
    where
        T: DeserializeOwned,
    {
        let Self { attempt, wait, handle, result: _ } = self;
        let ended = attempt.wait_for(&wait, handle, limits::DELAY_MAX).await?;
        let child = format!("{} {}", handle.kind(), handle.id());
        let failure = match ended.as_ref().map(|ended| (ended.outcome(), ended)) {
            Some((Some(PromiseOutcome::Completed), ended)) => {
                return decode(Field::Result, ended.json())
                    .map_err(named(PromiseKind::Wait, &wait));
            }
            Some((Some(PromiseOutcome::Failed), _)) => format!("{child} failed"),
            Some((Some(PromiseOutcome::Cancelled), _)) => format!("{child} was cancelled"),
            Some(_) | None => format!("{child} has not finished"),
        };
        let error = ended.and_then(|ended| ended.error());
        let failure = error.map_or(failure.clone(), |error| format!("{failure}: {error}"));
        Err(named(PromiseKind::Wait, &wait)(Failure::permanent(failure).into_step()))
    }
}

impl<T> From<&Child<T>> for Handle {
    fn from(child: &Child<T>) -> Self {
        child.handle
    }
}

impl<T> fmt::Debug for Child<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Child").field("handle", &self.handle).finish_non_exhaustive()
    }
}
