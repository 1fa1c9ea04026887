//! Layers: functions around all handlers of a worker.

use std::future::Future;
use std::sync::Arc;

use super::{Attempt, Handled, Run};
use crate::failure::Failure;

type Layer = Arc<dyn Fn(Attempt, Next) -> Handled + Send + Sync>;

/// The layers of a worker, the outermost first.
#[derive(Clone, Default)]
pub(crate) struct Layers(Arc<[Layer]>);

/// The remaining layers and the handler, as passed to a [`Worker::layer`](crate::Worker::layer).
pub struct Next {
    layers: Layers,
    /// How many layers have begun.
    begun: usize,
    handler: Run,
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
    pub(crate) fn run(&self, attempt: Attempt, handler: &Run) -> Handled {
        if self.0.is_empty() {
            return handler(attempt);
        }
        Next { layers: self.clone(), begun: 0, handler: Arc::clone(handler) }.begin(attempt)
    }
}

impl Next {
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
            None => (self.handler)(attempt),
        }
    }
}
