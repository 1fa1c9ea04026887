//! The value that says which jobs to read or change.

use std::time::Duration;

use awa_driver::core::promise::Handle;
use awa_driver::core::{
    ArgMatch, ContentFilter, Instant, JobFilter, JobId, JobQuery, JobState, UserError,
};

use crate::job::time::IntoInstant;

/// The conditions that jobs must meet, for [`Client::jobs`](crate::Client::jobs). Build it from [`Selection::all`], or parse it
/// from terms, all of which must hold:
///
/// | Term | Selects |
/// |---|---|
/// | `order=17` | Jobs with [that argument](ArgMatch) |
/// | `queue:mail`, `kind:ship`, `tag:vip`, `key:order-17` | Jobs with that queue, kind, tag or unique key |
/// | `state:failed,cancelled` | Jobs in any of these states |
/// | `queue:api group:acme` | Jobs of that [group](crate::Limits::group_by_arg) |
/// | `error:"timed out"`, `reason:handler`, `contains:Ada` | Jobs with that text in their last error, [reason](crate::admin::FoundJob::reason) or args |
/// | `cause:"row …: timed out"` | Jobs whose last error has exactly this [pattern](crate::error_pattern) |
/// | `try-error:503` | Jobs with that text in the error of any [failed try](Selection::try_error) of a step |
/// | `since:2h`, `until:2026-11-30` | Jobs that finished, or else were enqueued, in that period. This needs the `parse` feature |
/// | `id:17 id:18`, a handle or a signal token | Those jobs. No other term is allowed |
/// | Any other text | Jobs that have it as a tag, a unique key, an argument's value or, if it stands alone, an id. Actions reject it |
///
/// `Display` writes these terms. Use the methods for values that come from users, so that they cannot add terms.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Selection {
    /// Ascending. An empty list selects no job.
    pub(super) ids: Option<Vec<JobId>>,
    pub(super) handle: Option<Handle>,
    pub(super) states: Vec<JobState>,
    pub(super) queue: Option<String>,
    pub(super) kind: Option<String>,
    pub(super) error: Option<String>,
    pub(super) cause: Option<String>,
    pub(super) since: Option<Time>,
    pub(super) until: Option<Time>,
    pub(super) content: ContentFilter,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Time {
    At(Instant),
    #[cfg_attr(not(feature = "parse"), allow(dead_code))]
    Ago(Duration),
}

impl Time {
    pub(super) fn resolve(self, now: Instant) -> Instant {
        match self {
            Self::At(at) => at,
            Self::Ago(age) => now.before(age.into()),
        }
    }
}

impl Selection {
    /// Selects every job.
    #[must_use]
    pub fn all() -> Self {
        Self::from(JobFilter::default())
    }

    /// Selects these jobs.
    #[must_use]
    pub fn ids(jobs: impl IntoIterator<Item = JobId>) -> Self {
        let mut ids = Vec::from_iter(jobs);
        ids.sort_unstable();
        ids.dedup();
        Self { ids: Some(ids), ..Self::all() }
    }

    /// Adds a state. Jobs may be in any of those that are added.
    #[must_use]
    pub fn state(mut self, state: JobState) -> Self {
        self.states = JobState::ALL
            .into_iter()
            .filter(|it| *it == state || self.states.contains(it))
            .collect();
        self
    }

    /// Only jobs in this queue.
    #[must_use]
    pub fn queue(mut self, queue: &str) -> Self {
        self.queue = Some(queue.into());
        self
    }

    /// Only jobs in this group of the queue. The empty name selects jobs without the argument.
    #[must_use]
    pub fn group(mut self, group: &str) -> Self {
        self.content.group = Some(group.into());
        self
    }

    /// Only jobs of this kind.
    #[must_use]
    pub fn kind(mut self, kind: &str) -> Self {
        self.kind = Some(kind.into());
        self
    }

    /// Only jobs that also have this argument.
    #[must_use]
    pub fn arg(mut self, arg: ArgMatch) -> Self {
        self.content.exact_args.push(arg);
        self
    }

    /// Only jobs whose args [contain this text](ContentFilter::args).
    #[must_use]
    pub fn contains(mut self, text: &str) -> Self {
        self.content.args = Some(text.into());
        self
    }

    /// Only jobs with this tag.
    #[must_use]
    pub fn tag(mut self, tag: &str) -> Self {
        self.content.tag = Some(tag.into());
        self
    }

    /// Only jobs that were enqueued with this unique key. In `For`, `Forever` or `Replaced` mode, only the newest matches, for each period.
    #[must_use]
    pub fn key(mut self, key: &str) -> Self {
        self.content.key = Some(key.into());
        self
    }

    /// Only jobs whose last error contains this text (case-sensitive). For the tries of steps, see [`Selection::try_error`].
    #[must_use]
    pub fn error(mut self, text: &str) -> Self {
        self.error = Some(text.into());
        self
    }

    /// Only jobs whose last error has exactly this [pattern](crate::error_pattern), like those of one of the dashboard's failure groups.
    #[must_use]
    pub fn cause(mut self, pattern: &str) -> Self {
        self.cause = Some(pattern.into());
        self
    }

    /// Only jobs with a failed or unknown [try](crate::Attempt::try_step) whose error contains this text, even if a later try
    /// succeeded. The error is searched as `step "NAME": ERROR`. The empty text matches every such try.
    #[must_use]
    pub fn try_error(mut self, text: &str) -> Self {
        self.content.try_error = Some(text.into());
        self
    }

    /// Only jobs that a worker could not run, for a reason that contains this text. It may be empty.
    #[must_use]
    pub fn reason(mut self, text: &str) -> Self {
        self.content.reason = Some(text.into());
        self
    }

    /// Only jobs that finished, or else were enqueued, at or after this time by the database clock. It can be a `SystemTime`.
    #[must_use]
    pub fn since(mut self, at: impl IntoInstant) -> Self {
        self.since = Some(Time::At(at.into_instant()));
        self
    }

    /// Only jobs that finished, or else were enqueued, at or before this time.
    #[must_use]
    pub fn until(mut self, at: impl IntoInstant) -> Self {
        self.until = Some(Time::At(at.into_instant()));
        self
    }

    /// Combines the conditions of two selections.
    ///
    /// # Errors
    /// Fails if they give one condition different values, or if only one of them has ids.
    pub fn and(mut self, other: Self) -> Result<Self, UserError> {
        fn merge<T: PartialEq>(own: &mut Option<T>, other: Option<T>) -> Result<(), UserError> {
            if own.is_some() && other.is_some() && *own != other {
                let why = "a condition is given twice, with different values";
                return Err(UserError::Unsupported { why });
            }
            *own = own.take().or(other);
            Ok(())
        }
        let Self { ids, handle, states, queue, kind, error, cause, since, until, content } = other;
        let mut own_states = Some(self.states).filter(|states| !states.is_empty());
        merge(&mut own_states, Some(states).filter(|states| !states.is_empty()))?;
        self.states = own_states.unwrap_or_default();
        merge(&mut self.ids, ids)?;
        merge(&mut self.handle, handle)?;
        merge(&mut self.queue, queue)?;
        merge(&mut self.kind, kind)?;
        merge(&mut self.error, error)?;
        merge(&mut self.cause, cause)?;
        merge(&mut self.since, since)?;
        merge(&mut self.until, until)?;
        merge(&mut self.content.args, content.args)?;
        merge(&mut self.content.tag, content.tag)?;
        merge(&mut self.content.group, content.group)?;
        merge(&mut self.content.key, content.key)?;
        merge(&mut self.content.word, content.word)?;
        merge(&mut self.content.reason, content.reason)?;
        merge(&mut self.content.try_error, content.try_error)?;
        merge(&mut self.content.own_error, content.own_error)?;
        self.content.exact_args.extend(content.exact_args);
        self.content.hidden_kinds.extend(content.hidden_kinds);
        self.check_ids().map(|()| self)
    }

    pub(super) fn check_ids(&self) -> Result<(), UserError> {
        if self.ids.is_some() && (self.has_filter() || !self.content.is_empty()) {
            let why = "an id or handle names one job: leave out the other terms";
            return Err(UserError::Unsupported { why });
        }
        Ok(())
    }

    pub(super) const fn has_filter(&self) -> bool {
        let has_period = self.since.is_some() || self.until.is_some();
        has_period
            || !self.states.is_empty()
            || self.queue.is_some()
            || self.kind.is_some()
            || self.error.is_some()
            || self.cause.is_some()
    }

    /// The states that it names.
    #[must_use]
    pub fn states(&self) -> &[JobState] {
        &self.states
    }
}

/// What the command and the dashboard need.
#[doc(hidden)]
impl Selection {
    /// Replaces ages with times.
    #[must_use]
    pub fn at(self, now: Instant) -> Self {
        let [since, until] =
            [self.since, self.until].map(|time| Some(Time::At(time?.resolve(now))));
        Self { since, until, ..self }
    }

    #[must_use]
    pub const fn has_ages(&self) -> bool {
        matches!((self.since, self.until), (Some(Time::Ago(_)), _) | (_, Some(Time::Ago(_))))
    }

    /// Its beginning and end, as far as they are absolute.
    #[must_use]
    pub fn period(&self) -> [Option<Instant>; 2] {
        [self.since, self.until]
            .map(|time| if let Some(Time::At(at)) = time { Some(at) } else { None })
    }

    #[must_use]
    pub fn in_any_state(self) -> Self {
        Self { states: Vec::new(), ..self }
    }

    #[must_use]
    pub fn with_content(self, content: ContentFilter) -> Self {
        Self { content, ..self }
    }

    #[must_use]
    pub const fn content(&self) -> &ContentFilter {
        &self.content
    }

    /// The same search by error among the tries of steps. It covers all states, because a failed try doesn't fail its job.
    #[must_use]
    pub fn among_tries(&self) -> Option<Self> {
        let error = self.error.as_ref().filter(|_| self.content.try_error.is_none())?;
        Some(Self { error: None, ..self.clone() }.in_any_state().try_error(error))
    }

    /// Its queue, kind and error.
    #[must_use]
    pub fn texts(&self) -> [Option<&str>; 3] {
        [&self.queue, &self.kind, &self.error].map(Option::as_deref)
    }

    #[must_use]
    pub fn sought_cause(&self) -> Option<&str> {
        self.cause.as_deref()
    }

    #[must_use]
    pub fn named(&self) -> Option<&[JobId]> {
        self.ids.as_deref()
    }
}

impl From<JobFilter> for Selection {
    fn from(JobFilter { queue, kind, error, since, until }: JobFilter) -> Self {
        Self {
            ids: None,
            handle: None,
            states: Vec::new(),
            queue: queue.map(|queue| queue.as_str().into()),
            kind: kind.map(|kind| kind.as_str().into()),
            error,
            cause: None,
            since: since.map(Time::At),
            until: until.map(Time::At),
            content: ContentFilter::default(),
        }
    }
}

impl From<JobQuery> for Selection {
    fn from(query: JobQuery) -> Self {
        let (jobs, content) = query.filters();
        Self { ids: query.id.map(|id| vec![id]), handle: query.handle, content, ..jobs.into() }
    }
}
