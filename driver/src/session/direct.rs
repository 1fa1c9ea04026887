//! Methods for programs that use a [`Session`] directly. Each forwards to a [`Checkout`].

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use awa_connect::response::simple_query;
use awa_core::{BatchId, LaneId, Operation, Slot};
use awa_sqlgen::{Look, Sql};
use tokio_postgres::Client;

use super::{Exclusive, Session};
use crate::checkout::{Checkout, Ran};
use crate::connect::ANSWER_WITHIN;
use crate::error::{ClientError, Error};
use crate::flush::{Flush, Flushed};
use crate::interface::{BoxFuture, Connection, TextRow};
use crate::leadership::Leader;
use crate::lock_holder::LockHolder;

#[allow(clippy::missing_errors_doc, reason = "documented on `Checkout`")]
impl Session {
    /// See [`Checkout::run`]. If the previous call was dropped, its transaction is rolled back first.
    pub async fn run<O: Operation>(&mut self, operation: O) -> Ran<O> {
        self.exclusive().await?.run(operation).await
    }

    /// See [`Checkout::run_leading`].
    pub async fn run_leading<O: Operation>(&mut self, leader: Leader, operation: O) -> Ran<O> {
        self.exclusive().await?.run_leading(leader, operation).await
    }

    /// See [`Checkout::run_read_only`].
    pub async fn run_read_only<O: Operation>(&mut self, operation: O) -> Ran<O> {
        self.exclusive().await?.run_read_only(operation).await
    }

    /// See [`Checkout::inspect`].
    pub async fn look(&self, look: Look) -> Result<Vec<String>, Error> {
        self.shared().inspect(look.into()).await
    }

    /// See [`Checkout::check_briefly`].
    pub async fn check(&self) -> Result<(), Error> {
        self.shared().check_briefly().await
    }

    /// Whether the connection leads to the server itself, and not to a transaction pooler.
    #[must_use]
    pub fn is_to_the_server(&self) -> bool {
        self.is_direct()
    }

    /// See [`Checkout::end_frozen_holder`].
    pub async fn end_frozen_holder(&self, lane: LaneId) -> Result<Option<LockHolder>, Error> {
        self.shared().end_frozen_holder(lane).await
    }

    /// See [`Checkout::table_holder`].
    pub async fn table_holder(&self, slot: Option<Slot>) -> Result<Option<LockHolder>, Error> {
        self.shared().table_holder(slot).await
    }

    /// See [`Checkout::fence_holders`].
    pub async fn fence_holders(
        &self,
        claims: &[BatchId],
    ) -> Result<BTreeMap<BatchId, LockHolder>, Error> {
        self.shared().fence_holders(claims).await
    }

    async fn exclusive(&mut self) -> Result<Checkout<'_>, Error> {
        if self.is_interrupted() {
            self.ask("rollback").await.map_err(|error| Error::postgres("rollback", error))?;
            self.is_interrupted.store(false, Ordering::Relaxed);
        }
        let (sql, answer_within) = (self.sql.clone(), self.answer_within());
        Ok(Checkout::new(Box::new(Exclusive(self)), &sql, answer_within))
    }

    pub(crate) fn shared(&self) -> Checkout<'_> {
        Checkout::new(Box::new(Shared(&self.client, Some(self))), &self.sql, self.answer_within())
    }

    fn answer_within(&self) -> std::time::Duration {
        self.watch.as_ref().map_or(ANSWER_WITHIN, |watch| watch.answer_within)
    }
}

/// Uses a caller's connection, which the caller watches.
pub(crate) fn borrow<'a>(client: &'a Client, sql: &Sql) -> Checkout<'a> {
    Checkout::new(Box::new(Shared(client, None)), sql, ANSWER_WITHIN)
}

/// A connection behind a shared reference, and its session if it has one. It caches no statements.
struct Shared<'a>(&'a Client, Option<&'a Session>);

impl Shared<'_> {
    async fn answered<T>(&self, exchange: impl Future<Output = T>) -> T {
        match self.1 {
            Some(session) => session.answered(false, exchange).await,
            None => exchange.await,
        }
    }
}

impl Connection for Shared<'_> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(self.answered(flush.send(self.0)))
    }

    fn query<'a>(
        &'a mut self,
        script: &'a str,
    ) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        Box::pin(async { Ok(TextRow::all(self.answered(simple_query(self.0, script)).await?)) })
    }

    fn discard(&mut self) {
        self.1.inspect(|session| session.is_interrupted.store(true, Ordering::Relaxed));
    }

    fn is_watched(&self) -> bool {
        true
    }
}
