//! Unique keys of jobs.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use crate::ids::{JobId, Xid};
use crate::job::NewJob;
use crate::time::Instant;

/// A unique key as it is stored: a digest of 32 bytes of a kind and the text that the caller gave. So a
/// key takes the same space whatever its length is, and tells nothing of what is in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobKey(pub [u8; 32]);

impl fmt::Display for JobKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("key ")?;
        self.0.iter().take(4).try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// How long a job holds its unique key. While the key is held, enqueuing another job of the same
/// kind and key stores nothing.
///
/// | The job | `Started` | `InTurn` | `Replaced` | `Done` | `For`, `Forever` |
/// |---|---|---|---|---|---|
/// | is `scheduled` or `available` | held | held | free | held | held |
/// | is claimed | free | held until it starts | free | held | held |
/// | is `running` | free | free | free | held | held |
/// | is `retryable`, snoozed or released | held again | held again | free | held | held |
/// | is `completed`, `failed`, `cancelled` or deleted | free | free | free | free | held |
/// | failed and is retried manually | held again | held again | free | held again | held |
/// | is pruned | free | free | free | free | held |
///
/// Moving a job, or dumping and restoring the database, does not affect its key.
///
/// A job that takes the key while it is free keeps it. The earlier job still runs if it is retried
/// automatically or released: concurrently with `Started`, and without overlap with `InTurn`. A
/// manual retry instead reports a conflict until the key's holder has finished, except with `For`
/// and `Forever`.
///
/// In SQL, the `until` argument of `awa.enqueue_keyed` and `awa.enqueue_job` selects the same modes
/// for the same keys: `started`, `in_turn`, `replaced`, `done`, `forever`, or `period` with its
/// length in another argument.
///
/// # `Started` and `InTurn`
///
/// After an enqueue commits, an attempt with that key starts later, even if the enqueue stored
/// nothing. A handler therefore sees whatever the enqueuing transaction changed, unless the waiting
/// job is cancelled or fails without starting.
///
/// A job that was never claimed yields its key to a job that is due more than a second earlier, and
/// both run. So a refresh that is planned for tomorrow doesn't delay one that is wanted now. Of
/// several jobs with one key in one call, the one that is due first is enqueued.
///
/// The waiting job does not start while such a transaction is open. It is deferred without counting
/// the attempt, twice. The third time it starts, and its worker enqueues a copy that takes over the
/// key and the wait. Each further copy waits twice as long, up to about 20 s, so a constantly busy
/// key or a long transaction causes a run that often.
///
/// If another open transaction has taken the key, an enqueue waits 200 ms for it, and then stores a
/// *spare* job instead of failing. A spare doesn't hold the key, but it does take its turn.
///
/// All jobs of the key must use the same mode.
///
/// # `InTurn` and `Replaced`
///
/// - A job claimed while another job with its key is running is deferred without counting the
///   attempt: for a second, doubling up to 30 s.
/// - If the running job fails, is released or loses its worker, the next job may run before it is
///   retried.
/// - If a handler commits its job's completion itself, the next job may start at that commit, even
///   if the handler has not returned.
/// - A replaced job is listed and counted as waiting until a worker claims and cancels it. If it is
///   then retried manually, it takes its turn with the others.
/// - If replacements arrive faster than jobs start, the key can wait indefinitely.
/// - Jobs that use another mode for the same key do not wait for their turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Until {
    /// Held while the job is `scheduled`, `available` or `retryable`, but not while it is
    /// `running`.
    Started,
    /// Held as with `Started`, and jobs with the same key never run concurrently: the next job
    /// starts once the current attempt has ended.
    ///
    /// This coalesces work; it is not an ordered queue. Jobs enqueued while another is waiting are
    /// dropped, even if their args differ. A new job can be enqueued during each attempt, so if
    /// attempts keep failing, several jobs with the same key can be `retryable` at once, and they
    /// can run in any order.
    InTurn,
    /// A new job replaces the waiting job with the same key, including a `retryable` job. The
    /// replaced job is cancelled when a worker claims it. If a job is running, the new job starts
    /// after that attempt ends, as with `InTurn`.
    Replaced,
    /// Held until the job is `completed`, `failed` or `cancelled`, or is deleted.
    Done,
    /// Held for the period in which the job is due when it is enqueued, whatever happens to the job.
    /// Periods are aligned to 1970-01-01 00:00 UTC on the database clock, so 24 hours allows one job
    /// per UTC day, and a job for tomorrow doesn't affect today's. A job that waits for parents, or
    /// whose run time has passed, belongs to the current period.
    For(Duration),
    /// Held permanently, whatever happens to the job.
    Forever,
}

/// A digest of the jobs of one call. Calls with the same token must have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobsDigest(pub [u8; 32]);

/// The token of an enqueue that can be repeated, as it is stored with the new jobs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeptToken {
    /// The token. It is held like a key, and no job can have the same one.
    pub token: JobKey,
    /// The jobs that it was given for.
    pub of: JobsDigest,
    /// The ids to return if the call is repeated.
    pub told: Vec<ToldJob>,
}

/// The id of a job that an enqueue returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ToldJob {
    /// That of the new job with this index.
    New(usize),
    /// That of a job which exists already.
    Exists(JobId),
}

/// The unique key of a job that failed or was cancelled, and that is to be retried. Only those that are held until the job has
/// started or ended: the others don't hinder a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RetakenKey {
    /// The job.
    pub job: JobId,
    /// Its key.
    pub key: JobKey,
    /// Whether the job can have it.
    pub holder: KeyHolder,
}

/// The holder of a unique key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum KeyHolder {
    /// No job. The key is locked for the rest of the transaction that asked.
    Nobody,
    /// This job.
    Job(JobId),
    /// It is not decided yet: another transaction may be about to give the key to a job, or its job is to be cancelled.
    Undecided,
}

/// A job to be enqueued, with its time and its key if it has them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyedNewJob {
    /// The job.
    pub job: NewJob,
    /// When it is due, on the database's clock; `None`: now.
    pub run_at: Option<Instant>,
    /// Its key, and how long it holds it.
    pub key: Option<(JobKey, Until)>,
}

/// The reply to [`Step::EnqueueUnique`](crate::Step::EnqueueUnique).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum UniqueEnqueue {
    /// The jobs with free keys were enqueued.
    Done {
        /// For each job, its id and `true`, or the holder of its key and `false`.
        jobs: Vec<(JobId, bool)>,
        /// The transaction that the new jobs belong to, if there are any.
        xid: Option<Xid>,
    },
    /// Nothing was done, because an earlier call used the token.
    Repeated {
        /// The digest of that call's jobs.
        of: JobsDigest,
        /// The ids that it returned.
        jobs: Vec<JobId>,
    },
    /// Nothing was done, because the transaction has this isolation level instead of READ COMMITTED.
    WrongIsolation(String),
}
