//! Chooses the cheapest way to send a flush on any driver (docs/internals/drivers.md).

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_core::{Reply, Step, UniqueEnqueue};
use awa_sqlgen::{Answer, Row, Single, Sql, Statement};
use tokio::time::Instant;
use tokio_postgres::error::SqlState;

use super::chain::{Chained, Failed};
use super::{Broken, Flush, Replies, read_answers};
use crate::error::ClientError;
use crate::executor::{Answers, Executor};

/// Errors after the functions or their privileges were removed, as by a restore.
pub(crate) const UNAVAILABLE: [SqlState; 2] =
    [SqlState::UNDEFINED_FUNCTION, SqlState::INSUFFICIENT_PRIVILEGE];
/// How long a shortcut is avoided after it has failed. A migration or a grant may restore it.
const AVOIDED_FOR: Duration = Duration::from_secs(300);
/// A claim of several jobs raises the crowding by this much, and any other claim lowers it by one. A declined call costs about twice
/// what an accepted one saves, so claims skip their function while more than a third of them take several jobs.
const CROWDING_STEP: u8 = 2;
/// The crowding from which claims skip their function. One claim of several jobs doesn't reach it.
const CROWDED: u8 = CROWDING_STEP + 1;
/// After a backlog, three claims in a row must take at most one job.
const CROWDING_MAX: u8 = CROWDED + 2;

/// What the connections of one role have learned about an installation. It affects only speed.
#[derive(Debug, Default)]
pub struct Shortcuts(Mutex<Learned>);

#[derive(Debug)]
pub(super) struct Learned {
    /// The default isolation level is known to be stricter than READ COMMITTED.
    pub(super) is_strict: bool,
    /// Whether the role could execute all functions of chains when it was last asked.
    has_chains: bool,
    chain_failed_at: Option<Instant>,
    single_failed_at: Option<Instant>,
    /// How often recent claims took several jobs. The first claim expects a backlog.
    crowding: u8,
}

impl Default for Learned {
    fn default() -> Self {
        Self {
            is_strict: false,
            has_chains: false,
            chain_failed_at: None,
            single_failed_at: None,
            crowding: CROWDED,
        }
    }
}

impl Shortcuts {
    pub(super) fn learned(&self) -> MutexGuard<'_, Learned> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether an executor that pipelines can be expected to send this flush as a chain.
    pub(crate) fn can_chain(&self, flush: &Flush<'_>) -> bool {
        let learned = self.learned();
        let is_available = !learned.is_strict && !is_recent(learned.chain_failed_at);
        is_available && flush.is_whole() && Sql::can_chain(flush.steps)
    }

    /// Sends a flush that has steps.
    pub(crate) async fn send<E: Executor>(
        &self,
        flush: Flush<'_>,
        executor: &mut E,
    ) -> Result<Replies, Broken> {
        if let Some(sent) = self.send_alone(flush, executor).await? {
            return Ok(sent);
        }
        let mut sent = self.send_single(flush, executor).await?;
        if sent.is_none() {
            sent = self.send_chained(flush, executor).await?;
        }
        let sent = match sent {
            Some(sent) => sent,
            None => super::flush(executor, flush.sql, flush.steps, flush.within()).await?,
        };
        self.note_claim_size(&sent.replies);
        Ok(sent)
    }

    /// Sends a self-contained step without BEGIN. Like each shortcut, it returns `None` if nothing has happened.
    async fn send_alone<E: Executor>(
        &self,
        flush: Flush<'_>,
        executor: &mut E,
    ) -> Result<Option<Replies>, Broken> {
        let [step] = flush.steps else { return Ok(None) };
        if !flush.is_whole() || !step.is_self_contained() || self.learned().is_strict {
            return Ok(None);
        }
        let statement = flush.sql.render(step);
        if !may_stand_alone(executor, &statement) {
            return Ok(None);
        }
        let sent =
            read_answers(flush.steps, executor.execute(vec![statement]).await, false, Some(0))?;
        // At a stricter isolation level, the step does nothing and says so.
        let is_strict = matches!(
            sent.replies[..],
            [Reply::UniqueEnqueued(UniqueEnqueue::WrongIsolation(_)) | Reply::IsolationRejected]
        );
        self.learned().is_strict = is_strict;
        Ok((!is_strict).then_some(Replies { has_ended: true, ..sent }))
    }

    /// Sends the claim, the completion or the retry of a single job to its own function.
    async fn send_single<E: Executor>(
        &self,
        flush: Flush<'_>,
        executor: &mut E,
    ) -> Result<Option<Replies>, Broken> {
        let (steps, confirmation) = match flush.steps {
            [steps @ .., last @ Step::ConfirmClaim { .. }] => (steps, Some(last)),
            steps => (steps, None),
        };
        if !flush.is_whole() || !self.tries_single(steps) {
            return Ok(None);
        }
        let Some(single) = flush.sql.single(steps) else { return Ok(None) };
        let failed = if confirmation.is_none() && may_stand_alone(executor, &single) {
            let Answers { given, failed } = executor.execute(vec![single]).await;
            let Some((_, error)) = failed else { return self.read_single(flush, steps, given) };
            Failed::alone(error)
        } else {
            let mut statements = vec![single];
            statements.extend(confirmation.map(|step| flush.sql.render(step)));
            match Box::pin(self.exchange_chain(flush, &statements, executor)).await? {
                Chained::Answered(given) => return self.read_single(flush, steps, given),
                Chained::Declined => return Ok(None),
                Chained::Failed(failed) => failed,
            }
        };
        if !is_of_shortcut(&failed.error) {
            return failed.into_refusal(flush).map(Some);
        }
        tracing::debug!(error = %failed.error, "single jobs are sent as separate steps");
        self.learned().single_failed_at = Some(Instant::now());
        failed.roll_back(executor).await.map(|()| None)
    }

    fn tries_single(&self, steps: &[Step]) -> bool {
        let learned = self.learned();
        let is_claim = steps.iter().any(|step| matches!(step, Step::ClaimReady { .. }));
        let expects_several = is_claim && learned.crowding >= CROWDED;
        !learned.is_strict && !is_recent(learned.single_failed_at) && !expects_several
    }

    /// The first of `given` answers `steps`, and the others answer the rest of the flush.
    fn read_single<R: Row>(
        &self,
        flush: Flush<'_>,
        steps: &[Step],
        given: Vec<Answer<R>>,
    ) -> Result<Option<Replies>, Broken> {
        let Some(Answer::Rows(rows)) = given.first() else {
            return Err(flush.misshapen("no rows".to_owned()));
        };
        let read = Single::read(steps, rows).map_err(|error| flush.misshapen(error.what))?;
        self.learned().is_strict |= matches!(read, Single::WrongIsolation);
        let Single::Done(mut replies) = read else { return Ok(None) };
        let given = given.into_iter().skip(1).collect();
        let rest = read_answers(
            &flush.steps[steps.len()..],
            Answers { given, failed: None },
            false,
            None,
        )?;
        replies.extend(rest.replies);
        Ok(Some(Replies { replies, ..rest }))
    }

    fn note_claim_size(&self, replies: &[Reply]) {
        for reply in replies {
            if let Reply::Claimed(claimed) = reply {
                let mut learned = self.learned();
                learned.crowding = match claimed.jobs.len() {
                    0 | 1 => learned.crowding.saturating_sub(1),
                    2.. => (learned.crowding + CROWDING_STEP).min(CROWDING_MAX),
                };
            }
        }
    }

    /// Sends all steps as one statement, where a pipeline is impossible or unwanted.
    async fn send_chained<E: Executor>(
        &self,
        flush: Flush<'_>,
        executor: &mut E,
    ) -> Result<Option<Replies>, Broken> {
        let is_wanted = !executor.pipelines() || (flush.traits.expects_refusal && flush.is_whole());
        if !is_wanted
            || flush.is_read_only()
            || !Sql::can_chain(flush.steps)
            || !self.has_chains(flush, executor).await?
        {
            return Ok(None);
        }
        let statements: Vec<Statement> =
            flush.steps.iter().map(|step| flush.sql.render(step)).collect();
        let failed = match Box::pin(self.exchange_chain(flush, &statements, executor)).await? {
            Chained::Answered(given) => {
                return read_answers(flush.steps, Answers { given, failed: None }, false, None)
                    .map(Some);
            }
            Chained::Declined => return Ok(None),
            Chained::Failed(failed) => failed,
        };
        if is_of_shortcut(&failed.error) {
            tracing::debug!(error = %failed.error, "a chain of steps failed");
            self.note_chain_failed(&failed.error, executor.pipelines());
            if flush.begins {
                return failed.roll_back(executor).await.map(|()| None);
            }
        }
        failed.into_refusal(flush).map(Some)
    }

    /// Checks the role's privileges first, because a chain that fails in the middle of a transaction cannot fall back.
    async fn has_chains<E: Executor>(
        &self,
        flush: Flush<'_>,
        executor: &mut E,
    ) -> Result<bool, Broken> {
        let Learned { has_chains, chain_failed_at, .. } = *self.learned();
        if is_recent(chain_failed_at) {
            return Ok(false);
        }
        if has_chains || executor.pipelines() {
            return Ok(true);
        }
        if !flush.begins {
            return Ok(false);
        }
        let rows = executor.send_script(&flush.sql.has_chained_functions()).await;
        let rows = rows.map_err(|source| Broken::Client {
            at: "check the role's privileges".to_owned(),
            source,
        })?;
        let has_chains = rows.first().is_some_and(|row| row.is_true(0));
        let mut learned = self.learned();
        if !has_chains && learned.chain_failed_at.replace(Instant::now()).is_none() {
            tracing::info!(
                "the role cannot execute a worker's functions, so each step takes a round trip; see `awa grants`"
            );
        }
        learned.has_chains = has_chains;
        Ok(has_chains)
    }

    /// The missing privilege may be a step's own, so where it is possible, the next check decides.
    fn note_chain_failed(&self, error: &ClientError, is_unchecked: bool) {
        let mut learned = self.learned();
        learned.has_chains = false;
        if is_unchecked || error.code() == Some(&SqlState::PROGRAM_LIMIT_EXCEEDED) {
            learned.chain_failed_at = Some(Instant::now());
        }
    }
}

/// On other executors, only a chain goes without BEGIN: see `exchange_alone`.
fn may_stand_alone(executor: &impl Executor, statement: &Statement) -> bool {
    executor.pipelines() && !executor.needs_transaction(statement)
}

fn is_recent(failure: Option<Instant>) -> bool {
    failure.is_some_and(|at| at.elapsed() < AVOIDED_FOR)
}

/// Whether the steps themselves may succeed: a function is unavailable, or their rows don't fit in one value.
fn is_of_shortcut(error: &ClientError) -> bool {
    error
        .code()
        .is_some_and(|code| UNAVAILABLE.contains(code) || *code == SqlState::PROGRAM_LIMIT_EXCEEDED)
}
