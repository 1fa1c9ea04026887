//! Reads jobs from NDJSON: one JSON object a line, all of them or none.
//!
//! [`HELP`] lists the keys.
//!
//! Any other key is refused, so that typos are found; so is a key given twice. Blank lines, CRLF
//! and a byte order mark at the start are fine.
//!
//! Inside `args` and `metadata` a key may occur twice: that is valid JSON, and `jsonb` keeps the
//! last value. A service that enqueues the same text gets the same job.

use std::error::Error;
use std::fmt;
use std::io::{self, BufRead, Read};
use std::time::Duration;

use awa::engine::{JsonReason, Priority, Shard, limits};
use awa::parse::ParseError;
use awa::{Instant, Kind, QueueName, Until, UserError};

mod fields;
#[cfg(test)]
mod tests;

/// Maximum length of a line, its end included: the largest args, and 1 MiB for everything else.
pub(crate) const LINE_BYTES_MAX: usize = limits::ARGS_BYTES_MAX + (1 << 20);

/// The keys of a line, for a person.
pub(crate) const HELP: &str = "\
Each line is a JSON object that describes one job. Blank lines are skipped. If any line
has an error, nothing is enqueued; the message gives its line, column and path.

  kind          text, 1 to 200 bytes; required
  args          any JSON, at most 16 MiB (16777216 bytes), at most 256 levels deep;
                default {}. Stored as jsonb: numbers keep all digits; if an object has
                a key twice, the last value is kept
  queue         text, 1 to 200 bytes: a declared queue; default: --queue
  priority      integer, 1 (highest) to 4; default 2
  shard         integer, 0 to 63 and below the queue's shard count; default 0
  max_attempts  integer, 1 to 32767; default 25
  run_at        text: the earliest start, with a time zone, for example
                \"2026-11-30T08:15:00+01:00\", up to the end of 9999 UTC; or a delay
                such as \"10m\"; default: now
  in_s          number: the earliest start, in seconds from now, 0 to 3155760000 (100
                years), rounded up to six decimals; conflicts with run_at; default 0
  key           text, 1 to 1000 bytes: a unique key; while it is held, no other job of
                this kind is enqueued with it; default: none
  until         text: how long the job holds its key. \"done\": until it finishes;
                \"started\": while it waits; \"in_turn\": the same, and jobs with one key
                never overlap; \"replaced\": only the newest waiting job runs; \"period\":
                until the current period ends; \"forever\"; default \"done\"
  period_s      number: with \"until\": \"period\", the period's length in seconds, 1 to
                3155760000; 86400 is a calendar day in UTC; no default
  deadline_s    number: time limit for each attempt in seconds, 0.001 to 3155760000.
                The worker's limit also applies; default: the worker's limit
  tags          array of strings, 1 to 200 bytes each; default: none
  metadata      object, at most 255 levels deep, otherwise limited and stored like args;
                default: none

in_s, period_s and deadline_s also accept a duration such as \"1h30m\".
null selects a field's default, except for kind, and for args, where null is a value.
Unknown or repeated fields are rejected. A line can be at most 17825792 bytes.";

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// One job as a line describes it, every field within its bounds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JobLine {
    /// The line's number in the file, from 1.
    pub(crate) line: usize,
    /// The job's kind.
    pub(crate) kind: Kind,
    /// The args as the file spells them: numbers are not rounded, keys keep their order.
    pub(crate) args: String,
    /// The queue; `None` if the line leaves it to the command.
    pub(crate) queue: Option<QueueName>,
    /// The priority.
    pub(crate) priority: Priority,
    /// The shard.
    pub(crate) shard: Shard,
    /// The number of attempts.
    pub(crate) max_attempts: i16,
    /// The time from which the job may run.
    pub(crate) due: Due,
    /// The unique key, and how long it is held.
    pub(crate) key: Option<(String, Until)>,
    /// The time limit for each attempt.
    pub(crate) deadline: Option<Duration>,
    /// The tags, in the order of the file.
    pub(crate) tags: Vec<String>,
    /// The metadata, an object, as the file spells it.
    pub(crate) metadata: Option<String>,
}

/// The time from which a job may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    /// At once.
    Now,
    /// At an instant of the database's clock. A past one means at once.
    At(Instant),
    /// This long after the database's current time.
    After(Duration),
}

/// The reason why no job was read, with its place in the file.
#[derive(Debug)]
pub(crate) struct NdjsonError {
    /// The line, from 1.
    pub(crate) line: usize,
    /// The character in the line, from 1; a byte order mark is not counted.
    pub(crate) column: usize,
    /// The place in the line's object, as `$.args.items[3]`; `None` if the line holds no JSON.
    pub(crate) path: Option<String>,
    /// The flaw at that place.
    pub(crate) flaw: Flaw,
}

/// A flaw of a line.
#[derive(Debug)]
pub(crate) enum Flaw {
    /// The source could not be read to its end.
    Unreadable(io::Error),
    /// The line is longer than [`LINE_BYTES_MAX`].
    LineTooLong,
    /// Not UTF-8 from this byte of the line on, counted from 1.
    NotUtf8 { byte: usize },
    /// Not JSON that can be stored.
    Json(JsonReason),
    /// JSON of another type or form than the key wants.
    NotA(&'static str),
    /// A key that jobs don't have.
    UnknownKey(String),
    /// A key that stands twice in the object.
    RepeatedKey(String),
    /// A key that every job needs.
    MissingKey(&'static str),
    /// Both `run_at` and `in_s`.
    TwoTimes,
    /// A key that means nothing without this other one.
    Needs(&'static str),
    /// Not a time or a duration.
    Time(ParseError),
    /// A value out of its bounds.
    Bounds(UserError),
}

/// Reads all jobs of `source`, in order. Memory is in proportion to the input. If the caller
/// enqueues them in one transaction, either the whole file is written or nothing.
///
/// # Errors
/// The flaw of the first line that has one, with its place. The lines before it are dropped.
pub(crate) fn read_jobs(mut source: impl BufRead) -> Result<Vec<JobLine>, NdjsonError> {
    let mut jobs = Vec::new();
    let mut bytes = Vec::new();
    let mut line = 0;
    loop {
        line += 1;
        if !next_line(&mut source, line, &mut bytes)? {
            return Ok(jobs);
        }
        let text = utf8(line, &bytes)?;
        if !text.bytes().all(|b| matches!(b, b' ' | b'\t' | b'\r' | b'\n')) {
            jobs.push(fields::job(line, text)?);
        }
    }
}

/// Reads the next line into `bytes`, without its line feed; `false` at the end of the source. Takes
/// no more into memory than a line may have.
fn next_line(
    source: &mut impl BufRead,
    line: usize,
    bytes: &mut Vec<u8>,
) -> Result<bool, NdjsonError> {
    let at_column = |column, flaw| NdjsonError { line, column, path: None, flaw };
    bytes.clear();
    let mut bounded = source.take(LINE_BYTES_MAX as u64 + 1);
    bounded.read_until(b'\n', bytes).map_err(|error| at_column(1, Flaw::Unreadable(error)))?;
    if bytes.len() > LINE_BYTES_MAX {
        return Err(at_column(1, Flaw::LineTooLong));
    }
    let some = !bytes.is_empty();
    if bytes.ends_with(b"\n") {
        bytes.pop();
    }
    Ok(some)
}

/// The line as text, without the byte order mark that the first line may begin with.
fn utf8(line: usize, bytes: &[u8]) -> Result<&str, NdjsonError> {
    let mark = BYTE_ORDER_MARK.as_bytes();
    let marked = line == 1 && bytes.starts_with(mark);
    let text = if marked { &bytes[mark.len()..] } else { bytes };
    std::str::from_utf8(text).map_err(|error| {
        let valid = String::from_utf8_lossy(&text[..error.valid_up_to()]);
        let column = 1 + valid.chars().count();
        let byte = 1 + bytes.len() - text.len() + error.valid_up_to();
        NdjsonError { line, column, path: None, flaw: Flaw::NotUtf8 { byte } }
    })
}

impl NdjsonError {
    /// Whether the source could not be read, rather than held a flaw.
    pub(crate) fn is_unreadable(&self) -> bool {
        matches!(self.flaw, Flaw::Unreadable(_))
    }
}

impl fmt::Display for NdjsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: ", self.line, self.column)?;
        if let Some(path) = &self.path {
            write!(f, "{path}: ")?;
        }
        write!(f, "{}", self.flaw)
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(error) => write!(f, "could not be read: {error}"),
            Self::LineTooLong => write!(f, "the line is longer than {LINE_BYTES_MAX} bytes"),
            Self::NotUtf8 { byte } => write!(f, "byte {byte} of the line is not UTF-8"),
            Self::Json(reason) => write!(f, "{reason}"),
            Self::NotA(wanted) => write!(f, "must be {wanted}"),
            Self::UnknownKey(key) => {
                write!(f, "unknown key {key:?}; a job has {}", fields::KEYS.join(", "))
            }
            Self::RepeatedKey(key) => write!(f, "key {key:?} is given twice"),
            Self::MissingKey(key) => write!(f, "key {key:?} is missing"),
            Self::TwoTimes => f.write_str("give either \"run_at\" or \"in_s\", not both"),
            Self::Needs(other) => write!(f, "needs {other}, too"),
            Self::Time(error) => write!(f, "{error}"),
            Self::Bounds(error) => write!(f, "{error}"),
        }
    }
}

impl Error for NdjsonError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match &self.flaw {
            Flaw::Unreadable(error) => Some(error),
            Flaw::Bounds(error) => Some(error),
            Flaw::Time(error) => Some(error),
            Flaw::LineTooLong
            | Flaw::NotUtf8 { .. }
            | Flaw::Json(_)
            | Flaw::NotA(_)
            | Flaw::UnknownKey(_)
            | Flaw::RepeatedKey(_)
            | Flaw::MissingKey(_)
            | Flaw::TwoTimes
            | Flaw::Needs(_) => None,
        }
    }
}
