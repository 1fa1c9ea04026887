//! Cancels and retries that may be handed a transaction before they are awaited.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use awa_driver::core::ask::AppendRequests;
use awa_driver::core::{Asked, JobId, RequestId};
use awa_driver::{Error, Executor};

use super::Client;

/// A pending cancel or retry. Await it, optionally after attaching your own transaction with
/// [`OnJobs::tx`].
#[must_use = "nothing is done until this is awaited"]
pub struct OnJobs<'a, Out> {
    client: &'a Client,
    asked: Vec<(JobId, Asked)>,
    alone: Alone<'a, Out>,
}

/// The operation in transactions of its own.
pub(super) type Alone<'a, Out> = Pin<Box<dyn Future<Output = Result<Out, Error>> + Send + 'a>>;

impl<'a, Out> OnJobs<'a, Out> {
    pub(super) fn new(
        client: &'a Client,
        asked: impl IntoIterator<Item = (JobId, Asked)>,
        alone: impl Future<Output = Result<Out, Error>> + Send + 'a,
    ) -> Self {
        Self { client, asked: asked.into_iter().collect(), alone: Box::pin(alone) }
    }

    /// Records the operation as a request in the caller's transaction. A worker applies it after
    /// the commit; a rollback discards it. The request neither blocks nor waits for other sessions.
    /// See [`Enqueue::tx`](crate::Enqueue::tx) for the accepted types.
    ///
    /// - A job to be cancelled is not started by any claim that begins after the commit.
    /// - The maintenance leader does the rest within about 2 s.
    /// - Requests for the same job are applied in order, each exactly once.
    ///
    /// Returns an id for each request. For a day, `select awa.request_outcome(ID)` returns its
    /// outcome:
    ///
    /// - null while the request is pending;
    /// - `retried`;
    /// - `stopping` while a running job is being cancelled;
    /// - the job's resulting state, such as `cancelled` or `completed`;
    /// - `key_taken` if a retry found the job's unique key held by another job;
    /// - `not_found`;
    /// - `refused` if PostgreSQL rejected the change because of the job's data.
    ///
    /// The SQL functions `awa.cancel` and `awa.retry` do the same from any language.
    ///
    /// # Errors
    /// Fails on a database error, after which the transaction must be rolled back.
    pub async fn tx(self, transaction: impl Executor) -> Result<Vec<RequestId>, Error> {
        let Self { client, asked, alone: _ } = self;
        client.embedded().drive(transaction, AppendRequests { asked }).await
    }
}

impl<Out> Future for OnJobs<'_, Out> {
    type Output = Result<Out, Error>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.get_mut().alone.as_mut().poll(context)
    }
}

impl<Out> fmt::Debug for OnJobs<'_, Out> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OnJobs").field("asked", &self.asked).finish_non_exhaustive()
    }
}
