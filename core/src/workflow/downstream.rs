//! The parts of a downstream retry as operations of their own.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::action::retry::downstream::{Roots, search};
use crate::action::survey::Within;
use crate::action::{IdSet, RetryPage, find_abandoned};
use crate::admin::retry::RetryFailedOutcome;
use crate::enqueue::append::lanes_of;
use crate::ids::{JobId, LaneId};
use crate::limits::RETRY_KEYED_MAX;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::workflow::graph::{self, Need};

/// Whether the owner spawned the target and may have continued without it.
#[must_use]
pub fn has_given_up(need: &Need) -> bool {
    graph::has_given_up(need)
}

/// Finds those of some jobs that a workflow has abandoned: as its children, or as the members or attached descendants of those.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FindGivenUp {
    jobs: Vec<JobId>,
}

impl FindGivenUp {
    /// Checks these jobs.
    #[must_use]
    pub const fn new(jobs: Vec<JobId>) -> Self {
        Self { jobs }
    }
}

impl Operation for FindGivenUp {
    /// Each such job, with that workflow.
    type Outcome = BTreeMap<JobId, JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        Ok(find_abandoned(&mut Within(tx), &self.jobs).await?)
    }
}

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
        let taken = self.page.retry(tx).await?.map_err(|_| End::With(None))?.taken;
        let lanes = lanes_of(&taken.moved);
        Ok(Some((RetryFailedOutcome::of(taken), lanes)))
    }
}
