//! Options of the commands for tracked jobs, results, signals and batches.

use std::path::PathBuf;
use std::time::Duration;

use awa::workflow::{WorkflowCursor, WorkflowState};
use clap::{Args, Subcommand};

const TRACK_HELP: &str = "\
The input is the same as for `awa enqueue`. With --after, a job cannot have a run time.

  report=$(echo '{\"kind\":\"report\"}' | awa track --queue mail)
  echo '{\"kind\":\"send\"}' | awa track --queue mail --after \"$report\"";

const RESULT_HELP: &str = "\
Without --json, only a result goes to standard output; it is null if the job set none.
An id needs the reader grants, and can also be that of a job that is not tracked.

Exit codes:
  0  the job completed, or the batch finished
  4  no job or batch has this handle or id; it may have expired
  5  it has not finished yet
  6  the job failed permanently, or the batch failed because a member did not succeed
  7  it was cancelled";

const SIGNAL_USAGE: &str = "\
awa signal [OPTIONS] <TOKEN> [VALUE]
       awa signal --address ADDRESS [VALUE]
       awa signal --job JOB [VALUE]";

const SIGNAL_HELP: &str = "\
A token or an address accepts one value, so this command is idempotent. A value for an
address that no job holds yet is kept for seven days. --job needs the worker grants.

Exit codes:
  0  accepted: the value is stored for the job
  3  duplicate: an earlier signal used this token or address
  4  unknown token, which may have expired, or the job has no such signal
  5  the job's wait has already timed out
  6  the job was cancelled, or completed without the signal";

const SEND_HELP: &str = "\
Messages for an address that no job holds yet are kept for seven days.

Exit codes:
  0  queued, or duplicate: a message with this id is stored for the job
  3  the mailbox is full; send the message again later
  4  unknown token, which may have expired
  6  the job has closed its mailbox, was cancelled, or has completed";

#[derive(Debug, Subcommand)]
pub(crate) enum Workflows {
    /// Enqueue tracked jobs from JSON or CSV, atomically, and print a handle for each.
    ///
    /// A tracked job has a result, and can have dependencies and a failure hook.
    #[command(after_help = TRACK_HELP)]
    Track {
        #[command(flatten)]
        jobs: Jobs,
        /// Wait for the tracked job or the batch with this handle or id, and cancel the jobs unless
        /// it succeeds. For a batch with --then, name its follow-up. Repeatable.
        #[arg(long, value_name = "HANDLE")]
        after: Vec<String>,
    },
    /// Print the result of a job or a batch.
    #[command(after_help = RESULT_HELP)]
    Result {
        /// Handle or id of the job or batch.
        handle: String,
        /// Wait up to this long for it to finish, such as 90s, 30m, 2h or 7d.
        #[arg(long, value_name = "DURATION", value_parser = super::times::duration)]
        wait: Option<Duration>,
    },
    /// Send a signal to a job, by its token, its address or the job's id.
    #[command(after_help = SIGNAL_HELP, override_usage = SIGNAL_USAGE)]
    Signal {
        /// The signal's token, which `awa show` prints. Omit it with --address or --job.
        // With those, this receives the value.
        #[arg(required_unless_present_any = ["address", "job"], allow_negative_numbers = true)]
        token: Option<String>,
        /// Up to 64 KiB of JSON, or `-` to read it from standard input.
        #[arg(default_value = "null", allow_negative_numbers = true, conflicts_with_all = ["address", "job"])]
        value: String,
        /// Send to this address, such as order/123, instead of a token.
        #[arg(long)]
        address: Option<String>,
        /// Send to the job with this id, instead of a token.
        #[arg(long, value_parser = super::installations::job_id, conflicts_with = "address")]
        job: Option<i64>,
        /// With --job, the signal's name. Required if the job has created several signals.
        #[arg(long, requires = "job", conflicts_with = "address")]
        name: Option<String>,
        /// Encoding of standard input, such as windows-1252, unless it has a byte order mark. Default: UTF-8.
        #[arg(long, value_name = "NAME", value_parser = super::format::encoding)]
        encoding: Option<&'static encoding_rs::Encoding>,
    },
    /// Send a message to a job's mailbox, by its address or its token.
    #[command(after_help = SEND_HELP)]
    Send(Message),
    /// List a job with all that it has spawned, or a batch with its members.
    Tree {
        /// Id of a job or a batch.
        #[arg(value_parser = super::installations::job_id)]
        job: i64,
    },
    /// List batches and workflows: failed, then unfinished, then finished ones.
    ///
    /// A workflow is a job with steps or children. Jobs with dependencies are listed too. Each part
    /// of the list is newest first.
    #[command(name = "workflows")]
    List {
        /// List only those that are failed, unfinished or finished.
        #[arg(long, value_parser = state)]
        state: Option<WorkflowState>,
        /// Entries per page, 1 to 1000.
        #[arg(long, value_name = "N", default_value_t = 25, value_parser = clap::value_parser!(i64).range(1..=1_000))]
        limit: i64,
        /// Continue at this place, such as failed:17, which the previous page ends with.
        #[arg(long, value_name = "PLACE")]
        after: Option<WorkflowCursor>,
    },
    /// Create, inspect or cancel a batch of jobs.
    Batch {
        #[command(subcommand)]
        action: Batch,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Batch {
    /// Enqueue up to 100,000 jobs from JSON or CSV as a batch, atomically.
    ///
    /// The input is the same as for `awa enqueue`, without unique keys. Prints the handle of the
    /// batch and, on a second line, that of its follow-up. Without --then, the batch fails unless all
    /// its members succeed.
    Create {
        #[command(flatten)]
        jobs: Jobs,
        /// Job to run once all members have finished, whatever their outcomes: a JSON object like
        /// an input line, without a key or a run time.
        #[arg(long, value_name = "JOB")]
        then: Option<String>,
        /// Like --then, but the job runs only once all members have succeeded, manual retries
        /// included. Otherwise the batch fails, which cancels the job.
        #[arg(long, value_name = "JOB", conflicts_with = "then")]
        on_success: Option<String>,
    },
    /// Show a batch's state and count its members by outcome.
    Show {
        /// Handle or id of the batch.
        handle: String,
        /// Also list up to this many members with their results, 1 to 10000.
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..=10_000))]
        members: Option<i64>,
        /// Continue after this member, the last one on the previous page.
        #[arg(long, value_name = "JOB", requires = "members")]
        after: Option<i64>,
    },
    /// Cancel a batch, its unfinished members and its follow-up.
    ///
    /// The members no longer start, and a running worker then ends them. Exits with 3 if the batch
    /// had already finished.
    Cancel {
        /// Handle or id of the batch.
        handle: String,
        /// Grace period for running members to stop.
        #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = super::times::seconds)]
        grace_s: u64,
    },
}

/// A message and its recipient.
#[derive(Debug, Args)]
pub(crate) struct Message {
    /// Up to 64 KiB of JSON, or `-` to read it from standard input.
    #[arg(default_value = "null", allow_negative_numbers = true)]
    pub(crate) value: String,
    /// The mailbox's address, such as approval/7.
    #[arg(long, required_unless_present = "token")]
    pub(crate) address: Option<String>,
    /// The mailbox's token, which `awa show` prints.
    #[arg(long, conflicts_with = "address")]
    pub(crate) token: Option<String>,
    /// A mailbox queues one message for each id, which makes this command idempotent. Default: a random id.
    #[arg(long)]
    pub(crate) id: Option<String>,
    /// Encoding of standard input, such as windows-1252, unless it has a byte order mark. Default: UTF-8.
    #[arg(long, value_name = "NAME", value_parser = super::format::encoding)]
    pub(crate) encoding: Option<&'static encoding_rs::Encoding>,
}

/// Where jobs are read from.
#[derive(Debug, Args)]
pub(crate) struct Input {
    /// Input file, or `-` for standard input.
    #[arg(default_value = "-")]
    pub(crate) file: PathBuf,
    /// Queue for jobs that do not specify one. It must be declared.
    #[arg(long, default_value = "default")]
    pub(crate) queue: String,
    /// Read only args: each JSON value, each item of one array, or each CSV row below a header is
    /// the args of a job of this kind.
    #[arg(long)]
    pub(crate) kind: Option<String>,
    /// Enqueue one job with these args, instead of reading a file.
    #[arg(long, value_name = "JSON", requires = "kind", conflicts_with_all = ["file", "FormatOptions"], allow_negative_numbers = true)]
    pub(crate) args: Option<String>,
    #[command(flatten)]
    pub(crate) format: super::format::FormatOptions,
}

/// The jobs to enqueue.
#[derive(Debug, Args)]
pub(crate) struct Jobs {
    #[command(flatten)]
    pub(crate) input: Input,
    /// Job to enqueue for each input job that fails permanently: a JSON object like an input line,
    /// without a key or a run time.
    #[arg(long, value_name = "JOB")]
    pub(crate) on_failure: Option<String>,
    /// Also enqueue the --on-failure job for each input job that is cancelled.
    #[arg(long, requires = "on_failure")]
    pub(crate) on_cancel: bool,
}

fn state(word: &str) -> Result<WorkflowState, &'static str> {
    WorkflowState::from_word(word).ok_or("expected failed, unfinished or finished")
}
