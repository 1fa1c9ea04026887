//! Handlers: async functions of a job's args, registered by kind.

pub(crate) mod chunk;
pub(crate) mod layer;
pub(crate) mod observer;
pub(crate) mod states;
pub(crate) mod typed;
pub(crate) mod workflow;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use awa_driver::core::{Field, Kind, UserError, json, limits};
use serde::de::DeserializeOwned;

use crate::attempt::Attempt;
use crate::failure::Failure;
use crate::handler::chunk::gather::Gatherer;
use crate::handler::layer::Layers;
use crate::handler::observer::{Observers, TryObserver};
use crate::handler::states::States;
use crate::handler::typed::Handler;
use crate::job::JobArgs;

type Handled = Pin<Box<dyn Future<Output = Result<(), Failure>> + Send>>;
type HandlerFn = Arc<dyn Fn(Attempt) -> Handled + Send + Sync>;

/// Handlers by kind, and what surrounds them.
#[derive(Clone, Default)]
pub(crate) struct Handlers {
    by_kind: BTreeMap<String, HandlerFn>,
    other: Option<HandlerFn>,
    /// One for each chunk handler.
    pub(crate) gatherers: Vec<Arc<Gatherer>>,
    pub(crate) states: States,
    pub(crate) layers: Layers,
    pub(crate) observers: Observers,
    pub(crate) try_observers: Vec<Arc<TryObserver>>,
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

    /// Whether the kind has a handler other than the fallback.
    pub(crate) fn has_own(&self, kind: &str) -> bool {
        self.by_kind.contains_key(kind)
    }

    pub(crate) fn accepts(&self, kind: &str) -> bool {
        self.has_own(kind) || self.other.is_some()
    }

    /// The kind as a label of metrics: kinds without a handler come from outside, so nobody knows how many there are.
    pub(crate) fn label<'a>(&self, kind: &'a str) -> &'a str {
        if self.has_own(kind) { kind } else { "*" }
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
