//! Gives jobs the trace of the code that enqueues them.

use std::fmt;
use std::sync::Arc;

use super::Client;
use crate::job::JobParts;

type TraceParent = dyn Fn() -> Option<String> + Send + Sync;

/// Tells the current trace, if the service said how.
#[derive(Clone, Default)]
pub(super) struct Traces(pub(super) Option<Arc<TraceParent>>);

impl fmt::Debug for Traces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Traces").field(&self.0.is_some()).finish()
    }
}

impl Client {
    pub(crate) fn trace(&self, job: &mut JobParts) {
        if let Some(current) = &self.traces.0 {
            job.trace(|| current());
        }
    }
}
