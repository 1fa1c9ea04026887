//! Searches for jobs in short turns.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{LimitTime, ListJobs, ReadLastId};
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{JobId, JobRow, ListFilter, Operation, UnreadableJob};
use awa_driver::tokio_postgres::error::SqlState;
use tokio::time::Instant;

use super::Client;

/// An incremental job search, from [`Client::search`]. It holds no connection or lock between
/// steps.
#[derive(Clone, Debug)]
pub struct Search {
    pub(super) client: Client,
    pub(super) ranges: SearchRanges,
    pub(super) found: Vec<Result<JobRow, UnreadableJob>>,
}

impl Client {
    pub(super) async fn search_ranges(
        &self,
        filter: ListFilter,
        turn: Duration,
    ) -> Result<SearchRanges, Error> {
        self.check_list(&filter).await?;
        let last = self.run_settled(ReadLastId).await?;
        Ok(SearchRanges::new(filter, last, turn.into()))
    }

    /// Runs the step that `list` returns for each range of one turn, and appends its jobs to `found`.
    pub(super) async fn search_turn<L, T>(
        &self,
        ranges: &mut SearchRanges,
        list: impl Fn(ListFilter) -> L,
        found: &mut Vec<T>,
    ) -> Result<(), Error>
    where
        (Option<LimitTime>, L): Operation<Outcome = (Option<()>, Vec<T>)> + Clone,
    {
        let mut spent = Duration::ZERO;
        while let Some((filter, limit)) = ranges.next(spent.into()) {
            let begun = Instant::now();
            let steps = (limit.map(|limit| LimitTime { limit }), list(filter));
            match self.run_settled(steps).await {
                Ok((_, jobs)) => {
                    ranges.handle_listed(jobs.len(), begun.elapsed().into());
                    found.extend(jobs);
                }
                Err(error) if limit.is_some() && is_timeout(&error) => ranges.handle_timeout(),
                Err(error) => return Err(error),
            }
            spent += begun.elapsed();
        }
        Ok(())
    }
}

impl Search {
    /// Runs one step of the search. Does nothing if the search has finished.
    ///
    /// # Errors
    /// Fails on a database error. The search can be continued afterwards.
    pub async fn advance(&mut self) -> Result<(), Error> {
        let list = |filter| ListJobs { filter };
        self.client.search_turn(&mut self.ranges, list, &mut self.found).await
    }

    /// Returns the jobs found so far, in list order.
    pub fn found(&self) -> &[Result<JobRow, UnreadableJob>] {
        &self.found
    }

    /// Returns the id that the search has reached; pass it as [`ListFilter::after`] to continue in
    /// a new search. Returns `None` once the page is full or no jobs remain.
    #[must_use]
    pub fn reached(&self) -> Option<JobId> {
        self.ranges.reached()
    }
}

fn is_timeout(error: &Error) -> bool {
    error.sqlstate().is_some_and(|state| state.code() == SqlState::QUERY_CANCELED.code())
}
