//! Findings of the doctor.

use std::fmt;

use awa_driver::core::Instant;

use super::repairs::Reported;

/// The urgency of a [`Finding`]. `awa doctor` uses the highest severity as its exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Informational; no action is needed.
    Note = 0,
    /// Should be fixed before it causes harm.
    Warning = 1,
    /// Jobs are not running, or will stop running soon.
    Urgent = 2,
}

impl Severity {
    /// Returns `note`, `warning` or `urgent`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Urgent => "urgent",
        }
    }
}

macro_rules! problems {
    ($($(#[$doc:meta])+ $name:ident = $word:literal,)+) => {
        /// The category of a [`Finding`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[non_exhaustive]
        pub enum Problem {
            $($(#[$doc])+ $name,)+
        }

        impl Problem {
            /// Every category of this release.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// Returns the `snake_case` name, which is stable across releases.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$name => $word,)+
                }
            }
        }
    };
}

problems! {
    /// The schema is damaged or incompatible with this version of Awa. Subject: the schema.
    Schema = "schema",
    /// The database is a copy, so no jobs run until it is accepted. Subject: the database.
    Copy = "copy",
    /// A sequence is behind the stored rows, so new jobs would not run. Subject: the sequence.
    SequenceBehind = "sequence_behind",
    /// A queue's oldest available job has waited too long. Subject: the queue.
    OldestJobWaits = "oldest_job_waits",
    /// Jobs are waiting for a worker that supports their kind. Subject: the kind.
    UnknownKind = "unknown_kind",
    /// Failed jobs will pass their retention period within an hour. Subject: the queue.
    FailuresExpire = "failures_expire",
    /// Many failed jobs are being copied from slot to slot in the job ring. Subject: the queue.
    FailuresCopied = "failures_copied",
    /// A worker process has stopped sending heartbeats. Subject: its host.
    WorkerSilent = "worker_silent",
    /// No process is running maintenance. Subject: the schema.
    NoMaintenance = "no_maintenance",
    /// A ring has no free slot, or the job ring will soon have none. Subject: the schema.
    RingFull = "ring_full",
    /// Slots cannot be pruned. Subject: the blocking job, queue, process id or prepared transaction, or else the schema.
    SlotBlocked = "slot_blocked",
    /// A session has a long-running transaction. Subject: its process id.
    SessionPins = "session_pins",
    /// A prepared transaction was never committed or rolled back. Subject: its name.
    PreparedPins = "prepared_pins",
    /// A replication slot is inactive. Subject: the slot.
    ReplicationSlotPins = "replication_slot_pins",
    /// A query on a standby is holding back vacuum on the primary. Subject: the standby.
    StandbyPins = "standby_pins",
    /// A role has only some of the privileges for its access level. Subject: the role.
    GrantMissing = "grant_missing",
    /// A system catalog consists mostly of dead rows. Subject: the catalog.
    CatalogBloat = "catalog_bloat",
    /// A PostgreSQL setting interferes with Awa. Subject: the setting.
    Setting = "setting",
    /// The connection goes through a transaction pooler. Subject: the schema.
    Pooler = "pooler",
    /// A check could not run. Subject: the role that lacks privileges, or the check.
    NotSeen = "not_seen",
    /// A logical replication publication omits prunes. Subject: the publication.
    Publication = "publication",
    /// Pruning yields to a hold, a dump or a standby. Subject: the process id, or the standby.
    PruningYields = "pruning_yields",
    /// The database was restored from a dump that a prune may have damaged. Subject: the database.
    IncompleteCopy = "incomplete_copy",
    /// A worker rejected a schedule's expression or time zone. Subject: the schedule.
    ScheduleInvalid = "schedule_invalid",
    /// No live worker can fire a schedule, or the schedule is overdue. Subject: the schedule.
    ScheduleNotFired = "schedule_not_fired",
    /// The first job of an ordering key is waiting for a later job of that key. Subject: the queue.
    OrderBlocked = "order_blocked",
    /// A queue's stored limits were deleted by hand, so the jobs that they held back cannot run. Subject: the queue.
    LimitsMissing = "limits_missing",
    /// A high share of a queue's latest attempts failed. Subject: the queue.
    AttemptsFail = "attempts_fail",
    /// A role has privileges beyond its access level. Subject: the role, or `PUBLIC`.
    GrantExcess = "grant_excess",
    /// None of a queue's newest jobs has the argument that it is grouped or ordered by. Subject: the queue.
    LimitArgMissing = "limit_arg_missing",
    /// A queue allows jobs without its ordering argument, but its declared limits don't. Subject: the queue.
    UnorderedAllowed = "unordered_allowed",
    /// Dependants stay cancelled, because their parents were retried without them. Subject: the schema.
    DependantsStranded = "dependants_stranded",
    /// Commits are waiting for a synchronous standby, or none is connected. Subject: the value of `synchronous_standby_names`.
    CommitsWait = "commits_wait",
    /// The dead-letter retention is shorter than that of failed jobs. Subject: the schema.
    DeadLettersExpireEarly = "dead_letters_expire_early",
    /// Many tries of steps failed lately in jobs of one kind, even if those jobs completed. Subject: the queue.
    TriesFail = "tries_fail",
    /// A schedule has stopped, because no worker's code declares it any more. Subject: the schedule.
    ScheduleUndeclared = "schedule_undeclared",
    /// A paused group has a job that has waited too long. Subject: the queue.
    GroupPaused = "group_paused",
    /// An ordering key is paused, or halted by a failure. Subject: the queue.
    KeyHalted = "key_halted",
    /// A connection limit has been reached, or is too low for a worker. Subject: the role or the database.
    ConnectionLimit = "connection_limit",
    /// Workflows stay failed, because the jobs that they waited for were retried without them. Subject: the schema.
    WorkflowsStranded = "workflows_stranded",
    /// Tables or sequences of the installation have been dropped. Subject: the schema.
    RelationsMissing = "relations_missing",
    /// The database's disk is full. Subject: the schema.
    DiskFull = "disk_full",
    /// A queue's counts are impossible, because rows were changed outside Awa. Subject: the queue.
    CountsWrong = "counts_wrong",
    /// Failed jobs are stored. It is a warning if they are a high share of a queue's finished jobs. Subject: the queue.
    JobsFailed = "jobs_failed",
}

impl Problem {
    /// Whether the subject of such a finding is a queue.
    #[must_use]
    pub const fn is_of_queue(self) -> bool {
        matches!(
            self,
            Self::AttemptsFail
                | Self::CountsWrong
                | Self::FailuresCopied
                | Self::FailuresExpire
                | Self::GroupPaused
                | Self::JobsFailed
                | Self::KeyHalted
                | Self::LimitArgMissing
                | Self::LimitsMissing
                | Self::OldestJobWaits
                | Self::OrderBlocked
                | Self::TriesFail
                | Self::UnorderedAllowed
        )
    }
}

/// A problem found by [`Client::diagnose`](crate::Client::diagnose).
///
/// Its [`Display`](fmt::Display) output describes what is wrong and since when, with control
/// characters escaped. The wording may change; match on [`Finding::problem`] instead.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Finding {
    /// The category.
    pub problem: Problem,
    /// The urgency.
    pub severity: Severity,
    /// The name of the affected object (see [`Problem`]). It is not escaped and may contain any
    /// character.
    pub subject: String,
    /// When the problem began, by the database clock, if known.
    pub since: Option<Instant>,
    /// A command that fixes the problem or, failing that, shows more detail. It is a shell command,
    /// or SQL if it ends with a semicolon, and contains no control characters. It is safe to run
    /// late or twice. Decisions that can lose data, such as dropping a replication slot, are left
    /// to you: the command then only shows the details.
    pub mend: Option<String>,
    pub(super) sentence: String,
    /// The kind of the jobs whose error the sentence quotes, and the sentence without the quote.
    pub(super) quote: Option<(String, String)>,
    /// The reports behind a finding about failed attempts, until they are compared with the queue's jobs.
    pub(super) reported: Option<Reported>,
}

impl Finding {
    /// The kind of the jobs whose error the description quotes, if it quotes one. Errors may contain
    /// job args. `*` stands for any of the kinds that a worker did not report by name. It is also returned if the
    /// description names a group, because that name comes from the args of jobs of any kind.
    #[must_use]
    pub fn quoted_kind(&self) -> Option<&str> {
        self.quote.as_ref().map(|(kind, _)| kind.as_str())
    }

    /// The description without the error or group name that it quotes.
    #[must_use]
    pub fn without_quote(&self) -> &str {
        self.quote.as_ref().map_or(&self.sentence, |(_, without)| without)
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)
    }
}
