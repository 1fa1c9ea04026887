//! Jobs and batches that a job starts exactly once, and then awaits.

use std::fmt;
use std::future::IntoFuture;
use std::marker::PhantomData;
use std::sync::{Arc, OnceLock};

use awa_driver::core::graph::Bond;
use awa_driver::core::promise::{Entry, Handle, PromiseKind, PromiseOutcome, Tracking};
use awa_driver::core::{Field, JobId, UserError, check_name, doubt, limits};
use awa_driver::{BoxFuture, Error};
use serde::de::DeserializeOwned;

use super::admit::Rules;
use super::error::named;
use super::pulse::monitored;
use super::{JobOutput, JobResult, StepError, Tried, decode};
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
    pub fn spawn<'a, A: JobOutput>(&'a self, name: &str, args: A) -> Spawn<'a, A::Output> {
        self.spawn_job(name, args)
    }

    /// Like [`Attempt::spawn`], for a [`Job`] with its own settings. Its result is read as `T`.
    pub fn spawn_job<'a, T>(&'a self, name: &str, job: impl Into<Job>) -> Spawn<'a, T> {
        Spawn::new(self, name, TrackRequest::single(self.client(), job.into()))
    }

    /// Like [`Attempt::spawn`], for a [batch](crate::Client::batch). It finishes once all its members have, and fails unless
    /// they all succeeded. For typed results, use [`Attempt::spawn_all`].
    pub fn spawn_batch<'a, J: Into<Job>>(
        &'a self,
        name: &str,
        members: impl IntoIterator<Item = J>,
    ) -> Spawn<'a, ()> {
        let mut request = TrackRequest::members(self.client(), members);
        if let Ok(TrackRequest { tracking, .. }) = &mut request {
            tracking.opens_batch = true;
        }
        Spawn::new(self, name, request)
    }

    async fn start_child(
        &self,
        name: &str,
        request: Result<TrackRequest, UserError>,
        bond: Bond,
        keeps_order: bool,
    ) -> Result<Handle, StepError> {
        let longest = limits::NAME_BYTES_MAX - RESULT.len();
        let checked =
            check_name(name, Field::Step, longest).map_err(named(PromiseKind::Step, name));
        checked.map_err(|error| self.journal().halt(error))?;
        let mut reserved = self.reserve(name, PromiseKind::Step, Rules::Usual).await?;
        self.journal().with(|state| state.has_children = true);
        if let Some(stored) = reserved.stored.take() {
            return reserved.finish(&stored);
        }
        let request = request.map_err(|error| reserved.halt(error))?;
        let mut child = self.place(request).await.map_err(named(PromiseKind::Step, name))?;
        // Jobs without a run time get their ids first.
        if keeps_order && child.jobs.iter().any(|job| job.run_at.is_some()) {
            for job in &mut child.jobs {
                job.run_at.get_or_insert(self.claimed().claimed_at);
            }
        }
        let (lanes, entry) = (woken_lanes(&child), Entry::new(name, PromiseKind::Step));
        match self.record_waking(self.record_of(entry).spawning(child, bond), lanes).await {
            Ok(stored) => reserved.finish(&stored),
            Err(error) => Err(reserved.fail(error)),
        }
    }

    /// Finds the lanes and the run times of jobs.
    pub(super) async fn place(&self, request: TrackRequest) -> Result<Tracking, Error> {
        self.aside(
            |attempt| async move { Sender::alone(attempt.client()).place_tracked(request).await },
        )
        .await
    }
}

/// A pending [`Attempt::spawn`]. Await it to start the child.
#[derive(Debug)]
#[must_use = "nothing is enqueued until this is awaited"]
pub struct Spawn<'a, T> {
    attempt: &'a Attempt,
    name: String,
    request: Result<TrackRequest, UserError>,
    bond: Bond,
    keeps_order: bool,
    result: PhantomData<fn() -> T>,
}

impl<'a, T> Spawn<'a, T> {
    fn new(attempt: &'a Attempt, name: &str, request: Result<TrackRequest, UserError>) -> Self {
        Self {
            attempt,
            name: name.to_owned(),
            request,
            bond: Bond::Attached,
            keeps_order: false,
            result: PhantomData,
        }
    }

    /// Gives the members of a batch their ids in the order in which they were listed.
    pub(super) fn in_order(self) -> Self {
        Self { keeps_order: true, ..self }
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
        let Self { attempt, name, request, bond, keeps_order, result } = self;
        Box::pin(async move {
            let handle = monitored(attempt.start_child(&name, request, bond, keeps_order)).await?;
            Ok(Child {
                attempt: attempt.clone(),
                wait: format!("{name}{RESULT}"),
                handle,
                ended: Arc::default(),
                result,
            })
        })
    }
}

/// A job or batch that this job has spawned. See [`Attempt::spawn`].
///
/// Clone it for a [race](Attempt::race), so that you can still learn its outcome if it loses.
pub struct Child<T> {
    pub(super) attempt: Attempt,
    wait: String,
    handle: Handle,
    /// Clones share one wait, which a run can finish only once.
    ended: Arc<OnceLock<JobResult>>,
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
    /// The suspension, or a permanent failure if the child failed or was cancelled. See also [`StepError`].
    pub async fn result(self) -> Result<T, StepError>
    where
        T: DeserializeOwned,
    {
        let ended = self.ended().await?;
        if has_completed(&ended) { self.read(&ended) } else { Err(self.failure(&ended)) }
    }

    /// Like [`Child::result`], but the child's failure is a value. It is stored first, so the handler can compensate: no replay
    /// sees another outcome, and a [downstream retry](crate::admin::Jobs::retry_downstream) leaves the child alone.
    ///
    /// # Errors
    /// The suspension, or see [`StepError`].
    pub async fn try_result(self) -> Result<Tried<T>, StepError>
    where
        T: DeserializeOwned,
    {
        let ended = self.ended().await?;
        if has_completed(&ended) {
            return self.read(&ended).map(Tried::Done);
        }
        self.give_up(&ended).await
    }

    pub(super) async fn ended(&self) -> Result<JobResult, StepError> {
        if let Some(ended) = self.ended.get() {
            return Ok(ended.clone());
        }
        let ended = self.attempt.wait_for(&self.wait, self.handle, limits::DELAY_MAX).await?;
        let ended = ended.ok_or_else(|| self.error(Failure::permanent("it has not finished")))?;
        Ok(self.ended.get_or_init(|| ended).clone())
    }

    pub(super) async fn give_up<U>(&self, ended: &JobResult) -> Result<Tried<U>, StepError> {
        Ok(Tried::unsuccessful(self.failure(ended), self.judge(doubt::verdict).await?))
    }

    /// Marks the failure as handled, and returns the verdict that the database has stored with that marker.
    pub(super) async fn judge<V: DeserializeOwned>(
        &self,
        marker: fn(&str) -> Entry,
    ) -> Result<V, StepError> {
        // The child may have been cancelled together with this job, and is then retried with it.
        self.attempt.check_may_begin(Rules::Usual)?;
        let stored = self.attempt.as_call(self.attempt.record(marker(&self.wait))).await?;
        self.decode(stored.value.as_deref())
    }

    /// If a deploy has changed the result's type, another worker may still read it.
    pub(super) fn read<U: DeserializeOwned>(&self, ended: &JobResult) -> Result<U, StepError> {
        self.decode(ended.json())
    }

    fn decode<U: DeserializeOwned>(&self, json: Option<&str>) -> Result<U, StepError> {
        let value = decode(Field::Result, json);
        value.map_err(|error| self.attempt.journal().halt(self.error(Failure::unsupported(error))))
    }

    /// The error for a child that did not succeed.
    pub(super) fn failure(&self, ended: &JobResult) -> StepError {
        self.failure_of(self.handle.kind(), self.id(), ended.outcome(), ended.error())
    }

    /// The same for the child or one of its members.
    pub(super) fn failure_of(
        &self,
        kind: PromiseKind,
        id: JobId,
        outcome: Option<PromiseOutcome>,
        error: Option<String>,
    ) -> StepError {
        let how = match outcome {
            Some(PromiseOutcome::Failed) => "failed",
            Some(PromiseOutcome::Cancelled) => "was cancelled",
            Some(_) | None => "had not finished",
        };
        let why = error.map(|error| format!(": {error}")).unwrap_or_default();
        self.error(Failure::permanent(format!("{kind} {id} {how}{why}")))
    }

    fn error(&self, failure: Failure) -> StepError {
        named(PromiseKind::Wait, &self.wait)(failure.into_step())
    }
}

pub(super) fn has_completed(job: &JobResult) -> bool {
    job.outcome() == Some(PromiseOutcome::Completed)
}

impl<T> Clone for Child<T> {
    fn clone(&self) -> Self {
        Self {
            attempt: self.attempt.clone(),
            wait: self.wait.clone(),
            ended: Arc::clone(&self.ended),
            ..*self
        }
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
