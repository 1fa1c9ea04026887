//! Transactions on the in-memory database: lock waits, timeouts and notifications.

use std::fmt;
use std::time::Duration;

use awa_driver::core::limits::LOCK_TIMEOUT_MS;
use awa_driver::core::promise::PromiseKind;
use awa_driver::core::spare::SPARE_AFTER_MS;
use awa_driver::core::{Refusal, Reply, Step, UserError};
use awa_driver::listen::Notified;
use awa_driver::tokio_postgres::{error::SqlState, types::Type};
use awa_driver::{
    Answers, Begin, Begun, BoxFuture, ClientError, Connection, Era, Error, Executor, Flush,
    Flushed, Row, ServerError, Statement, TextRow,
};
use awa_world::{Applied, Raised, SessionId};
use tokio::time::{Instant, timeout_at};

use super::{Memory, Open, State, closed};

/// How often a waiting step checks whether the lock's holder has timed out.
const RECHECK: Duration = Duration::from_secs(1);

/// A connection.
pub(super) struct Link {
    memory: Memory,
    failovers: u64,
    idle_timeout: Option<Duration>,
    /// The open transaction's session and number.
    open: Option<(SessionId, u64)>,
    lock_timeout: Option<Duration>,
    /// What to send at the commit.
    notifications: Vec<Notified>,
}

impl Link {
    pub(super) fn new(memory: &Memory, idle_timeout: Option<Duration>) -> Self {
        let (failovers, memory) = (memory.state().failovers, memory.clone());
        let notifications = Vec::new();
        Self { memory, failovers, idle_timeout, open: None, lock_timeout: None, notifications }
    }

    /// Waits while all of the model's sessions are in use.
    async fn begin(&mut self) {
        let memory = self.memory.clone();
        loop {
            let released = memory.0.released.notified();
            if self.try_begin(&mut memory.state()) {
                return;
            }
            released.await;
        }
    }

    fn try_begin(&mut self, state: &mut State) -> bool {
        let Some(session) = (1..=u8::MAX).map(SessionId).find(|s| !state.world.is_open(*s)) else {
            return false;
        };
        state.world.begin(session);
        state.transactions += 1;
        state.open.insert(session, Open { number: state.transactions, expires_at: None });
        (self.open, self.lock_timeout) = (Some((session, state.transactions)), None);
        true
    }

    /// The transaction's session, unless the server has ended it. Restarts its idle timeout.
    fn session(&self, state: &mut State) -> Result<SessionId, ClientError> {
        let (session, number) = self.open.ok_or_else(|| {
            server_error(SqlState::IN_FAILED_SQL_TRANSACTION, "the transaction was rolled back")
        })?;
        let is_own = |open: &&mut Open| open.number == number && state.failovers == self.failovers;
        let open = state.open.get_mut(&session).filter(is_own).ok_or_else(closed)?;
        open.expires_at = self.idle_timeout.map(|timeout| Instant::now() + timeout);
        Ok(session)
    }

    /// Runs a step, waiting for locks as PostgreSQL would.
    async fn apply(&mut self, step: &Step, is_read_only: bool) -> Result<Reply, ClientError> {
        self.lock_timeout = lock_timeout(step).or(self.lock_timeout);
        self.poll_keys(step).await?;
        let (memory, give_up) =
            (self.memory.clone(), self.lock_timeout.map(|t| Instant::now() + t));
        loop {
            let released = memory.0.released.notified();
            if let Some(reply) = self.try_apply(&mut memory.state(), step, is_read_only)? {
                return Ok(reply);
            }
            let now = Instant::now();
            if give_up.is_some_and(|at| now >= at) {
                return Ok(Reply::Refused(Refusal::LockTimeout));
            }
            let _ = timeout_at(give_up.unwrap_or(now + RECHECK).min(now + RECHECK), released).await;
        }
    }

    /// The World stores a spare job at once, but PostgreSQL first waits for the key.
    async fn poll_keys(&self, step: &Step) -> Result<(), ClientError> {
        let give_up = Instant::now() + Duration::from_millis(SPARE_AFTER_MS.into());
        loop {
            let released = self.memory.0.released.notified();
            let session = self.session(&mut self.memory.state())?;
            let polls = self.memory.state().world.polls_for_key(session, step);
            if !polls || timeout_at(give_up, released).await.is_err() {
                return Ok(());
            }
        }
    }

    /// `None`: the step has to wait.
    fn try_apply(
        &mut self,
        state: &mut State,
        step: &Step,
        is_read_only: bool,
    ) -> Result<Option<Reply>, ClientError> {
        let session = self.session(state)?;
        let reply = match state.world.apply(session, step) {
            Applied::Reply(reply @ Reply::Refused(_)) => return Ok(Some(reply)),
            Applied::Reply(reply) => reply,
            Applied::Waits { .. } => return Ok(None),
            Applied::Raised(raised) => return Err(raised_error(&raised)),
        };
        let mut ask = |step| state.world.apply(session, &step);
        if is_read_only && ask(Step::ReadOwnXid) != Applied::Reply(Reply::OwnXid(None)) {
            let code = SqlState::READ_ONLY_SQL_TRANSACTION;
            return Err(server_error(code, "cannot write in a read-only transaction"));
        }
        if let Step::Wake { lanes } = step {
            self.notifications.push(Notified::Lanes(lanes.clone()));
        } else if let (Step::WakeCommitted { waiting }, Reply::StillOpen(open)) = (step, &reply) {
            let ended = waiting.iter().filter(|(xid, _)| !open.contains(xid));
            self.notifications.extend(ended.map(|(_, lanes)| Notified::Lanes(lanes.clone())));
        } else if let Step::RequestCancel { .. } = step
            && let Applied::Reply(Reply::WorkersListed(workers)) = ask(Step::ListWorkers)
        {
            self.notifications.extend(workers.iter().map(|w| Notified::Cancel(w.process.worker)));
        }
        Ok(Some(reply))
    }

    /// Commits or rolls back.
    fn end(&mut self, commits: bool) -> Result<(), ClientError> {
        let mut state = self.memory.state();
        let (session, notifications) =
            (self.session(&mut state), std::mem::take(&mut self.notifications));
        self.open = None;
        let session = match session {
            Ok(session) => session,
            Err(error) => return if commits { Err(error) } else { Ok(()) },
        };
        state.open.remove(&session);
        if commits {
            state.world.commit(session);
            let is_heard = |listener: &tokio::sync::mpsc::UnboundedSender<Notified>| {
                notifications.iter().all(|notified| listener.send(notified.clone()).is_ok())
            };
            state.listeners.retain(is_heard);
        } else {
            state.world.rollback(session);
        }
        self.memory.0.released.notify_waiters();
        Ok(())
    }

    async fn run(&mut self, flush: Flush<'_>) -> Result<Flushed, Error> {
        if flush.begins() && self.is_reusable() {
            self.begin().await;
        } else if flush.begins() {
            return Err(Error::postgres("begin", closed()));
        }
        let mut replies = Vec::with_capacity(flush.steps().len());
        for step in flush.steps() {
            match self.apply(step, flush.is_read_only()).await {
                Ok(refused @ Reply::Refused(_)) => {
                    self.discard();
                    replies.push(refused);
                    return Ok(Flushed::new(replies, false));
                }
                Ok(reply) => replies.push(reply),
                Err(error) => {
                    self.discard();
                    return Err(Error::postgres(step.to_string(), error));
                }
            }
        }
        if flush.commits() || flush.rolls_back() {
            self.end(flush.commits()).map_err(|error| Error::postgres("commit", error))?;
        }
        Ok(Flushed::new(replies, self.open.is_some()))
    }
}

impl Connection for Link {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(self.run(flush))
    }

    fn query<'a>(&'a mut self, _: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        Box::pin(async { Err(no_sql()) })
    }

    fn discard(&mut self) {
        if self.open.is_some() {
            // A rollback cannot fail.
            let _ = self.end(false);
        }
    }

    fn era(&self) -> Option<Era> {
        Some(Era::new(self.failovers))
    }

    fn is_reusable(&self) -> bool {
        self.memory.state().failovers == self.failovers
    }

    fn is_watched(&self) -> bool {
        true
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.discard();
    }
}

/// The lock timeout that a step's SQL sets for the rest of its transaction.
fn lock_timeout(step: &Step) -> Option<Duration> {
    let ms = match step {
        Step::ExcludeWriters { timeout_ms: ms, .. }
        | Step::Exclude { timeout_ms: ms, .. }
        | Step::AwaitHolders { timeout_ms: ms, .. }
        | Step::ExcludeDeltas { timeout_ms: ms, .. }
        | Step::ExcludeCounters { timeout_ms: ms }
        | Step::LockRetention { timeout_ms: ms }
        | Step::TakeKeys { wait_ms: ms, .. }
        | Step::TakeTurn { wait_ms: ms, .. }
        | Step::EnqueueUnique { wait_ms: ms, .. }
        | Step::AwaitProducers { wait_ms: ms, .. } => *ms,
        Step::LockLane { .. }
        | Step::LockLanes { .. }
        | Step::TryLane { .. }
        | Step::Fence { .. }
        | Step::FenceClaims { .. }
        | Step::WaitBriefly => 500,
        Step::FenceAttempt { .. } | Step::FenceClaimedAttempt { .. } | Step::HoldAttempt { .. } => {
            2_000
        }
        Step::WritePromise { entry, .. } if entry.kind == PromiseKind::Signal => LOCK_TIMEOUT_MS,
        Step::ReceiveMessage { .. } => LOCK_TIMEOUT_MS,
        Step::TrackJobs { tracking } => tracking.key?.2,
        _ => return None,
    };
    Some(Duration::from_millis(ms.into()))
}

fn raised_error(raised: &Raised) -> ClientError {
    let code = match raised {
        Raised::DuplicateKey(_) => SqlState::UNIQUE_VIOLATION,
        Raised::BadJson(_) => SqlState::INVALID_TEXT_REPRESENTATION,
        Raised::OutOfRange(_) => SqlState::NUMERIC_VALUE_OUT_OF_RANGE,
    };
    server_error(code, &format!("{raised:?}"))
}

fn server_error(code: SqlState, message: &str) -> ClientError {
    let (table, column, constraint) = (None, None, None);
    let (ends_session, text) = (false, message.to_owned());
    let server = ServerError { code, ends_session, message: text, table, column, constraint };
    ClientError::of_server(server, message)
}

fn no_sql() -> ClientError {
    ClientError::of_client(false, UserError::InMemory.to_string())
}

/// A caller's transaction on a [`Memory`]. Dropping it rolls it back.
pub struct MemoryTransaction(Link);

impl MemoryTransaction {
    pub(super) async fn begin(memory: &Memory) -> Self {
        let mut link = Link::new(memory, None);
        link.begin().await;
        Self(link)
    }

    /// Commits the transaction.
    ///
    /// # Errors
    /// Fails if an earlier error or a failover has rolled it back.
    pub fn commit(mut self) -> Result<(), Error> {
        self.0.end(true).map_err(|error| Error::postgres("commit", error))
    }
}

impl fmt::Debug for MemoryTransaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryTransaction").finish_non_exhaustive()
    }
}

/// The rows of a database that runs no SQL.
#[derive(Debug)]
pub enum NoRow {}

impl Row for NoRow {
    fn place(&self, _: &str) -> Option<usize> {
        match *self {}
    }

    fn raw(
        &self,
        _: usize,
    ) -> Result<(Type, Option<&[u8]>), Box<dyn std::error::Error + Sync + Send>> {
        match *self {}
    }
}

impl Executor for MemoryTransaction {
    type Row = NoRow;

    async fn execute(&mut self, _: Vec<Statement>) -> Answers<NoRow> {
        Answers { given: Vec::new(), failed: Some((0, no_sql())) }
    }

    fn as_model(&mut self) -> Option<&mut dyn Connection> {
        Some(&mut self.0)
    }
}

impl Begin for &Memory {
    type Transaction = MemoryTransaction;

    async fn begin(self) -> Result<MemoryTransaction, Error> {
        Ok(self.transaction().await)
    }
}

impl Begun for MemoryTransaction {
    type Client = Self;

    fn client(&self) -> &Self {
        self
    }

    fn client_mut(&mut self) -> &mut Self {
        self
    }

    fn executor(&mut self) -> impl Executor {
        self
    }

    async fn commit(self) -> Result<(), Error> {
        Self::commit(self)
    }

    async fn rollback(self) -> Result<(), Error> {
        Ok(())
    }
}
