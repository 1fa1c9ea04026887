//! A tokio-postgres connection, as a [`Connection`].

mod direct;
mod pooled;

use std::ops::DerefMut;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa_connect::Watch;
use awa_connect::response::simple_query;
use awa_connect::stalled::Refused;
use awa_core::Step;
use awa_sqlgen::Sql;
use tokio::time::Instant;
use tokio_postgres::Client;

use crate::connect::{Connector, Link};
use crate::error::{ClientError, Error};
use crate::executor::{Pipeline, Prepared};
use crate::flush::{Close, Flush, Flushed, Replies, Shortcuts};
use crate::interface::{BoxFuture, Connection, Era, TextRow};
use crate::pool::SessionOptions;
pub(crate) use direct::borrow;

/// Time after a refusal in which further locks are likely to be refused.
const CONTENDED_FOR: Duration = Duration::from_secs(60);

/// How a session prepares its statements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statements {
    /// Prepared by name once per connection: the fastest.
    Named,
    /// Unnamed: works through a pooler that gives each transaction another server connection (H57).
    Unnamed,
}

/// A connection to one installation.
pub struct Session {
    client: Client,
    sql: Sql,
    /// Whether the most frequent steps are sent as function calls.
    calls_functions: bool,
    /// Its own, so that a new connection tries every shortcut again.
    shortcuts: Shortcuts,
    statements: Statements,
    /// `None` behind a pooler.
    pub(crate) era: Option<Era>,
    named: Prepared,
    /// `None`: the caller watches the connection.
    watch: Option<Watch>,
    /// The server has become a standby: another one takes the writes.
    pub(crate) is_read_only: bool,
    /// When the server last refused a step for a lock that others held.
    refused_at: Option<Instant>,
    /// What the current transaction was refused, if it writes.
    refused: Option<Refused>,
    /// When this session last looked for stalled clients after a refusal.
    swept_at: Option<Instant>,
    /// A call was dropped, so its transaction may be open.
    is_interrupted: AtomicBool,
    /// It belongs to no pool, which would close it gracefully after an interruption.
    pub(crate) is_dedicated: bool,
}

impl Session {
    /// Creates a session on the caller's connection, which waits for answers without a time limit.
    #[must_use]
    pub fn new(client: impl Into<Client>, sql: Sql, statements: Statements) -> Self {
        Self {
            client: client.into(),
            sql,
            calls_functions: false,
            shortcuts: Shortcuts::default(),
            statements,
            era: (statements == Statements::Named).then(Era::default),
            named: Prepared::default(),
            watch: None,
            is_read_only: false,
            refused_at: None,
            refused: None,
            swept_at: None,
            is_interrupted: AtomicBool::new(false),
            is_dedicated: false,
        }
    }

    /// Creates a session that detects and closes a lost connection. It caches plans in the best way that the connection allows.
    pub(crate) async fn watched(
        link: Link,
        connector: Connector,
        sql: Sql,
        options: SessionOptions,
    ) -> Result<Self, Error> {
        let is_direct = link.backend().is_direct && !options.behind_pooler;
        let statements = if is_direct { Statements::Named } else { Statements::Unnamed };
        let may_name = connector.prepared_statements();
        let is_for_engine = connector.0.is_for_engine();
        let watch = link.watch(connector, options.answer_within);
        let session = Self { watch: Some(watch), ..Self::new(link, sql, statements) };
        if is_direct {
            if is_for_engine {
                let prepared = session.ask(Sql::prepare_session()).await;
                prepared.map_err(|error| Error::postgres("set up a session", error))?;
            }
            return Ok(session);
        }
        let adapted = Box::pin(session.adapt_to_pooler(may_name)).await;
        adapted.map_err(|error| Error::postgres("check what the pooler supports", error))
    }

    /// Makes the session call functions for the most frequent steps, so that the server caches
    /// their plans even with [`Statements::Unnamed`]. The role must be allowed to execute them.
    #[must_use]
    pub fn through_functions(self) -> Self {
        Self { calls_functions: true, ..self }
    }

    /// The client. Statements sent on it run between operations.
    #[must_use]
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The statements of the installation.
    #[must_use]
    pub fn sql(&self) -> &Sql {
        &self.sql
    }

    /// Whether each transaction is known to run on the same server connection.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        self.era.is_some()
    }

    /// Whether the session can be reused: the connection is open, its server takes writes and has
    /// the newest known timeline, and no operation was dropped half-way on it.
    #[must_use]
    pub fn is_reusable(&self) -> bool {
        let superseded = self.watch.as_ref().is_some_and(|watch| watch.backend.is_superseded());
        !self.is_interrupted() && !self.is_read_only && !superseded && !self.client.is_closed()
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    fn saw_cancelled_wait(&self) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.closer.saw_cancelled_wait())
    }

    /// Closes the session, and waits until the server has ended it or the connection is lost.
    ///
    /// Behind a pooler, a running statement is left to finish. The pooler would replace an
    /// interrupted server connection while its backend still runs.
    pub(crate) async fn close(self) {
        let interrupts = self.is_direct();
        if let Some(watch) = self.watch {
            watch.answered(false, watch.closer.retire(self.client, interrupts)).await;
        }
    }

    /// Waits for an answer for as long as the server works on it.
    async fn answered<T>(&self, is_long: bool, exchange: impl Future<Output = T>) -> T {
        match &self.watch {
            Some(watch) => watch.answered(is_long, exchange).await,
            None => exchange.await,
        }
    }

    async fn ask(&self, script: &str) -> Result<Vec<TextRow>, tokio_postgres::Error> {
        self.answered(false, simple_query(&self.client, script)).await.map(TextRow::all)
    }

    async fn flush(&mut self, flush: Flush<'_>) -> Result<Flushed, Error> {
        let flushed = if flush.steps.is_empty() {
            self.answered(false, flush.send(&self.client)).await
        } else {
            self.flush_steps(flush).await
        };
        match &flushed {
            Ok(Flushed { is_open: true, .. }) => {}
            Ok(Flushed { is_open: false, .. }) => {
                if let Some(refused) = self.refused.take() {
                    Box::pin(self.sweep(refused)).await;
                }
            }
            Err(error) if error.is_outcome_unknown() && self.saw_cancelled_wait() => {
                return Err(flush.lost(ClientError::of_cancelled_wait()));
            }
            Err(error) => {
                // A READ ONLY transaction rejects writes on a primary, too.
                self.is_read_only |= error.is_read_only() && !flush.is_read_only();
                self.stop_caching_after(error);
            }
        }
        flushed
    }

    /// Statements after a lock that is likely to be refused are sent only once the lock is taken: otherwise each would
    /// leave an error in the server's log. Such locks are those on tables, and for a while after a refusal all others.
    /// A whole transaction is chained instead, if it can be, so that it holds no lock across a round trip.
    async fn flush_steps(&mut self, mut flush: Flush<'_>) -> Result<Flushed, Error> {
        let is_contended = self.refused_at.is_some_and(|at| at.elapsed() < CONTENDED_FOR);
        flush.traits.expects_refusal = is_contended && flush.steps.iter().any(Step::waits);
        let splits = is_contended && !self.shortcuts.can_chain(&flush);
        let is_likely_refused = |step: &Step| step.locks_tables() || (splits && step.waits());
        let mut replies = Vec::with_capacity(flush.steps.len());
        let mut pieces = flush.steps.split_inclusive(is_likely_refused).peekable();
        let mut close = Close::Later;
        while let Some(steps) = pieces.next() {
            close = if pieces.peek().is_none() { flush.close } else { Close::Later };
            let begins = flush.begins && replies.is_empty();
            let piece = self.flush_piece(Flush { steps, begins, close, ..flush }).await?;
            replies.extend(piece.replies);
            if piece.aborted {
                self.refused_at = Some(Instant::now());
                self.refused = flush.traits.may_write.then_some(flush.traits.refused());
                close = if piece.is_cut_short { Close::Later } else { close };
                break;
            }
        }
        // A pipelined COMMIT also ends a transaction that has failed.
        Ok(Flushed::new(replies, close == Close::Later))
    }

    async fn flush_piece(&mut self, piece: Flush<'_>) -> Result<Replies, Error> {
        let named = (self.statements == Statements::Named).then_some(&mut self.named);
        let mut pipeline = Pipeline { client: &self.client, named };
        let calls = self.calls_functions.then(|| piece.sql.through_functions());
        let exchange = self
            .shortcuts
            .send(piece.rendered_by(calls.as_ref().unwrap_or(piece.sql)), &mut pipeline);
        let sent = match &self.watch {
            Some(watch) => {
                let installation = (!piece.steps.iter().all(Step::is_read)).then_some(piece.sql);
                watch.answered_unblocking(piece.traits.is_long, installation, exchange).await
            }
            None => exchange.await,
        };
        sent.map_err(|broken| piece.error(broken))
    }

    /// Ends stalled clients after a lock was refused, unless it has just looked for them.
    async fn sweep(&mut self, refused: Refused) {
        let Some(watch) = &self.watch else { return };
        if self.swept_at.is_none_or(|at| at.elapsed() >= watch.answer_within) {
            self.swept_at = Some(Instant::now());
            self.shared().end_stalled(refused).await;
        }
    }
}

/// A session, however it is owned.
pub(crate) struct Exclusive<S>(pub(crate) S);

impl<S: DerefMut<Target = Session> + Send> Connection for Exclusive<S> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(Session::flush(&mut self.0, flush))
    }

    fn query<'a>(
        &'a mut self,
        script: &'a str,
    ) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        let session: &Session = &self.0;
        Box::pin(async move { Ok(session.ask(script).await?) })
    }

    fn discard(&mut self) {
        self.0.is_interrupted.store(true, Ordering::Relaxed);
        self.0.watch.as_ref().filter(|_| self.0.is_dedicated).inspect(|w| w.closer.close());
    }

    fn era(&self) -> Option<Era> {
        self.0.era
    }

    fn is_reusable(&self) -> bool {
        self.0.is_reusable()
    }

    fn is_watched(&self) -> bool {
        true
    }
}
