//! Options of the command line.

#[cfg(test)]
mod documented;
pub(crate) mod format;
pub(crate) mod help;
pub(crate) mod installations;
mod jobs;
pub(crate) mod limits;
mod mistakes;
pub(crate) mod rates;
#[cfg(test)]
mod reference;
pub(crate) mod schedules;
pub(crate) mod select;
pub(crate) mod serve;
pub(crate) mod times;
pub(crate) mod verbs;
mod work;
pub(crate) mod workflows;

use std::time::Duration;

use awa::engine::Ring;
use awa::engine::limits::{self as bounds, CONNECTIONS_MAX};
use awa::parse::When;
use awa::{Access, ClientOptions, JobState};
use clap::{Args, Parser, Subcommand, ValueEnum};
use jobs::{CANCEL_HELP, RERUN_HELP};
pub(crate) use jobs::{Cancel, Discard, List, Move, Rerun, Reschedule, Retry, state_of};
pub(crate) use select::Which;
pub(crate) use work::Work;

use crate::commands::copies::AcceptCopy;
use crate::commands::doctor::Doctor;
use crate::commands::hold::HoldPruning;
use crate::commands::retention::ChangeRetention;

const EXIT_CODES: &str = include_str!("exit_codes.txt").trim_ascii_end();
pub(crate) const SCHEMA_VARIABLE: &str = "AWA_SCHEMA";
const COMMON: &str = "Global options";

/// Run and operate Awa, a job queue on PostgreSQL.
#[derive(Debug, Parser)]
#[command(
    name = "awa",
    version,
    max_term_width = 100,
    after_help = EXIT_CODES,
    mut_subcommands = verbs::with_help
)]
pub(crate) struct Options {
    /// Connection URL, `key=value` string or database name, as for psql. Default: `$DATABASE_URL`,
    /// then the `PG*` variables.
    #[arg(long, global = true, value_name = "URL", help_heading = COMMON)]
    pub(crate) database_url: Option<String>,
    #[command(flatten)]
    pub(crate) selection: installations::Selection,
    /// Schema that contains the installation.
    #[arg(long, global = true, env = SCHEMA_VARIABLE, default_value = "awa", help_heading = COMMON)]
    pub(crate) schema: String,
    /// Assume a transaction pooler such as PgBouncer, instead of detecting it.
    #[arg(long, global = true, help_heading = COMMON)]
    pub(crate) behind_pooler: bool,
    /// Maximum size of the connection pool. A worker opens up to three more connections.
    #[arg(long, global = true, value_name = "N", help_heading = COMMON)]
    #[arg(default_value_t = ClientOptions::default().connections as u32)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(CONNECTIONS_MAX)))]
    pub(crate) connections: u32,
    /// Print the result as one JSON value on standard output.
    #[arg(long, global = true, help_heading = COMMON)]
    pub(crate) json: bool,
    /// Hide progress and hints on standard error.
    #[arg(long, short, global = true, help_heading = COMMON)]
    pub(crate) quiet: bool,
    /// The command to run.
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a few thousand sample jobs on a real server and verify the results.
    Demo(Demo),
    /// Create or upgrade Awa's schema.
    Migrate(crate::commands::script::Migrate),
    /// Print the SQL that grants privileges to a role.
    ///
    /// Run the SQL as the schema's owner, and again after each upgrade.
    Grants {
        /// Access level to grant.
        #[arg(value_enum)]
        access: AccessName,
        /// Role that receives the privileges.
        #[arg(long, value_name = "ROLE")]
        to: String,
    },
    /// Print this program's version, and the schema version that identifies its release.
    Version,
    /// Print a completion script for a shell.
    ///
    /// For bash, add `source <(awa completions bash)` to `~/.bashrc`.
    Completions {
        /// Shell to complete for.
        shell: clap_complete::Shell,
    },
    /// Create a queue, or add shards to an existing queue.
    DeclareQueue {
        /// Queue name.
        queue: String,
        /// Lanes per priority, 1 to 64. Jobs are claimed in order only within a shard.
        #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(i64).range(1..=SHARDS_MAX))]
        shards: i64,
    },
    /// Remove a queue from the lists, and reject new producers.
    ///
    /// While the queue has live jobs, retained failures or a schedule, this command changes nothing
    /// and exits with 3. The queue keeps its counts and settings. It reappears when it is declared
    /// again, or when a producer that was already using it enqueues a job.
    RemoveQueue {
        /// Queue name.
        queue: String,
    },
    /// Enqueue jobs from JSON, NDJSON or CSV, atomically.
    #[command(after_help = crate::input::HELP)]
    Enqueue {
        #[command(flatten)]
        input: workflows::Input,
        /// Idempotency token. For 24 hours, repeating the command with the same token and jobs
        /// enqueues nothing and reports the original ids.
        #[arg(long)]
        token: Option<String>,
        /// Check the input and show its first jobs, but enqueue nothing.
        #[arg(long)]
        dry_run: bool,
    },
    #[command(flatten)]
    Workflows(workflows::Workflows),
    /// Start a worker that runs a shell command for each job.
    Work(Work),
    /// Wait until no work is left, so that an installation can be retired.
    ///
    /// Stop its producers first, and keep its workers running. This command changes nothing. It waits
    /// for every unfinished job, including scheduled ones, and for schedules to be paused or removed.
    Drain(crate::commands::drain::Drain),
    /// Start the web dashboard.
    #[command(after_help = serve::HELP)]
    Serve(serve::Serve),
    /// Show exact job counts.
    Counts {
        /// Queue names. With none, this is the same as `awa queues`.
        queues: Vec<String>,
    },
    /// List queues with their counts, latency, pauses and workers.
    ///
    /// `oldest` is how long the oldest available job has been due. `run` and `wait` are the p50 and
    /// p99 over the last five minutes; `wait` is the time from when a job is due until it is
    /// claimed.
    Queues {
        /// Refresh every second until interrupted. Counts for large queues may be a few seconds
        /// old, and are then marked with their age.
        #[arg(long)]
        watch: bool,
    },
    /// Check for problems and suggest commands that fix them (read-only).
    Doctor(Doctor),
    /// List worker processes with their queues, kinds and last heartbeats.
    Workers,
    /// List jobs with their args and last errors, newest first.
    List(List),
    /// Find jobs in any state by id, handle, key, tag or argument.
    #[command(after_help = crate::commands::find::HELP)]
    Find(crate::commands::find::Find),
    /// Show one job: its args, its timeline with logs, what it is waiting for, its dependencies and children.
    Show {
        /// Id of a job or a batch.
        #[arg(value_parser = installations::job_id)]
        job: i64,
    },
    /// Cancel waiting or running jobs.
    #[command(after_help = CANCEL_HELP)]
    Cancel(Cancel),
    /// Run scheduled or retryable jobs now, or at another time.
    ///
    /// A durable sleep ends at the new time. A job that waits for a signal or for other jobs is left
    /// alone, and the command exits with 3.
    Reschedule(Reschedule),
    /// Move waiting jobs to another queue or priority.
    Move(Move),
    /// Retry failed or cancelled jobs.
    #[command(alias = "retry-failed")]
    Retry(Retry),
    /// Run completed jobs again, as new jobs.
    #[command(after_help = RERUN_HELP)]
    Rerun(Rerun),
    /// Discard failed or cancelled jobs.
    ///
    /// Discarded jobs cannot be listed or retried, and are removed from the counts. Their args,
    /// errors, logs, steps and signals are erased from all tables.
    #[command(alias = "discard-failed")]
    Discard(Discard),
    Erase(crate::commands::erase::Erase),
    DeadLetter(crate::commands::dead_letter::DeadLetter),
    /// Store a queue's failed jobs as dead letters, with longer retention.
    ///
    /// Dead letters are counted, listed, retried and discarded like other failed jobs.
    KeepDeadLetters {
        /// Queue name.
        queue: String,
        /// Also retain completed jobs for the dead-letter retention period, instead of about a day.
        #[arg(long)]
        completed: bool,
        /// Stop storing new failures as dead letters. With --completed, only stop retaining
        /// completed jobs.
        #[arg(long)]
        off: bool,
    },
    /// Show, change or reset the stored retention of finished jobs.
    ///
    /// Workers with a non-default retention raise the stored value when they start, and only this
    /// command lowers it. Automatic pruning uses the longer of the stored value and the leader's.
    Retention(ChangeRetention),
    /// Pause a queue. Running jobs continue.
    Pause(PauseQueue),
    /// Resume a paused queue.
    Resume(Paused),
    /// Show or change concurrency limits, rate limits, groups and ordering.
    #[command(subcommand)]
    Limit(limits::Action),
    /// Show or change the named rates that calls of any queue share.
    #[command(subcommand)]
    Rate(rates::Action),
    /// Allow a copied or restored database to run its jobs.
    ///
    /// Workers do not claim jobs from a copy until it is accepted. With the maintainer grants, the command also
    /// realigns Awa's sequences after a move, even if the copy was already accepted.
    ///
    /// The command exits with 3 if jobs may be missing from the copy, or if Awa's sequences are behind and it cannot advance them.
    AcceptCopy(AcceptCopy),
    /// List the cron schedules with their states.
    Schedules,
    /// Create, change, pause, resume, run or remove a schedule.
    #[command(after_help = schedules::HELP)]
    Schedule(schedules::ChangeSchedule),
    /// Seal a ring's open slot and open the next free slot.
    Rotate {
        /// Ring to rotate.
        #[arg(long, value_enum, default_value_t = RingName::Queue)]
        ring: RingName,
    },
    /// Prune the oldest sealed slot of a ring.
    ///
    /// A slot with waiting jobs stays unless the ring is full; the jobs are then moved to the open slot.
    Prune(Prune),
    /// Run a command, such as pg_dump, while nothing can be pruned.
    ///
    /// Exits with the command's exit code, or with 1 if the command succeeded but the hold did not last.
    HoldPruning(HoldPruning),
    /// Recount finished jobs after manual changes to counters or rows.
    RebuildCounts,
    /// Print the steps of an operation without running it.
    Explain {
        /// The operation.
        #[command(subcommand)]
        what: Explain,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum AccessName {
    /// List, show and count jobs.
    Reader,
    /// Enqueue jobs, without being able to read them.
    Producer,
    /// Run, cancel, move, retry and discard jobs, and declare and pause queues, but not run
    /// maintenance.
    Worker,
    /// Worker privileges plus maintenance, which workers run by default.
    Maintainer,
}

impl From<AccessName> for Access {
    fn from(name: AccessName) -> Self {
        match name {
            AccessName::Reader => Self::Reader,
            AccessName::Producer => Self::Producer,
            AccessName::Worker => Self::Worker,
            AccessName::Maintainer => Self::Maintainer,
        }
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Explain {
    /// Print the steps that a prune would take now.
    Prune(Prune),
}

#[derive(Debug, Args)]
pub(crate) struct Demo {
    /// Leave the server running and print how to connect.
    #[arg(long)]
    pub(crate) keep: bool,
}

const SHARDS_MAX: i64 = bounds::SHARDS_MAX as i64;

const WORK_HELP: &str = include_str!("work_help.txt");

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Paused {
    /// Queue name.
    pub(crate) queue: Option<String>,
    /// All queues. This pause is independent of pauses on individual queues.
    #[arg(long)]
    pub(crate) all: bool,
}

#[derive(Debug, Args)]
pub(crate) struct PauseQueue {
    #[command(flatten)]
    pub(crate) paused: Paused,
    /// Reason for the pause, shown by `awa counts`.
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: String,
    /// When to resume automatically, such as 2026-11-30T08:15:00+01:00 or 2h. Default: never.
    #[arg(long, value_name = "TIME", value_parser = times::future)]
    pub(crate) until: Option<When>,
    /// Resume automatically after this long, such as 90s, 30m, 2h or 7d.
    #[arg(long = "for", value_name = "DURATION", value_parser = times::duration, conflicts_with = "until")]
    pub(crate) duration: Option<Duration>,
    /// Who is pausing the queue. Default: `$USER`, or the account's name.
    #[arg(long, value_name = "NAME")]
    pub(crate) by: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Prune {
    /// Ring to prune.
    #[arg(long, value_enum, default_value_t = RingName::Queue)]
    pub(crate) ring: RingName,
    /// Slot to prune. Default: the oldest sealed slot.
    #[arg(long)]
    pub(crate) slot: Option<i32>,
    /// Keep failed jobs for exactly this long, whatever is stored; 0 keeps only those that a repair needs. Default: the
    /// stored retention, and at least 72 hours.
    #[arg(long, value_name = "SECONDS", value_parser = times::seconds)]
    pub(crate) failed_retention_s: Option<u64>,
    /// The same for dead letters and retained completed jobs. Default: the stored retention, and
    /// at least 14 days. If none is stored, also at least that of failed jobs.
    #[arg(long, value_name = "SECONDS", value_parser = times::seconds)]
    pub(crate) dead_letter_retention_s: Option<u64>,
    /// Keep completed and cancelled jobs for this long, whatever is stored, unless the ring is full. Default: the
    /// stored retention, or else 24 hours, or --failed-retention-s if that is shorter.
    #[arg(long, value_name = "SECONDS", value_parser = times::seconds)]
    pub(crate) completed_retention_s: Option<u64>,
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Retention {
    /// Minimum retention of failed jobs; 0 disables it. Workers store a non-default value (see `awa
    /// retention`); other commands use it only if none is stored.
    #[arg(long, default_value_t = 72 * 3600, value_name = "SECONDS", value_parser = times::seconds)]
    pub(crate) failed_retention_s: u64,
    /// Minimum retention of dead letters and retained completed jobs. Default: 14 days, or that of
    /// failed jobs if it is longer.
    #[arg(long, value_name = "SECONDS", value_parser = times::seconds)]
    pub(crate) dead_letter_retention_s: Option<u64>,
}

impl Retention {
    /// Replaces each value for which one is stored.
    pub(crate) fn or_stored(self, stored: awa::StoredRetention) -> Self {
        let (failed, dead_letter) = stored.or_settings(self.failed(), self.dead_letter());
        Self {
            failed_retention_s: failed.as_secs(),
            dead_letter_retention_s: Some(dead_letter.as_secs()),
        }
    }

    /// The time until which a failed job can be retried at least.
    pub(crate) fn retryable_until(self, job: &awa::JobRow) -> Option<awa::Instant> {
        let (failed, dead_letter) =
            awa::StoredRetention::default().or_settings(self.failed(), self.dead_letter());
        job.retryable_until(failed, dead_letter)
    }

    pub(crate) const fn failed(self) -> Duration {
        Duration::from_secs(self.failed_retention_s)
    }

    /// The library's setting for dead letters.
    pub(crate) fn dead_letter(self) -> Duration {
        let default = awa::Maintenance::default().dead_letter_retention;
        match self.dead_letter_retention_s.map(Duration::from_secs) {
            // A setting is explicit only if it differs from the default. Retentions drop fractions of a second.
            Some(given) if given == default => given + Duration::from_millis(1),
            given => given.unwrap_or(default),
        }
    }
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum RingName {
    /// Jobs and their history.
    Queue,
    /// Attempt leases.
    Lease,
    /// Claims.
    Claim,
    /// Dead letters and retained completed jobs.
    #[value(alias = "dead_letter")]
    DeadLetter,
}

impl From<RingName> for Ring {
    fn from(name: RingName) -> Self {
        match name {
            RingName::Queue => Self::Queue,
            RingName::Lease => Self::Lease,
            RingName::Claim => Self::Claim,
            RingName::DeadLetter => Self::DeadLetter,
        }
    }
}

fn command(text: &str) -> Result<String, String> {
    if text.trim().is_empty() {
        return Err("the command is empty, so it would complete every job".to_owned());
    }
    Ok(text.to_owned())
}

pub(crate) fn state(word: &str) -> Result<JobState, String> {
    JobState::from_word(word).ok_or_else(|| {
        let words: Vec<_> = JobState::ALL.iter().map(|s| s.as_str()).collect();
        format!("one of {}", words.join(", "))
    })
}
