//! Runs operations on one connection, one after another.

mod finish;
mod guarded;
mod interrupted;
mod pooled;

use std::future::Future;
use std::time::{Duration, Instant};

use awa_core::ops::{End, Ended, Lost, Stop};
use awa_core::{Fault, Operation, Refusal, Reply, Step, Transaction, UniqueEnqueue};
use awa_sqlgen::Sql;
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::connect::{Connector, Link};
use crate::error::{Damage, Error, Mismatch};
use crate::executor::{Pipeline, Prepared};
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
    /// The statements to send instead of `sql`, if the session calls functions.
    calls: Option<Sql>,
    statements: Statements,
    is_direct: bool,
    /// The default isolation level is known to be stricter than READ COMMITTED.
    is_strict: bool,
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
            calls: None,
            statements,
            is_direct: statements == Statements::Named,
            is_strict: false,
            named,
            watch,
            is_read_only,
            refused_at,
            swept_at: None,
            under_way,
            exchanges,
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
        let watch = link.watch(connector, options.answer_within);
        let session = Self { watch: Some(watch), ..Self::new(link, sql, statements) };
        if is_direct {
            return Ok(session);
        }
        let adapted = Box::pin(session.adapt_to_pooler(may_name)).await;
        adapted.map_err(|error| Error::postgres("check what the pooler supports", error))
    }

    /// Makes the session call functions for the most frequent steps, so that the server caches
    /// their plans even with [`Statements::Unnamed`]. The role must be allowed to execute them.
    #[must_use]
    pub fn through_functions(self) -> Self {
        Self { calls: Some(self.sql.through_functions()), ..self }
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
        self.is_direct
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
        if let Err(error) = &ran {
            self.is_read_only |= error.is_read_only();
            self.stop_caching_after(error);
        }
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
        if begin && commit && !self.is_strict && matches!(steps, [step] if step.is_self_contained())
        {
            // At a stricter isolation level, the step does nothing and says so.
            let flushed = self.send(steps, Within::Alone, is_long).await?;
            self.is_strict = matches!(
                flushed.replies[..],
                [Reply::UniqueEnqueued(UniqueEnqueue::WrongIsolation(_))]
            );
            if !self.is_strict {
                return Ok(flushed);
            }
        }
        self.send(steps, Within::Own { begin, commit }, is_long).await
    }

    async fn send(
        &mut self,
        steps: &[Step],
        within: Within,
        is_long: bool,
    ) -> Result<Flushed, Broken> {
        let named = match self.statements {
            Statements::Named => Some(&mut self.named),
            Statements::Unnamed => None,
        };
        let mut pipeline = Pipeline { client: &self.client, named };
        let sql = self.calls.as_ref().unwrap_or(&self.sql);
        let exchange = flush(&mut pipeline, sql, steps, within);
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
