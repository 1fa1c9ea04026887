//! An enqueue that has not been awaited yet, and may be handed a transaction before.

use std::future::{Future, IntoFuture};
use std::pin::Pin;

use awa_driver::core::UserError;
use awa_driver::core::ops::EnqueueOutcome;
use awa_driver::{Error, Executor};

use super::Client;
use super::enqueue::OwnTransaction;
use crate::job::{Job, JobParts};

/// A pending enqueue. Await it, optionally after attaching your own transaction with
/// [`Enqueue::tx`].
///
/// Where a `Future` is required, as in `tokio::spawn` or `join!`, call [`IntoFuture::into_future`].
#[must_use = "nothing is enqueued until this is awaited"]
pub struct Enqueue<'a, Out, Tx = OwnTransaction> {
    client: &'a Client,
    jobs: Result<Vec<JobParts>, UserError>,
    /// Whether outcomes are wanted job by job, or may be made of ids.
    tells_keys: bool,
    token: Option<String>,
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
        let traced = |job: J| {
            job.into().parts().map(|mut parts| {
                client.trace(&mut parts);
                parts
            })
        };
        let jobs = jobs.into_iter().map(traced).collect();
        Self { client, jobs, tells_keys: false, token: None, transaction: None, answer }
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
        let Self { client, jobs, tells_keys, token, transaction: _, answer } = self;
        Enqueue { client, jobs, tells_keys, token, transaction: Some(transaction), answer }
    }
}

impl Enqueue<'_, Vec<EnqueueOutcome>> {
    /// Tells for each job whether it is new.
    pub(super) fn telling_keys(mut self) -> Self {
        self.tells_keys = true;
        self
    }

    /// Enqueues the jobs only once for `token`.
    pub(super) fn once(mut self, token: &str) -> Self {
        self.token = Some(token.to_owned());
        self.telling_keys()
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
        let Self { client, jobs, tells_keys, token, transaction, answer } = self;
        Box::pin(async move {
            let jobs = jobs?;
            let is_keyed = tells_keys || jobs.iter().any(JobParts::is_keyed);
            let outcomes = match (transaction, is_keyed) {
                (None, true) => client.enqueue_keyed_alone(token.as_deref(), jobs).await?,
                (Some(mut tx), true) => {
                    client.enqueue_keyed_within(&mut tx, token.as_deref(), jobs).await?
                }
                (None, false) => new(client.enqueue_alone(jobs).await?),
                (Some(mut tx), false) => new(client.enqueue_within(&mut tx, jobs).await?),
            };
            Ok(answer(outcomes)?)
        })
    }
}

fn new(jobs: Vec<awa_driver::core::JobId>) -> Vec<EnqueueOutcome> {
    jobs.into_iter().map(EnqueueOutcome::New).collect()
}
