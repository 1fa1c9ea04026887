//! Sends a chain of statements with its BEGIN and COMMIT, in as few round trips as the executor allows.

use awa_core::Step;
use awa_sqlgen::{Answer, Chain, Record, Sql, Statement};

use super::{Broken, Flush, Replies, Shortcuts, begin_script, read_answers};
use crate::error::ClientError;
use crate::executor::{Answers, Executor};

/// The result of a chain.
pub(super) enum Chained {
    Answered(Vec<Answer<Record>>),
    /// Nothing has happened.
    Declined,
    Failed(Failed),
}

/// A failure of a statement that stands for a whole flush.
pub(super) struct Failed {
    pub(super) error: ClientError,
    /// Whether a transaction block may be open.
    is_in_block: bool,
}

impl Shortcuts {
    /// `statements` stand for the steps of `flush`.
    pub(super) async fn exchange_chain<E: Executor>(
        &self,
        flush: Flush<'_>,
        statements: &[Statement],
        executor: &mut E,
    ) -> Result<Chained, Broken> {
        let Some(chain) = flush.sql.chain(statements) else { return Ok(Chained::Declined) };
        let checks_writable = flush.is_whole()
            && flush.traits.needs_writable
            && !flush.steps.iter().any(Step::rejects_read_only);
        let mut statement = chain.statement(checks_writable);
        let is_prepared = !executor.needs_transaction(&statement);
        if flush.is_whole() && is_prepared && !self.learned().is_strict {
            match self.exchange_alone(flush, &chain, statement, executor).await? {
                Chained::Declined => statement = chain.statement(false),
                done @ (Chained::Answered(_) | Chained::Failed(_)) => return Ok(done),
            }
        }
        if executor.pipelines() {
            return Ok(Chained::Declined);
        }
        let begin =
            flush.begins.then(|| begin_script(flush.sql, flush.steps, flush.traits.needs_writable));
        let commit = flush.commits().then_some("commit");
        let is_one_round_trip = is_prepared && begin.is_none() && commit.is_none();
        if !is_one_round_trip && let Some(inlined) = chain.inlined() {
            // An error ends a simple query, so nothing runs after a cancelled BEGIN.
            let parts = [begin.as_deref(), Some(&inlined), commit];
            let script = Vec::from_iter(parts.into_iter().flatten()).join(";\n");
            return exchange_script(flush, &chain, &script, executor).await;
        }
        let parts = [
            begin.as_deref().map(Statement::script),
            Some(statement),
            commit.map(Statement::script),
        ];
        let answers = executor.execute(parts.into_iter().flatten().collect()).await;
        match answers.failed {
            Some((at, error)) => {
                Ok(Chained::Failed(Failed::in_block(error, at > usize::from(flush.begins))))
            }
            None => read(flush, &chain, &answers.given),
        }
    }

    /// Sends the chain without BEGIN. sqlx 0.8 leaves a transaction open if an application drops the future of `begin`, so on
    /// an executor like that, the chain checks for one.
    async fn exchange_alone<E: Executor>(
        &self,
        flush: Flush<'_>,
        chain: &Chain<'_>,
        statement: Statement,
        executor: &mut E,
    ) -> Result<Chained, Broken> {
        let statement = if executor.pipelines() { statement } else { Chain::only_alone(statement) };
        let answers = executor.execute(vec![statement]).await;
        if let Some((_, error)) = answers.failed {
            return Ok(Chained::Failed(Failed::alone(error)));
        }
        let chained = read(flush, chain, &answers.given)?;
        if matches!(chained, Chained::Declined) {
            let is_strict = executor.pipelines() || has_strict_default(executor).await?;
            self.learned().is_strict = is_strict;
        }
        Ok(chained)
    }
}

async fn has_strict_default(executor: &mut impl Executor) -> Result<bool, Broken> {
    let rows = executor.send_script(Sql::default_isolation()).await;
    let rows = rows.map_err(|source| Broken::Client { at: "begin".to_owned(), source })?;
    Ok(rows.first().and_then(|row| row.get(0)) != Some("read committed"))
}

async fn exchange_script<E: Executor>(
    flush: Flush<'_>,
    chain: &Chain<'_>,
    script: &str,
    executor: &mut E,
) -> Result<Chained, Broken> {
    let rows = match executor.send_script(script).await {
        Ok(rows) => rows,
        // The error doesn't say which statement has failed.
        Err(error) => return Ok(Chained::Failed(Failed::in_block(error, flush.commits()))),
    };
    let given = chain.read_text(rows.iter().map(|row| row.get(0)));
    given.map(Chained::Answered).map_err(|error| flush.misshapen(error.what))
}

/// A chain that returns no row has run no step.
fn read<R: awa_sqlgen::Row>(
    flush: Flush<'_>,
    chain: &Chain<'_>,
    given: &[Answer<R>],
) -> Result<Chained, Broken> {
    let rows = given.iter().find_map(|answer| match answer {
        Answer::Rows(rows) => Some(rows),
        Answer::Done | Answer::Copied(_) => None,
    });
    let Some(rows) = rows.filter(|rows| !rows.is_empty()) else { return Ok(Chained::Declined) };
    chain.read(rows).map(Chained::Answered).map_err(|error| flush.misshapen(error.what))
}

impl Failed {
    pub(super) const fn alone(error: ClientError) -> Self {
        Self { error, is_in_block: false }
    }

    fn in_block(error: ClientError, may_be_of_commit: bool) -> Self {
        Self { error: if may_be_of_commit { error.of_commit() } else { error }, is_in_block: true }
    }

    /// Returns the refusal that the error stands for, or else the error.
    pub(super) fn into_refusal(self, flush: Flush<'_>) -> Result<Replies, Broken> {
        let answers = Answers::<Record> { given: Vec::new(), failed: Some((0, self.error)) };
        let step = flush.main_step().map_or(&[][..], std::slice::from_ref);
        let refused = read_answers(step, answers, false, flush.commits().then_some(0))?;
        Ok(Replies { has_ended: !self.is_in_block, ..refused })
    }

    /// Ends the transaction, so that the flush can be sent again.
    pub(super) async fn roll_back(self, executor: &mut impl Executor) -> Result<(), Broken> {
        if !self.is_in_block {
            return Ok(());
        }
        match executor.execute(vec![Statement::script("rollback")]).await.failed {
            Some((_, source)) => Err(Broken::Client { at: "rollback".to_owned(), source }),
            None => Ok(()),
        }
    }
}
