//! Sends steps as one flush, with BEGIN and COMMIT around them, and reads their replies.

mod chain;
mod request;
mod shortcuts;

use std::borrow::Cow;

use awa_core::{Refusal, Reply, Step};
use awa_sqlgen::{Answer, Misshapen, Mode, Row, Sql, Statement, read};
use tokio_postgres::error::SqlState;

use crate::checkout::unexpected;
use crate::error::{ClientError, Damage, Error, Mismatch};
use crate::executor::{Answers, Executor};
pub(crate) use request::{Close, Traits};
pub use request::{Flush, Flushed};
pub use shortcuts::Shortcuts;
pub(crate) use shortcuts::UNAVAILABLE;

/// The transaction that a flush is a part of.
#[derive(Clone, Copy)]
pub(crate) enum Within {
    /// One of the engine's own. The flush sends BEGIN and COMMIT if asked to. With `needs_writable`, it fails on a read-only server.
    Own { begin: bool, commit: bool, needs_writable: bool },
    /// Likewise, and the flush begins it as READ ONLY.
    Reading { commit: bool },
    /// One of the caller's, whose search path is emptied for the flush if asked to.
    Callers { clears_path: bool },
    /// One of the caller's that nothing of the caller's follows in. Its first flush ends the caller's part.
    Ending { first: bool },
}

/// The result of a flush.
pub(crate) struct Replies {
    /// One reply per step, up to the first refusal.
    pub(crate) replies: Vec<Reply>,
    /// Whether the transaction has failed: it can only be rolled back.
    pub(crate) aborted: bool,
    /// Whether it failed before the last statement was sent.
    pub(crate) is_cut_short: bool,
    /// Whether it had no transaction block, so that there is nothing to roll back.
    pub(crate) has_ended: bool,
}

/// Why a flush gave no replies.
pub(crate) enum Broken {
    /// The client's error, and the step that it was about.
    Client { at: String, source: ClientError },
    /// As `Client`, but after a COMMIT was sent and not answered.
    Unknown { at: String, source: ClientError },
    /// The queue ring has lost the row that says which slot is open, or a lane is gone.
    NoOpenSlot,
    /// An answer that doesn't have its statement's columns.
    Misshapen { step: String, what: String },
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
            Self::Misshapen { step, what } => unexpected(&step, what),
        }
    }
}

/// Sends `steps`, with BEGIN and COMMIT around them if asked to, and reads all answers.
pub(crate) async fn flush<E: Executor>(
    executor: &mut E,
    sql: &Sql,
    steps: &[Step],
    within: Within,
) -> Result<Replies, Broken> {
    if let Within::Callers { .. } = within
        && let [Step::EnqueueReady { jobs: ready }, Step::EnqueueDeferred { jobs: deferred }] =
            steps
    {
        // One statement: a call dropped between two would leave half a batch in the transaction.
        let mut answers = executor.execute(vec![sql.enqueue_mixed(ready, deferred)]).await;
        if let [Answer::Rows(rows)] = &mut answers.given[..]
            && rows.len() >= ready.len()
        {
            let of_deferred = rows.split_off(ready.len());
            answers.given.push(Answer::Rows(of_deferred));
        }
        return read_answers(steps, answers, false, None);
    }
    let mut statements = Vec::with_capacity(steps.len() + 2);
    statements.extend(steps.iter().map(|step| render(sql, step, within)));
    let fits_any = steps.iter().all(Step::fits_any_snapshot);
    let stands_alone =
        matches!(&statements[..], [s] if s.is_bound() && !executor.needs_transaction(s));
    let (mut opening, closing) = match within {
        // A lone statement is a transaction by itself, at the default isolation level. If any level
        // will do, BEGIN and COMMIT are omitted: one message instead of three for a single enqueue.
        Within::Own { begin: true, commit: true, .. } if fits_any && stands_alone => {
            // Polls make up for a lost notification, which is no reason to commit an application's transaction.
            let stores = |step: &Step| {
                !step.is_read() && !matches!(step, Step::Wake { .. } | Step::WakeCommitted { .. })
            };
            if !executor.pipelines() && steps.iter().any(stores) {
                return write_alone(executor, steps, statements.remove(0)).await;
            }
            (None, None)
        }
        Within::Own { begin, commit, needs_writable } => {
            (begin.then(|| begin_script(sql, steps, needs_writable)), commit.then_some("commit"))
        }
        Within::Reading { commit } => {
            (Some(Sql::begin_read_only().into()), commit.then_some("commit"))
        }
        Within::Ending { first } => (first.then(|| Sql::end_own().into()), None),
        Within::Callers { clears_path: false } => (None, None),
        Within::Callers { clears_path: true } => {
            (Some(Sql::clear_search_path().into()), Some(Sql::restore_search_path()))
        }
    };
    let awaits_begin = matches!(within, Within::Own { .. } | Within::Reading { .. })
        && !steps.iter().all(Sql::tolerates_failed_begin);
    if let Some(text) = opening.take_if(|_| awaits_begin) {
        let mut begun = executor.execute(vec![Statement::script(&*text)]).await;
        if let Some((_, error)) = &mut begun.failed {
            error.set_before_commit();
            return read_answers(steps, begun, true, None);
        }
    }
    let begins = opening.is_some();
    let commits =
        matches!(within, Within::Own { commit: true, .. } | Within::Reading { commit: true });
    if let Some(text) = opening {
        statements.insert(0, Statement::script(&*text));
    }
    statements.extend(closing.map(Statement::script));
    let last = statements.len().saturating_sub(1);
    let answers = executor.execute(statements).await;
    read_answers(steps, answers, begins, commits.then_some(last))
}

/// Sends a write without BEGIN, and commits if it has joined a transaction that an application left open in its pool.
/// Such a statement returns a row whenever it writes.
async fn write_alone<E: Executor>(
    executor: &mut E,
    steps: &[Step],
    statement: Statement,
) -> Result<Replies, Broken> {
    let mut answers = executor.execute(vec![Sql::reporting_alone(statement)]).await;
    if let [Answer::Rows(rows)] = &answers.given[..]
        && rows.first().is_some_and(|row| !matches!(row.get("is_alone"), Ok(true)))
        && is_left_open(executor, steps).await?
    {
        tracing::warn!(
            "committing a transaction that the application left open on a pooled connection; commit or roll back before you return a connection to the pool"
        );
        let committed = executor.execute(vec![Statement::script("commit")]).await;
        answers.failed = committed.failed.map(|(_, error)| (1, error));
        return read_answers(steps, answers, false, Some(1));
    }
    read_answers(steps, answers, false, Some(0))
}

/// Whether a transaction block is open after `steps`. If there is none they have committed, so an error hides their outcome.
async fn is_left_open(executor: &mut impl Executor, steps: &[Step]) -> Result<bool, Broken> {
    let at = || steps.last().map(Step::to_string).unwrap_or_default();
    let rows = executor.send_script(Sql::is_in_transaction()).await;
    let rows = rows.map_err(|source| Broken::Unknown { at: at(), source })?;
    let is_open = rows.first().map(|row| row.is_true(0));
    is_open.ok_or_else(|| Broken::Misshapen { step: at(), what: "no rows".to_owned() })
}

fn begin_script(sql: &Sql, steps: &[Step], needs_writable: bool) -> Cow<'static, str> {
    let begin = Sql::begin_for(steps);
    if needs_writable && !steps.iter().any(Step::rejects_read_only) {
        return format!("{}; {}", begin.trim_end(), sql.check_writable()).into();
    }
    begin
}

/// Renders a step. Enqueues usually run with sequential scans enabled, so one that joins a transaction
/// without them must not share their prepared statement: PostgreSQL would remember the inflated cost of
/// its generic plan, and plan every later enqueue on the connection.
fn render(sql: &Sql, step: &Step, within: Within) -> Statement {
    let is_usual =
        matches!(within, Within::Own { begin: true, .. } | Within::Callers { clears_path: false });
    match sql.render(step) {
        Statement { sql, mode: Mode::Bind(values) }
            if !is_usual && matches!(step, Step::EnqueueReady { .. }) =>
        {
            Statement { sql, mode: Mode::PlanAndBind(values) }
        }
        statement => statement,
    }
}

/// Reads the replies. `committing`: the number of the statement that commits, if one was sent.
fn read_answers<R: Row>(
    steps: &[Step],
    answers: Answers<R>,
    begins: bool,
    committing: Option<usize>,
) -> Result<Replies, Broken> {
    let begun = usize::from(begins);
    let mut replies = Vec::with_capacity(steps.len());
    for (step, answer) in steps.iter().zip(answers.given.into_iter().skip(begun)) {
        if matches!(&answer, Answer::Rows(rows) if rows.is_empty()) && reads_open_slot(step) {
            return Err(Broken::NoOpenSlot);
        }
        let reply = read(step, answer);
        replies.push(
            reply
                .map_err(|Misshapen { what }| Broken::Misshapen { step: step.to_string(), what })?,
        );
    }
    let Some((at, source)) = answers.failed else {
        return Ok(Replies { replies, aborted: false, is_cut_short: false, has_ended: false });
    };
    if let Some(refusal) = refusal(&source) {
        // If COMMIT was refused, nothing was committed: the refusal replaces the last reply.
        replies.truncate(steps.len().saturating_sub(1));
        replies.push(Reply::Refused(refusal));
        return Ok(Replies {
            replies,
            aborted: true,
            is_cut_short: source.is_before_commit(),
            has_ended: false,
        });
    }
    if lacks_open_slot(&source) {
        return Err(Broken::NoOpenSlot);
    }
    let follows_steps = at == begun + steps.len();
    let source = if committing.is_some() && follows_steps { source.of_commit() } else { source };
    // If PostgreSQL answered a statement with an error, COMMIT rolled everything back. An executor may send a COMMIT of its own.
    let committing = if source.is_of_commit() { Some(at) } else { committing };
    let is_unknown = committing.is_some_and(|last| source.hides_a_commit(at == last));
    let step = match at.checked_sub(begun) {
        Some(at) => steps.get(at),
        // BEGIN was sent with everything else, so the last step is the one that may have happened.
        None if is_unknown => steps.last(),
        None => None,
    };
    let at = match step {
        Some(step) => step.to_string(),
        None if at < begun => "begin".to_owned(),
        None if committing.is_some() => "commit".to_owned(),
        None => "restore the search path".to_owned(),
    };
    Err(if is_unknown { Broken::Unknown { at, source } } else { Broken::Client { at, source } })
}

/// Whether the step reads the open slot: then an answer without rows means that no slot is open.
fn reads_open_slot(step: &Step) -> bool {
    matches!(step, Step::ReadCursor | Step::ObserveRing { .. })
}

/// Whether an insert failed because the open slot or the job's lane doesn't exist. Then no partition
/// accepts the row, which violates no named constraint; for a deferred job the lane is NULL.
fn lacks_open_slot(error: &ClientError) -> bool {
    error.server().is_some_and(|server| {
        let has_slot = server.code != SqlState::CHECK_VIOLATION || server.constraint.is_some();
        let has_lane = server.code != SqlState::NOT_NULL_VIOLATION
            || server.column.as_deref() != Some("lane_id");
        server.table.is_some() && !(has_slot && has_lane)
    })
}

/// Maps PostgreSQL's error codes to contention that the engine expects.
fn refusal(error: &ClientError) -> Option<Refusal> {
    let code = error.code()?;
    if *code == SqlState::LOCK_NOT_AVAILABLE {
        Some(Refusal::LockTimeout)
    } else if *code == SqlState::T_R_DEADLOCK_DETECTED
        || *code == SqlState::T_R_SERIALIZATION_FAILURE
    {
        Some(Refusal::Conflict)
    } else {
        None
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use awa_core::Ring;

    use super::*;

    use crate::error::ServerError;
    use crate::executor::PostgresRow;

    fn server_error(code: &str, ends_session: bool) -> ServerError {
        let (message, code) = (String::new(), tokio_postgres::error::SqlState::from_code(code));
        ServerError { code, ends_session, message, table: None, column: None, constraint: None }
    }

    /// If the connection is lost with the whole transaction sent, the error names the step that may
    /// have happened, not "begin".
    #[test]
    fn what_may_have_happened_is_not_that_it_began() {
        let steps = [Step::LockRing { ring: Ring::Queue }, Step::ObserveRing { ring: Ring::Queue }];
        let said = |committing| {
            let failed = Some((0, ClientError::of_client(true, "lost")));
            let answers = Answers::<PostgresRow> { given: vec![], failed };
            match read_answers(&steps, answers, true, committing) {
                Err(Broken::Unknown { at, .. }) => (true, at),
                Err(Broken::Client { at, .. }) => (false, at),
                Err(Broken::NoOpenSlot | Broken::Misshapen { .. }) | Ok(_) => panic!("neither"),
            }
        };
        assert_eq!(said(Some(3)), (true, steps[1].to_string()));
        assert_eq!(said(None), (false, "begin".to_owned()));
    }

    /// A pooler that loses its server in COMMIT sends an error with a SQLSTATE, and so does a server that ends a session
    /// whose COMMIT waits for a standby.
    #[test]
    fn an_error_that_hides_a_commit_leaves_the_outcome_unknown() {
        let is_unknown = |code: &str, at| {
            let server = server_error(code, code != "23514" && code != "57014");
            let failed = Some((at, ClientError::of_server(server, "refused")));
            let answers = Answers::<PostgresRow> { given: vec![], failed };
            let read = read_answers(&[Step::ReadCursor], answers, true, Some(2));
            matches!(read, Err(Broken::Unknown { .. }))
        };
        let hide =
            [("08P01", 1), ("08006", 2), ("XX000", 1), ("58000", 1), ("57P01", 2), ("57014", 2)];
        let tell = [("57P01", 1), ("23514", 2), ("57014", 1)];
        assert!(hide.iter().all(|(code, at)| is_unknown(code, *at)));
        assert!(!tell.iter().any(|(code, at)| is_unknown(code, *at)));
    }
}
