//! Catches panics and turns them into errors: a defect ends only the operation that it occurs in.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

use awa_driver::Error;
use awa_driver::core::attempt::By;

use crate::failure::Failure;

/// The payload of a panic.
pub(crate) type Panic = Box<dyn Any + Send>;

/// Calls `act`; `Err` with the panic's message if it panicked.
pub(crate) fn attempted<T>(act: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(act)).map_err(|panic| said(&*panic))
}

/// Runs `future` to its end; `Err` with the panic's message if it panicked.
///
/// State that the future shares must tolerate being left half done. A session does: one that did
/// not come to its end is never used again.
pub(crate) async fn caught<F: Future + ?Sized>(future: Pin<Box<F>>) -> Result<F::Output, String> {
    let mut future = Dropped(Some(future));
    std::future::poll_fn(|context| match attempted(|| future.poll(context)) {
        Ok(polled) => polled.map(Ok),
        Err(said) => Poll::Ready(Err(said)),
    })
    .await
}

/// Contains a panic in the future's destructor: by then the future's outcome is settled already.
struct Dropped<F: ?Sized>(Option<Pin<Box<F>>>);

impl<F: Future + ?Sized> Dropped<F> {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<F::Output> {
        // Only `drop` takes the future away.
        self.0.as_mut().map_or(Poll::Pending, |future| future.as_mut().poll(context))
    }
}

impl<F: ?Sized> Drop for Dropped<F> {
    fn drop(&mut self) {
        let future = self.0.take();
        if let Err(error) = attempted(|| drop(future)) {
            tracing::error!(
                error,
                "a handler's or operation's future panicked when it was dropped"
            );
        }
    }
}

/// Like [`caught`] for an operation: a panic is logged and becomes an [`Error`].
pub(crate) async fn operate<T>(
    doing: &'static str,
    operation: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    caught(Box::pin(operation)).await.unwrap_or_else(|said| {
        // A service's own log layer may panic here, too: the operation has failed, and no more than
        // that.
        let _ = attempted(|| {
            tracing::error!(
                doing,
                said,
                "an operation panicked and returns an error; this is a bug, please report it"
            )
        });
        Err(Error::panicked(doing, said))
    })
}

/// The outcome of an attempt whose handler panicked with this message.
pub(crate) fn handler_panicked(said: &str) -> Failure {
    Failure::retry(format!("the handler panicked: {said}")).by(By::Panic)
}

pub(crate) fn said(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "(no text)".to_owned())
}
