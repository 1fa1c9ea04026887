//! Options of `awa work`.

use std::time::Duration;

use clap::Args;

use super::{Retention, WORK_HELP, command, times};

#[derive(Debug, Args)]
#[command(after_help = WORK_HELP)]
pub(crate) struct Work {
    /// Queues to serve. With --handshake, the default is the queues that the command names.
    #[arg(required_unless_present = "handshake")]
    pub(crate) queues: Vec<String>,
    /// Command to run with `sh -c` for each job.
    ///
    /// It receives the job's args on standard input, and `AWA_JOB_ID`, `AWA_KIND` and `AWA_ATTEMPT`
    /// in its environment, and `AWA_INSTALLATION` if a list is in use. `DATABASE_URL`, `AWA_INSTALLATIONS`, `AWA_DIRECT_URL`, `PGPASSWORD`, `PGPASSFILE` and
    /// `PGSERVICEFILE` are inherited only with --keep-env.
    #[arg(long, value_name = "CMD", value_parser = command)]
    pub(crate) exec: String,
    /// Send many jobs to each command process in turn, for programs that start slowly.
    #[arg(long)]
    pub(crate) reuse: bool,
    /// With --reuse, claim jobs only once the command reports ready, and let it run many at once.
    #[arg(long, requires = "reuse")]
    pub(crate) handshake: bool,
    /// With --handshake, how long a process may take to report ready.
    #[arg(long, value_name = "DURATION", default_value = "60s", requires = "handshake")]
    #[arg(value_parser = times::duration)]
    pub(crate) ready_timeout: Duration,
    /// With --handshake, spread the running jobs evenly over this many processes, 1 to 10000.
    ///
    /// With --process-per-task, it is also the number of dedicated processes that stay when idle.
    #[arg(long, value_name = "N", default_value_t = 1, requires = "handshake")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) processes: u32,
    /// With --handshake, give each running job a dedicated process, so that killing it harms no other job.
    ///
    /// Processes start on demand and are reused. The kinds that the command lists as shared, such as
    /// Python's async tasks, still share processes.
    #[arg(long, requires = "handshake")]
    pub(crate) process_per_task: bool,
    /// With --process-per-task, how long a process beyond --processes may be idle before it exits.
    #[arg(long, value_name = "DURATION", default_value = "60s", requires = "process_per_task")]
    #[arg(value_parser = times::seconds_in(1..=365 * 86_400))]
    pub(crate) idle_timeout: u64,
    /// Let the command inherit the worker's database credentials, such as `DATABASE_URL`.
    #[arg(long)]
    pub(crate) keep_env: bool,
    /// With --reuse, replace each process after this many jobs, for programs that leak memory.
    #[arg(
        long,
        value_name = "JOBS",
        requires = "reuse",
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    pub(crate) max_jobs_per_process: Option<u64>,
    /// Concurrent jobs per queue, 1 to 10000. Several installations share them.
    #[arg(
        long,
        value_name = "JOBS",
        default_value_t = 4,
        value_parser = clap::value_parser!(u32).range(1..=10_000)
    )]
    pub(crate) concurrency: u32,
    /// Exit once no jobs are available or running, without waiting for scheduled, retryable or suspended jobs.
    /// A job that waits for its ordering key counts as available, unless that key is halted.
    #[arg(long)]
    pub(crate) drain: bool,
    /// Time limit per attempt, 1 to 31536000. When it expires, the command is killed and the
    /// attempt fails. Default: 900.
    ///
    /// With --handshake, the job is asked to stop first. The deadlines of jobs and of the command's tasks
    /// replace the default, but a value that you give here caps them.
    #[arg(long, value_name = "SECONDS", value_parser = times::seconds_in(1..=365 * 86_400))]
    pub(crate) deadline_s: Option<u64>,
    /// Cap a job's own deadline at this duration, such as 2h, or at the time limit if that is longer.
    /// Default: only an explicit --deadline-s caps it.
    #[arg(long, value_name = "DURATION", value_parser = times::seconds_in(1..=365 * 86_400))]
    pub(crate) max_job_deadline: Option<u64>,
    /// With --handshake, how long to wait for a process's other jobs before killing it to end a job
    /// that ignores its deadline. Default: until they have finished or missed their own deadlines,
    /// but at most twice the worker's longest deadline, or 15m if the job's queue has limits or its unique key takes turns.
    #[arg(long, value_name = "DURATION", requires = "handshake")]
    #[arg(value_parser = times::duration)]
    pub(crate) kill_after: Option<Duration>,
    /// Grace period for shutdown, 0 to 31536000.
    ///
    /// Set it below your supervisor's kill timeout (Docker 10 s, Kubernetes 30 s, systemd 90 s).
    /// Below 8, commands get less time, but storing results can still take 8 s.
    #[arg(
        long,
        value_name = "SECONDS",
        default_value_t = 8,
        value_parser = times::seconds_in(0..=365 * 86_400)
    )]
    pub(crate) grace_s: u64,
    /// How long commands keep running while the database confirms no heartbeat, 20s to 1h. Default: 20s.
    ///
    /// Choose at least 10 s more than your longest failover. If this worker dies, its jobs wait
    /// correspondingly longer.
    #[arg(long, value_name = "DURATION", value_parser = times::duration)]
    pub(crate) heartbeat_timeout: Option<Duration>,
    /// Connection string for heartbeats and `LISTEN` that bypasses a transaction pooler. It must
    /// lead to the same database. Default: `$AWA_DIRECT_URL`.
    #[arg(long, value_name = "URL")]
    pub(crate) direct_url: Option<String>,
    /// Serve HTTP health probes and metrics at this address, such as 0.0.0.0:8080.
    ///
    /// `/livez` fails if the process needs a restart. `/readyz` also fails while the database is
    /// unreachable, or processes with --handshake fail to start. `/metrics` is for Prometheus.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) health: Option<std::net::SocketAddr>,
    /// Copy the commands' output to standard error, line by line.
    #[arg(long)]
    pub(crate) pass_output: bool,
    /// Like --pass-output, but begin each line of a job's output with its id, as in "job 7: ".
    #[arg(long)]
    pub(crate) label_output: bool,
    /// Store each job's output as its attempt's log, which `awa show` prints.
    #[arg(long)]
    pub(crate) store_output: bool,
    #[command(flatten)]
    pub(crate) retention: Retention,
    /// How long to keep completed and cancelled jobs, if the ring has room. A non-default value is
    /// stored too.
    #[arg(long, default_value_t = awa::Maintenance::default().completed_retention.as_secs(), value_name = "SECONDS", value_parser = super::times::seconds)]
    pub(crate) completed_retention_s: u64,
}
