//! Searches all states in short steps.

use awa_driver::Error;
use awa_driver::core::ask::{FindJobs, LoadJob, ReadJournal, ReadLastId};
use awa_driver::core::promise::{PromiseKind, PromiseOutcome};
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{
    FoundJob, Instant, JobId, JobRow, JobState, ListFilter, Ring, RingView, SlotState,
};

use super::Jobs;
use super::scope::{Scope, TURN, check_limit};
use crate::client::Client;
use crate::payload::Payload;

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
    /// See [`FoundJob::reason`].
    pub reason: Option<String>,
}

impl JobMatch {
    fn of(mut row: JobRow) -> Self {
        row.last_error = Payload::shown_error_of(&row);
        let args = row.args.take().unwrap_or_default();
        let args_start = args.chars().take(FoundJob::ARGS_START_CHARS).collect();
        Self { reason: Payload::reason_of(&row), row: JobRow { payload: None, ..row }, args_start }
    }
}

/// A search of all states, from [`Jobs::find`] or [`Jobs::start_find`]. It holds no connection or lock between steps.
#[derive(Clone, Debug)]
pub struct JobSearch {
    client: Client,
    scope: Scope,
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

impl Jobs<'_> {
    /// Finds the newest `limit` jobs, and reports how far back history reaches.
    ///
    /// Args, tags and keys are not indexed, so this reads those of the stored jobs until it has enough. It does so in short
    /// steps, which don't hold up pruning. [`Jobs::start_find`] lets you show progress or stop early.
    ///
    /// ```no_run
    /// # async fn support(client: awa::Client) -> Result<(), awa::Error> {
    /// let search = client.jobs("order=123".parse()?).find(50).await?;
    /// for job in search.found() {
    ///     println!("job {} is {}", job.row.job, job.row.state);
    /// }
    /// println!("Jobs enqueued before {} may have been pruned.", search.history_since());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if `limit` is 0. See also [`Jobs`].
    pub async fn find(&self, limit: u16) -> Result<JobSearch, Error> {
        let mut search = self.start_find(None, limit).await?;
        while !search.is_finished() {
            search.advance().await?;
        }
        Ok(search)
    }

    /// Starts [`Jobs::find`] for the ids below `before`, or for all that exist now. Call [`JobSearch::advance`] until it
    /// [has finished](JobSearch::is_finished).
    ///
    /// # Errors
    /// See [`Jobs::find`].
    pub async fn start_find(&self, before: Option<JobId>, limit: u16) -> Result<JobSearch, Error> {
        check_limit(limit)?;
        let (client, scope) = (self.client, Scope::of(self.client, &self.selection).await?);
        let last = client.run_settled(ReadLastId).await?;
        let first = before.map_or(last, |before| last.min(JobId(before.0.saturating_sub(1))));
        let mut search = JobSearch {
            client: client.clone(),
            ranges: (!scope.is_by_id()).then(|| ranges(first, limit)),
            scope,
            limit: limit.into(),
            first,
            unloaded: Vec::new(),
            last_loaded: JobId(first.0.saturating_add(1)),
            found: Vec::new(),
            tracked: None,
            history_since: history_since(&client.ring(Ring::Queue).await?),
        };
        if before.is_none() {
            for id in search.scope.named.clone().into_iter().rev() {
                search.look_up(id).await?;
            }
        }
        Ok(search)
    }
}

/// The ranges of ids from `first` downwards. Their state is not used.
fn ranges(first: JobId, limit: u16) -> SearchRanges {
    let after = Some(JobId(first.0.saturating_add(1)));
    let filter = ListFilter { after, ..ListFilter::newest(JobState::Available, limit) };
    SearchRanges::new(filter, first, TURN.into())
}

/// When the oldest slot was opened after which none has been pruned.
pub(super) fn history_since(ring: &RingView) -> Instant {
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
        let own = promises.iter().find(|own| own.name.is_empty()).filter(|_| row.is_none());
        self.tracked = own.map(|own| (job, own.kind, own.outcome)).or(self.tracked);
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
            let scope = &self.scope;
            if let Some(query) = scope.query_of_all() {
                let find = |range: ListFilter| FindJobs {
                    query: Box::new(query.clone()),
                    between: range.bounds(),
                    limit: range.limit.into(),
                };
                self.client.search_turn(ranges, find, &mut self.unloaded).await?;
            } else if let Some((&state, also)) = scope.states.split_first() {
                let select = |range| scope.ids(ListFilter { state, ..range }, also);
                self.client.search_turn(ranges, select, &mut self.unloaded).await?;
            }
        }
        // A prune may have run meanwhile.
        self.history_since = history_since(&self.client.ring(Ring::Queue).await?);
        for _ in 0..LOADS_MAX {
            let Some(&job) = self.unloaded.first().filter(|_| self.found.len() < self.limit) else {
                break;
            };
            if !self.scope.named.contains(&job) {
                let row = self.client.load(job).await?;
                let Scope { states, cause, .. } = &self.scope;
                let job = row.filter(|row| states.contains(&row.state)).map(JobMatch::of);
                self.found
                    .extend(job.filter(|job| cause.as_ref().is_none_or(|it| it.fits(&job.row))));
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
    /// [`Jobs::start_find`] for the next page.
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
