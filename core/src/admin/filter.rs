//! Filters that select jobs: for lists, retries, discards and cancels.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use crate::fault::{Field, UserError};
use crate::ids::JobId;
use crate::keys::types::JobKey;
use crate::limits::ERROR_BYTES_MAX;
use crate::names::{Kind, QueueName, check_storable};
use crate::state::JobState;
use crate::step::{If, Utc};
use crate::time::Instant;

/// A filter that matches jobs meeting all of its conditions. The default matches every job.
///
/// `since` and `until` compare the time when a job finished or, if it is unfinished, when it was
/// enqueued.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct JobFilter {
    /// Only jobs in this queue.
    pub queue: Option<QueueName>,
    /// Only jobs of this kind.
    pub kind: Option<Kind>,
    /// Only jobs whose last error contains this text (case-sensitive).
    pub error: Option<String>,
    /// Only jobs at or after this time, by the database clock.
    pub since: Option<Instant>,
    /// Only jobs at or before this time, by the database clock.
    pub until: Option<Instant>,
}

impl JobFilter {
    /// Matches all jobs in a queue.
    #[must_use]
    pub fn of_queue(queue: QueueName) -> Self {
        Self { queue: Some(queue), ..Self::default() }
    }

    /// Matches all jobs of a kind.
    #[must_use]
    pub fn of_kind(kind: Kind) -> Self {
        Self { kind: Some(kind), ..Self::default() }
    }

    /// Validates the filter.
    ///
    /// # Errors
    /// Fails if the error text is empty, is longer than any stored error can be, or contains NUL.
    pub fn check(&self) -> Result<(), UserError> {
        match &self.error {
            Some(error) => check_storable(error, Field::Error, ERROR_BYTES_MAX),
            None => Ok(()),
        }
    }
}

impl fmt::Display for JobFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { queue, kind, error, since, until } = self;
        write!(f, "{}{}", If(" of queue ", queue.as_ref()), If(" of kind ", kind.as_ref()))?;
        if let Some(error) = error {
            write!(f, " with error {error:?}")?;
        }
        write!(f, "{}{}", If(" since ", since.map(Utc)), If(" until ", until.map(Utc)))
    }
}

/// Selects one page of stored jobs in one state, ordered by id.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ListFilter {
    /// Only jobs in this state.
    pub state: JobState,
    /// Further conditions.
    pub jobs: JobFilter,
    /// Only jobs enqueued with this unique key, whether or not they still hold it. For keys in
    /// `For`, `Forever` or `Replaced` mode, only the newest job is found.
    pub key: Option<JobKey>,
    /// Whether to sort by ascending id instead of descending id.
    pub oldest_first: bool,
    /// The last job of the previous page, or `None` for the first page.
    pub after: Option<JobId>,
    /// The id at which the list stops (exclusive), or `None` to continue to the end.
    pub short_of: Option<JobId>,
    /// The page size, at least 1.
    pub limit: u16,
}

impl ListFilter {
    /// Selects the newest `limit` jobs in this state.
    #[must_use]
    pub fn newest(state: JobState, limit: u16) -> Self {
        Self {
            state,
            jobs: JobFilter::default(),
            key: None,
            oldest_first: false,
            after: None,
            short_of: None,
            limit,
        }
    }

    /// Returns the exclusive id bounds of the page.
    #[must_use]
    pub fn bounds(&self) -> (JobId, JobId) {
        let Self { after, short_of, .. } = *self;
        let (low, high) = if self.oldest_first { (after, short_of) } else { (short_of, after) };
        (low.unwrap_or(JobId(0)), high.unwrap_or(JobId(i64::MAX)))
    }
}

impl fmt::Display for ListFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { state, jobs, key, oldest_first, after, short_of, limit } = self;
        let order = if *oldest_first { ", oldest first" } else { "" };
        write!(f, "up to {limit} {state} jobs{jobs}{order}{}", If(" after job ", after.as_ref()))?;
        write!(f, "{}{}", If(" short of job ", short_of.as_ref()), If(" with ", key.as_ref()))
    }
}

/// Selects failed or cancelled jobs to retry or discard.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TerminalFilter {
    /// The listed jobs, if they are failed or cancelled.
    Jobs(Vec<JobId>),
    /// Failed jobs that match the filter.
    Failed(JobFilter),
    /// Cancelled jobs that match the filter.
    Cancelled(JobFilter),
}

impl TerminalFilter {
    /// Returns the job ids, if the filter is a list of jobs.
    #[must_use]
    pub fn names(&self) -> Option<&[JobId]> {
        match self {
            Self::Jobs(jobs) => Some(jobs),
            Self::Failed(_) | Self::Cancelled(_) => None,
        }
    }

    /// Returns the conditions, or `None` if the filter is a list of jobs.
    #[must_use]
    pub const fn conditions(&self) -> Option<&JobFilter> {
        match self {
            Self::Jobs(_) => None,
            Self::Failed(jobs) | Self::Cancelled(jobs) => Some(jobs),
        }
    }
}

impl fmt::Display for TerminalFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Jobs(jobs) => match &jobs[..] {
                [job] => write!(f, "job {job}"),
                jobs => write!(f, "{} jobs", jobs.len()),
            },
            Self::Failed(jobs) => write!(f, "failed jobs{jobs}"),
            Self::Cancelled(jobs) => write!(f, "cancelled jobs{jobs}"),
        }
    }
}
