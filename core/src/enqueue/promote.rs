//! Moves deferred jobs that are due into their lanes.

use alloc::vec::Vec;

use crate::fault::{Field, UserError};
use crate::ids::{JobId, LaneId};
use crate::job::in_range;
use crate::limits::MOVE_ROWS_MAX;
use crate::operation::books::{len, within};
use crate::operation::{Ended, Operation, Transaction};
use crate::step::ask::{PromoteDue, ReadNextDue};
use crate::time::{Instant, Span};

/// Moves due jobs to new positions, up to a limit a transaction. Concurrent promotions skip each
/// other's rows.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Promote {
    limit: i64,
    checks_first: bool,
}

/// The result of a promotion.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Promoted {
    /// The jobs that entered their lanes, with the lanes.
    pub jobs: Vec<(JobId, LaneId)>,
    /// The database's clock after that.
    pub now: Instant,
    /// When the next deferred job is due; `None` if there is none. Not after `now` if the limit
    /// left due jobs behind, or another session is promoting them.
    pub due: Option<Instant>,
    /// Whether there is work for [`RunRequests`](crate::ops::RunRequests), [`ServeWakeUps`](crate::ops::ServeWakeUps) or
    /// [`SweepPromises`](crate::ops::SweepPromises).
    pub requests: bool,
}

impl Promoted {
    /// Time until there is something to promote; `None`: nothing until a job is deferred.
    #[must_use]
    pub fn idle_for(&self) -> Option<Span> {
        self.due.map(|due| due.since(self.now))
    }
}

impl Promote {
    /// Promotes up to `limit` jobs. If more are due, lanes share the limit equally; within a lane,
    /// the oldest `run_at` comes first.
    ///
    /// # Errors
    /// `limit` lies outside 1 to [`MOVE_ROWS_MAX`].
    pub fn new(limit: i64) -> Result<Self, UserError> {
        Ok(Self { limit: in_range(Field::Limit, limit, 1, MOVE_ROWS_MAX)?, checks_first: false })
    }

    /// Checks first whether any job is due. That costs a round trip, and saves planning the promotion if none is.
    #[must_use]
    pub const fn if_due(self) -> Self {
        Self { checks_first: true, ..self }
    }
}

impl Operation for Promote {
    type Outcome = Promoted;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Promoted> {
        let Self { limit, checks_first } = self;
        if checks_first {
            let (now, due, requests) = tx.ask(ReadNextDue).await?;
            if due.is_none_or(|due| due > now) {
                return Ok(Promoted { jobs: Vec::new(), now, due, requests });
            }
        }
        let (jobs, (now, due, requests)) = tx.last((PromoteDue { limit }, ReadNextDue)).await?;
        within("jobs promoted beyond the limit", limit, len(&jobs))?;
        Ok(Promoted { jobs, now, due, requests })
    }
}
