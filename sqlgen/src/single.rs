//! Transactions of a single job, which a driver may send as one statement without `BEGIN`.
//!
//! Starting the executor is a large part of such a job's cost. The functions behind these statements write the same rows as the
//! steps that they replace, and decline whatever is unusual. The driver then sends the steps themselves.

use awa_core::{LaneSeq, Reply, Step, Xid};

use crate::{Misshapen, Row, Sql, Statement, read, render};

/// The result of [`Sql::single`].
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub enum Single {
    /// The transaction is complete, with these replies to its steps.
    Done(Vec<Reply>),
    /// Nothing was written.
    Declined,
    /// Nothing was written, because the session's default isolation level is not READ COMMITTED.
    WrongIsolation,
}

impl Sql {
    /// The statement that can replace a transaction of exactly these steps.
    #[doc(hidden)]
    #[must_use]
    pub fn single(&self, steps: &[Step]) -> Option<Statement> {
        render::single::single(&self.texts, steps)
    }
}

impl Single {
    /// Reads the rows of the statement for `steps`.
    ///
    /// # Errors
    /// They are not what its function returns.
    pub fn read<R: Row>(steps: &[Step], rows: &[R]) -> Result<Self, Misshapen> {
        let Some(row) = rows.first() else { return Ok(Self::WrongIsolation) };
        if row.get::<Option<bool>>("is_done")? != Some(true) {
            return Ok(Self::Declined);
        }
        match steps {
            [lock, _, Step::ClaimReady { window, .. }, _] => {
                let locked = match (matches!(lock, Step::LockLane { .. }), row.get("locked")?) {
                    // The general claim waits for the lock.
                    (true, false) => return Ok(Self::Declined),
                    (true, true) => Reply::Locked,
                    (false, locked) => Reply::Tried { locked },
                };
                let position = Reply::PositionRead {
                    last: LaneSeq(row.get("position")?),
                    open: window.only().ok_or_else(|| Misshapen::new("a claim of no segment"))?,
                    paused: false,
                    requests: row.get("asked")?,
                };
                let xid = row.get::<Option<i64>>("xid")?.map(|id| Xid(id.cast_unsigned()));
                Ok(Self::Done(vec![
                    locked,
                    position,
                    Reply::Claimed(read::claimed::single(row)?),
                    Reply::OwnXid(xid),
                ]))
            }
            [_, Step::CompleteCompact { receipts }] => Ok(Self::Done(vec![
                Reply::Locked,
                Reply::Closed(receipts.iter().map(|receipt| receipt.id()).collect()),
            ])),
            [_, Step::CompleteWithResult { receipt, .. }] => {
                Ok(Self::Done(vec![Reply::Locked, Reply::Closed(vec![receipt.id()])]))
            }
            [_, Step::CloseAttempts { exits }] => Ok(Self::Done(vec![
                Reply::Locked,
                Reply::Closed(exits.iter().map(|exit| exit.receipt.id()).collect()),
            ])),
            _ => Err(Misshapen::new("rows for other steps")),
        }
    }
}
