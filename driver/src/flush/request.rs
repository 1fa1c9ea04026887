//! What a driver is asked to flush, and what it returns.

use awa_connect::stalled::Refused;
use awa_core::{Reply, Step};
use awa_sqlgen::{Sql, Statement};

use super::{Broken, Shortcuts, Within, flush};
use crate::error::{ClientError, Error};
use crate::executor::Executor;

/// Part of a transaction: optionally `BEGIN`, any number of steps, and optionally `COMMIT` or `ROLLBACK`.
#[derive(Clone, Copy, Debug)]
pub struct Flush<'a> {
    pub(crate) sql: &'a Sql,
    pub(crate) steps: &'a [Step],
    pub(crate) begins: bool,
    pub(crate) close: Close,
    pub(crate) traits: Traits,
    /// `None` in a caller's transaction.
    pub(crate) shortcuts: Option<&'a Shortcuts>,
}

/// How a flush ends its transaction. One that rolls back has no steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    Later,
    Commit,
    Rollback,
}

/// What is known of a transaction from its steps so far.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Traits {
    pub(crate) is_read_only: bool,
    pub(crate) needs_writable: bool,
    pub(crate) may_write: bool,
    pub(crate) is_long: bool,
    /// Whether a lock is likely to be refused. Each pipelined statement behind it would leave an error in the server's log.
    pub(crate) expects_refusal: bool,
    locks_tables: bool,
}

impl Traits {
    pub(crate) const fn new(is_read_only: bool) -> Self {
        Self {
            is_read_only,
            needs_writable: false,
            may_write: false,
            is_long: false,
            expects_refusal: false,
            locks_tables: false,
        }
    }

    /// What a lock timeout was about.
    pub(crate) const fn refused(self) -> Refused {
        if self.locks_tables { Refused::Table } else { Refused::Lock }
    }

    pub(crate) fn note(&mut self, steps: &[Step]) {
        self.may_write |= !steps.iter().all(Step::is_read);
        self.is_long |= steps.iter().any(Step::begins_long_work);
        self.locks_tables |= steps.iter().any(Step::locks_tables);
    }
}

/// The result of a [`Flush`].
#[derive(Debug)]
pub struct Flushed {
    pub(crate) replies: Vec<Reply>,
    pub(crate) is_open: bool,
}

impl Flushed {
    /// One reply per step up to the first refusal, and whether the transaction has yet to be ended.
    #[must_use]
    pub const fn new(replies: Vec<Reply>, is_open: bool) -> Self {
        Self { replies, is_open }
    }
}

impl<'a> Flush<'a> {
    /// Steps in a caller's transaction.
    pub(crate) const fn inside(sql: &'a Sql, steps: &'a [Step]) -> Self {
        Self {
            sql,
            steps,
            begins: false,
            close: Close::Later,
            traits: Traits::new(false),
            shortcuts: None,
        }
    }

    /// Renders the flush as SQL, executes it and decodes the replies.
    ///
    /// # Errors
    /// Fails on any database error other than a refusal.
    pub async fn send(self, mut executor: impl Executor) -> Result<Flushed, Error> {
        if self.steps.is_empty() && self.close != Close::Later {
            let ended = executor.execute(vec![Statement::script(self.name())]).await;
            return match ended.failed.map(|(_, error)| error.of_commit()) {
                Some(error) if error.hides_a_commit(true) => Err(self.lost(error)),
                Some(error) => Err(Error::postgres(self.name(), error)),
                None => Ok(Flushed::new(Vec::new(), false)),
            };
        }
        let sent = match self.shortcuts {
            Some(shortcuts) => shortcuts.send(self, &mut executor).await,
            None => flush(&mut executor, self.sql, self.steps, self.within()).await,
        };
        let sent = sent.map_err(|broken| self.error(broken))?;
        // An executor that does not pipeline never sends the COMMIT after an error.
        Ok(Flushed::new(sent.replies, (sent.aborted && !sent.has_ended) || !self.commits()))
    }

    /// The installation's statements. Intended for `awa-sqlx`.
    #[doc(hidden)]
    #[must_use]
    pub const fn sql(&self) -> &'a Sql {
        self.sql
    }

    /// The same flush, rendered by `sql`. Intended for `awa-sqlx`.
    #[doc(hidden)]
    #[must_use]
    pub const fn rendered_by(self, sql: &'a Sql) -> Self {
        Self { sql, ..self }
    }

    /// The steps. Each must get a snapshot of its own, in this order.
    #[must_use]
    pub const fn steps(&self) -> &'a [Step] {
        self.steps
    }

    /// Whether a READ COMMITTED transaction begins before the steps.
    #[must_use]
    pub const fn begins(&self) -> bool {
        self.begins
    }

    /// Whether the transaction must reject writes.
    #[must_use]
    pub const fn is_read_only(&self) -> bool {
        self.traits.is_read_only
    }

    /// Whether the transaction commits after the steps.
    #[must_use]
    pub fn commits(&self) -> bool {
        self.close == Close::Commit
    }

    /// Whether it commits a transaction that may have written. Intended for `awa-sqlx`.
    #[doc(hidden)]
    #[must_use]
    pub fn commits_writes(&self) -> bool {
        self.commits() && self.traits.may_write
    }

    /// Whether the transaction rolls back. There may be none to roll back.
    #[must_use]
    pub fn rolls_back(&self) -> bool {
        self.close == Close::Rollback
    }

    /// The error for a connection that was lost after this flush was sent.
    #[must_use]
    pub fn lost(&self, source: ClientError) -> Error {
        let at = self.steps.last().map_or_else(|| self.name().to_owned(), Step::to_string);
        if self.commits() {
            self.error(Broken::Unknown { at, source })
        } else {
            Error::postgres(at, source)
        }
    }

    /// The outcome of a read is never unknown.
    pub(crate) fn error(&self, broken: Broken) -> Error {
        match broken {
            Broken::Unknown { at, source } if !self.traits.may_write => Error::postgres(at, source),
            broken => broken.into_error(self.sql),
        }
    }

    /// Whether it is all of a transaction that may write.
    pub(crate) fn is_whole(&self) -> bool {
        self.begins && self.commits() && !self.is_read_only()
    }

    /// The step that an error names if all steps were one statement.
    pub(super) fn main_step(&self) -> Option<&'a Step> {
        let is_check = |step: &&Step| {
            matches!(step, Step::ReadOwnXid | Step::ReadHistory { .. } | Step::ConfirmClaim { .. })
        };
        let mut steps = self.steps.iter().filter(|step| !is_check(step));
        steps
            .clone()
            .rfind(|step| !step.is_read())
            .or_else(|| steps.next_back())
            .or_else(|| self.steps.last())
    }

    pub(super) fn misshapen(&self, what: String) -> Broken {
        Broken::Misshapen { step: self.main_step().map(Step::to_string).unwrap_or_default(), what }
    }

    pub(super) fn within(&self) -> Within {
        let (begin, commit) = (self.begins, self.commits());
        if begin && self.is_read_only() {
            Within::Reading { commit }
        } else {
            Within::Own { begin, commit, needs_writable: self.traits.needs_writable }
        }
    }

    fn name(&self) -> &'static str {
        if self.commits() { "commit" } else { "rollback" }
    }
}
