//! The terms and flags with which every command selects jobs.

use awa::parse::When;
use awa::{ArgMatch, Client, JobId, JobState, Selection};
use clap::{ArgGroup, Args};

use super::times;
use crate::output::Failed;

pub(super) const ADD_ALL: &str =
    "a state or a period alone selects jobs in every queue: add --all to confirm that";

/// Whether a selection has no condition other than a state and a period.
pub(crate) fn needs_all(jobs: &Selection) -> bool {
    jobs.named().is_none()
        && jobs.texts() == [None; 3]
        && jobs.sought_cause().is_none()
        && jobs.content().is_empty()
}

/// Conditions that commands on jobs share.
#[derive(Debug, Default, PartialEq, Args)]
pub(crate) struct Conditions {
    /// Only jobs in this queue.
    #[arg(long, alias = "all-of")]
    pub(crate) queue: Option<String>,
    /// Only jobs in this group of the queue (see `awa limit`). Requires --queue.
    #[arg(long, value_name = "NAME", requires = "queue", allow_negative_numbers = true)]
    pub(crate) group: Option<String>,
    /// Only jobs of this kind.
    #[arg(long)]
    pub(crate) kind: Option<String>,
    /// Only jobs with exactly this argument, such as order=17 or customer.id=7. Can be repeated.
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) arg: Vec<ArgMatch>,
    /// Only jobs whose args contain this text (case-sensitive).
    #[arg(long, value_name = "TEXT")]
    pub(crate) contains: Option<String>,
    /// Only jobs with this tag.
    #[arg(long)]
    pub(crate) tag: Option<String>,
    /// Only jobs enqueued with this unique key. Requires --kind.
    #[arg(long, requires = "kind")]
    pub(crate) key: Option<String>,
    /// Only jobs that a worker could not run, for a reason that contains this text.
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
    /// Only jobs whose last error contains this text (case-sensitive).
    #[arg(long, value_name = "TEXT")]
    pub(crate) error: Option<String>,
    /// Only jobs in which any try of a workflow step failed with an error that contains this text.
    #[arg(long, value_name = "TEXT")]
    pub(crate) try_error: Option<String>,
    /// Only jobs that finished (or, if unfinished, were enqueued) at or after this time: a
    /// timestamp such as 2026-11-30T08:15:00+01:00, a date in UTC, or an age such as 30m or 7d.
    #[arg(long, value_name = "TIME", value_parser = times::since)]
    pub(crate) since: Option<When>,
    /// Like --since, but at or before this time. A date includes the whole day.
    #[arg(long, value_name = "TIME", value_parser = times::until)]
    pub(crate) until: Option<When>,
}

impl Conditions {
    /// Combines the flags with the terms. Ages are counted from the database's clock.
    pub(crate) async fn selection(
        &self,
        client: &Client,
        terms: &[String],
        state: Option<JobState>,
    ) -> Result<Selection, Failed> {
        let Self {
            queue,
            group,
            kind,
            arg,
            contains,
            tag,
            key,
            reason,
            error,
            try_error,
            since,
            until,
        } = self;
        let mut flags = arg
            .iter()
            .cloned()
            .fold(state.into_iter().fold(Selection::all(), Selection::state), Selection::arg);
        let texts = [
            (queue, Selection::queue as fn(Selection, &str) -> Selection),
            (group, Selection::group),
            (kind, Selection::kind),
            (contains, Selection::contains),
            (tag, Selection::tag),
            (key, Selection::key),
            (reason, Selection::reason),
            (error, Selection::error),
            (try_error, Selection::try_error),
        ];
        for (text, set) in texts {
            flags = text.as_deref().into_iter().fold(flags, set);
        }
        flags = times::resolve(*since, client).await?.into_iter().fold(flags, Selection::since);
        flags = times::resolve(*until, client).await?.into_iter().fold(flags, Selection::until);
        let selection = if terms.is_empty() {
            flags
        } else {
            flags.and_terms(terms.iter().map(String::as_str))?
        };
        if let [Some(since), Some(until)] = selection.period()
            && until < since
        {
            let (since, until) = (since.rfc3339(), until.rfc3339());
            eprintln!(
                "awa: warning: no job can match, because --until ({until}) is before --since ({since})"
            );
        }
        Ok(selection)
    }
}

/// An argument of a command that changes jobs.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    Id(i64),
    Term(String),
}

fn target(text: &str) -> Result<Target, String> {
    match text.strip_prefix("id:") {
        None if text.contains([':', '=']) => Ok(Target::Term(text.into())),
        id => super::installations::job_id(id.unwrap_or(text)).map(Target::Id),
    }
}

/// The jobs that a command changes: named ones, or all that match.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("selected").required(true).multiple(true).args(["jobs", "queue", "kind", "arg", "contains", "tag", "reason", "error", "try_error", "all"]))]
pub(crate) struct Which {
    /// Job ids, or terms such as order=17 and tag:vip (see `awa help find`).
    #[arg(value_parser = target)]
    jobs: Vec<Target>,
    #[command(flatten)]
    pub(crate) conditions: Conditions,
    /// Select all jobs. Required if there is no condition, other than a state and a period.
    #[arg(long)]
    all: bool,
    /// Show what would happen, and change nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Show what would happen and ask, then change only the jobs of that plan. Any answer but y or
    /// yes changes nothing, and exits with 1.
    #[arg(long, conflicts_with = "dry_run")]
    pub(crate) confirm: bool,
    /// Change at most this many jobs, lowest ids first. Cancellation takes waiting jobs before
    /// running jobs.
    #[arg(long, value_name = "JOBS", value_parser = clap::value_parser!(u64).range(1..=i64::MAX as u64))]
    pub(crate) limit: Option<u64>,
}

impl Which {
    fn terms(&self) -> impl Iterator<Item = &String> {
        self.jobs
            .iter()
            .filter_map(|job| if let Target::Term(term) = job { Some(term) } else { None })
    }

    /// The period and the terms, before ages are replaced with times.
    pub(crate) fn as_typed(&self) -> String {
        format!(
            "{:?}",
            (self.conditions.since, self.conditions.until, Vec::from_iter(self.terms()))
        )
    }

    fn has_only(&self, conditions: &Conditions, state: Option<JobState>) -> bool {
        self.conditions == *conditions
            && self.terms().count() == 0
            && !self.all
            && self.limit.is_none()
            && state.is_none()
    }

    /// The jobs that are named, each once.
    pub(crate) fn named(&self, state: Option<JobState>) -> Result<Vec<JobId>, Failed> {
        let ids = self
            .jobs
            .iter()
            .filter_map(|job| if let Target::Id(id) = job { Some(JobId(*id)) } else { None });
        let jobs = Vec::from_iter(std::collections::BTreeSet::from_iter(ids));
        if !jobs.is_empty() && !self.has_only(&Conditions::default(), state) {
            let why = "job ids cannot be used with conditions, --all or --limit: give only the ids, or omit them";
            return Err(Failed::input(why).with_code(2));
        }
        Ok(jobs)
    }

    /// The kind and the key, if they are the only conditions.
    pub(crate) fn only_key(&self, state: Option<JobState>) -> Option<(&str, &str)> {
        let Conditions { kind, key, .. } = &self.conditions;
        let only = Conditions { kind: kind.clone(), key: key.clone(), ..Conditions::default() };
        kind.as_deref().zip(key.as_deref()).filter(|_| self.has_only(&only, state))
    }

    pub(crate) async fn selection(
        &self,
        client: &Client,
        state: Option<JobState>,
    ) -> Result<Selection, Failed> {
        let jobs = self.named(state)?;
        if !jobs.is_empty() {
            return Ok(Selection::ids(jobs));
        }
        let selection = self
            .conditions
            .selection(client, &Vec::from_iter(self.terms().cloned()), state)
            .await?;
        if !self.all && needs_all(&selection) {
            return Err(Failed::input(ADD_ALL).with_code(2));
        }
        Ok(selection)
    }
}
