//! Gives jobs the trace of the code that enqueues them.

use std::fmt;
use std::sync::Arc;

use super::Client;
use crate::job::JobParts;

type TraceParent = dyn Fn() -> Option<String> + Send + Sync;

/// Tells the current trace, if the service said how.
#[derive(Clone, Default)]
pub(super) struct Traces(Option<Arc<TraceParent>>);

impl fmt::Debug for Traces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Traces").field(&self.0.is_some()).finish()
    }
}

impl Client {
    /// Returns a client that attaches the current trace context to every job that it enqueues.
    ///
    /// `current` returns a W3C Trace Context `traceparent`. It is called when the enqueue method is
    /// called, not when the result is awaited. Invalid values are ignored. With `opentelemetry`:
    ///
    /// ```ignore
    /// let client = client.with_trace_parents(|| {
    ///     let mut headers = std::collections::HashMap::new();
    ///     TraceContextPropagator::new().inject_context(&Span::current().context(), &mut headers);
    ///     headers.remove("traceparent")
    /// });
    /// ```
    ///
    /// Each attempt runs in a `tracing` span named `attempt`, with the fields `job`, `kind`,
    /// `queue`, `attempt` and `traceparent`. That span has already started when a
    /// [`Worker::layer`](crate::Worker::layer) runs, so its parent cannot be changed. To continue
    /// the trace, create a new span in the layer, set its parent from
    /// [`Attempt::trace_parent`](crate::Attempt::trace_parent) before entering it, and instrument
    /// `next.run(attempt)` with it.
    #[must_use]
    pub fn with_trace_parents(
        self,
        current: impl Fn() -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        Self { traces: Traces(Some(Arc::new(current))), ..self }
    }

    pub(crate) fn trace(&self, job: &mut JobParts) {
        if let Some(current) = &self.traces.0 {
            job.trace(|| current());
        }
    }
}
