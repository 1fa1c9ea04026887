//! Registers handlers, the values that they share, and the layers around them.

use std::future::Future;
use std::sync::Arc;

use awa_driver::core::{Field, UserError};
use serde::de::DeserializeOwned;

use super::Worker;
use crate::attempt::Attempt;
use crate::failure::Failure;
use crate::handler::layer::Next;
use crate::handler::observer::AttemptOutcome;
use crate::handler::typed::Handler;
use crate::handler::workflow::{Returning, WorkflowHandler};
use crate::worker::FailedTry;

/// Handle jobs.
impl Worker {
    /// Registers the handler for a job type and its aliases. The handler is an async function whose
    /// last argument is a [`JobArgs`](crate::JobArgs) type; see [`Handler`] for other arguments. A panic fails the
    /// attempt.
    ///
    /// If a job's args do not deserialize, it is deferred without losing an attempt, because
    /// another worker in a rolling deploy may accept them ([`Failure::unsupported`]).
    ///
    /// [`Worker::start`] requires at least one handler or a [`Worker::fallback`]. It rejects
    /// duplicate or invalid kinds, and handlers whose [`State`](crate::State) is not registered.
    #[must_use]
    pub fn handler<Form, H: Handler<Form>>(mut self, handler: H) -> Self {
        self.deadlines.add_type::<H::Args>();
        let taken = self.handlers.typed(handler);
        self.noting(taken)
    }

    /// Like [`Worker::handler`], for a handler that is made of [steps](Attempt::step) and returns its job's
    /// [result](crate::workflow::JobOutput).
    ///
    /// ```
    /// # async fn charge(_: u64) -> std::io::Result<u64> { unimplemented!() }
    /// #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
    /// #[job(kind = "order", output = u64)]
    /// struct Order { id: u64 }
    ///
    /// async fn order(attempt: awa::Attempt, order: Order) -> Result<u64, awa::Failure> {
    ///     Ok(attempt.step("charge", || charge(order.id)).await?)
    /// }
    /// # fn register(worker: awa::Worker) -> awa::Worker {
    /// worker.workflow(order)
    /// # }
    /// ```
    ///
    /// - A handler that [commits its own success](Attempt::begin) must call [`Attempt::set_result`] before that.
    /// - **Attempts count per step.** An attempt that stores a new step counts as the first, for `max_attempts` and for the
    ///   backoff, unless its worker dies.
    /// - **[`Worker::deadline`] applies to each step.** The deadline of a job or a kind still limits the whole attempt.
    /// - **A shutdown lets running steps finish**, and suspends the job before its next step.
    #[must_use]
    pub fn workflow<Form, H: WorkflowHandler<Form>>(mut self, handler: H) -> Self {
        self.deadlines.add_workflow::<H::Args>();
        self.handler(Returning(handler))
    }

    /// Registers a shared value, such as a connection pool. Handlers access it through a
    /// [`State`](crate::State) argument or [`Attempt::state`]. There is one value per type.
    #[must_use]
    pub fn state<S: Send + Sync + 'static>(mut self, state: S) -> Self {
        let name = Some(std::any::type_name::<S>().to_owned());
        let added = self.handlers.states.add(state);
        let twice = UserError::Twice { field: Field::State, name };
        self.noting(if added { Ok(()) } else { Err(twice) })
    }

    /// Adds middleware that wraps every attempt, for example to add a span, a metric or a timeout.
    /// The layer either calls [`Next::run`] or returns its own outcome. The first layer added is
    /// the outermost. Layers do not see panics, deadlines or shutdowns; [`Worker::observe`] does.
    /// To choose an outcome by the type of the handler's error, see [`Next::classify`].
    ///
    /// ```
    /// # fn add(worker: awa::Worker) -> awa::Worker {
    /// worker.layer(|attempt, next| async move {
    ///     let (kind, started) = (attempt.kind().to_owned(), std::time::Instant::now());
    ///     let result = next.run(attempt).await;
    ///     println!("{kind} took {:?}", started.elapsed());
    ///     result
    /// })
    /// # }
    /// ```
    #[must_use]
    pub fn layer<F, Fut>(mut self, layer: F) -> Self
    where
        F: Fn(Attempt, Next) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        self.handlers.layers.add(layer);
        self
    }

    /// Like [`Worker::handler`], for a kind without a `JobArgs` type. The args are deserialized
    /// as `A`.
    #[must_use]
    pub fn handler_of<A, F, Fut>(mut self, kind: &str, handler: F) -> Self
    where
        A: DeserializeOwned + Send,
        F: Fn(Attempt, A) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let taken = self.handlers.by_kind(kind, handler);
        self.noting(taken)
    }

    /// Registers a handler for every kind that has no handler of its own. Without a fallback, such
    /// jobs are deferred as [unsupported](Failure::unsupported). [`Worker::start`] rejects a second
    /// fallback.
    #[must_use]
    pub fn fallback<F, Fut>(mut self, handler: F) -> Self
    where
        F: Fn(Attempt) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let taken = self.handlers.other(handler);
        self.noting(taken)
    }

    /// Adds an observer, which is called once with the outcome of each attempt. Unlike a
    /// [layer](Worker::layer), it also sees panics, deadlines, shutdowns and jobs whose handler was
    /// never called, and it cannot change the outcome.
    ///
    /// ```
    /// # fn add(worker: awa::Worker) -> awa::Worker {
    /// worker.observe(|outcome| {
    ///     if outcome.state() == awa::JobState::Failed {
    ///         let (job, error) = (outcome.attempt().job(), outcome.error().unwrap_or_default());
    ///         eprintln!("job {job} failed ({:?}): {error}", outcome.kind());
    ///     }
    /// })
    /// # }
    /// ```
    ///
    /// Observers run in the order added, after the handler has ended and **before the outcome is
    /// stored**, unless the handler stored it itself ([`Attempt::begin`],
    /// [`Client::hand_back`](crate::Client::hand_back)). The worker can still die before storing
    /// it, or find that the attempt was rescued or the job cancelled meanwhile. Observers do not
    /// see the attempts of a killed or dropped worker, or jobs that a claim itself cancels or
    /// fails. Use them for monitoring, not for work that must happen.
    ///
    /// An observer must not block; send a clone of the outcome to a channel for slow work. If it
    /// panics, the panic is logged, the other observers still run, and the outcome is stored.
    ///
    /// A failed try of a step is not a failed attempt: see [`Worker::observe_tries`].
    #[must_use]
    pub fn observe(mut self, observer: impl Fn(&AttemptOutcome) + Send + Sync + 'static) -> Self {
        self.handlers.observers.add(Arc::new(observer));
        self
    }

    /// Calls `observer` for each try of [`Attempt::try_step`] that fails or whose outcome is unknown.
    ///
    /// ```
    /// # fn add(worker: awa::Worker) -> awa::Worker {
    /// worker.observe_tries(|failed| {
    ///     eprintln!("job {}, step {}: {}", failed.attempt().job(), failed.step(), failed.error());
    /// })
    /// # }
    /// ```
    ///
    /// The rules of [`Worker::observe`] apply, but the handler is still running. A replay doesn't report stored failures again.
    /// An interrupted try is reported when the job next reaches its step, as is a try whose failure could not be stored.
    #[must_use]
    pub fn observe_tries(mut self, observer: impl Fn(&FailedTry) + Send + Sync + 'static) -> Self {
        self.handlers.try_observers.push(Arc::new(observer));
        self
    }
}
