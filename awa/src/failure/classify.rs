//! Lets layers choose the outcome for an error of a given type.
//!
//! A failure cannot carry its error out to the layers, because it is `Send` and the error need not
//! be. The layers' rules therefore run where the error is converted.

use std::error::Error;
use std::sync::Arc;

use super::{Failure, chain};

type Classifier = Arc<dyn Fn(&(dyn Error + 'static), Failure) -> Failure + Send + Sync>;

tokio::task_local! {
    static CURRENT: Classifiers;
}

/// The rules of the layers around a handler, the outermost first.
#[derive(Clone, Default)]
pub(crate) struct Classifiers(Vec<Classifier>);

impl Classifiers {
    pub(crate) fn add<E: Error + 'static>(
        &mut self,
        rule: impl Fn(&E, Failure) -> Failure + Send + Sync + 'static,
    ) {
        self.0.push(Arc::new(move |error, failure| {
            // A rule for the service's own queries must not judge a failed write of a step's value.
            let mut causes = chain(error).take_while(|cause| !crate::Error::is_own(*cause));
            match causes.find_map(|cause| cause.downcast_ref()) {
                Some(cause) => rule(cause, failure),
                None => failure,
            }
        }));
    }

    /// The rules around the calling handler.
    pub(crate) fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Applies the rules to every error that `handler` converts.
    pub(crate) fn around<F: Future>(self, handler: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, handler)
    }
}

/// Passes an error's default failure through the current handler's rules, the innermost first.
pub(super) fn apply(error: &(dyn Error + 'static), failure: Failure) -> Failure {
    let Ok(Classifiers(rules)) = CURRENT.try_with(Classifiers::clone) else { return failure };
    // A rule that converts an error must not call itself.
    CURRENT.sync_scope(Classifiers::default(), || {
        rules.iter().rfold(failure, |failure, rule| rule(error, failure))
    })
}
