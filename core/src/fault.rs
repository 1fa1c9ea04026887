//! Errors by kind: refused, unknown, bug and the user's error are different types.
#![allow(missing_docs, reason = "a variant's own text says what its fields are")]

use alloc::string::String;
use core::fmt;
use core::time::Duration;

use crate::damage::{Unreadable, UnreadableJob, WrongCounts};
use crate::ids::JobId;
use crate::words::texts;
use crate::workflow::promise::{Handle, PromiseKind};

/// Invalid input that the caller can correct. Nothing was written.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum UserError {
    /// The field must not be empty.
    Empty { field: Field },
    /// The field contains a NUL character, which PostgreSQL text cannot store.
    Nul { field: Field },
    /// The field contains a control character, such as a newline or escape.
    Control { field: Field },
    /// The schema is a PostgreSQL system schema.
    SystemSchema { schema: String },
    /// The field is too long.
    TooLong { field: Field, bytes: usize, max: usize },
    /// The number is outside its inclusive range.
    OutOfRange { field: Field, value: i64, min: i64, max: i64 },
    /// The duration is outside its inclusive range.
    SpanOutOfRange { field: Field, span: Duration, min: Duration, max: Duration },
    /// The time is too far in the future. Both values are relative to the Unix epoch.
    TooLate { field: Field, since_1970: Duration, max: Duration },
    /// The time is in the past, by the database clock.
    Past { field: Field },
    /// A setting was given more than once. `name` identifies it if there can be several.
    Twice { field: Field, name: Option<String> },
    /// The field is not JSON that `jsonb` can store.
    Json { field: Field, path: String, reason: JsonReason, line: usize, column: usize },
    /// The value cannot be serialized as JSON; `why` is the serializer's message.
    NotJson { field: Field, why: String },
    /// The field's JSON does not match the target type; `why` is the deserializer's message.
    Misfit { field: Field, why: String },
    /// Some jobs have a run time, but the operation accepts only immediately due jobs.
    NotDue { jobs: usize },
    /// Some jobs have a unique key, which bulk `COPY` does not support.
    Keyed { jobs: usize },
    /// The idempotency token was already used for different jobs.
    TokenReused,
    /// The job has a uniqueness mode but no unique key.
    NoKey,
    /// A handler enqueued a job with the unique key that its own job still holds.
    OwnKey { job: JobId },
    /// The handler for this kind needs a state value that the worker does not have.
    NoState { kind: String, state: String },
    /// The queue is not declared, or was removed.
    UnknownQueue { queue: String },
    /// The job's shard does not exist in the queue.
    UnknownShard { queue: String, shard: i16 },
    /// An environment variable is not an integer in its inclusive range.
    Variable { name: String, value: String, min: i64, max: i64 },
    /// Awa is not installed in the schema. Run the migrations first.
    UnknownSchema { schema: String },
    /// The schedule's expression, time zone or job is invalid; `why` has the details.
    Schedule { name: String, why: String },
    /// The operation is not available on an in-memory test client.
    InMemory,
    /// The schedule does not exist.
    UnknownSchedule { name: String },
    /// The job has a setting that the SQL functions cannot store.
    NotInSql { field: Field },
    /// The database is a copy that runs no jobs until it is accepted.
    UnacceptedCopy,
    /// The copy was restored from a dump during which Awa pruned, so jobs may be missing.
    IncompleteCopy,
    /// Sequences are behind their rows, and could not be advanced.
    SequencesBehind,
    /// The text is not the handle of a tracked job or a batch.
    NotAHandle,
    /// No tracked job or batch has this handle. It may have expired, or been lost in a failover.
    UnknownHandle { handle: Handle },
    /// The unique key is held by this job, which is not tracked or whose outcome has expired.
    UntrackedHolder { job: JobId },
    /// The batch has finished or was cancelled, so it accepts no more members.
    BatchFinished,
    /// The attempt had already ended.
    AttemptEnded,
    /// The name cannot be used for an installation.
    InstallationName { name: String },
    /// The list of installations has no such name.
    UnknownInstallation { name: String },
    /// The worker for this installation was built on another client than the one that it was given.
    OtherClient { name: String },
    /// The text is neither a job id nor an installation's name with one.
    NotJobRef { text: String },
    /// Two features cannot be combined; `why` names them.
    Unsupported { why: &'static str },
    /// The queue cannot be removed, because it has these numbers of live jobs, retained failures and schedules.
    QueueInUse { queue: String, live: i64, failed: i64, schedules: i64 },
    /// The schedule skips overlapping runs, and its previous job has not finished.
    ScheduleBusy { name: String, job: JobId },
    /// The queue has no groups to limit or pause.
    NotGrouped { queue: String },
    /// The queue's keys cannot change while it has ordered jobs.
    HasOrderedJobs { queue: String },
    /// The queue's oldest waiting job lacks the new ordering argument, and would fail.
    LacksOrderingArg { job: JobId },
    /// The job has stored no step, wait or signal with this name.
    UnknownStep { job: JobId, name: String },
    /// The job that holds the unique key does not wait for all the given parents, and one of those has not succeeded.
    HolderLacksParent { job: JobId },
    /// This live job holds the signal's address.
    AddressHeld { job: JobId },
    /// A job whose failure the handler has seen was retried before the handler acted on it.
    FailureRetried,
    /// A job waits for a signal whose name an earlier deploy has used for a mailbox.
    IsMailbox,
    /// The job has stored no failure under this name.
    UnknownFailure { job: JobId, name: String },
    /// An action was given free text, which only a search accepts.
    UnknownTerm { term: String },
    /// The schedule enqueued nothing, because this job holds the unique key of its job.
    ScheduleKeyHeld { name: String, job: JobId },
    /// A parent is a batch with a `then` follow-up, which completes even if its members fail.
    TolerantBatch { batch: JobId },
    /// The queue's grouping cannot change or end while a group is paused.
    HasPausedGroups { queue: String },
    /// The queue's group or ordering argument cannot change, because the jobs of its halted keys would start.
    HasHaltedKeys { queue: String },
    /// The queue has no ordering keys.
    NotOrdered { queue: String },
    /// The queue has groups, so an ordering key must be named with its group.
    KeyNeedsGroup { queue: String },
    /// No named rate has this name.
    UnknownRate { name: String },
    /// The cost exceeds the burst of a named rate, so it can never be taken.
    CostAboveBurst { name: String, cost: u32, burst: u32 },
    /// The state that an operator's change relies on has changed since it was read.
    #[doc(hidden)]
    ChangedMeanwhile,
}

texts! {
    /// The field that a [`UserError`] is about.
    #[non_exhaustive]
    pub enum Field {
        /// The queue's name.
        Queue = "queue",
        /// The job's kind.
        Kind = "kind",
        /// The schema's name.
        Schema = "schema",
        /// The name of a role of the server.
        Role = "role",
        /// The job's args.
        Args = "args",
        /// The job's priority.
        Priority = "priority",
        /// The job's shard.
        Shard = "shard",
        /// The job's `max_attempts`.
        MaxAttempts = "max_attempts",
        /// How many jobs one call holds.
        Jobs = "jobs",
        /// An attempt's place in its claim's batch.
        Place = "place",
        /// How many rows a call may take.
        Limit = "limit",
        /// How many jobs of a queue run at a time.
        Concurrency = "concurrency",
        /// How many shards a queue has.
        Shards = "shards",
        /// The job's metadata.
        Metadata = "metadata",
        /// An attempt's progress.
        Progress = "progress",
        /// The trace that the job belongs to.
        TraceParent = "traceparent",
        /// One of the job's tags.
        Tag = "tag",
        /// The instant before which the job must not run.
        RunAt = "run_at",
        /// The job's unique key.
        Key = "key",
        /// The token of an enqueue that can be repeated.
        Token = "token",
        /// The period for which a job holds its unique key.
        Period = "period",
        /// The delay before the job may run.
        RunIn = "run_in",
        /// The delay before a failed job is tried again.
        RetryAfter = "retry_after",
        /// How long an attempt may take.
        Deadline = "deadline",
        /// How long a job may wait to start.
        ExpiresIn = "expires_in",
        /// The queues of a worker.
        Queues = "queues",
        /// The handlers of a worker.
        Handlers = "handlers",
        /// The values that a worker's handlers share.
        State = "state",
        /// The handler of kinds that have none of their own.
        Fallback = "fallback",
        /// The most jobs that one call of a chunk handler takes.
        ChunkSize = "the size of a chunk",
        /// How long a job waits for its chunk to fill.
        ChunkDelay = "the delay of a chunk",
        /// The person or program that pauses a queue.
        PausedBy = "paused_by",
        /// The reason for a pause.
        Reason = "reason",
        /// The end of a pause.
        Until = "until",
        /// The name of a schedule.
        Schedule = "schedule",
        /// How many due times of a schedule that were missed get a job each.
        CatchUp = "catch_up",
        /// The text that a filter looks for in errors.
        Error = "error",
        /// How many connections a client has.
        Connections = "connections",
        /// A job's result.
        Result = "result",
        /// The value of a signal or a step.
        Value = "value",
        /// The name of a step, signal, wait or sleep.
        Step = "step name",
        /// How many steps, signals, waits and sleeps a job has.
        Steps = "the number of steps and waits",
        /// How many parents a job has.
        Parents = "the number of parents",
        /// How long a wait may take.
        Timeout = "timeout",
        /// The cron expression of a schedule.
        Expression = "expression",
        /// A concurrency limit across workers.
        Running = "running",
        /// The number of jobs per period of a rate limit.
        Rate = "rate",
        /// The burst of a rate limit.
        Burst = "burst",
        /// The argument that names a job's group.
        GroupBy = "group_by",
        /// The argument that names a job's ordering key.
        OrderBy = "order_by",
        /// The name of a group.
        Group = "group",
        /// The length of a group's pause.
        Pause = "duration",
        HeartbeatTimeout = "the heartbeat timeout",
        Installation = "installation",
        Installations = "the list of installations",
        /// The address of a signal.
        Address = "address",
        /// The name of a rate that calls share.
        RateName = "the name of the rate",
        /// The id of a message.
        MessageId = "id",
    }
}

texts! {
    /// Why a text is not JSON that can be stored.
    #[non_exhaustive]
    pub enum JsonReason {
        /// Not JSON at all.
        Syntax = "not valid JSON",
        /// JSON, but not an object where one is wanted.
        NotAnObject = "is not an object",
        /// A string or key holds `\u0000`, which `jsonb` cannot.
        Nul = "holds a NUL character, which PostgreSQL cannot store",
        /// A `\ud800`..`\udfff` escape without its other half.
        LoneSurrogate = "holds half of a surrogate pair",
        /// Nested deeper than [`crate::limits::ARGS_DEPTH_MAX`].
        TooDeep = "is nested too deep",
        /// A number outside what `jsonb`'s `numeric` can hold.
        NumberRange = "holds a number that PostgreSQL cannot store",
        /// A number that is longer than [`crate::limits::NUMBER_BYTES_MAX`] when written out.
        NumberTooLong = "holds a number that is longer than 400 characters when written out",
    }
}

impl fmt::Display for UserError {
    #[allow(clippy::too_many_lines, reason = "one arm a variant")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty { field } => write!(f, "{field} must not be empty"),
            Self::Nul { field } => write!(f, "{field} holds a NUL character"),
            Self::Control { field } => write!(f, "{field} holds a control character"),
            Self::SystemSchema { schema } => {
                write!(f, "schema {schema:?} is PostgreSQL's own: choose another name")
            }
            Self::TooLong { field, bytes, max } => {
                write!(f, "{field} is {bytes} bytes long; at most {max} are allowed")
            }
            Self::OutOfRange { field, value, min, max } => {
                write!(f, "{field} is {value}; it must lie between {min} and {max}")
            }
            Self::SpanOutOfRange { field, span, min, max } => {
                write!(f, "{field} is {span:?}; it must lie between {min:?} and {max:?}")
            }
            Self::TooLate { field, since_1970, max } => {
                write!(f, "{field} is {since_1970:?} after 1970; at most {max:?} are allowed")
            }
            Self::Past { field } => {
                write!(f, "{field} has passed, by the database's clock: choose a later one")
            }
            Self::Twice { field, name: Some(name) } => {
                write!(f, "{field} {name:?} is given twice")
            }
            Self::Twice { field, name: None } => write!(f, "{field} is given twice"),
            Self::Json { field, path, reason, line, column } => {
                write!(f, "{field} at {path} (line {line}, column {column}): {reason}")?;
                if *reason != JsonReason::TooDeep {
                    return Ok(());
                }
                // These are stored inside the payload.
                let wrappers = usize::from(matches!(field, Field::Metadata | Field::Progress));
                write!(f, "; at most {} levels are allowed", crate::limits::ARGS_DEPTH_MAX - wrappers)
            }
            Self::NotJson { field, why } => write!(f, "{field} can't be written as JSON: {why}"),
            Self::Misfit { field, why } => write!(f, "{field} doesn't fit its type: {why}"),
            Self::NotDue { jobs } => write!(
                f,
                "{jobs} of the jobs have a run time, but only jobs due now are accepted here: enqueue them with enqueue_many"
            ),
            Self::Keyed { jobs } => write!(
                f,
                "{jobs} of the jobs have a unique key, which COPY can't check: enqueue them by enqueue_many"
            ),
            Self::TokenReused => f.write_str(
                "token has enqueued other jobs in the last 24 hours: give each call a token of its own, and repeat it with the same jobs",
            ),
            Self::NoKey => f.write_str(
                "the job sets how long to hold a unique key, but has no key: set one with Job::key or #[job(key = ..)]",
            ),
            Self::OwnKey { job } => write!(
                f,
                "job {job}, which runs, has the unique key itself: give the next job its own key, or continue in this job with Attempt::set_checkpoint and Failure::snooze"
            ),
            Self::NoState { kind, state } => write!(
                f,
                "the handler of kind {kind:?} needs a State<{state}>: provide it with Worker::state"
            ),
            Self::UnknownQueue { queue } => undeclared(f, queue, None),
            Self::UnknownShard { queue, shard } => undeclared(f, queue, Some(*shard)),
            Self::Variable { name, value, min, max } => write!(
                f,
                "{name} is set to {value:?}; it must be a whole number between {min} and {max}"
            ),
            Self::UnknownSchema { schema } => {
                write!(f, "schema {schema:?} has no Awa installation: run `awa migrate` for it, or call awa::migrate")
            }
            Self::Schedule { name, why } => write!(f, "schedule {name:?}: {why}"),
            Self::InMemory => f.write_str("an in-memory queue runs no SQL and shares no transactions with PostgreSQL: use testing::Memory::transaction, or a client of a testing::Database"),
            Self::NotAHandle => f.write_str("this is not a handle: one begins with job_ or batch_, followed by an id and 32 hex digits"),
            Self::UnknownHandle { handle } if handle.kind() == PromiseKind::Signal => {
                write!(f, "this is the token of a signal of job {}, not the handle of a job or a batch", handle.id())
            }
            Self::UnknownHandle { handle } => {
                write!(f, "no {} {} has this handle: it may have expired, or belong to another installation", handle.kind(), handle.id())
            }
            Self::UntrackedHolder { job } => {
                write!(f, "job {job} holds the unique key, and is not tracked or its outcome has expired: track every job with this key, and read its outcome within seven days")
            }
            Self::IsMailbox => f.write_str("an earlier deploy has opened it as a mailbox: read it as one, or give the signal another name and address"),
            Self::FailureRetried => f.write_str("the awaited job was retried after its failure"),
            Self::AddressHeld { job } => {
                write!(f, "job {job} holds this address and has not finished: use another address, or a unique key")
            }
            Self::HolderLacksParent { job } => write!(
                f,
                "job {job} holds the unique key and does not wait for all these parents: use another key, or the same parents"
            ),
            Self::UnknownStep { job, name } => write!(
                f,
                "job {job} has stored no step {name:?}: `awa show {job}` lists its steps, and any retry runs the others"
            ),
            Self::UnknownFailure { job, name } => write!(f, "job {job} has stored no failure of {name:?}: `awa show {job}` lists its steps"),
            Self::TolerantBatch { batch } => write!(
                f,
                "batch {batch} completes even if its members fail, so no job can depend on it: depend on its follow-up, or create the batch without one"
            ),
            Self::BatchFinished => f.write_str("the batch has finished or was cancelled, so it accepts no more members"),
            Self::AttemptEnded => f.write_str("nothing was stored, because the attempt had already ended: return from the handler"),
            Self::Unsupported { why } => f.write_str(why),
            Self::UnknownTerm { term } => write!(f, "unknown term {term:?}: an action takes exact terms, such as order=17, tag:vip, state:failed, since:2h or queue:api group:acme"),
            Self::QueueInUse { queue, live, failed, schedules } => in_use(f, queue, [*live, *failed, *schedules]),
            Self::ScheduleKeyHeld { name, job } => {
                write!(f, "schedule {name:?} enqueued nothing, because job {job} holds its unique key: wait for that job or cancel it; a key that is held for a period or forever also needs `awa cancel --kind KIND --key KEY --free-key`, or Client::free_key")
            }
            Self::ScheduleBusy { name, job } => {
                write!(f, "schedule {name:?} skips overlapping runs, and its job {job} has not finished")
            }
            Self::LacksOrderingArg { job } => write!(f, "the waiting job {job} would fail, because it lacks the ordering argument: check the argument's spelling, or allow unordered jobs"),
            Self::UnacceptedCopy => f.write_str("this database is a copy, so no jobs run until you run `awa accept-copy`, or call Client::accept_copy"),
            Self::IncompleteCopy => f.write_str("the copy was not accepted, because Awa pruned while it was dumped, so jobs may be missing: restore another backup if you can; otherwise run `awa accept-copy --accept-loss`, or call Client::accept_copy_with_loss"),
            Self::SequencesBehind => f.write_str("Awa's sequences are behind their rows, so new jobs would get the ids of existing jobs: end all long transactions and run `awa accept-copy` with the maintainer grants, or run the statements that `awa doctor` prints first"),
            Self::NotGrouped { queue } => write!(f, "queue {queue:?} has no groups: set its limits with an argument to group by"),
            Self::HasOrderedJobs { queue } => write!(f, "queue {queue:?} has unfinished ordered jobs, so its group and ordering arguments cannot change: wait for them, or remove its limits first"),
            Self::HasPausedGroups { queue } => write!(f, "queue {queue:?} has paused groups, whose jobs would start without its current grouping: resume them first"),
            Self::HasHaltedKeys { queue } => write!(f, "queue {queue:?} has halted ordering keys, whose jobs would start without its current ordering: resume them first"),
            Self::NotOrdered { queue } => write!(f, "queue {queue:?} is not ordered: set its limits with an argument to order by"),
            Self::KeyNeedsGroup { queue } => write!(f, "queue {queue:?} has groups, and each has its own ordering keys: name the key's group too"),
            Self::ChangedMeanwhile => f.write_str("somebody else made a change at the same moment: check the current state, and try again"),
            Self::InstallationName { name } => write!(f, "{name:?} cannot name an installation: use up to 63 letters, digits, hyphens and underscores, and begin with a letter or digit"),
            Self::UnknownInstallation { name } => write!(f, "there is no installation {name:?} in the list"),
            Self::OtherClient { name } => write!(f, "the worker for installation {name:?} must use the client that it is given"),
            Self::NotJobRef { text } => write!(f, "{text:?} is not a job: write an id such as 42, or an installation and an id such as eu/42"),
            Self::UnknownRate { name } => write!(f, "rate {name:?} is not declared in this schema: run `awa rate set`, or call Client::declare_rate"),
            Self::CostAboveBurst { name, cost, burst } => write!(f, "a cost of {cost} exceeds the burst of rate {name:?}, which is {burst}: raise the burst, or split the call"),
            Self::UnknownSchedule { name } => write!(f, "there is no schedule {name:?}"),
            Self::NotInSql { field } => write!(f, "Job::to_sql cannot store a job's {field}: leave it unset, or use Client::enqueue"),
        }
    }
}

/// Says that a queue or a shard is not declared, and how to declare it. The SQL functions say the same.
fn undeclared(f: &mut fmt::Formatter<'_>, queue: &str, shard: Option<i16>) -> fmt::Result {
    // As it stands between a shell's single quotes.
    let name = queue.replace('\'', r"'\''");
    match shard {
        None => write!(
            f,
            "queue {queue:?} is not declared in this schema: run `awa declare-queue '{name}'`, or call Client::declare_queue"
        ),
        Some(shard) => write!(
            f,
            "shard {shard} of queue {queue:?} is not declared: run `awa declare-queue '{name}' --shards {}`, or call Client::declare_queue",
            i32::from(shard) + 1
        ),
    }
}

/// Lists what prevents the removal of a queue. The SQL function uses the same words.
fn in_use(f: &mut fmt::Formatter<'_>, queue: &str, uses: [i64; 3]) -> fmt::Result {
    let things = [
        ("live job", "finish, move or cancel"),
        ("retained failure", "retry or discard"),
        ("schedule", "remove or change"),
    ];
    write!(f, "queue {queue:?} cannot be removed while it has")?;
    let mut separator = " ";
    for (n, (thing, remedy)) in uses.into_iter().zip(things).filter(|(n, _)| *n != 0) {
        write!(f, "{separator}{n} {thing}{} ({remedy})", if n == 1 { "" } else { "s" })?;
        separator = ", ";
    }
    Ok(())
}

impl core::error::Error for UserError {}

/// The engine's own error: counts do not balance, or a reply does not fit its step. The transaction
/// is rolled back and the fault reported; nothing is repaired by guessing.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Fault {
    /// Two independent readings of one operation disagree.
    Unbalanced { what: &'static str, expected: i64, found: i64 },
    /// A narrow terminal row has no ready row to take its body from (`R026-03`, H30).
    BodyMissing { rows: i64 },
    /// A job that was asked for has lost its body: it can only be discarded.
    JobBodyMissing { job: JobId },
    /// Unclaimed jobs lie at positions that claims no longer search. This happens when the sequence
    /// of positions has gone back (H73).
    PassedOver { jobs: i64 },
    /// Some counts of a queue are below zero. Its other counts are included.
    CountsBelowZero(WrongCounts),
    /// A count is below zero, which it can't be.
    Negative { what: &'static str, value: i64 },
    /// The driver answered a step with a reply of another kind.
    UnexpectedReply { step: String, reply: String },
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unbalanced { what, expected, found } => {
                write!(f, "{what}: expected {expected}, found {found}")
            }
            Self::BodyMissing { rows } => write!(
                f,
                "the args of {rows} failed job(s) are lost: find them in the view terminal_jobs (where body_missing), and run `awa discard`"
            ),
            Self::PassedOver { jobs } => write!(
                f,
                "claims can't find {jobs} waiting job(s), which were enqueued while a sequence was behind. The \
                 maintenance leader requeues them; prune again afterwards"
            ),
            Self::JobBodyMissing { job } => {
                UnreadableJob { job: *job, why: Unreadable::BodyMissing }.fmt(f)
            }
            Self::CountsBelowZero(counts) => counts.fmt(f),
            Self::Negative { what, value } => write!(f, "{what} is {value}"),
            Self::UnexpectedReply { step, reply } => {
                write!(f, "step «{step}» returned the unexpected response «{reply}»")
            }
        }
    }
}

impl core::error::Error for Fault {}
