//! Handlers that take several jobs in one call.
//!
//! Each job keeps its ordinary attempt, with its layers, deadline and outcome. That attempt's handler only joins a chunk
//! (`gather.rs`) and waits for its part of the call's result (`call.rs`), so claims and storage know nothing of chunks.

mod call;
pub(crate) mod gather;

use std::sync::Arc;
use std::time::Duration;

use awa_driver::BoxFuture;
use awa_driver::core::UserError;

use self::call::Callee;
use self::gather::Gatherer;
use super::states::States;
use super::typed::{FromAttempt, State};
use super::{Handlers, read};
use crate::attempt::Attempt;
use crate::failure::{Failure, IntoFailure};
use crate::job::JobArgs;

/// A call in progress. Its error applies to all its jobs.
type Called = BoxFuture<'static, Result<Vec<Result<(), Failure>>, Failure>>;

/// An async function that handles a chunk of jobs of one type, for [`Worker::chunk_handler`](crate::Worker::chunk_handler).
///
/// Its last argument is a `Vec<(Attempt, A)>`, where `A` is a [`JobArgs`] type. Up to three [`State`] arguments can precede it.
/// It returns a `Result` with [`ChunkOutcomes`], or with any error that a [`Handler`](crate::Handler) can return.
///
/// `Form` is an inferred marker that keeps the blanket implementations from overlapping.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a chunk handler, or its future is not `Send`",
    label = "not an async function that can handle a chunk of jobs",
    note = "a chunk handler takes up to three `State<impl Clone>` arguments followed by a `Vec<(Attempt, A)>`, where `A` is a `JobArgs` type",
    note = "it returns `Result<Vec<Result<(), Failure>>, E>` or `Result<(), E>`, where `E` is an error"
)]
pub trait ChunkHandler<Form>: Send + Sync + 'static {
    /// The job type.
    type Args: JobArgs;

    /// The name of a state that the handler needs and `states` lacks.
    #[doc(hidden)]
    fn missing(states: &States) -> Option<&'static str>;

    /// `None`: there is no job, or a state is missing.
    #[doc(hidden)]
    fn handle(&self, jobs: Vec<(Attempt, Self::Args)>) -> Option<Called>;
}

/// What a [`ChunkHandler`] returns in `Ok`: an outcome for each job, in the order of the jobs, or `()` if all have succeeded.
pub trait ChunkOutcomes {
    /// Returns the outcomes for a chunk with this many jobs.
    fn into_outcomes(self, jobs: usize) -> Vec<Result<(), Failure>>;
}

impl ChunkOutcomes for Vec<Result<(), Failure>> {
    fn into_outcomes(self, _jobs: usize) -> Self {
        self
    }
}

impl ChunkOutcomes for () {
    fn into_outcomes(self, jobs: usize) -> Vec<Result<(), Failure>> {
        vec![Ok(()); jobs]
    }
}

macro_rules! chunk_handler_of {
    ($($state:ident)*) => {
        impl<F, Fut, O, E, Kind, Args, $($state),*> ChunkHandler<(Kind, $($state,)* Args)> for F
        where
            F: Fn($(State<$state>,)* Vec<(Attempt, Args)>) -> Fut + Send + Sync + 'static,
            Fut: Future<Output = Result<O, E>> + Send + 'static,
            O: ChunkOutcomes,
            E: IntoFailure<Kind>,
            Args: JobArgs,
            $($state: Clone + Send + Sync + 'static,)*
        {
            type Args = Args;

            fn missing(_states: &States) -> Option<&'static str> {
                None$(.or_else(|| State::<$state>::missing(_states)))*
            }

            fn handle(&self, jobs: Vec<(Attempt, Args)>) -> Option<Called> {
                let count = jobs.len();
                let called = self($(State::<$state>::from_attempt(&jobs.first()?.0)?,)* jobs);
                Some(Box::pin(async move {
                    called.await.map(|it| it.into_outcomes(count)).map_err(|error: E| error.into_failure())
                }))
            }
        }
    };
}
chunk_handler_of!();
chunk_handler_of!(A);
chunk_handler_of!(A B);
chunk_handler_of!(A B C);

impl Handlers {
    /// # Errors
    /// The size is zero, no job can have one of the type's kinds, or it has a handler already.
    pub(crate) fn chunked<Form, H: ChunkHandler<Form>>(
        &mut self,
        size: u32,
        delay: Duration,
        handler: H,
    ) -> Result<(), UserError> {
        // The args are decoded again here, so that the code in between is not generic and is compiled only once.
        let handle = move |attempts: Vec<Attempt>| {
            let mut jobs = Vec::with_capacity(attempts.len());
            for attempt in attempts {
                let args = read(attempt.args())?;
                jobs.push((attempt, args));
            }
            handler.handle(jobs).ok_or_else(lacks_state)
        };
        let callee =
            Callee { kind: H::Args::KIND, handle: Box::new(handle), backoff: H::Args::backoff };
        let gatherer = Gatherer::new(size, delay, callee)?;
        self.needs.push((H::Args::KIND, H::missing));
        self.gatherers.push(Arc::clone(&gatherer));
        [H::Args::KIND].iter().chain(H::Args::ALIASES).try_for_each(|kind| {
            let gatherer = Arc::clone(&gatherer);
            self.reading(kind, move |attempt, _: H::Args| Arc::clone(&gatherer).handle(attempt))
        })
    }
}

/// `Worker::start` has checked that no state is missing.
fn lacks_state() -> Failure {
    Failure::unsupported("a state that the handler needs is missing")
}
