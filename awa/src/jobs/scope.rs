//! Checks a selection, and searches for its jobs in short turns.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{LimitTime, ReadJournal, ReadLastId, SelectIds};
use awa_driver::core::limits::MOVE_ROWS_MAX;
use awa_driver::core::ops::Ask;
use awa_driver::core::runtime::search::SearchRanges;
use awa_driver::core::{
    ContentFilter, Field, Instant, JobFilter, JobId, JobQuery, JobState, Kind, ListFilter,
    QueueName, Span, UserError, in_range,
};
use awa_driver::tokio_postgres::error::SqlState;

use super::cause::Cause;
use super::selection::Selection;
use crate::client::Client;
use crate::key_digest;

/// The most jobs in one statement that handles only their ids.
pub(super) const PAGE: usize = MOVE_ROWS_MAX as usize;
/// About how long a search reads at a time, in statements of a third of that. A prune gets its lock between two of them.
pub(super) const TURN: Duration = Duration::from_millis(150);

/// A selection in the engine's terms.
#[derive(Clone, Debug)]
pub(super) struct Scope {
    /// Jobs that are selected whatever the conditions.
    pub(super) named: Vec<JobId>,
    /// The states to scan; none for a selection of ids.
    pub(super) states: Vec<JobState>,
    pub(super) jobs: JobFilter,
    pub(super) content: ContentFilter,
    /// A further condition, which the reader of each page applies.
    pub(super) cause: Option<Cause>,
}

impl Scope {
    pub(super) async fn of(client: &Client, selection: &Selection) -> Result<Self, Error> {
        selection.check_ids()?;
        let Selection { ids, handle, states, queue, kind, error, cause, since, until, mut content } =
            selection.clone();
        let now = if selection.has_ages() { client.database_time().await? } else { Instant::FIRST };
        let omits_quotes = !content.hidden_kinds.is_empty();
        let cause = cause.map(|pattern| Cause { pattern, omits_quotes });
        let piece = cause.as_ref().and_then(Cause::longest_piece);
        if omits_quotes {
            // Otherwise a search's progress would show which quotes have the piece.
            content.own_error = content.own_error.or_else(|| piece.clone());
        }
        let jobs = JobFilter {
            queue: queue.as_deref().map(QueueName::existing).transpose()?,
            kind: kind.as_deref().map(Kind::existing).transpose()?,
            error: error.or(piece),
            since: since.map(|time| time.resolve(now)),
            until: until.map(|time| time.resolve(now)),
        };
        client.check_filters(&jobs, &content).await?;
        let is_scanned =
            |state: &JobState| ids.is_none() && (states.is_empty() || states.contains(state));
        let states = JobState::ALL.into_iter().filter(is_scanned).collect();
        let mut scope = Self { named: ids.unwrap_or_default(), states, jobs, content, cause };
        scope.named.extend(scope.query_of_all().and_then(|query| query.named_id()));
        // Another installation's handle may have the same id.
        if let Some(handle) = handle {
            let (_, promises) =
                client.run_settled(ReadJournal { job: handle.id(), name: None }).await?;
            scope.named.retain(|_| promises.iter().any(|own| own.handle == Some(handle)));
        }
        Ok(scope)
    }

    pub(super) const fn is_by_id(&self) -> bool {
        self.states.is_empty()
    }

    /// The states that are scanned together, in the order that finds every job that matches throughout. A job can return to
    /// an earlier state, but none leaves `completed`, which usually has the most jobs.
    pub(super) fn scans(&self) -> [Vec<JobState>; 2] {
        let (successes, others) = self.states.iter().partition(|it| **it == JobState::Completed);
        [others, successes]
    }

    /// The same as a query of bodies, apart from the states and a cause. `None` if a body cannot decide it.
    pub(super) fn query(&self) -> Option<JobQuery> {
        let (mut query, content) = (JobQuery::default(), self.content.clone());
        (query.queue, query.kind) = (self.jobs.queue.clone(), self.jobs.kind.clone());
        (query.word, query.args, query.tag) = (content.word, content.exact_args, content.tag);
        (query.key, query.hidden_kinds) = (content.key, content.hidden_kinds);
        let (jobs, content) = query.filters();
        (jobs == self.jobs && content == self.content).then_some(query)
    }

    /// Likewise, if all states are selected. It is then their fastest scan.
    pub(super) fn query_of_all(&self) -> Option<JobQuery> {
        self.query().filter(|_| self.states == JobState::ALL)
    }

    /// The conditions for one page. With a kind, the key's digest is computed once instead of for each job.
    pub(super) fn filters(&self, page: ListFilter) -> (ListFilter, ContentFilter) {
        let mut content = self.content.clone();
        let key = self.jobs.kind.as_ref().and_then(|kind| {
            Some(key_digest(kind, &content.key.take_if(|_| self.content.hidden_kinds.is_empty())?))
        });
        (ListFilter { jobs: self.jobs.clone(), key, ..page }, content)
    }

    pub(super) fn ids(&self, page: ListFilter, also: &[JobState]) -> SelectIds {
        let (filter, content) = self.filters(page);
        SelectIds { filter, also: also.to_vec(), content }
    }

    /// The same scope without the conditions that a pruned job cannot be matched by, if it has any.
    pub(super) fn without_lost_conditions(&self) -> Option<Self> {
        let mut content = ContentFilter::default();
        content.exact_args.clone_from(&self.content.exact_args);
        content.tag.clone_from(&self.content.tag);
        content.args.clone_from(&self.content.args);
        let jobs = JobFilter { error: None, ..self.jobs.clone() };
        let has_any = self.cause.is_some() || (&jobs, &content) != (&self.jobs, &self.content);
        has_any.then(|| Self { jobs, content, cause: None, ..self.clone() })
    }
}

pub(super) fn check_limit(limit: u16) -> Result<(), UserError> {
    in_range(Field::Limit, limit.into(), 1, u16::MAX.into()).map(drop)
}

impl Client {
    /// Checks that the texts can be searched for, that the queue is declared, and that it has groups if one is sought.
    async fn check_filters(&self, jobs: &JobFilter, content: &ContentFilter) -> Result<(), Error> {
        jobs.check()?;
        if let Some(queue) = &jobs.queue {
            self.lanes(queue).await?;
        }
        content.check()?;
        if content.group.is_none() {
            return Ok(());
        }
        let why = "a group belongs to one queue: also select that queue";
        let queue = jobs.queue.as_ref().ok_or(UserError::Unsupported { why })?;
        let limited = self.limited_queues().await?;
        let limits = limited.iter().find(|of| of.queue == *queue).and_then(|of| of.limits.as_ref());
        if limits.and_then(|limits| limits.group_arg()).is_none() {
            return Err(UserError::NotGrouped { queue: queue.to_string() }.into());
        }
        Ok(())
    }

    pub(super) async fn search_ranges(
        &self,
        filter: ListFilter,
        turn: Duration,
    ) -> Result<SearchRanges, Error> {
        Ok(SearchRanges::new(filter, self.run_settled(ReadLastId).await?, turn.into()))
    }

    /// Runs the step of `list` for each range of one turn, and appends its jobs to `found`.
    pub(super) async fn search_turn<L: Ask<Answer = Vec<T>> + Clone, T>(
        &self,
        ranges: &mut SearchRanges,
        list: impl Fn(ListFilter) -> L,
        found: &mut Vec<T>,
    ) -> Result<(), Error> {
        let mut spent = Duration::ZERO;
        while let Some((filter, limit)) = ranges.next(spent.into()) {
            let begun = tokio::time::Instant::now();
            // A timeout that expires late in COMMIT would cancel the connection's next statement instead.
            let lift = limit.map(|_| LimitTime { limit: Span::ZERO });
            let set = limit.map(|limit| LimitTime { limit });
            match self.run_settled((set, list(filter), lift)).await {
                Ok((_, jobs, _)) => {
                    ranges.handle_listed(jobs.len(), begun.elapsed().into());
                    found.extend(jobs);
                }
                Err(error) if limit.is_some() && has_code(&error, &SqlState::QUERY_CANCELED) => {
                    ranges.handle_timeout()
                }
                Err(error) => return Err(error),
            }
            spent += begun.elapsed();
        }
        Ok(())
    }
}

pub(super) async fn read_ranges<L: Ask<Answer = Vec<T>> + Clone, T>(
    client: &Client,
    mut ranges: SearchRanges,
    list: impl Fn(ListFilter) -> L,
) -> Result<Vec<T>, Error> {
    let mut found = Vec::new();
    while ranges.reached().is_some() {
        client.search_turn(&mut ranges, &list, &mut found).await?;
    }
    Ok(found)
}

pub(super) fn has_code(error: &Error, code: &SqlState) -> bool {
    error.sqlstate().is_some_and(|state| state.code() == code.code())
}
