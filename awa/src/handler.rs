//! Handlers: async functions of a job's args, registered by kind.

pub(crate) mod layer;
pub(crate) mod typed;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use awa_driver::core::{Field, Instant, JobId, Kind, UserError, json, limits};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::attempt::Shared;
use crate::attempt::extend::Deadline;
use crate::failure::Failure;
use crate::handler::layer::Layers;
use crate::handler::typed::{Handler, States};
use crate::job::JobArgs;
use crate::job::held::HeldJob;
use crate::worker::cancels::Cancels;
use crate::worker::observer::Observers;

/// One attempt to run a job, as seen by its handler.
#[derive(Clone, Debug)]
pub struct Attempt {
    claimed: Arc<HeldJob>,
    shared: Arc<Shared>,
    pub(crate) cancels: Cancels,
}

impl Attempt {
    pub(crate) fn new(
        claimed: Arc<HeldJob>,
        deadline: Option<tokio::time::Instant>,
        mut shared: Shared,
        cancels: Cancels,
    ) -> Self {
        shared.deadline = Deadline::new(deadline);
        Self { claimed, shared: Arc::new(shared), cancels }
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    pub(crate) fn claimed(&self) -> &HeldJob {
        &self.claimed
    }

    pub(crate) fn claimed_shared(&self) -> &Arc<HeldJob> {
        &self.claimed
    }

    /// The job id.
    #[must_use]
    pub fn job(&self) -> JobId {
        self.claimed.receipt.job
    }

    /// The attempt number, starting at 1.
    #[must_use]
    pub fn number(&self) -> i16 {
        self.claimed.attempt.0
    }

    /// The job's maximum number of attempts.
    #[must_use]
    pub fn max_attempts(&self) -> i16 {
        self.claimed.max_attempts
    }

    /// The job kind, which is useful in a handler for several kinds.
    #[must_use]
    pub fn kind(&self) -> &str {
        &self.claimed.kind
    }

    /// The args as JSON text.
    #[must_use]
    pub fn args(&self) -> &str {
        &self.claimed.args
    }

    /// The job's metadata, tags and earlier errors as JSON text, if it has any.
    #[must_use]
    pub fn payload(&self) -> Option<&str> {
        self.claimed.payload.as_deref()
    }

    /// The `traceparent` that the job was enqueued with
    /// ([`Job::trace_parent`](crate::Job::trace_parent)).
    #[must_use]
    pub fn trace_parent(&self) -> Option<String> {
        #[derive(serde::Deserialize)]
        struct Payload {
            traceparent: String,
        }
        let payload = self.payload().filter(|text| text.contains("\"traceparent\""))?;
        // Rows may have been inserted by hand: a trace that can't be read is none.
        serde_json::from_str(payload).ok().map(|payload: Payload| payload.traceparent)
    }

    /// The schedule occurrence that this job is for, if a schedule enqueued it.
    #[must_use]
    pub fn due_at(&self) -> Option<Instant> {
        #[derive(Deserialize)]
        struct Payload {
            due_us: Option<i64>,
        }
        let payload = self.payload().filter(|text| text.contains("\"due_us\""))?;
        let Payload { due_us } = serde_json::from_str(payload).ok()?;
        due_us.map(Instant::from_unix_us)
    }

    /// The value of type `S` registered with [`Worker::state`](crate::Worker::state), if any.
    #[must_use]
    pub fn state<S: 'static>(&self) -> Option<&S> {
        self.shared.states().get()
    }

    /// The attempt's deadline, if it has one. [`Attempt::extend`] moves it.
    #[must_use]
    pub fn deadline(&self) -> Option<tokio::time::Instant> {
        self.shared.deadline.get()
    }
}

type Handled = Pin<Box<dyn Future<Output = Result<(), Failure>> + Send>>;
type Run = Arc<dyn Fn(Attempt) -> Handled + Send + Sync>;

/// Handlers by kind, and what surrounds them.
#[derive(Clone, Default)]
pub(crate) struct Handlers {
    by_kind: BTreeMap<String, Run>,
    other: Option<Run>,
    pub(crate) states: States,
    pub(crate) layers: Layers,
    pub(crate) observers: Observers,
    /// For each typed handler its kind, and a function that names a state which it needs and which is missing.
    needs: Vec<(&'static str, Missing)>,
}

type Missing = fn(&States) -> Option<&'static str>;

impl Handlers {
    /// # Errors
    /// No job can have one of the type's kinds, or it has a handler already.
    pub(crate) fn typed<Form, H: Handler<Form>>(&mut self, handler: H) -> Result<(), UserError> {
        let handler = Arc::new(handler);
        self.needs.push((H::Args::KIND, H::missing));
        [H::Args::KIND].iter().chain(H::Args::ALIASES).try_for_each(|kind| {
            let handler = Arc::clone(&handler);
            self.reading(kind, move |attempt, args| handler.handle(attempt, args))
        })
    }

    /// # Errors
    /// No job can have such a kind, or the kind has a handler already.
    pub(crate) fn by_kind<A, F, Fut>(&mut self, kind: &str, handler: F) -> Result<(), UserError>
    where
        A: DeserializeOwned + Send,
        F: Fn(Attempt, A) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        self.reading(kind, move |attempt, args| Box::pin(handler(attempt, args)))
    }

    fn reading<A: DeserializeOwned>(
        &mut self,
        kind: &str,
        handler: impl Fn(Attempt, A) -> Handled + Send + Sync + 'static,
    ) -> Result<(), UserError> {
        let handler = move |attempt: Attempt| match read::<A>(attempt.args()) {
            Ok(args) => handler(attempt, args),
            // The args may fit the handler of a newer process.
            Err(error) => Box::pin(async move {
                Err(Failure::unsupported(format!("args do not fit the handler: {error}")))
            }),
        };
        let name = Kind::existing(kind)?.as_str().to_owned();
        match self.by_kind.entry(name) {
            Entry::Vacant(place) => place.insert(Arc::new(handler)),
            Entry::Occupied(taken) => {
                let name = Some(taken.key().clone());
                return Err(UserError::Twice { field: Field::Kind, name });
            }
        };
        Ok(())
    }

    /// # Errors
    /// A handler needs a state that the worker was not given.
    pub(crate) fn check(&self) -> Result<(), UserError> {
        self.needs.iter().try_for_each(|(kind, missing)| match missing(&self.states) {
            Some(state) => Err(UserError::NoState { kind: (*kind).into(), state: state.into() }),
            None => Ok(()),
        })
    }

    /// # Errors
    /// There is a fallback already.
    pub(crate) fn other<F, Fut>(&mut self, handler: F) -> Result<(), UserError>
    where
        F: Fn(Attempt) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        if self.other.is_some() {
            return Err(UserError::Twice { field: Field::Fallback, name: None });
        }
        self.other = Some(Arc::new(move |attempt| Box::pin(handler(attempt))));
        Ok(())
    }

    /// The kinds that have a handler; `*` stands for all others.
    pub(crate) fn kinds(&self) -> Vec<String> {
        let others = self.other.as_ref().map(|_| "*".to_owned());
        self.by_kind.keys().cloned().chain(others).collect()
    }

    /// The kind as a label of metrics: kinds without a handler come from outside, so nobody knows how many there are.
    pub(crate) fn label<'a>(&self, kind: &'a str) -> &'a str {
        if self.by_kind.contains_key(kind) { kind } else { "*" }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_kind.is_empty() && self.other.is_none()
    }

    /// Runs the handler on one attempt. A job whose kind has no handler here is tried again later,
    /// because another process may have one. A job that no handler may read fails for good.
    pub(crate) fn handle(&self, attempt: Attempt) -> Handled {
        if let Some(why) = unreadable(&attempt) {
            return Box::pin(async move { Err(Failure::permanent(why).by_worker()) });
        }
        match self.by_kind.get(attempt.kind()).or(self.other.as_ref()) {
            Some(handler) => self.layers.run(attempt, handler),
            None => {
                let kind = attempt.kind().to_owned();
                Box::pin(async move {
                    Err(Failure::unsupported(format!("no handler is registered for kind {kind:?}")))
                })
            }
        }
    }
}

/// The reason why no handler may read the job, if it was inserted by hand with data that an enqueue
/// refuses. Most JSON readers recurse for each level, and a stack overflow ends the whole process,
/// again with each attempt (H87).
fn unreadable(attempt: &Attempt) -> Option<String> {
    let payload = attempt.payload().unwrap_or_default();
    [("args", attempt.args()), ("metadata", payload)].into_iter().find_map(|(field, text)| {
        let (bytes, bytes_max, depth_max) =
            (text.len(), limits::STORED_BYTES_MAX, limits::ARGS_DEPTH_MAX);
        if bytes > bytes_max {
            Some(format!("{field} is {bytes} bytes long; at most {bytes_max} can be read"))
        } else if json::is_too_deep(text) {
            Some(format!("{field} is nested too deep; at most {depth_max} levels are allowed"))
        } else {
            None
        }
    })
}

/// Reads args as deep as can be stored: serde_json's own bound is half of
/// [`limits::ARGS_DEPTH_MAX`] levels.
pub(crate) fn read<A: DeserializeOwned>(args: &str) -> serde_json::Result<A> {
    let mut reader = serde_json::Deserializer::from_str(args);
    reader.disable_recursion_limit();
    let read = A::deserialize(&mut reader)?;
    reader.end()?;
    Ok(read)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All args that can be stored can be read, on a thread with a stack as small as tokio's
    /// workers have.
    #[test]
    fn args_are_read_as_deep_as_they_may_be_stored() {
        for (open, close) in [("[", "]"), ("{\"a\":", "}")] {
            let deep = limits::ARGS_DEPTH_MAX;
            let args = format!("{}1{}", open.repeat(deep), close.repeat(deep));
            json::check(&args).unwrap();
            let reading = move || read::<serde_json::Value>(&args).map(|value| value.to_string());
            let reading = std::thread::Builder::new().stack_size(2 << 20).spawn(reading).unwrap();
            assert!(reading.join().unwrap().unwrap().contains('1'));
        }
        assert!(read::<i64>("1 2").is_err(), "all of it is read");
    }
}
