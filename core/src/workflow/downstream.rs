//! The parts of a downstream retry as operations of their own.

use alloc::vec::Vec;

use crate::action::retry::downstream::{Roots, search};
use crate::action::survey::Within;
use crate::action::{IdSet, RetryPage};
use crate::admin::retry::RetryFailedOutcome;
use crate::enqueue::append::lanes_of;
use crate::ids::{JobId, LaneId};
use crate::limits::RETRY_KEYED_MAX;
use crate::operation::{End, Ended, Operation, Transaction};

/// Finds the jobs that a downstream retry of some jobs or batches covers, each after all that it needs. The list also has
/// batches and unfinished jobs, which a retry leaves alone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FindDownstream {
    roots: Vec<JobId>,
    are_named: bool,
}

impl FindDownstream {
    /// Starts from these jobs or batches.
    #[must_use]
    pub const fn new(roots: Vec<JobId>) -> Self {
        Self { roots, are_named: true }
    }

    /// Starts from jobs that a filter has matched, except for the children whose parents have continued without them.
    #[must_use]
    pub const fn matched(roots: Vec<JobId>) -> Self {
        Self { roots, are_named: false }
    }
}

impl Operation for FindDownstream {
    type Outcome = Vec<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<JobId>> {
        let mut roots = Roots::default();
        let starts = if self.are_named { &mut roots.chosen } else { &mut roots.matched };
        starts.extend(self.roots);
        Ok(search(&mut Within(tx), roots).await?.collect())
    }
}

/// Retries some jobs in one transaction, so that none can start before the others are pending again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RetryTogether {
    page: RetryPage,
}

impl RetryTogether {
    /// The transactions that retry these jobs, in their order. [`FindDownstream`] has found them from `roots`.
    pub fn pages(jobs: &[JobId], roots: &[JobId]) -> impl Iterator<Item = Self> {
        let roots = IdSet::from_iter(roots.iter().copied());
        jobs.chunks(RETRY_KEYED_MAX as usize).map(move |jobs| {
            let unless_given_up =
                jobs.iter().copied().filter(|job| !roots.contains(*job)).collect();
            Self {
                page: RetryPage { jobs: jobs.to_vec(), unless_given_up, ..RetryPage::default() },
            }
        })
    }
}

impl Operation for RetryTogether {
    /// With the lanes to announce. `None` if nothing was retried, because a parent has gone on without one of the jobs since
    /// the search: search again.
    type Outcome = Option<(RetryFailedOutcome, Vec<LaneId>)>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let taken = self.page.retry(tx).await?.map_err(|_| End::With(None))?;
        let lanes = lanes_of(&taken.moved);
        Ok(Some((RetryFailedOutcome::of(taken), lanes)))
    }
}
