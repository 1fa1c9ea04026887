//! Runs operations on one connection, one after another.

mod finish;
mod guarded;
mod interrupted;

use std::future::Future;
use std::time::{Duration, Instant};

use awa_core::ops::{End, Ended, Lost, Stop};
use awa_core::{Fault, Operation, Refusal, Reply, Step, Transaction};
use awa_sqlgen::{Answer, Misshapen, Row, Sql, Statement, Timestamptz};
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::connect::{Connector, Link};
use crate::error::{Damage, Error, Mismatch};
use crate::executor::{Executor, Pipeline, Prepared};
use crate::flush::{Broken, Flushed, Within, flush};
use crate::pool::SessionOptions;
use crate::reads::only_reads;
use crate::stalled::Refused;
use crate::watch::Watch;
use interrupted::Exchanges;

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
    statements: Statements,
    named: Prepared,
    /// `None`: the caller watches the connection.
    watch: Option<Watch>,
    /// The server has become a standby: another one takes the writes.
    is_read_only: bool,
    /// When the server last refused a step for a lock that others held.
    refused_at: Option<Instant>,
    /// When this session last looked for stalled clients after a refusal.
    swept_at: Option<Instant>,
    /// An operation is running. Still set after one was dropped half-way: its transaction may be open.
    under_way: bool,
    exchanges: Exchanges,
}

impl Session {
    /// Creates a session on the caller's connection, which waits for answers without a time limit.
    #[must_use]
    pub fn new(client: impl Into<Client>, sql: Sql, statements: Statements) -> Self {
        let (client, named, watch, refused_at) = (client.into(), Prepared::default(), None, None);
        let (is_read_only, under_way, exchanges) = (false, false, Exchanges::default());
        Self {
            client,
            sql,
            statements,
            named,
            watch,
            is_read_only,
            refused_at,
            swept_at: None,
            under_way,
            exchanges,
        }
    }

    /// Creates a session that detects and closes a lost connection. Statements are named if no pooler is in between.
    pub(crate) fn watched(
        link: Link,
        connector: Connector,
        sql: Sql,
        options: SessionOptions,
    ) -> Self {
        let is_direct = link.backend().is_direct && !options.behind_pooler;
        let statements = if is_direct { Statements::Named } else { Statements::Unnamed };
        let watch = link.watch(connector, options.answer_within);
        Self { watch: Some(watch), ..Self::new(link, sql, statements) }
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
        self.statements == Statements::Named
    }

    /// Whether a write was refused because the server is a standby.
    pub(crate) fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// Whether the session can be reused: the connection is open, its server takes writes and has
    /// the newest known timeline, and no operation was dropped half-way on it.
    #[must_use]
    pub fn is_reusable(&self) -> bool {
        let superseded = self.watch.as_ref().is_some_and(|watch| watch.backend.is_superseded());
        !self.is_interrupted() && !self.is_read_only && !superseded && !self.client.is_closed()
    }

    /// Runs an operation to its end in its own transaction. A refusal rolled it back: it can be tried again.
    ///
    /// # Errors
    /// PostgreSQL's error; [`Error::is_outcome_unknown`] if the connection was lost in COMMIT;
    /// [`Error::as_fault`] if an invariant is violated. In all but the unknown case nothing changed.
    pub async fn run<O: Operation>(
        &mut self,
        operation: O,
    ) -> Result<Result<O::Outcome, Refusal>, Error> {
        self.begin_run().await?;
        let ran = self.drive(operation, Progress::Fresh).await;
        self.end_run(ran)
    }

    async fn begin_run(&mut self) -> Result<(), Error> {
        if self.is_interrupted() {
            // The last operation's future was dropped before its end: its transaction may still be open.
            self.rollback(Progress::Open).await?;
            self.exchanges = Exchanges::default();
        }
        self.under_way = true;
        Ok(())
    }

    fn end_run<O>(&mut self, ran: Result<O, Error>) -> Result<O, Error> {
        self.under_way = false;
        self.is_read_only |= ran.as_ref().is_err_and(Error::is_read_only);
        ran
    }

    /// Sends a query that is not a step, and returns the answer's rows.
    pub(crate) async fn ask(
        &self,
        text: &str,
    ) -> Result<Vec<SimpleQueryMessage>, tokio_postgres::Error> {
        self.answered(false, self.client.simple_query(text)).await
    }

    /// Time without taking data after which a client counts as frozen.
    pub(crate) fn frozen_after(&self) -> Duration {
        self.watch.as_ref().map_or(Duration::from_secs(30), Watch::frozen_after)
    }

    /// Waits for an answer for as long as the server works on it.
    pub(crate) async fn answered<T>(&self, is_long: bool, exchange: impl Future<Output = T>) -> T {
        self.exchanges.begin();
        let answer = match &self.watch {
            Some(watch) => watch.answered(is_long, exchange).await,
            None => exchange.await,
        };
        self.exchanges.end();
        answer
    }

    async fn drive<O: Operation>(
        &mut self,
        operation: O,
        state: Progress,
    ) -> Result<Result<O::Outcome, Refusal>, Error> {
        let at = String::from("begin");
        let refused_before = self.refused_at;
        let mut running = Running {
            session: self,
            state,
            is_long: false,
            may_write: false,
            wanted: Refused::Lock,
            at,
            broken: None,
        };
        // Boxed, since it would add several kilobytes to the future of every caller.
        let ended = Box::pin(operation.run(&mut running)).await;
        let Running { state, may_write, wanted, at, broken, .. } = running;
        if let Some(broken) = broken {
            return Err(self.give_up(broken, may_write).await);
        }
        if ended.is_ok() {
            self.commit(state, may_write).await?;
        } else {
            self.rollback(state).await?;
        }
        if may_write && self.refused_at != refused_before {
            Box::pin(self.sweep(wanted)).await;
        }
        outcome(ended, &at)
    }

    /// Ends stalled clients after a lock was refused, unless it has just looked for them.
    async fn sweep(&mut self, refused: Refused) {
        let Some(watch) = &self.watch else { return };
        if self.swept_at.is_none_or(|at| at.elapsed() >= watch.answer_within) {
            self.swept_at = Some(Instant::now());
            self.end_stalled_after(refused).await;
        }
    }

    /// Whether COMMIT is sent only after the answers. Behind a pooler this is so for claims: a busy pooler
    /// may run a claim long after the client has given up, and its jobs would then wait for their deadline.
    fn answers_first(&self, steps: &[Step]) -> bool {
        !self.is_direct() && steps.iter().any(|step| matches!(step, Step::ClaimReady { .. }))
    }

    /// Sends `steps`, reads their answers, and returns the transaction's state. Statements after a lock that
    /// is likely to be refused are sent only once the lock is taken: otherwise each would leave an error in
    /// the server's log. Such locks are those on tables, and for a while after a refusal all others.
    async fn flush(
        &mut self,
        steps: &[Step],
        begin: bool,
        commit: bool,
        is_long: bool,
    ) -> Result<(Vec<Reply>, Progress), Broken> {
        let is_contended = self.refused_at.is_some_and(|at| at.elapsed() < CONTENDED_FOR);
        let is_likely_refused = |step: &Step| step.locks_tables() || (is_contended && step.waits());
        let mut replies = Vec::with_capacity(steps.len());
        let mut pieces = steps.split_inclusive(is_likely_refused).peekable();
        while let Some(piece) = pieces.next() {
            let (begin, commit) = (begin && replies.is_empty(), commit && pieces.peek().is_none());
            let flushed = self.flush_piece(piece, begin, commit, is_long).await?;
            replies.extend(flushed.replies);
            if flushed.aborted {
                self.refused_at = Some(Instant::now());
            }
            if commit {
                return Ok((replies, Progress::Ended));
            }
            if flushed.aborted {
                return Ok((replies, Progress::Aborted));
            }
        }
        Ok((replies, Progress::Open))
    }

    async fn flush_piece(
        &mut self,
        steps: &[Step],
        begin: bool,
        commit: bool,
        is_long: bool,
    ) -> Result<Flushed, Broken> {
        let named = match self.statements {
            Statements::Named => Some(&mut self.named),
            Statements::Unnamed => None,
        };
        let mut pipeline = Pipeline { client: &self.client, named };
        let exchange = flush(&mut pipeline, &self.sql, steps, Within::Own { begin, commit });
        match &self.watch {
            Some(watch) => {
                let installation = (!only_reads(steps)).then_some(&self.sql);
                watch.answered_unblocking(is_long, installation, exchange).await
            }
            None => exchange.await,
        }
    }
}

/// The transaction of an operation that runs on a session.
struct Running<'a> {
    session: &'a mut Session,
    state: Progress,
    is_long: bool,
    /// Whether a step that is not a read was sent.
    may_write: bool,
    /// What a refusal would be about.
    wanted: Refused,
    /// The last step that was sent.
    at: String,
    /// Why there were no replies.
    broken: Option<Broken>,
}

impl Transaction for Running<'_> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        let (begin, commit) =
            (self.state == Progress::Fresh, commits && !self.session.answers_first(&steps));
        if let Some(step) = steps.last() {
            self.at = step.to_string();
        }
        tracing::trace!(begin, commit, steps = steps.len(), last = self.at, "flush");
        self.may_write |= !only_reads(&steps);
        if steps.iter().any(Step::locks_tables) {
            self.wanted = Refused::Table;
        }
        self.is_long |= steps.iter().any(Step::begins_long_work);
        match self.session.flush(&steps, begin, commit, self.is_long).await {
            Ok((replies, state)) => {
                self.state = state;
                Ok(replies)
            }
            Err(broken) => {
                self.broken = Some(broken);
                Err(Lost)
            }
        }
    }
}

/// The outcome of an operation whose last step was `at`.
pub(crate) fn outcome<O>(ended: Ended<O>, at: &str) -> Result<Result<O, Refusal>, Error> {
    let fault = match ended {
        Ok(outcome) | Err(End::With(outcome)) => return Ok(Ok(outcome)),
        Err(End::Stop(Stop::Refused(refusal))) => return Ok(Err(refusal)),
        Err(End::Stop(Stop::Fault(fault))) => fault,
        Err(End::Stop(Stop::Lost)) => {
            Fault::UnexpectedReply { step: at.to_owned(), reply: "nothing".to_owned() }
        }
    };
    tracing::error!(%fault, after = at, "the books don't balance");
    Err(Error::fault(at, fault))
}

/// The state of an operation's transaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Fresh,
    Open,
    Aborted,
    Ended,
}

impl Broken {
    pub(crate) fn into_error(self, sql: &Sql) -> Error {
        match self {
            Self::NoOpenSlot => {
                let (schema, damage) = (sql.schema().as_str().to_owned(), Damage::NoOpenSlot);
                Error::installation(Mismatch::Damaged { schema, damage })
            }
            Self::Client { at, source } => Error::postgres(at, source),
            Self::Unknown { at, source } => Error::unknown(at, source),
            Self::Misshapen { step, what } => {
                Error::fault(step.clone(), Fault::UnexpectedReply { step, reply: what })
            }
        }
    }
}

/// Runs steps inside transactions that the caller owns: an enqueue is part of the caller's business
/// transaction and commits or rolls back with it. The transaction may be of any client that is an
/// [`Executor`].
#[derive(Debug)]
pub struct Embedded {
    pub(crate) sql: Sql,
    clears_path: bool,
}

impl Embedded {
    /// Creates one for the installation of `sql`.
    #[must_use]
    pub fn new(sql: Sql) -> Self {
        Self { sql, clears_path: true }
    }

    /// Returns a copy that runs every step under the caller's search path, so that a dropped call
    /// cannot leave the path changed. Functions in that path may shadow PostgreSQL's own (H85).
    #[must_use]
    pub fn keeping_search_path(&self) -> Self {
        Self { sql: self.sql.clone(), clears_path: false }
    }

    /// Reads the server's clock on the caller's transaction.
    ///
    /// # Errors
    /// PostgreSQL's.
    pub async fn clock(&self, transaction: impl Executor) -> Result<awa_core::Instant, Error> {
        let doing = "ask for the clock";
        let row = ask(transaction, Sql::clock(), doing).await?;
        row.at::<Timestamptz>(0).map(|now| now.0).map_err(|e| misshapen(doing, e))
    }

    /// Runs an operation on the caller's transaction, without BEGIN or COMMIT: one that needs a single flush, or that
    /// only enqueues.
    ///
    /// # Errors
    /// As for [`Embedded::run`]; [`Error::as_fault`] if it would keep locks that others need.
    pub async fn drive<O: Operation>(
        &self,
        transaction: impl Executor,
        operation: O,
    ) -> Result<O::Outcome, Error> {
        let mut running = Embedding { embedded: self, transaction, error: None };
        let ended = operation.run(&mut running).await;
        if let Some(error) = running.error {
            return Err(error);
        }
        outcome(ended, "embed")?.map_err(|refusal| Error::refused("embed", refusal))
    }

    /// Runs `steps` in one flush on the caller's transaction, without BEGIN or COMMIT.
    ///
    /// Enqueuing is correct at every isolation level. Any other step needs READ COMMITTED, where each
    /// statement has its own snapshot; the level is checked before such a step is sent (law 16).
    ///
    /// Steps that `Client` doesn't offer in a caller's transaction run with an empty search path and
    /// the engine's planner settings, which are restored afterwards. Roll back if you drop such a call.
    ///
    /// # Errors
    /// [`Error::as_isolation`] for a step that needs a newer snapshot than the transaction may have.
    /// PostgreSQL's error, or a refusal: the caller's transaction can then only be rolled back.
    pub async fn run(
        &self,
        mut transaction: impl Executor,
        steps: &[Step],
    ) -> Result<Vec<Reply>, Error> {
        let needs_check = |step: &&Step| !step.fits_any_snapshot() && !step.is_self_contained();
        if let Some(step) = steps.iter().find(needs_check) {
            fresh_snapshots(&mut transaction, step).await?;
        }
        let clears_path = self.clears_path && !steps.iter().all(Sql::ignores_search_path);
        let within = Within::Callers { clears_path };
        let flushed = flush(&mut transaction, &self.sql, steps, within).await;
        let replies = flushed.map_err(|broken| broken.into_error(&self.sql))?.replies;
        if let Some(Reply::Refused(refusal)) = replies.last() {
            let at = steps.get(replies.len() - 1).map_or_else(String::new, Step::to_string);
            return Err(Error::refused(at, *refusal));
        }
        for (step, reply) in steps.iter().zip(&replies) {
            if let Reply::UniqueEnqueued(awa_core::UniqueEnqueue::WrongIsolation(level)) = reply {
                return Err(Error::isolation(step.to_string(), level.clone()));
            }
        }
        Ok(replies)
    }
}

/// An operation inside a caller's transaction.
struct Embedding<'a, E> {
    embedded: &'a Embedded,
    transaction: E,
    /// Why there were no replies.
    error: Option<Error>,
}

impl<E: Executor> Transaction for Embedding<'_, E> {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        // Others would wait for a lane or a slot that is locked for as long as the caller's transaction is open.
        let keeps_locks = |step: &&Step| {
            !step.fits_any_snapshot()
                && !matches!(step, Step::TakeKeys { .. } | Step::ReadToken { .. })
        };
        let replies = match steps.iter().find(keeps_locks).filter(|_| !commits) {
            None => self.embedded.run(&mut self.transaction, &steps).await,
            Some(step) => {
                let reply = "a caller's transaction takes one flush".to_owned();
                let step = step.to_string();
                Err(Error::fault("embed", Fault::UnexpectedReply { step, reply }))
            }
        };
        replies.map_err(|error| {
            self.error = Some(error);
            Lost
        })
    }
}

/// Asks a question without parameters that has one row.
async fn ask<E: Executor>(mut executor: E, text: &str, doing: &str) -> Result<E::Row, Error> {
    let mut answers = executor.execute(vec![Statement::question(text)]).await;
    if let Some((_, error)) = answers.failed {
        return Err(Error::postgres(doing, error));
    }
    let row = match answers.given.pop() {
        Some(Answer::Rows(mut rows)) => rows.pop(),
        Some(Answer::Done | Answer::Copied(_)) | None => None,
    };
    row.ok_or_else(|| misshapen(doing, Misshapen { what: "no row came back".to_owned() }))
}

fn misshapen(doing: &str, Misshapen { what }: Misshapen) -> Error {
    Error::fault(doing, Fault::UnexpectedReply { step: doing.to_owned(), reply: what })
}

/// Refuses `step` unless each statement of the transaction has a fresh snapshot (READ COMMITTED).
async fn fresh_snapshots(executor: impl Executor, step: &Step) -> Result<(), Error> {
    let doing = "ask for the isolation level";
    let row = ask(executor, Sql::isolation(), doing).await?;
    // PostgreSQL treats READ UNCOMMITTED as READ COMMITTED.
    match row.at::<&str>(0).map_err(|e| misshapen(doing, e))? {
        "read committed" | "read uncommitted" => Ok(()),
        level => Err(Error::isolation(step.to_string(), level.to_owned())),
    }
}
