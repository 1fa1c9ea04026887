//! Options of the commands that list and change jobs.

use awa::JobState;
use awa::parse::When;
use clap::{ArgGroup, Args};

use super::select::{Conditions, Which};
use super::verbs::Verb;
use super::{Retention, state, times};

#[derive(Debug, Args)]
pub(crate) struct List {
    /// Terms such as order=17 and tag:vip (see `awa help find`).
    #[arg(value_name = "TERM")]
    pub(crate) terms: Vec<String>,
    /// Only jobs in this state: available, scheduled, retryable, running, waiting_external, completed,
    /// failed or cancelled. Default: all states.
    #[arg(long, value_parser = state)]
    pub(crate) state: Option<JobState>,
    #[command(flatten)]
    pub(crate) conditions: Conditions,
    /// Print only the number of jobs that match.
    #[arg(long, conflicts_with_all = ["by_due", "oldest", "after", "limit"])]
    pub(crate) count: bool,
    /// List scheduled and retryable jobs, the next due first.
    #[arg(long, conflicts_with = "oldest")]
    pub(crate) by_due: bool,
    /// List the oldest jobs (lowest ids) first.
    #[arg(long)]
    pub(crate) oldest: bool,
    /// Continue after this job id, the last one on the previous page.
    #[arg(long, value_name = "JOB")]
    pub(crate) after: Option<i64>,
    /// Maximum number of jobs to list, 1 to 10000.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    pub(crate) limit: u16,
    /// The retention to assume if none is stored.
    #[command(flatten)]
    pub(crate) retention: Retention,
}

#[derive(Debug, Args)]
pub(crate) struct Retry {
    #[command(flatten)]
    pub(crate) which: Which,
    /// Retry jobs in this state: failed (the default), cancelled or retryable. Retryable jobs run now instead of
    /// after their backoff, and keep their attempt count.
    #[arg(long, value_parser = state_of(Verb::Retry))]
    pub(crate) state: Option<JobState>,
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
    /// again, even if the handler has compensated for it. Repeatable.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["fresh", "from_step"])]
    pub(crate) forget_failure: Vec<String>,
    /// Like --forget-failure, for all stored failures of the selected jobs.
    #[arg(long, conflicts_with_all = ["fresh", "from_step", "forget_failure"])]
    pub(crate) forget_failures: bool,
    /// Retry only the selected jobs. By default, a retry also revives what their failures stopped:
    /// dependants, jobs that waited for them, and children. --limit counts only the selected jobs.
    #[arg(long, conflicts_with = "downstream")]
    pub(crate) only_selected: bool,
    /// Also start from jobs in any state, such as a parent that has succeeded since, and revive
    /// stopped jobs that ended before the upgrade to schema v064.
    #[arg(long)]
    pub(crate) downstream: bool,
    /// Also retry matching children that their workflows have abandoned. Such a child can repeat an
    /// effect, or ship an order that was refunded. Job ids imply this.
    #[arg(long)]
    pub(crate) include_abandoned: bool,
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
    /// Discard jobs in this state: failed (the default) or cancelled.
    #[arg(long, value_parser = state_of(Verb::Discard))]
    pub(crate) state: Option<JobState>,
}

pub(super) const RERUN_HELP: &str = "\
Each new job has a new id, and the kind, args, queue and options of a completed job. It has none of \
that job's stored steps, so a workflow repeats every effect.

The completed jobs stay completed and keep matching, so repeating the command reruns them again, also \
with --limit. Unless you name ids or pass --yes, it therefore shows its plan and asks. If it is \
interrupted, it prints a command that finishes it without duplicates. A script that may be killed \
should pass its own --token, and absolute times.";

#[derive(Debug, Args)]
pub(crate) struct Rerun {
    #[command(flatten)]
    pub(crate) which: Which,
    /// Accepted so that the options of `awa list` can be reused.
    #[arg(long, hide = true, value_parser = state_of(Verb::Rerun))]
    pub(crate) state: Option<JobState>,
    /// Rerun the matching jobs without asking.
    #[arg(long, short, conflicts_with = "confirm")]
    pub(crate) yes: bool,
    /// Idempotency token. For 24 hours, a job is rerun at most once with the same token.
    #[arg(long)]
    pub(crate) token: Option<String>,
}

pub(super) const CANCEL_HELP: &str = "\
Workers keep claiming jobs, oldest first, while this runs. To stop matching jobs from
starting, run `awa pause QUEUE` first. With only --kind and --key, it cancels the job that
holds the key, and the key's other unfinished jobs.

Exit codes:
  0  at least one job was cancelled, or none matched; any others had already finished
  1  a job may still run because another session held its locks; try again
  3  every job had already finished; a related job's retry no longer revives a cancelled one
  4  a job was not found; the others were cancelled or had already finished

After 0, 3 or 4, none of the named jobs is waiting or running. With filters, the exit code
is 0, or 1 if a job may still run.";

#[derive(Debug, Args)]
pub(crate) struct Cancel {
    #[command(flatten)]
    pub(crate) which: Which,
    /// Only jobs in this state: available, scheduled, retryable, running or waiting_external.
    /// Default: all of these.
    #[arg(long, value_parser = state_of(Verb::Cancel))]
    pub(crate) state: Option<JobState>,
    /// Also release the key if it is held for a period or forever.
    #[arg(long, requires = "key")]
    pub(crate) free_key: bool,
    /// Also cancel the attached descendants below jobs that have completed or failed. An id may be
    /// that of a batch, whose follow-up is then cancelled too. Terms select only unfinished jobs, so
    /// name a finished root by its id.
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

#[derive(Debug, Args)]
pub(crate) struct Reschedule {
    #[command(flatten)]
    pub(crate) which: Which,
    /// Only jobs in this state: scheduled or retryable. Default: both.
    #[arg(long, value_parser = state)]
    pub(crate) state: Option<JobState>,
    /// New run time, such as 2026-11-30T08:15:00+01:00, or a delay such as 10m. Default: now.
    #[arg(long, value_name = "TIME", value_parser = times::future)]
    pub(crate) at: Option<When>,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("goal").required(true).multiple(true))]
pub(crate) struct Move {
    #[command(flatten)]
    pub(crate) which: Which,
    /// Only jobs in this state: available, scheduled, retryable or waiting_external. Default: all of
    /// these.
    #[arg(long, value_parser = state)]
    pub(crate) state: Option<JobState>,
    /// Target queue. Default: unchanged.
    #[arg(long, value_name = "QUEUE", group = "goal")]
    pub(crate) to: Option<String>,
    /// Target priority, 1 to 4. Default: unchanged.
    #[arg(long, group = "goal")]
    pub(crate) priority: Option<i64>,
}

pub(crate) fn state_of(verb: Verb) -> impl Fn(&str) -> Result<JobState, String> + Clone {
    move |word| {
        let found = verb.states().iter().find(|state| state.as_str() == word);
        found.copied().ok_or_else(|| {
            let words: Vec<_> = verb.states().iter().map(|state| state.as_str()).collect();
            format!("one of {}", words.join(", "))
        })
    }
}
