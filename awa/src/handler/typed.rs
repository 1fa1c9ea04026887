//! Handlers that are plain async functions of an attempt's parts and a job type.

use std::any::type_name;
use std::future::Future;

use super::states::States;
use super::{Attempt, Handled};
use crate::failure::{Failure, IntoFailure};
use crate::job::JobArgs;

/// An async function that handles one job type.
///
/// Its last argument is a [`JobArgs`] type. Up to three other arguments can precede it, in any
/// order: the [`Attempt`], and [`State`] values registered with
/// [`Worker::state`](crate::Worker::state). It returns `Result<(), E>`, where `E` is a [`Failure`],
/// any standard error, or `anyhow::Error`. Its future must be [`Send`].
///
/// ```
/// # #[derive(Clone)] struct App { name: String }
/// # #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)] #[job(kind = "charge_card")] struct ChargeCard { order: u64 }
/// use awa::{Attempt, State};
///
/// async fn charge_card(State(app): State<App>, attempt: Attempt, card: ChargeCard) -> anyhow::Result<()> {
///     println!("{}: order {}, attempt {}", app.name, card.order, attempt.number());
///     Ok(())
/// }
/// # fn register(worker: awa::Worker, app: App) -> awa::Worker {
/// worker.queue("default", 8).state(app).handler(charge_card)
/// # }
/// ```
///
/// `Form` is an inferred marker that keeps the blanket implementations from overlapping.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a handler, or its future is not `Send`",
    label = "not an async function that can handle jobs",
    note = "a handler takes up to three `Attempt` or `State<impl Clone>` arguments followed by a `JobArgs` type, and returns `Result<(), E>` where `E` is an error; to return a value, use `Worker::workflow`",
    note = "a future is not `Send` if it holds a value such as an `Rc`, a `std::sync::MutexGuard` or a `Box<dyn Error>` across an `.await`",
    note = "to see the exact cause, write `.handler::<(_, _), _>(..)`, adding a `_` to the tuple for each argument before the job"
)]
pub trait Handler<Form>: Send + Sync + 'static {
    /// The job type.
    type Args: JobArgs;

    /// Names of the states that the handler needs and `states` hasn't.
    #[doc(hidden)]
    fn missing(states: &States) -> Option<&'static str>;

    #[doc(hidden)]
    fn handle(&self, attempt: Attempt, args: Self::Args) -> Handled;
}

/// A [`Handler`] argument that extracts a value registered with
/// [`Worker::state`](crate::Worker::state).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct State<S>(pub S);

/// An argument of a handler that is taken from the attempt.
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot precede the job in a handler's arguments",
    note = "the job comes last, after any `Attempt` and `State<T>` arguments"
)]
pub trait FromAttempt: Sized + Send {
    /// The name of what it needs and `states` hasn't.
    fn missing(states: &States) -> Option<&'static str>;
    /// Takes it. `None`: it is missing.
    fn from_attempt(attempt: &Attempt) -> Option<Self>;
}

impl FromAttempt for Attempt {
    fn missing(_states: &States) -> Option<&'static str> {
        None
    }

    fn from_attempt(attempt: &Attempt) -> Option<Self> {
        Some(attempt.clone())
    }
}

impl<S: Clone + Send + Sync + 'static> FromAttempt for State<S> {
    fn missing(states: &States) -> Option<&'static str> {
        states.get::<S>().is_none().then(type_name::<S>)
    }

    fn from_attempt(attempt: &Attempt) -> Option<Self> {
        attempt.state::<S>().cloned().map(Self)
    }
}

macro_rules! handler_of {
    ($($part:ident)*) => {
        impl<F, Fut, E, Kind, Args, $($part),*> Handler<(Kind, $($part,)* Args)> for F
        where
            F: Fn($($part,)* Args) -> Fut + Send + Sync + 'static,
            Fut: Future<Output = Result<(), E>> + Send + 'static,
            E: IntoFailure<Kind>,
            Args: JobArgs,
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
                Box::pin(async move {
                    handled.await.map_err(|error: E| {
                        error.into_failure().or_after(Args::backoff(attempt.failed_attempts()))
                    })
                })
            }
        }
    };
}
handler_of!();
handler_of!(A);
handler_of!(A B);
handler_of!(A B C);

/// The answer of a handler whose state is missing. `Worker::start` has checked that none is.
pub(super) fn lacks_state() -> Handled {
    Box::pin(async { Err(Failure::unsupported("a state that the handler needs is missing")) })
}
