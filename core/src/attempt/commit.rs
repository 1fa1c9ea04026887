//! Ends an attempt in a transaction that also has its handler's own rows.

use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use crate::attempt::close::{Finished, Path, first_path};
use crate::attempt::identity::AttemptId;
use crate::ids::WorkerId;
use crate::job::{ClaimedJob, Ending, Exit};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{
    CloseAttempts, CompleteCompact, FenceAttempt, FenceClaimedAttempt, LeaveLogs,
};
use crate::time::Instant;
use crate::workflow::operations::settle;
use crate::workflow::promise::Settlement;

/// Ends an attempt as a success, as the last part of a transaction that its handler began: the handler's rows,
/// follow-up jobs and the end are stored together or not at all. The outcome tells whether the attempt was open; if it
/// was not, the transaction must be rolled back.
///
/// It shares the claim's fence with others of its kind, since each holds the fence until its COMMIT is on the disk: the
/// attempts of a claim would wait for one another otherwise, longer than anybody waits for a fence. All other ends take the
/// fence for themselves. Two transactions for the same attempt exclude one another by the attempt's own lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CommitAttempt {
    end: Finished,
    worker: Option<WorkerId>,
    claimed_at: Option<Instant>,
    settlement: Option<Settlement>,
    logs: Option<String>,
}

impl CommitAttempt {
    /// Ends the attempt on `job`, which `worker` claimed.
    #[must_use]
    pub const fn new(job: &ClaimedJob, worker: Option<WorkerId>) -> Self {
        Self {
            end: Finished::completed(job),
            worker,
            claimed_at: None,
            settlement: None,
            logs: None,
        }
    }

    /// Also settles the job's promise.
    #[must_use]
    pub fn settling(self, settlement: Option<Settlement>) -> Self {
        Self { settlement, ..self }
    }

    /// Also replaces the job's logs, given as JSON text.
    #[doc(hidden)]
    #[must_use]
    pub fn leaving_logs(self, logs: Option<String>) -> Self {
        Self { logs, ..self }
    }

    /// Names the `attempted_at` that the claim returned. The attempt then counts as ended if a failover
    /// lost its claim, even if another attempt has the same receipt.
    #[must_use]
    pub const fn claimed_at(mut self, claimed_at: Instant) -> Self {
        self.claimed_at = Some(claimed_at);
        self
    }
}

impl Operation for CommitAttempt {
    type Outcome = bool;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<bool> {
        let Self { end, worker, claimed_at, settlement, logs } = self;
        let (receipt, path) = (end.receipt, first_path(&end, logs.is_some()));
        let fence = match claimed_at.map(|at| AttemptId::new(receipt, at)) {
            Some(attempt) => (None, Some(FenceClaimedAttempt { attempt, worker })),
            None => (Some(FenceAttempt { receipt, worker }), None),
        };
        let general = || CloseAttempts { exits: vec![Exit { receipt, ending: Ending::Completed }] };
        let ((by_id, by_time), mut closed) = if path == Path::Compact {
            tx.ask((fence, CompleteCompact { receipts: vec![receipt] })).await?
        } else {
            let leave = logs.map(|logs| LeaveLogs { of: vec![(receipt, logs)] });
            let (fenced, _, closed) = tx.ask((fence, leave, general())).await?;
            (fenced, closed)
        };
        let is_own = by_id.or(by_time) == Some(true);
        if is_own && closed.is_empty() && path == Path::Compact {
            closed = tx.ask(general()).await?;
        }
        if !is_own || closed.is_empty() {
            return Err(End::With(false));
        }
        tx.ask(settle(Vec::from_iter(settlement))).await?;
        Ok(true)
    }
}
