//! Enqueues that have not been awaited yet, and may still be given a transaction.

use std::future::{Future, IntoFuture};
use std::pin::Pin;

use awa_driver::core::UserError;
use awa_driver::core::ops::EnqueueOutcome;
use awa_driver::{BoxFuture, Error, Executor};

use super::request::{TrackRequest, Untracked};
use super::send::Sender;
use crate::client::{Client, OwnTransaction};
use crate::job::Job;
use crate::workflow::{Batch, Tracked};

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
        Self { client, request: Untracked::new(client, jobs), transaction: None, answer }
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

/// A pending [`Client::track`]. Await it, optionally after attaching your own transaction.
#[must_use = "nothing is enqueued until this is awaited"]
pub struct Track<'a, Tx = OwnTransaction> {
    client: &'a Client,
    request: Result<TrackRequest, UserError>,
    transaction: Option<Tx>,
}

impl<'a> Track<'a> {
    pub(super) const fn new(client: &'a Client, request: Result<TrackRequest, UserError>) -> Self {
        Self { client, request, transaction: None }
    }

    /// Enqueues in the caller's transaction, like [`Enqueue::tx`](crate::Enqueue::tx). The job's
    /// result cannot be read before the commit.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> Track<'a, Tx> {
        Track { client: self.client, request: self.request, transaction: Some(transaction) }
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for Track<'a, Tx> {
    type Output = Result<Tracked, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, request, transaction } = self;
        Box::pin(async move {
            Ok(client.tracked(Sender::new(client, transaction).track(request?).await?.handle))
        })
    }
}

/// A pending [`Client::batch`]. Await it, optionally after adding a follow-up or attaching your own
/// transaction.
#[must_use = "nothing is enqueued until this is awaited"]
pub struct NewBatch<'a, Tx = OwnTransaction>(pub(super) Track<'a, Tx>);

impl<'a> NewBatch<'a> {
    /// Enqueues in the caller's transaction, like [`Enqueue::tx`](crate::Enqueue::tx).
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> NewBatch<'a, Tx> {
        NewBatch(self.0.tx(transaction))
    }
}

impl<Tx> NewBatch<'_, Tx> {
    /// Adds a job that runs once after all members have finished, whatever their outcomes. It reads
    /// those from [`Attempt::batch`](crate::Attempt::batch), and cannot have a unique key, a run
    /// time or parents.
    pub fn then(self, follow_up: impl Into<Job>) -> Self {
        let Track { client, request, transaction } = self.0;
        let request = request.and_then(|request| request.then(client, follow_up.into()));
        Self(Track { client, request, transaction })
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for NewBatch<'a, Tx> {
    type Output = Result<Batch, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Track { client, request, transaction } = self.0;
        Box::pin(async move {
            let batch = Sender::new(client, transaction).track(request?).await?;
            Ok(Batch::new(client.tracked(batch.handle), batch.follow_up))
        })
    }
}
