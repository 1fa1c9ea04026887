//! Moves failed jobs to the dead letters for an operator, a page per transaction (`R026-17`).

use alloc::vec::Vec;

use super::retry::check;
use crate::admin::filter::JobFilter;
use crate::fault::{Field, UserError};
use crate::ids::JobId;
use crate::job::in_range;
use crate::limits::MOVE_ROWS_MAX;
use crate::operation::books::{len, within};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{MatchFailed, MoveFailed};

/// The result of moving failed jobs to the dead letters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct DeadLetterOutcome {
    /// The jobs that were moved.
    pub moved: Vec<JobId>,
    /// The number of failed jobs that matched and were not dead letters yet. Any not in `moved`
    /// were changed by another session first, or have lost their args.
    pub matched: i64,
}

/// Moves one page of failed jobs. The outcome includes the operation for the next page, if any.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeadLetterFailed {
    jobs: Option<Vec<JobId>>,
    filter: JobFilter,
    after: Option<JobId>,
    left: i64,
}

impl DeadLetterFailed {
    /// Selects those of these jobs that have failed.
    #[must_use]
    pub fn jobs(jobs: Vec<JobId>) -> Self {
        Self { jobs: Some(jobs), filter: JobFilter::default(), after: None, left: i64::MAX }
    }

    /// Selects up to `limit` failed jobs that match `filter`, smallest id first.
    ///
    /// # Errors
    /// `limit` is less than 1, or the filter is invalid.
    pub fn matching(filter: JobFilter, limit: i64) -> Result<Self, UserError> {
        let left = in_range(Field::Limit, limit, 1, i64::MAX)?;
        filter.check()?;
        Ok(Self { jobs: None, filter, after: None, left })
    }
}

impl Operation for DeadLetterFailed {
    type Outcome = (DeadLetterOutcome, Option<Self>);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let (jobs, filter, after) = (self.jobs.clone(), self.filter.clone(), self.after);
        let limit = self.left.min(MOVE_ROWS_MAX);
        let rows = tx.ask(MatchFailed { jobs, filter, after, limit }).await?;
        check(&rows, after, limit)?;
        let last = rows.last().ok_or(End::With((DeadLetterOutcome::default(), None)))?.job;
        let matched = len(&rows);
        let moved = tx.last(MoveFailed { rows }).await?;
        within("jobs moved beyond those that fit", matched, len(&moved))?;
        let left = self.left - matched;
        let next =
            (matched == limit && left > 0).then_some(Self { after: Some(last), left, ..self });
        let moved = moved.into_iter().map(|(job, _)| job).collect();
        Ok((DeadLetterOutcome { moved, matched }, next))
    }
}
