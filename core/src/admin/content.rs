//! Selects jobs by their args and tags.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::query::{ArgMatch, SoughtValue};
use crate::fault::{Field, UserError};
use crate::flow::check_group;
use crate::job::JobRow;
use crate::limits::{ARGS_BYTES_MAX, ERROR_BYTES_MAX, KEY_BYTES_MAX, NAME_BYTES_MAX};
use crate::names::check_storable;
use crate::step::If;

/// Conditions on a job's args and tags. The default matches every job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct ContentFilter {
    /// Only jobs whose args contain this text (case-sensitive), as PostgreSQL prints `jsonb`: with
    /// one space after each colon and comma. The random part of handles and signal tokens never
    /// matches, so that a search cannot be used to guess it.
    pub args: Option<String>,
    /// Only jobs with this tag.
    pub tag: Option<String>,
    /// Only jobs in this group, by the argument that their queue is grouped by now. The empty name
    /// selects jobs in which it is missing or `null`. Needs a filter by a queue that has groups.
    pub group: Option<String>,
    /// Only jobs with all these arguments.
    pub exact_args: Vec<ArgMatch>,
    /// See [`JobQuery::key`](crate::JobQuery::key).
    pub key: Option<String>,
    /// See [`JobQuery::word`](crate::JobQuery::word).
    pub word: Option<SoughtValue>,
    /// Only jobs whose [`FoundJob::reason`] contains this text. The empty text selects all that have one.
    pub reason: Option<String>,
    /// Kinds that never match any of these conditions. If there are any, no condition matches an error that is quoted from a child.
    pub hidden_kinds: Vec<String>,
    /// Only jobs with a failed try of a step whose error, written as `step "NAME": ERROR`, contains this text. The empty text
    /// selects all jobs with a failed try.
    pub try_error: Option<String>,
    /// Only jobs whose last error contains this text before it quotes a child's error, as in `job 6 failed: …`.
    pub own_error: Option<String>,
}

impl ContentFilter {
    /// Whether it has no condition.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let Self {
            args,
            tag,
            group,
            exact_args,
            key,
            word,
            reason,
            hidden_kinds: _,
            try_error,
            own_error,
        } = self;
        [args, tag, group, key, reason, try_error, own_error].iter().all(|text| text.is_none())
            && word.is_none()
            && exact_args.is_empty()
    }

    /// Sets [`ContentFilter::args`].
    #[must_use]
    pub fn args_contain(self, text: &str) -> Self {
        Self { args: Some(text.into()), ..self }
    }

    /// Adds to [`ContentFilter::exact_args`].
    #[must_use]
    pub fn with_arg(mut self, arg: ArgMatch) -> Self {
        self.exact_args.push(arg);
        self
    }

    /// Sets [`ContentFilter::tag`].
    #[must_use]
    pub fn tagged(self, tag: &str) -> Self {
        Self { tag: Some(tag.into()), ..self }
    }

    /// Sets [`ContentFilter::group`].
    #[must_use]
    pub fn in_group(self, group: &str) -> Self {
        Self { group: Some(group.into()), ..self }
    }

    /// Validates the filter.
    ///
    /// # Errors
    /// Fails if a text is too long or contains NUL, or is empty and not a group's name, a reason or a try's error.
    pub fn check(&self) -> Result<(), UserError> {
        self.args.iter().try_for_each(|text| check_storable(text, Field::Args, ARGS_BYTES_MAX))?;
        ArgMatch::check_count(&self.exact_args)?;
        self.key.iter().try_for_each(|key| check_storable(key, Field::Key, KEY_BYTES_MAX))?;
        let errors = self.reason.iter().chain(&self.try_error).filter(|text| !text.is_empty());
        let mut errors = errors.chain(&self.own_error);
        errors.try_for_each(|text| check_storable(text, Field::Error, ERROR_BYTES_MAX))?;
        self.group.iter().try_for_each(|name| check_group(name))?;
        self.tag.iter().try_for_each(|tag| check_storable(tag, Field::Tag, NAME_BYTES_MAX))
    }
}

/// Omits the values of args, since steps are logged.
impl fmt::Display for ContentFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let args =
            if self.args.is_some() || !self.exact_args.is_empty() { " by their args" } else { "" };
        let group = if self.group.is_some() { " of one group" } else { "" };
        write!(f, "{group}{args}{}", If(" with tag ", self.tag.as_ref()))
    }
}

/// A listed job with the beginning of its args.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct FoundJob {
    /// The job, without its args and payload.
    pub row: JobRow,
    /// The first [`FoundJob::ARGS_START_CHARS`] characters of the args. `None` if the args take more
    /// than [`FoundJob::ARGS_READ_BYTES_MAX`] bytes of storage.
    pub args_start: Option<String>,
    /// Whether the job was enqueued with a unique key. Jobs do not record keys that are held `For` a
    /// period or `Forever`.
    pub has_key: bool,
    /// Why the last worker to claim this waiting job could not run it, such as a missing handler.
    pub reason: Option<String>,
}

impl FoundJob {
    /// The maximum length of [`FoundJob::args_start`].
    pub const ARGS_START_CHARS: usize = 256;
    /// Larger args are not read for their beginning, because PostgreSQL would print all of them.
    pub const ARGS_READ_BYTES_MAX: usize = 16 << 10;

    #[doc(hidden)]
    #[must_use]
    pub const fn new(row: JobRow, args_start: Option<String>, has_key: bool) -> Self {
        Self { row, args_start, has_key, reason: None }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn with_reason(self, reason: Option<String>) -> Self {
        Self { reason, ..self }
    }
}
