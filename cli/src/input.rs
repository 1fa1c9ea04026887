//! Reads jobs from a stream of JSON: one object per line, pretty-printed objects, or arrays of them.
//! Jobs of one kind can also be the rows of CSV.
//!
//! [`HELP`] lists the keys. Any other key is rejected, so that typos are found; so is a key given
//! twice.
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
use encoding_rs::Encoding;

mod choice;
mod encoding;
mod fields;
mod split;
mod table;
#[cfg(test)]
mod tests;

use crate::excerpt::{quoted, shortened};
use crate::options::format::FormatOptions;
use choice::Chosen;
use encoding::Malformed;
pub(crate) use encoding::decoded;
use split::{Position, Splitter};
use table::{Table, TableFlaw};

/// Maximum length of one job: the largest args with every character escaped, and 1 MiB for everything else.
pub(crate) const JOB_BYTES_MAX: usize = limits::SPELLED_BYTES_MAX + (1 << 20);
/// The same for a row of CSV, which has no such escapes.
const ROW_BYTES_MAX: usize = limits::ARGS_BYTES_MAX + (1 << 20);
/// The most text that holds a result or a signal. The largest value fits with indentation and with every character escaped.
pub(crate) const VALUE_TEXT_BYTES_MAX: usize = 1 << 20;

/// Follows a [`Flaw::Malformed`]. It suggests no code page, because a wrong one would decode without an error.
pub(crate) const ENCODING_ADVICE: &str = "Save the text as UTF-8, or pass --encoding with the name of the encoding that it has. A byte order mark overrides that option";

/// The keys of a line, for a person.
pub(crate) const HELP: &str = "\
Each job is a JSON object. The input can have one per line (NDJSON), pretty-printed
objects, or arrays of objects. If any job has an error, nothing is enqueued; the
message gives its line, column and path. With --kind, the input has only args, and can
also be CSV whose header names them.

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
                until the period of its run time ends; \"forever\"; default \"done\"
  period_s      number: with \"until\": \"period\", the period's length in seconds, 1 to
                3155760000; 86400 is a calendar day in UTC; no default
  deadline_s    number: time limit for each attempt in seconds, 0.001 to 3155760000;
                default: the worker's limit
  expires_in_s  number: cancel the job instead of starting it this many seconds after
                it was due, 0.001 to 3155760000; default: never
  tags          array of strings, 1 to 200 bytes each; default: none
  metadata      object, at most 255 levels deep, otherwise limited and stored like args;
                default: none

The fields in seconds also accept a duration such as \"1h30m\".
null selects a field's default, except for kind, and for args, where null is a value.
Unknown or repeated fields are rejected. A job can be at most 101711872 bytes.";

/// One job as a line describes it, every field within its bounds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JobLine {
    /// The line on which the job starts, from 1.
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
    /// How long after it is due the job expires.
    pub(crate) expires_in: Option<Duration>,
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
pub(crate) struct InputError {
    /// The line, from 1.
    pub(crate) line: usize,
    /// The character in the line, from 1; a byte order mark is not counted.
    pub(crate) column: usize,
    /// The place in the line's object, as `$.args.items[3]`, or a CSV column; `None` if there is none.
    pub(crate) path: Option<String>,
    /// The flaw at that place.
    pub(crate) flaw: Flaw,
}

/// A flaw of a line.
#[derive(Debug)]
pub(crate) enum Flaw {
    /// The source could not be read to its end.
    Unreadable(io::Error),
    /// The job is longer than [`JOB_BYTES_MAX`].
    TooLong,
    /// A text that is read as a whole has more than this many bytes.
    TextTooLong(usize),
    /// The input does not even begin as JSON.
    OtherFormat,
    /// A flaw of CSV. It has a line, but no position in it.
    Table(TableFlaw),
    Malformed(Malformed),
    UnclosedArray,
    MissingComma,
    TrailingComma,
    CommaOutsideArray,
    /// A literal of another language, such as `NaN`.
    ForeignWord(&'static str),
    /// With `--kind`, a top-level array that could be a list of jobs or one job's args.
    AmbiguousArray,
    /// With `--kind`, a whole job in place of args.
    WholeJob,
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
    Time(Box<ParseError>),
    /// A value out of its bounds.
    Bounds(UserError),
}

/// Reads all jobs of `source` into memory.
pub(crate) fn read_jobs(source: impl Read) -> Result<Vec<JobLine>, InputError> {
    let mut reader = JobReader::new(source, None, None)?;
    std::iter::from_fn(|| reader.next_job().transpose()).collect()
}

/// Reads a text of up to `bytes_max` bytes of UTF-8, with LF as its line end.
pub(crate) fn read_text(
    source: impl Read,
    encoding: Option<&'static Encoding>,
    bytes_max: usize,
) -> Result<String, InputError> {
    let mut bytes = Vec::new();
    let read = decoded(source, encoding).take(bytes_max as u64 + 1).read_to_end(&mut bytes);
    if bytes.len() > bytes_max {
        return Err(Position::START.fails(Flaw::TextTooLong(bytes_max)));
    }
    let text = Position::START.text(&bytes)?.replace("\r\n", "\n").replace('\r', "\n");
    read.map_err(|error| Position::START.after(text.as_bytes()).unreadable(error))?;
    Ok(text)
}

/// How to read an input that has only the args of its jobs.
#[derive(Clone)]
pub(crate) struct ArgsOnly {
    pub(crate) kind: Kind,
    pub(crate) options: FormatOptions,
    /// Whether the file's name says that it is CSV.
    pub(crate) is_named_csv: bool,
}

/// Reads jobs one at a time, in constant memory.
pub(crate) struct JobReader<'a> {
    form: Form<'a>,
    /// A guess about the input that the user should see.
    pub(crate) note: Option<String>,
}

enum Form<'a> {
    Json(Values<'a>),
    Csv(Box<Table<'a>>, Kind),
}

impl<'a> JobReader<'a> {
    pub(crate) fn new(
        source: impl Read + 'a,
        encoding: Option<&'static Encoding>,
        args: Option<&ArgsOnly>,
    ) -> Result<Self, InputError> {
        let text: Box<dyn BufRead + 'a> = Box::new(decoded(source, encoding));
        let json = |text| {
            let kind = args.map(|args| args.kind.clone());
            Form::Json(Values { values: Splitter::new(text), kind })
        };
        let Some(args) = args else { return Ok(Self { form: json(text), note: None }) };
        let (chosen, note) = choice::choose(text, args)?;
        let form = match chosen {
            Chosen::Json(text) => json(text),
            Chosen::Csv(table) => Form::Csv(table, args.kind.clone()),
        };
        Ok(Self { form, note })
    }

    /// Says where the names of a table's columns come from.
    pub(crate) fn header(&self) -> Option<String> {
        if let Form::Csv(table, _) = &self.form { table.described() } else { None }
    }

    /// Returns the next job, or `None` at the end of the input.
    pub(crate) fn next_job(&mut self) -> Result<Option<JobLine>, InputError> {
        match &mut self.form {
            Form::Json(values) => values.next_job().map_err(|error| values.explained(error)),
            Form::Csv(table, kind) => {
                Ok(table.next_args()?.map(|(line, args)| fields::with_defaults(line, kind, args)))
            }
        }
    }
}

/// The JSON values of an input.
struct Values<'a> {
    values: Splitter<'a>,
    /// If set, each value is the args of a job of this kind.
    kind: Option<Kind>,
}

impl Values<'_> {
    fn next_job(&mut self) -> Result<Option<JobLine>, InputError> {
        let start = self.values.advance()?;
        if self.kind.is_some() && self.values.has_array_among_others() {
            return Err(start.unwrap_or(self.values.position()).fails(Flaw::AmbiguousArray));
        }
        let Some(start) = start else { return Ok(None) };
        let text = self.values.text(start)?;
        match &self.kind {
            Some(kind) => fields::args(start, text, kind).map(Some),
            None => fields::job(start, text).map(Some),
        }
    }

    /// A syntax error in the first word is more likely another format than a flaw in JSON.
    fn explained(&self, error: InputError) -> InputError {
        let is_syntax =
            matches!(error.flaw, Flaw::Json(JsonReason::Syntax) | Flaw::CommaOutsideArray);
        if is_syntax && self.values.is_in_first_word() {
            return InputError { path: None, flaw: Flaw::OtherFormat, ..error };
        }
        error
    }
}

impl InputError {
    /// Moves the error to a line and column that are counted from its current position.
    fn moved(self, line: usize, column: usize) -> Self {
        match line {
            1 => Self { column: self.column + column - 1, ..self },
            _ => Self { line: self.line + line - 1, column, ..self },
        }
    }
}

impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.flaw, &self.path) {
            (Flaw::Table(_), Some(_)) => write!(f, "line {}, ", self.line)?,
            (Flaw::Table(_), None) => write!(f, "line {}: ", self.line)?,
            _ => write!(f, "line {}, column {}: ", self.line, self.column)?,
        }
        if let Some(path) = &self.path {
            write!(f, "{}: ", shortened(path))?;
        }
        write!(f, "{}", self.flaw)
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(error) => write!(f, "could not be read: {error}"),
            Self::TooLong => write!(f, "the job is longer than {JOB_BYTES_MAX} bytes"),
            Self::TextTooLong(max) => write!(f, "the text is longer than {max} bytes"),
            Self::OtherFormat => f.write_str("expected JSON"),
            Self::Table(flaw) => write!(f, "{flaw}"),
            Self::Malformed(malformed) => write!(f, "{malformed}"),
            Self::UnclosedArray => f.write_str("the input ends inside an array; is it truncated?"),
            Self::MissingComma => f.write_str("not valid JSON: expected , or ] after an item"),
            Self::TrailingComma => f.write_str("not valid JSON: a comma follows the last item"),
            Self::ForeignWord(word) => write!(f, "not valid JSON: JSON has no {word}"),
            Self::CommaOutsideArray => f.write_str(
                "not valid JSON: a comma outside an array; remove it, or put [ ] around the jobs",
            ),
            Self::AmbiguousArray => f.write_str(
                "with --kind, an array beside other values could be one job's args or a list of \
                 jobs; put the args of all jobs in one outer array",
            ),
            Self::WholeJob => f.write_str(
                "this is a whole job with \"kind\" and \"args\", but --kind expects only args; \
                 omit --kind",
            ),
            Self::Json(reason @ JsonReason::TooDeep) => {
                let for_args = limits::ARGS_DEPTH_MAX;
                let for_metadata = limits::ARGS_DEPTH_MAX - 1;
                write!(f, "{reason}; the limit is {for_args} levels, or {for_metadata} in metadata")
            }
            Self::Json(reason) => write!(f, "{reason}"),
            Self::NotA(wanted) => write!(f, "must be {wanted}"),
            Self::UnknownKey(key) => {
                write!(f, "unknown key {}; a job has {}", quoted(key), fields::KEYS.join(", "))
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

impl Error for InputError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        match &self.flaw {
            Flaw::Unreadable(error) => Some(error),
            Flaw::Bounds(error) => Some(error),
            Flaw::Time(error) => Some(error),
            _ => None,
        }
    }
}
