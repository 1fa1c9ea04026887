//! Options of `awa schedule`.

use clap::{Args, ValueEnum};

pub(super) const HELP: &str = "\
Every `awa work`, and every worker with the `cron` feature, fires all stored schedules.

  awa schedule set nightly --cron '30 2 * * *' --queue mail --job '{\"kind\":\"report\"}'

`run` exits with 3 if the schedule skips overlapping runs and its previous job is live, or if another job holds its unique key.";

#[derive(Debug, Args)]
pub(crate) struct ChangeSchedule {
    /// Action to take.
    #[arg(value_enum)]
    pub(crate) action: ScheduleAction,
    /// Schedule name.
    pub(crate) name: String,
    /// Who is pausing the schedule. Default: `$USER`, or the account's name.
    #[arg(long, value_name = "NAME")]
    pub(crate) by: Option<String>,
    /// With `set`: only validate the definition, without connecting to the database.
    #[arg(long, requires = "cron")]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) definition: Definition,
}

/// The options of `set`.
#[derive(Debug, Args)]
pub(crate) struct Definition {
    /// With `set`: a five-field cron expression, or an alias such as @daily.
    #[arg(long, value_name = "EXPRESSION", required_if_eq("action", "set"), requires = "job")]
    pub(crate) cron: Option<String>,
    /// With `set`: the job, as a JSON object like a line of `awa enqueue`, without a run time.
    #[arg(long, value_name = "JOB", requires = "cron")]
    pub(crate) job: Option<String>,
    /// With `set`: the queue, unless the job specifies one.
    #[arg(long, default_value = "default", requires = "cron")]
    pub(crate) queue: String,
    /// With `set`: the time zone of the expression, such as Europe/London.
    #[arg(long, default_value = "UTC", requires = "cron")]
    pub(crate) zone: String,
    /// With `set`: how many missed occurrences to enqueue after downtime, 0 to 1000.
    #[arg(long, value_name = "N", default_value_t = 1, requires = "cron")]
    pub(crate) catch_up: i64,
    /// With `set`: skip an occurrence while the previous job is live.
    #[arg(long, requires = "cron")]
    pub(crate) skip_overlap: bool,
    /// With `set`: the job to enqueue when a scheduled job fails permanently, without a key or a run time.
    #[arg(long, value_name = "JOB", requires = "cron")]
    pub(crate) on_failure: Option<String>,
    /// With `set`: also enqueue the --on-failure job when a scheduled job is cancelled.
    #[arg(long, requires = "on_failure")]
    pub(crate) on_cancel: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum ScheduleAction {
    /// Create the schedule, or replace its whole definition.
    Set,
    /// Skip occurrences until resumed.
    Pause,
    /// Continue from the next occurrence.
    Resume,
    /// Enqueue the job now, without changing the next occurrence.
    Run,
    /// Remove it. A worker that still declares it recreates it on startup.
    Remove,
}
