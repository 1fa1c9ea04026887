//! Reads the ids of a selection's jobs in pages.

use awa_driver::Error;
use awa_driver::core::action::{IdSet, read_stored};
use awa_driver::core::ask::{FindJobs, SearchJobs, SelectIds, SelectKept};
use awa_driver::core::ops::Ask;
use awa_driver::core::{JobId, JobQuery, JobState, ListFilter, Stored, SurveyedJob};

use super::cause::Cause;
use super::list::id_of;
use super::reads::Reads;
use super::scope::{PAGE, Scope, TURN, read_ranges};
use crate::client::Client;

/// A search of bodies gives up at this many matches. It reads successes far faster than their own scan does, but looks up each match.
const MATCHES_MAX: u16 = 500;

impl Scope {
    /// A cursor for each of [`Scope::scans`]. They read only the range of ids that each set of `among` spans.
    pub(super) async fn cursors(
        &self,
        client: &Client,
        among: &[&IdSet],
    ) -> Result<Vec<Cursor>, Error> {
        let mut cursors = self.scans().map(|states| self.cursor(&states, Source::Stored, among));
        if self.cause.is_none()
            && let Some(query) = self.query().filter(JobQuery::reads_content)
            && let [_, successes] = &cursors
            && let Some(bounds) = successes.bounds()
            && let Some(rows) = find_few(client, query, bounds).await?
        {
            for cursor in &mut cursors {
                let found = rows.iter().filter(|row| cursor.states.contains(&row.state));
                cursor.source = Source::Found(found.map(|row| row.job).collect());
            }
        }
        Ok(cursors.into())
    }

    /// Only stored jobs can be read in several states.
    pub(super) fn cursor(&self, states: &[JobState], source: Source, among: &[&IdSet]) -> Cursor {
        let step = states.split_first().and_then(|(&state, also)| {
            let page = ListFilter { oldest_first: true, ..ListFilter::newest(state, PAGE as u16) };
            Some(self.ids(among.iter().try_fold(page, spanning)?, also))
        });
        Cursor { states: states.to_vec(), step, cause: self.cause.clone(), source, previous: None }
    }
}

/// `None` if there are no jobs.
fn spanning(page: ListFilter, jobs: &&IdSet) -> Option<ListFilter> {
    let (first, last) = jobs.iter().next().zip(jobs.iter().next_back())?;
    let after = first.0.checked_sub(1).map(JobId);
    let short_of = last.0.checked_add(1).map(JobId);
    Some(ListFilter { after, short_of, ..page })
}

/// The stored jobs that match, by ascending id. `None` if there are many.
async fn find_few(
    client: &Client,
    query: JobQuery,
    (low, high): (JobId, JobId),
) -> Result<Option<Vec<SurveyedJob>>, Error> {
    let newest = ListFilter::newest(JobState::Available, MATCHES_MAX);
    let filter = ListFilter { after: Some(high), short_of: Some(low), ..newest };
    let find = |range: ListFilter| FindJobs {
        query: Box::new(query.clone()),
        between: range.bounds(),
        limit: range.limit.into(),
    };
    let jobs = read_ranges(client, client.search_ranges(filter, TURN).await?, find).await?;
    if jobs.len() >= MATCHES_MAX.into() {
        return Ok(None);
    }
    let rows = read_stored(&mut Reads::new(client), &jobs).await?.into_values();
    Ok(Some(rows.filter(|row| row.stored != Stored::KeptBody).collect()))
}

/// The ascending ids of the jobs in some states.
pub(super) struct Cursor {
    pub(super) states: Vec<JobState>,
    step: Option<SelectIds>,
    cause: Option<Cause>,
    source: Source,
    /// The first and the last job of the previous page.
    previous: Option<(JobId, JobId)>,
}

/// The jobs that a [`Cursor`] reads. Only stored jobs can be matched with a cause.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Source {
    Stored,
    /// Stored jobs that are already known.
    Found(Vec<JobId>),
    /// Pruned jobs whose registrations remain.
    Pruned,
    /// Pruned jobs that may match, but whose terms cannot tell.
    Undecided,
}

impl Cursor {
    fn bounds(&self) -> Option<(JobId, JobId)> {
        Some(self.step.as_ref()?.filter.bounds())
    }

    pub(super) async fn next(&mut self, client: &Client) -> Result<Option<Vec<JobId>>, Error> {
        let Some(mut step) = self.step.take() else { return Ok(None) };
        let content = || step.content.clone();
        let (read, page) = match (&self.source, &self.cause) {
            (Source::Found(jobs), _) => return Ok(Some(jobs.clone())),
            (_, Some(cause)) => {
                let search =
                    |filter| SearchJobs { filter, also: step.also.clone(), content: content() };
                let mut jobs = self.search(client, &step, search).await?;
                let read = jobs.iter().map(id_of).collect();
                jobs.retain(|job| cause.fits_listed(job));
                (read, jobs.iter().map(id_of).collect())
            }
            (Source::Stored, None) => {
                let ids = self.read_ids(client, &step).await?;
                (ids.clone(), ids)
            }
            (Source::Pruned | Source::Undecided, None) => {
                let undecided = self.source == Source::Undecided;
                let select = |filter| SelectKept { filter, content: content(), undecided };
                let ids = self.search(client, &step, select).await?;
                (ids.clone(), ids)
            }
        };
        step.filter.after = read.last().copied();
        self.step = (read.len() == PAGE).then_some(step);
        self.previous = read.first().copied().zip(read.last().copied());
        Ok(Some(page))
    }

    async fn read_ids(&self, client: &Client, step: &SelectIds) -> Result<Vec<JobId>, Error> {
        // Few jobs run at a time, and each range of them would read all claims again.
        let is_small = self.states == [JobState::Running];
        // Without ranges, a state with few jobs would be read to its end for each page of another state.
        let is_dense = step.also.is_empty() && step.content.is_empty() && step.filter.key.is_none();
        if is_small || is_dense {
            return client.run_settled(step.clone()).await;
        }
        let select = |filter| SelectIds { filter, ..step.clone() };
        self.search(client, step, select).await
    }

    async fn search<L: Ask<Answer = Vec<T>> + Clone, T>(
        &self,
        client: &Client,
        step: &SelectIds,
        list: impl Fn(ListFilter) -> L,
    ) -> Result<Vec<T>, Error> {
        let ranges = client.search_ranges(step.filter.clone(), TURN).await?;
        let ranges = match self.previous {
            Some(previous) => ranges.continuing(previous),
            // Only successes are usually so many that they need several ranges.
            None if self.states == [JobState::Completed] && self.source == Source::Stored => ranges,
            None => ranges.trying_all_at_once(),
        };
        read_ranges(client, ranges, list).await
    }
}
