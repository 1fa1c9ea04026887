//! Enqueues that have not been awaited yet, and may still be given a transaction.

use std::future::{Future, IntoFuture};
use std::pin::Pin;

use awa_driver::core::UserError;
use awa_driver::core::ops::EnqueueOutcome;
use awa_driver::{Error, Executor};

use super::request::Untracked;
use super::send::Sender;
use crate::client::{Client, OwnTransaction};
use crate::job::Job;

/// A pending enqueue. Await it, optionally after attaching your own transaction with
/// [`Enqueue::tx`].
///
/// Where a `Future` is required, as in `tokio::spawn` or `join!`, call [`IntoFuture::into_future`].
#[must_use = "nothing is enqueued until this is awaited"]
pub struct Enqueue<'a, Out, Tx = OwnTransaction> {
    client: &'a Client,
    request: Result<Untracked, UserError>,
    transaction: Option<Tx>,
    /// Makes the caller's answer of the outcomes.
    answer: Answer<Out>,
}

type Answer<Out> = fn(Vec<EnqueueOutcome>) -> Result<Out, UserError>;

impl<'a, Out> Enqueue<'a, Out> {
    pub(super) fn new<J: Into<Job>>(
        client: &'a Client,
        jobs: impl IntoIterator<Item = J>,
        answer: Answer<Out>,
    ) -> Self {
        let request = Untracked::new(client, jobs).and_then(Untracked::for_one_statement);
        Self { client, request, transaction: None, answer }
    }

    /// Reports whether each job is new and, given a token, enqueues the jobs only once for it.
    pub(super) fn keyed(mut self, token: Option<&str>) -> Self {
        if let Ok(request) = &mut self.request {
            (request.is_keyed, request.token) = (true, token.map(str::to_owned));
        }
        self
    }

    /// Enqueues in the caller's transaction, so the jobs exist only if it commits. `transaction` is
    /// `&tx` for tokio-postgres, or any other [`Executor`].
    ///
    /// Workers are notified shortly after the commit. A `NOTIFY` inside the transaction would
    /// serialize producers' commits, so the client instead polls the transaction's status on
    /// another connection for up to 4 s: first after 1 ms, then at intervals of half the
    /// transaction's age.
    ///
    /// # Errors
    /// Same as without a transaction. After a server error, the transaction must be rolled back.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> Enqueue<'a, Out, Tx> {
        let Self { client, request, transaction: _, answer } = self;
        Enqueue { client, request, transaction: Some(transaction), answer }
    }
}

impl<'a, Out, Tx> IntoFuture for Enqueue<'a, Out, Tx>
where
    Out: 'a,
    Tx: Executor + 'a,
{
    type Output = Result<Out, Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send + 'a>>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, request, transaction, answer } = self;
        Box::pin(
            async move { Ok(answer(Sender::new(client, transaction).enqueue(request?).await?)?) },
        )
    }
}
