//! Layers: functions around all handlers of a worker.

use std::error::Error;
use std::future::Future;
use std::sync::Arc;

use super::{Attempt, Handled, HandlerFn};
use crate::failure::Failure;
use crate::failure::classify::Classifiers;

type Layer = Arc<dyn Fn(Attempt, Next) -> Handled + Send + Sync>;

/// The layers of a worker, the outermost first.
#[derive(Clone, Default)]
pub(crate) struct Layers(Arc<[Layer]>);

/// The remaining layers and the handler, as passed to a [`Worker::layer`](crate::Worker::layer).
pub struct Next {
    layers: Layers,
    /// How many layers have begun.
    begun: usize,
    handler: HandlerFn,
    classifiers: Classifiers,
}

impl Layers {
    pub(crate) fn add<F, Fut>(&mut self, layer: F)
    where
        F: Fn(Attempt, Next) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let layer: Layer = Arc::new(move |attempt, next| Box::pin(layer(attempt, next)));
        self.0 = self.0.iter().cloned().chain([layer]).collect();
    }

    /// Runs `handler` within all layers.
    pub(crate) fn run(&self, attempt: Attempt, handler: &HandlerFn) -> Handled {
        if self.0.is_empty() {
            return handler(attempt);
        }
        let handler = Arc::clone(handler);
        Next { layers: self.clone(), begun: 0, handler, classifiers: Classifiers::default() }
            .begin(attempt)
    }
}

impl Next {
    /// Chooses the outcome for errors of type `E`, in the handler and in its steps.
    ///
    /// Whenever an error is converted into a [`Failure`], Awa downcasts it and its causes. If it
    /// finds an `E`, it calls `rule` with that error and the default failure, a retry with the whole
    /// message, and uses the result.
    ///
    /// ```
    /// use std::io::{Error, ErrorKind};
    /// use awa::Failure;
    ///
    /// fn missing_files(error: &Error, failure: Failure) -> Failure {
    ///     match error.kind() {
    ///         ErrorKind::NotFound => Failure::permanent(failure.into_error()),
    ///         _ => failure,
    ///     }
    /// }
    /// # fn add(worker: awa::Worker) -> awa::Worker {
    /// worker.layer(|attempt, next| next.classify(missing_files).run(attempt))
    /// # }
    /// ```
    ///
    /// If several rules match, the last one added runs first, and passes its result on. No rule sees:
    ///
    /// - an error whose outcome the handler has chosen, as with [`Failure::retry`];
    /// - [Awa's own errors](crate::Error) or their causes, although a rule for your wrapper of them still runs;
    /// - an error that a spawned task has already converted, so return the error itself from the task;
    /// - an error directly behind `#[error(transparent)]`, which hides its type. Declare the variant as
    ///   `#[error("{0}")] Db(#[from] sqlx::Error)`, or write the rule for the wrapper's type.
    #[must_use]
    pub fn classify<E: Error + 'static>(
        mut self,
        rule: impl Fn(&E, Failure) -> Failure + Send + Sync + 'static,
    ) -> Self {
        self.classifiers.add(rule);
        self
    }

    /// Runs the inner layers and the handler. If a layer does not call this, its own result becomes
    /// the attempt's outcome.
    ///
    /// # Errors
    /// Returns the handler's error.
    pub async fn run(self, attempt: Attempt) -> Result<(), Failure> {
        self.begin(attempt).await
    }

    fn begin(mut self, attempt: Attempt) -> Handled {
        match self.layers.0.get(self.begun).cloned() {
            Some(layer) => {
                self.begun += 1;
                layer(attempt, self)
            }
            None if self.classifiers.is_empty() => (self.handler)(attempt),
            None => Box::pin(self.classifiers.around(async move { (self.handler)(attempt).await })),
        }
    }
}
