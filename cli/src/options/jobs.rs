//! Options that select jobs: for lists, cancels, retries and discards.

use awa::parse::When;
use awa::{ArgMatch, Client, ContentFilter, Instant, JobFilter, JobId, JobState, Kind, QueueName};
use clap::{ArgGroup, Args};

use super::{Retention, state, times};
use crate::output::Failed;

/// Conditions that commands on jobs share.
#[derive(Debug, Args)]
pub(crate) struct Conditions {
    /// Only jobs in this queue.
    #[arg(long)]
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
    /// Only jobs whose last error contains this text (case-sensitive).
    #[arg(long, value_name = "TEXT")]
    pub(crate) error: Option<String>,
    /// Only jobs that finished (or, if unfinished, were enqueued) at or after this time: a
    /// timestamp such as 2026-11-30T08:15:00+01:00, a date in UTC, or an age such as 30m or 7d.
    #[arg(long, value_name = "TIME", value_parser = times::since)]
    pub(crate) since: Option<When>,
    /// Like --since, but at or before this time. A date includes the whole day.
    #[arg(long, value_name = "TIME", value_parser = times::until)]
    pub(crate) until: Option<When>,
}

/// The conditions on args that --group stands for.
pub(crate) fn content(group: Option<&str>) -> ContentFilter {
    group.into_iter().fold(ContentFilter::default(), ContentFilter::in_group)
}

impl Conditions {
    pub(crate) fn content(&self) -> ContentFilter {
        self.arg.iter().cloned().fold(content(self.group.as_deref()), ContentFilter::with_arg)
    }

    /// The filter. Times that are given as ages are counted from the database's clock.
    pub(crate) async fn filter(&self, client: &Client) -> Result<JobFilter, Failed> {
        let Self { queue, kind, error, since, until, group: _, arg: _ } = self;
        let has_ages = [since, until].into_iter().flatten().any(|when| when.absolute().is_none());
        let now = if has_ages { client.database_time().await? } else { Instant::FIRST };
        let [since, until] = [since, until].map(|when| when.map(|when| when.resolve(now)));
        if let Some((since, until)) = since.zip(until).filter(|(since, until)| until < since) {
            let (since, until) = (since.rfc3339(), until.rfc3339());
            eprintln!(
                "awa: warning: no job can match, because --until ({until}) is before --since ({since})"
            );
        }
        Ok(JobFilter {
            queue: queue.as_deref().map(QueueName::existing).transpose()?,
            kind: kind.as_deref().map(Kind::existing).transpose()?,
            error: error.clone(),
            since,
            until,
        })
    }
}

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Only jobs in this state: available, scheduled, retryable, running, waiting_external, completed,
    /// failed or cancelled. Default: all states.
    #[arg(long, value_parser = state)]
    pub(crate) state: Option<JobState>,
    #[command(flatten)]
    pub(crate) conditions: Conditions,
    /// Only jobs enqueued with this unique key. Requires --kind.
    #[arg(long, requires = "kind")]
    pub(crate) key: Option<String>,
    /// List the oldest jobs (lowest ids) first.
    #[arg(long)]
    pub(crate) oldest: bool,
    /// Continue after this job id, the last one on the previous page.
    #[arg(long, value_name = "JOB", alias = "before")]
    pub(crate) after: Option<i64>,
    /// Maximum number of jobs to list, 1 to 10000.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub(crate) limit: u16,
    /// The retention to assume if none is stored.
    #[command(flatten)]
    pub(crate) retention: Retention,
}

/// The jobs that a command changes: named ones, or all that match.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("selected").required(true).multiple(true).args(["jobs", "queue", "kind", "arg", "error", "all"]))]
pub(crate) struct Which {
    /// Job ids.
    #[arg(conflicts_with_all = ["queue", "group", "kind", "arg", "error", "since", "until", "all", "state", "dry_run", "limit"])]
    #[arg(value_parser = super::installations::job_id)]
    pub(crate) jobs: Vec<i64>,
    #[command(flatten)]
    pub(crate) conditions: Conditions,
    /// Select all jobs. Required if no ids, --queue, --kind, --arg or --error are given.
    #[arg(long)]
    pub(crate) all: bool,
    /// Count the matching jobs without changing them.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Change at most this many jobs, lowest ids first. Cancellation takes waiting jobs before
    /// running jobs.
    #[arg(long, value_name = "JOBS", value_parser = clap::value_parser!(u64).range(1..=i64::MAX as u64))]
    pub(crate) limit: Option<u64>,
}

impl Which {
    /// The jobs that are named, each once.
    pub(crate) fn named(&self) -> Vec<JobId> {
        let mut jobs: Vec<_> = self.jobs.iter().copied().map(JobId).collect();
        jobs.sort();
        jobs.dedup();
        jobs
    }
}

/// How release v033 named one job.
#[derive(Debug, Args)]
pub(crate) struct JobFlag {
    /// Deprecated: pass the job id as an argument.
    #[arg(long, hide = true, group = "selected")]
    #[arg(conflicts_with_all = ["jobs", "queue", "group", "kind", "arg", "error", "since", "until", "all", "state", "dry_run", "limit"])]
    pub(crate) job: Option<i64>,
}

#[derive(Debug, Args)]
pub(crate) struct Retry {
    #[command(flatten)]
    pub(crate) which: Which,
    #[command(flatten)]
    pub(crate) flag: JobFlag,
    /// Retry jobs in this state: failed, cancelled or retryable. Retryable jobs run now instead of
    /// after their backoff, and keep their attempt count.
    #[arg(long, default_value = "failed", value_parser = retried)]
    pub(crate) state: JobState,
    /// Replace the job's args with this JSON. Requires exactly one job id.
    #[arg(long, value_name = "JSON", requires = "jobs")]
    pub(crate) args: Option<String>,
    /// Forget this step, wait or signal and all that the job stored after it, so that they run
    /// again. Requires exactly one job id.
    #[arg(long, value_name = "NAME", conflicts_with = "fresh")]
    pub(crate) from_step: Option<String>,
    /// Forget all the job's steps, waits and signals. Requires exactly one job id.
    #[arg(long)]
    pub(crate) fresh: bool,
    /// Forget only the stored failure of this step or wait, so that the step or the awaited job runs
    /// again, even if the handler has compensated for it. Repeatable. Requires exactly one job id.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["fresh", "from_step"])]
    pub(crate) forget_failure: Vec<String>,
    /// Like --forget-failure, for all of the job's stored failures.
    #[arg(long, conflicts_with_all = ["fresh", "from_step", "forget_failure"])]
    pub(crate) forget_failures: bool,
    /// Also retry what the failure stopped: dependants, jobs that waited for it, and children. An id
    /// may be that of a batch, or of a job in any state. With filters, every match is a starting
    /// point, and --limit counts only these matches.
    #[arg(long)]
    pub(crate) downstream: bool,
}

impl Retry {
    /// Whether the job forgets anything that it has stored.
    pub(crate) const fn rewinds(&self) -> bool {
        self.from_step.is_some()
            || self.fresh
            || self.forget_failures
            || !self.forget_failure.is_empty()
    }
}

#[derive(Debug, Args)]
pub(crate) struct Discard {
    #[command(flatten)]
    pub(crate) which: Which,
    #[command(flatten)]
    pub(crate) flag: JobFlag,
    /// Discard jobs in this state: failed or cancelled.
    #[arg(long, default_value = "failed", value_parser = ended)]
    pub(crate) state: JobState,
}

pub(super) const CANCEL_HELP: &str = "\
Workers keep claiming jobs, oldest first, while this runs. To stop matching jobs from
starting, run `awa pause QUEUE` first.

Exit codes:
  0  at least one job was cancelled, or none matched; any others had already finished
  1  a job may still run because another session held its locks; try again
  3  every job had already finished, so nothing was changed
  4  a job was not found; the others were cancelled or had already finished

After 0, 3 or 4, none of the named jobs is waiting or running. With filters, the exit code
is 0, or 1 if a job may still run.";

#[derive(Debug, Args)]
pub(crate) struct Cancel {
    #[command(flatten)]
    pub(crate) which: Which,
    /// Only jobs in this state: available, scheduled, retryable, running or waiting_external.
    /// Default: all of these.
    #[arg(long, value_parser = open)]
    pub(crate) state: Option<JobState>,
    /// Cancel the job that holds this unique key. Requires --kind.
    #[arg(long, requires = "kind", conflicts_with_all = ["jobs", "queue", "group", "arg", "error", "since", "until", "all", "state", "dry_run", "limit"])]
    pub(crate) key: Option<String>,
    /// Also release the key if it is held for a period or forever.
    #[arg(long, requires = "key")]
    pub(crate) free_key: bool,
    /// Also cancel the attached descendants below jobs that have completed or failed. Requires job
    /// ids or --key.
    #[arg(long)]
    pub(crate) tree: bool,
    /// Grace period for a running handler to stop before its worker aborts it.
    ///
    /// It starts when the worker learns of the cancellation; a command run by `awa work --exec`
    /// receives SIGTERM then. If the attempt has not ended 10 s after the grace period (and at
    /// least 21 s in total), the job is force-cancelled.
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = times::seconds)]
    pub(crate) grace_s: u64,
}

fn ended(word: &str) -> Result<JobState, String> {
    one_of(word, &[JobState::Failed, JobState::Cancelled])
}

fn retried(word: &str) -> Result<JobState, String> {
    one_of(word, &[JobState::Failed, JobState::Cancelled, JobState::Retryable])
}

fn open(word: &str) -> Result<JobState, String> {
    use JobState::{Available, Retryable, Running, Scheduled, WaitingExternal};
    one_of(word, &[Available, Scheduled, Retryable, Running, WaitingExternal])
}

fn one_of(word: &str, states: &[JobState]) -> Result<JobState, String> {
    let found = states.iter().find(|state| state.as_str() == word);
    found.copied().ok_or_else(|| {
        let words: Vec<_> = states.iter().map(|state| state.as_str()).collect();
        format!("one of {}", words.join(", "))
    })
}
