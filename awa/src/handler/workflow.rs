//! Handlers that return their job's result.

use std::future::Future;

use serde::Serialize;

use super::states::States;
use super::typed::{FromAttempt, Handler, lacks_state};
use super::{Attempt, Handled};
use crate::failure::{Failure, IntoFailure};
use crate::job::args::JobOutput;

/// Like a [`Handler`], but it returns `Result<A::Output, E>`, where `A` is its [`JobOutput`] argument. See
/// [`Worker::workflow`](crate::Worker::workflow).
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a workflow, or its future is not `Send`",
    label = "not an async function that returns its job's output",
    note = "a workflow takes up to three `Attempt` or `State<impl Clone>` arguments followed by a `JobArgs` type, and returns `Result<T, E>` where `T` is the type in `#[job(output = T)]` and `E` is an error",
    note = "a future is not `Send` if it holds a value such as an `Rc`, a `std::sync::MutexGuard` or a `Box<dyn Error>` across an `.await`",
    note = "to see the exact cause, write `.workflow::<(_, _), _>(..)`, adding a `_` to the tuple for each argument before the job"
)]
pub trait WorkflowHandler<Form>: Send + Sync + 'static {
    /// The job type.
    type Args: JobOutput;

    #[doc(hidden)]
    fn missing(states: &States) -> Option<&'static str>;

    #[doc(hidden)]
    fn handle(&self, attempt: Attempt, args: Self::Args) -> Handled;
}

/// Adapts a workflow to the registry of handlers.
pub(crate) struct Returning<T>(pub(crate) T);

impl<Form, H: WorkflowHandler<Form>> Handler<Returning<Form>> for Returning<H> {
    type Args = H::Args;

    fn missing(states: &States) -> Option<&'static str> {
        H::missing(states)
    }

    fn handle(&self, attempt: Attempt, args: H::Args) -> Handled {
        attempt.journal().begin_workflow();
        self.0.handle(attempt, args)
    }
}

macro_rules! workflow_of {
    ($($part:ident)*) => {
        impl<F, Fut, E, Kind, Args, $($part),*> WorkflowHandler<(Kind, $($part,)* Args)> for F
        where
            F: Fn($($part,)* Args) -> Fut + Send + Sync + 'static,
            Fut: Future<Output = Result<Args::Output, E>> + Send + 'static,
            E: IntoFailure<Kind>,
            Args: JobOutput,
            $($part: FromAttempt,)*
        {
            type Args = Args;

            fn missing(_states: &States) -> Option<&'static str> {
                None$(.or_else(|| $part::missing(_states)))*
            }

            #[allow(non_snake_case, reason = "a part's value is named like its type")]
            fn handle(&self, attempt: Attempt, args: Args) -> Handled {
                $(let Some($part) = $part::from_attempt(&attempt) else { return lacks_state(); };)*
                let handled = self($($part,)* args);
                Box::pin(async move { finish::<Args>(&attempt, handled.await.map_err(E::into_failure)) })
            }
        }
    };
}
workflow_of!();
workflow_of!(A);
workflow_of!(A B);
workflow_of!(A B C);

fn finish<A: JobOutput>(
    attempt: &Attempt,
    handled: Result<impl Serialize, Failure>,
) -> Result<(), Failure> {
    match handled {
        Ok(output) => attempt.return_result(&output).map_err(Failure::unknown),
        Err(failure) => Err(failure.or_after(A::backoff(attempt.failed_attempts()))),
    }
}
