//! Every bound of the engine in one place. A value outside is refused with a [`crate::UserError`]
//! that names the field; nothing is clamped.

use core::time::Duration;

use crate::time::{Instant, Span};

/// Jobs that one claim may take. The receipt ids of one batch and the next are this far apart.
pub const CLAIM_ROWS_MAX: u16 = 4096;
/// Jobs that one claim takes by default (`R026-31`).
pub const CLAIM_ROWS_DEFAULT: u16 = 512;
/// Bytes of args and payloads (metadata, tags, earlier errors) that one claim gathers before it stops early (H47).
pub const CLAIM_BYTES_MAX: i64 = 64 << 20;
/// The least urgent priority; 1 is the most urgent.
pub const PRIORITY_MAX: i16 = 4;
/// The priority of a job that names none.
pub const PRIORITY_DEFAULT: i16 = 2;
/// Shards a queue may have.
pub const SHARDS_MAX: i16 = 64;
/// Attempts a job may be given; the column is a `smallint`.
pub const ATTEMPTS_MAX: i16 = 32_767;
/// Attempts a job is given by default.
pub const ATTEMPTS_DEFAULT: i16 = 25;
/// The longest delay of a start (`run_in`), of the next attempt (`retry_after`) or of an attempt's
/// deadline: a century of 36,525 days. A longer one is an overflow or a wrong unit, and its job
/// would wait for ever unnoticed.
pub const DELAY_MAX: Duration = Duration::from_secs(36_525 * 86_400);
/// The latest instant that a job may be put off to (`run_at`): the last microsecond of the year 9999. RFC
/// 3339, in which `awa` reads and prints instants, has no later one.
pub const RUN_AT_MAX: Instant = Instant::from_unix_us(253_402_300_799_999_999);
/// The shortest deadline of an attempt: a shorter one would expire before any handler ends.
pub const DEADLINE_MIN: Duration = Duration::from_millis(1);
/// Connections of a client: PostgreSQL's own bound on `max_connections`.
pub const CONNECTIONS_MAX: u32 = 262_143;
/// Bytes of a job's args as [compact JSON](crate::json::check).
pub const ARGS_BYTES_MAX: usize = 16 << 20;
/// Bytes of any JSON text as it is written: enough for args whose every character is an escape.
pub const SPELLED_BYTES_MAX: usize = 6 * ARGS_BYTES_MAX;
/// Bytes of args, or of metadata with tags and errors, as `jsonb` returns them: with a space after
/// each comma and colon. A row inserted by hand that has more can't be read, and its job fails
/// (H87).
pub const STORED_BYTES_MAX: usize = 2 * ARGS_BYTES_MAX;
/// Characters of one number in args or metadata, written out without an exponent, as `jsonb`
/// returns it: `1e399` has 400, and no `f64` has more than 343. `1e131071` is nine bytes to send,
/// ten to store and 131,072 to read (H86).
pub const NUMBER_BYTES_MAX: usize = 400;
/// Levels of nesting in args.
pub const ARGS_DEPTH_MAX: usize = 256;
/// Bytes of a queue's name or a kind.
pub const NAME_BYTES_MAX: usize = 200;
/// Bytes of a unique key. Only its digest is stored.
pub const KEY_BYTES_MAX: usize = 1000;
/// The shortest period for which a job can hold its unique key; the longest is [`DELAY_MAX`].
pub const KEY_PERIOD_MIN: Duration = Duration::from_secs(1);
/// How long an enqueue can be repeated with its token.
pub const TOKEN_LASTS: Duration = Duration::from_secs(24 * 3600);
/// Unique keys that one transaction of maintenance looks at. Producers of those that it deletes wait meanwhile.
pub const FORGET_KEYS_MAX: i64 = 1_000;
/// Bytes of the reason for a pause.
pub const REASON_BYTES_MAX: usize = 1_000;
/// Bytes of a schema's or a role's name: PostgreSQL would cut a longer identifier silently.
pub const IDENTIFIER_BYTES_MAX: usize = 63;
/// Bytes of one attempt's error text that are kept; the rest is cut at a character, with a note.
pub const ERROR_BYTES_MAX: usize = 8 << 10;
/// Errors kept of one job: the newest ones (H20).
pub const ERRORS_KEPT_MAX: usize = 16;
/// Bytes of an attempt's progress as JSON text.
pub const PROGRESS_BYTES_MAX: usize = 64 << 10;
/// Jobs in one enqueue call; COPY splits larger inputs.
pub const ENQUEUE_ROWS_MAX: usize = 100_000;
/// Bytes of the args and metadata of those jobs, as they are written. As `jsonb` they take up to six times as much, and must fit in
/// an array of 1 GiB.
pub const ENQUEUE_BYTES_MAX: usize = 128 << 20;
/// Rows that one transaction of a cold operation (retry, discard, promote) moves.
pub const MOVE_ROWS_MAX: i64 = 10_000;
/// Failed jobs with unique keys that one transaction retries: meanwhile it keeps the keys from producers.
pub const RETRY_KEYED_MAX: i64 = 1_000;
/// Requests of callers that one transaction runs.
pub const REQUESTS_AT_ONCE: i64 = 500;
/// How long it can be asked what became of a request.
pub const REQUEST_KEPT_FOR: Span = Span::from_secs(24 * 3600);
/// How long reports of run and waiting times are kept.
pub const TIMES_KEPT_FOR: Span = Span::from_secs(3600);
/// Outcomes of requests that one transaction of maintenance looks at.
pub const REQUESTS_FORGOTTEN_MAX: i64 = 100_000;
/// Overdue attempts that one transaction of a rescue ends.
pub const RESCUE_ROWS_MAX: i64 = 1_000;
/// Waiting jobs that [`Prune::with_waiting`](crate::ops::Prune::with_waiting) moves to the open slot.
pub const WAITING_CARRIED_MAX: i64 = 1_000;
/// Bytes of the args and payloads of these jobs, as stored.
pub const WAITING_CARRIED_BYTES_MAX: i64 = 1 << 20;
/// Open receipts that a prune of the claim ring carries to the open slot. A slot with more stays.
pub const RECEIPTS_CARRIED_MAX: i64 = 1_000;
/// Slots of the queue ring (`R026-31`).
pub const QUEUE_SLOTS: i32 = 16;
/// Slots of the lease ring (`R026-31`).
pub const LEASE_SLOTS: i32 = 8;
/// Slots of the claim ring (`R026-31`).
pub const CLAIM_SLOTS: i32 = 8;
/// Slots of the ring of dead letters.
pub const DEAD_LETTER_SLOTS: i32 = 8;
/// The number of its first slot. Failed jobs of this ring and of the queue ring are in the same tables, so no slot of the
/// queue ring may have such a number.
pub const DEAD_LETTER_FIRST_SLOT: i32 = 100;
/// Pending deltas from which on a slot of dead letters is rolled up.
pub const DEAD_LETTER_DELTAS_MIN: i64 = 1_000;
/// Samples of (position, own transaction id) that a claimer remembers for each lane.
pub const SAMPLES_KEPT_MAX: usize = 64;
/// Positions that a claim reads one by one, though their jobs may have been claimed: about 0.2 ms.
pub const POSITIONS_READ_MAX: i64 = 1024;
/// Rows of a terminal counter for each (slot, lane).
pub const COUNTER_BUCKETS: i16 = 8;
/// How long prune waits for an exclusive lock before it says `Blocked`.
pub const LOCK_TIMEOUT_MS: u32 = 50;
/// How long truncations yield to `pg_dump`, and how long to standbys.
pub const YIELD_AGE_MAX: Span = Span::from_secs(6 * 3600);
/// How much the rings may grow meanwhile, in bytes.
pub const YIELD_BYTES_MAX: i64 = 8 << 30;
/// How long a standby's feedback may take: a little more than the default `wal_receiver_status_interval`.
pub const FEEDBACK_WAIT: Span = Span::from_secs(12);
/// How long a mark that standbys have reached permits truncations: longer than the interval between rollups.
pub const MARK_AGE_MAX: Span = Span::from_secs(45);
/// Slots whose deltas one tick of maintenance folds (`R026-31`).
pub const ROLLUP_SLOTS_MAX: usize = 4;
/// Missed due times of a schedule that can get a job each.
pub const CATCH_UP_MAX: i16 = 1_000;
/// Bytes of jobs after which a catch-up continues in another transaction.
pub const CATCH_UP_BYTES_MAX: usize = 16 << 20;
/// Bytes of a schedule's args, payload and options that a list of [outlines](crate::ScheduleStatus::is_outline) includes.
pub const OUTLINE_BYTES_MAX: usize = 4 << 10;
/// Bytes of a cron expression that is stored from outside a worker.
pub const EXPRESSION_BYTES_MAX: usize = 1_000;

/// The newest schema version that this build knows. It identifies the release.
pub const SCHEMA_VERSION: u32 = 64;

/// Bytes of JSON in a result, a signal or a step's value.
pub const PROMISE_BYTES_MAX: usize = 64 << 10;
/// Steps, signals, waits and sleeps of one job.
pub const JOURNAL_ENTRIES_MAX: usize = 1_000;
/// Unread messages in one mailbox.
pub const UNREAD_MESSAGES_MAX: i64 = 1_000;
/// Parents of one dependent job.
pub const PARENTS_MAX: usize = 1_000;
/// The grace period of a running child whose parent was cancelled.
pub const CHILD_GRACE: Span = Span::from_secs(10);
/// How long promises outlast their job.
pub const PROMISES_KEPT_FOR: Span = Span::from_secs(7 * 86_400);
/// When the sweep first reviews a registration.
pub const PROMISE_CHECKED_AFTER: Span = Span::from_secs(3_600);
/// How often it reviews one that is still in use.
pub const PROMISE_CHECKED_EVERY: Span = Span::from_secs(86_400);
