//! Enqueues tracked jobs and batches.

use std::future::IntoFuture;

use awa_driver::core::UserError;
use awa_driver::{BoxFuture, Error, Executor};

use super::tracked::{Batch, Tracked};
use crate::client::{Client, OwnTransaction};
use crate::enqueue::request::TrackRequest;
use crate::enqueue::send::Sender;
use crate::job::Job;

/// # Workflows
impl Client {
    /// Enqueues a job whose outcome can be awaited, or that has [parents](Job::after) or a
    /// [failure hook](Job::on_failure).
    ///
    /// ```no_run
    /// # async fn invoice(client: awa::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let job = client.track(awa::Job::new("invoice", &42)).await?;
    /// let total: u64 = job.result(std::time::Duration::from_secs(30)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// If a tracked job holds the same unique key, nothing is stored and that job is returned.
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. Also fails, storing nothing, if a parent is unknown or is a
    /// batch with [`NewBatch::then`], or if an untracked job holds the unique key.
    pub fn track(&self, job: impl Into<Job>) -> Track<'_> {
        Track::new(self, TrackRequest::single(self, job.into()))
    }

    /// Enqueues up to 100,000 jobs atomically as a batch, which finishes once all of them have. It
    /// fails unless they all succeed, except with the follow-up [`NewBatch::then`]. Members can
    /// [add members](crate::Attempt::add_members) while they run.
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. Members cannot have unique keys or parents.
    pub fn batch<J: Into<Job>>(&self, members: impl IntoIterator<Item = J>) -> NewBatch<'_> {
        let mut request = TrackRequest::members(self, members);
        request.iter_mut().for_each(|request| request.tracking.opens_batch = true);
        NewBatch(Track::new(self, request))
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
    const fn new(client: &'a Client, request: Result<TrackRequest, UserError>) -> Self {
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
pub struct NewBatch<'a, Tx = OwnTransaction>(Track<'a, Tx>);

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
    ///
    /// The batch then completes even if members fail, so other jobs can depend only on the follow-up.
    pub fn then(self, follow_up: impl Into<Job>) -> Self {
        let Track { client, request, transaction } = self.0;
        let request = request.and_then(|request| request.then(client, follow_up.into()));
        Self(Track { client, request, transaction })
    }

    /// Like [`NewBatch::then`], but the follow-up runs only once all members have succeeded.
    ///
    /// Otherwise the batch fails when its last member finishes, which cancels the follow-up. Retrying a member reopens the
    /// batch, and the follow-up is retried automatically once all have succeeded.
    pub fn on_success(self, follow_up: impl Into<Job>) -> Self {
        let mut batch = self.then(follow_up);
        batch.0.request.iter_mut().for_each(|request| request.tracking.is_strict = true);
        batch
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
