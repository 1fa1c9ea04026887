//! Finds jobs in all states by id, handle, key, tag or argument.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{FindJobs, LoadJob, ReadJournal, ReadLastId};
use awa_driver::core::promise::{PromiseKind, PromiseOutcome};
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{
    Field, FoundJob, Instant, JobId, JobQuery, JobRow, JobState, ListFilter, Ring, RingView,
    SlotState, in_range,
};

use super::Client;

/// About how long one step reads, in statements of a third of that. A prune gets its lock between two of them.
const TURN: Duration = Duration::from_millis(150);
/// Jobs that one step loads at most, each with all its args.
const LOADS_MAX: usize = 50;

/// A job that a [`JobSearch`] found.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobMatch {
    /// The job, without its args and payload.
    pub row: JobRow,
    /// The first [`FoundJob::ARGS_START_CHARS`] characters of its args.
    pub args_start: String,
}

impl JobMatch {
    fn of(mut row: JobRow) -> Self {
        let args = row.args.take().unwrap_or_default();
        let args_start = args.chars().take(FoundJob::ARGS_START_CHARS).collect();
        Self { row: JobRow { payload: None, ..row }, args_start }
    }
}

/// A search of all states, from [`Client::find`] or [`Client::start_find`]. It holds no connection or lock between steps.
#[derive(Clone, Debug)]
pub struct JobSearch {
    client: Client,
    query: JobQuery,
    limit: usize,
    first: JobId,
    /// `None` once all ids have been read.
    ranges: Option<SearchRanges>,
    /// Matches that are still to be loaded, highest first.
    unloaded: Vec<JobId>,
    /// The lowest match that has been loaded.
    last_loaded: JobId,
    found: Vec<JobMatch>,
    tracked: Option<(JobId, PromiseKind, Option<PromiseOutcome>)>,
    history_since: Instant,
}

/// # Finding jobs
impl Client {
    /// Finds the newest `limit` jobs that match, in any state. This needs `reader` privileges.
    ///
    /// Args, tags and keys are not indexed, so this reads those of the stored jobs until it has enough. It does so in short
    /// steps, which don't hold up pruning. [`Client::start_find`] lets you show progress or stop early.
    ///
    /// ```no_run
    /// # async fn support(client: awa::Client) -> Result<(), awa::Error> {
    /// let search = client.find("order=123".parse()?, 50).await?;
    /// for job in search.found() {
    ///     println!("job {} is {}", job.row.job, job.row.state);
    /// }
    /// println!("Jobs enqueued before {} may have been pruned.", search.history_since());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the query is [invalid](JobQuery::check), its queue is not declared or `limit` is 0, and on a database error.
    pub async fn find(&self, query: JobQuery, limit: u16) -> Result<JobSearch, Error> {
        let mut search = self.start_find(query, None, limit).await?;
        while !search.is_finished() {
            search.advance().await?;
        }
        Ok(search)
    }

    /// Starts [`Client::find`] for the ids below `before`, or for all that exist now. Call [`JobSearch::advance`] until it
    /// [has finished](JobSearch::is_finished).
    ///
    /// # Errors
    /// See [`Client::find`].
    pub async fn start_find(
        &self,
        query: JobQuery,
        before: Option<JobId>,
        limit: u16,
    ) -> Result<JobSearch, Error> {
        query.check()?;
        in_range(Field::Limit, limit.into(), 1, u16::MAX.into())?;
        if let Some(queue) = &query.queue {
            self.lanes(queue).await?;
        }
        let last = self.run_settled(ReadLastId).await?;
        let first = before.map_or(last, |before| last.min(JobId(before.0.saturating_sub(1))));
        let mut search = JobSearch {
            client: self.clone(),
            ranges: query.id.is_none().then(|| ranges(first, limit)),
            query,
            limit: limit.into(),
            first,
            unloaded: Vec::new(),
            last_loaded: JobId(first.0.saturating_add(1)),
            found: Vec::new(),
            tracked: None,
            history_since: history_since(&self.ring(Ring::Queue).await?),
        };
        if let Some(id) = search.query.named_id().filter(|_| before.is_none()) {
            search.look_up(id).await?;
        }
        Ok(search)
    }
}

/// The ranges of ids from `first` downwards. Their state is not used.
fn ranges(first: JobId, limit: u16) -> SearchRanges {
    SearchRanges::new(ListFilter::newest(JobState::Available, limit), first, TURN.into())
}

/// When the oldest slot was opened after which none has been pruned.
fn history_since(ring: &RingView) -> Instant {
    let mut kept = Vec::from_iter(ring.slots.iter().filter(|slot| slot.state != SlotState::Pruned));
    kept.sort_by_key(|slot| std::cmp::Reverse(slot.generation));
    let unbroken = kept
        .iter()
        .zip(0..)
        .take_while(|(slot, age)| slot.generation.0 == ring.current.generation.0 - age);
    unbroken.last().map_or(ring.now, |(slot, _)| slot.opened_at)
}

impl JobSearch {
    async fn look_up(&mut self, job: JobId) -> Result<(), Error> {
        let (row, (_, promises)) =
            self.client.run_settled((LoadJob { job }, ReadJournal { job, name: None })).await?;
        // Another installation's handle may have the same id.
        if self
            .query
            .handle
            .is_some_and(|handle| promises.iter().all(|own| own.handle != Some(handle)))
        {
            return Ok(());
        }
        let own = promises.iter().find(|own| own.name.is_empty()).filter(|_| row.is_none());
        self.tracked = own.map(|own| (job, own.kind, own.outcome));
        self.found.extend(row.map(JobMatch::of));
        Ok(())
    }

    /// Runs one step of the search. Does nothing if it has finished.
    ///
    /// # Errors
    /// Fails on a database error. The search can be continued afterwards.
    pub async fn advance(&mut self) -> Result<(), Error> {
        if self.is_finished() {
            return Ok(());
        }
        if let Some(ranges) = self.ranges.as_mut().filter(|_| self.unloaded.is_empty()) {
            let query = &self.query;
            let find = |range: ListFilter| FindJobs {
                query: Box::new(query.clone()),
                between: range.bounds(),
                limit: range.limit.into(),
            };
            self.client.search_turn(ranges, find, &mut self.unloaded).await?;
        }
        // A prune may have run meanwhile.
        self.history_since = history_since(&self.client.ring(Ring::Queue).await?);
        for _ in 0..LOADS_MAX {
            let Some(&job) = self.unloaded.first().filter(|_| self.found.len() < self.limit) else {
                break;
            };
            if self.query.named_id() != Some(job) {
                self.found.extend(self.client.load(job).await?.map(JobMatch::of));
            }
            self.last_loaded = self.unloaded.remove(0);
        }
        if self.unloaded.is_empty()
            && let Some(ended) = self.ranges.take_if(|ranges| ranges.reached().is_none())
        {
            // The ranges also end once they have yielded enough ids, some of whose jobs may be gone.
            let rest = JobId(self.last_loaded.0 - 1);
            self.ranges = ended
                .is_full()
                .then(|| ranges(rest, u16::try_from(self.limit).unwrap_or(u16::MAX)));
        }
        Ok(())
    }

    /// Whether the search has read all jobs, or has found as many as it was asked for.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.is_complete() || self.found.len() >= self.limit
    }

    /// Whether all stored jobs have been searched, so that there is no further match.
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.ranges.is_none()
    }

    /// The id from which all higher ids have been searched, or `None` if the search is complete. Pass it to
    /// [`Client::start_find`] for the next page.
    #[must_use]
    pub fn reached(&self) -> Option<JobId> {
        let read = self.ranges.as_ref()?.reached().filter(|_| self.unloaded.is_empty());
        Some(read.unwrap_or(self.last_loaded))
    }

    /// The share of the ids that have been searched, from 0 to 1. The lowest ids are often pruned, and then take no time.
    #[must_use]
    pub fn progress(&self) -> f64 {
        self.reached()
            .map_or(1.0, |reached| 1.0 - (reached.0 - 1) as f64 / self.first.0.max(1) as f64)
    }

    /// The jobs found so far: the one whose id the query names, and then the others, newest first.
    #[must_use]
    pub fn found(&self) -> &[JobMatch] {
        &self.found
    }

    /// The batch that the query names, or the tracked job whose outcome has outlasted its history.
    #[must_use]
    pub const fn tracked(&self) -> Option<(JobId, PromiseKind, Option<PromiseOutcome>)> {
        self.tracked
    }

    /// How far back history reaches: no job that was enqueued since then has been pruned. Older jobs are still found if they
    /// are unfinished or [retained](crate::Maintenance).
    #[must_use]
    pub const fn history_since(&self) -> Instant {
        self.history_since
    }
}
