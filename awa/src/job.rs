//! Describes jobs to be enqueued.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use awa_driver::core::{
    Field, Instant, JobKey, JsonReason, Kind, QueueName, Span, Until, UserError, check_name,
    in_range, json, limits, run_at, span_in_range,
};
use serde::Serialize;
use serde_json::Value;
use serde_json::value::RawValue;

pub use self::args::JobArgs;
use self::digest::key_digest;
use self::time::instant;
use crate::payload::{DEADLINE, METADATA, TAGS, TRACE_PARENT, Turn, object};

pub(crate) mod args;
pub(crate) mod digest;
mod expiry;
pub(crate) mod held;
pub(crate) mod links;
pub(crate) mod order;
pub(crate) mod sql;
pub(crate) mod time;

/// A job to enqueue: a kind, args, and optional settings such as the queue, priority and run time.
///
/// Builder methods do not fail or clamp values. Instead, the first invalid setting is reported by
/// the enqueue or by [`Job::check`]; each method's "Errors" section describes that deferred error.
///
/// ```
/// # use std::time::Duration;
/// let job = awa::Job::new("send_mail", &serde_json::json!({"to": "ada@example.org"}))
///     .queue("mail")
///     .run_in(Duration::from_secs(60));
/// # job.check().unwrap();
/// ```
///
/// Any [`JobArgs`] type converts into a `Job` with that type's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "a job is stored only when it is enqueued"]
pub struct Job(Result<JobParts, UserError>);

/// The settings of a job, each of them checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JobParts {
    pub(crate) queue: QueueName,
    pub(crate) kind: Kind,
    pub(crate) args: String,
    pub(crate) priority: i16,
    pub(crate) shard: i16,
    pub(crate) max_attempts: i16,
    pub(crate) due: Due,
    deadline: Option<Duration>,
    expires_in: Option<Duration>,
    unique: Unique,
    /// Each key's value as JSON text, because parsing a number might round it.
    metadata: BTreeMap<String, String>,
    tags: Vec<String>,
    /// The trace that the job belongs to.
    trace_parent: Option<String>,
    links: Option<Box<links::Links>>,
}

/// A job's unique key, as far as it is set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Unique {
    key: Option<String>,
    until: Option<Until>,
}

/// When a job may run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Now,
    /// At an instant of the database's clock.
    At(Instant),
    /// This long after the database's current time.
    After(Span),
}

impl Job {
    /// The queue used when a job does not specify one.
    pub const DEFAULT_QUEUE: &'static str = "default";

    /// Creates a job of `kind` with `args` serialized as JSON. Defaults: queue `default`, priority
    /// 2, and 25 attempts.
    ///
    /// # Errors
    /// The kind is empty or too long, or the args cannot be serialized, are not valid `jsonb`, or
    /// are too large.
    pub fn new<A: Serialize + ?Sized>(kind: &str, args: &A) -> Self {
        match serde_json::to_string(args) {
            Ok(text) => Self::from_json(kind, text),
            Err(error) => {
                Self(Err(UserError::NotJson { field: Field::Args, why: error.to_string() }))
            }
        }
    }

    /// Like [`Job::new`], with args that are already JSON text.
    ///
    /// Args are stored as `jsonb`: numbers keep their full precision, the last of any duplicate
    /// keys wins, and whitespace and key order are not preserved.
    ///
    /// # Errors
    /// See [`Job::new`].
    pub fn from_json(kind: &str, args: String) -> Self {
        Self(JobParts::new(kind, args))
    }

    /// Validates the job's settings without enqueuing it.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn check(self) -> Result<Self, UserError> {
        self.0.map(|parts| Self(Ok(parts)))
    }

    fn set(self, set: impl FnOnce(&mut JobParts) -> Result<(), UserError>) -> Self {
        Self(self.0.and_then(|mut parts| set(&mut parts).map(|()| parts)))
    }

    /// Sets the queue, which must be declared before the job is enqueued.
    ///
    /// # Errors
    /// The name is empty, too long, or contains NUL.
    pub fn queue(self, name: &str) -> Self {
        self.set(|job| {
            job.queue = QueueName::new(name)?;
            Ok(())
        })
    }

    /// Sets the priority, from 1 (highest) to 4 (lowest).
    ///
    /// # Errors
    /// The priority is out of range.
    pub fn priority(self, priority: i64) -> Self {
        self.set(|job| {
            let max = limits::PRIORITY_MAX.into();
            job.priority = in_range(Field::Priority, priority, 1, max)? as i16;
            Ok(())
        })
    }

    /// Sets the queue shard, starting at 0. Claim order is preserved only within a shard.
    ///
    /// # Errors
    /// The shard is out of range.
    pub fn shard(self, shard: i64) -> Self {
        self.set(|job| {
            let max = i64::from(limits::SHARDS_MAX) - 1;
            job.shard = in_range(Field::Shard, shard, 0, max)? as i16;
            Ok(())
        })
    }

    /// Sets the maximum number of attempts, from 1 to 32,767.
    ///
    /// # Errors
    /// The number is out of range.
    pub fn max_attempts(self, attempts: i64) -> Self {
        self.set(|job| {
            let max = limits::ATTEMPTS_MAX.into();
            job.max_attempts = in_range(Field::MaxAttempts, attempts, 1, max)? as i16;
            Ok(())
        })
    }

    /// Sets the earliest start time, by the database clock, with microsecond precision. A time in
    /// the past means now.
    ///
    /// # Errors
    /// [`UserError::TooLate`] if `at` is after the year 9999 ([`limits::RUN_AT_MAX`]).
    pub fn run_at(self, at: SystemTime) -> Self {
        self.set(|job| {
            job.due = Due::At(instant(at)?);
            Ok(())
        })
    }

    /// Like [`Job::run_at`], with an [`Instant`] from the database.
    ///
    /// # Errors
    /// See [`Job::run_at`].
    pub fn run_at_instant(self, at: Instant) -> Self {
        self.set(|job| {
            job.due = Due::At(match u64::try_from(at.unix_us()) {
                Ok(us) => run_at(Duration::from_micros(us))?,
                Err(_) => at,
            });
            Ok(())
        })
    }

    /// Delays the job by `delay`, with microsecond precision. The delay is measured on the database
    /// clock, so this process's clock does not matter.
    ///
    /// # Errors
    /// [`UserError::SpanOutOfRange`] if `delay` exceeds 100 years ([`limits::DELAY_MAX`]).
    pub fn run_in(self, delay: Duration) -> Self {
        self.set(|job| {
            let delay = span_in_range(Field::RunIn, delay, Duration::ZERO, limits::DELAY_MAX)?;
            job.due = Due::After(delay.into());
            Ok(())
        })
    }

    /// Limits how long each attempt may run, with microsecond precision.
    ///
    /// This replaces the default of 15 minutes and the `deadline` of the job's [type](crate::JobArgs), even if it is longer. Only
    /// a limit that is [set on the worker](crate::Worker::deadline) caps it.
    ///
    /// # Errors
    /// The deadline is not between 1 ms and 100 years ([`limits::DELAY_MAX`]).
    pub fn deadline(self, deadline: Duration) -> Self {
        self.set(|job| {
            let (min, max) = (limits::DEADLINE_MIN, limits::DELAY_MAX);
            job.deadline = Some(span_in_range(Field::Deadline, deadline, min, max)?);
            Ok(())
        })
    }

    /// Sets a unique key. While a job holds a key, no other job of the same kind is enqueued with
    /// it, in any queue.
    ///
    /// The key is held until the job finishes, unless [`Job::unique`] selects another mode.
    /// [`Client::enqueue_keyed`](crate::Client::enqueue_keyed) reports which job holds it.
    ///
    /// # Errors
    /// The key is empty, exceeds 1,000 bytes, or contains a control character.
    pub fn key(self, key: &str) -> Self {
        self.set(|job| {
            check_name(key, Field::Key, limits::KEY_BYTES_MAX)?;
            job.unique.key = Some(key.to_owned());
            Ok(())
        })
    }

    /// Sets how long the job holds its unique key. See [`Until`].
    ///
    /// # Errors
    /// The period is shorter than one second or longer than 100 years.
    pub fn unique(self, until: Until) -> Self {
        self.set(|job| {
            if let Until::For(period) = until {
                span_in_range(Field::Period, period, limits::KEY_PERIOD_MIN, limits::DELAY_MAX)?;
            }
            job.unique.until = Some(until);
            job.check_expiry()
        })
    }

    /// Adds an entry to the job's metadata.
    ///
    /// # Errors
    /// The key or value is not valid `jsonb`, or the metadata is too large.
    pub fn metadata(self, key: &str, value: Value) -> Self {
        self.set(|job| job.more_metadata([(key.to_owned(), value.to_string())]))
    }

    /// Adds every entry of a JSON object to the job's metadata. The object is stored as in
    /// [`Job::from_json`].
    ///
    /// # Errors
    /// The text is not a JSON object, is not valid `jsonb`, or makes the metadata too large.
    pub fn metadata_json(self, object: &str) -> Self {
        self.set(|job| job.add_metadata_json(object))
    }

    /// Sets the job's W3C Trace Context `traceparent`, which the handler reads with
    /// [`Attempt::trace_parent`](crate::Attempt::trace_parent).
    /// [`Client::with_trace_parents`](crate::Client::with_trace_parents) sets it for every job.
    ///
    /// # Errors
    /// The value is empty, exceeds 200 bytes, or contains a control character.
    pub fn trace_parent(self, trace_parent: &str) -> Self {
        self.set(|job| {
            check_trace_parent(trace_parent)?;
            job.trace_parent = Some(trace_parent.to_owned());
            Ok(())
        })
    }

    /// Adds a tag.
    ///
    /// # Errors
    /// The tag is empty, too long, or contains a control character.
    pub fn tag(self, tag: &str) -> Self {
        self.set(|job| {
            check_name(tag, Field::Tag, limits::NAME_BYTES_MAX)?;
            job.tags.push(tag.to_owned());
            Ok(())
        })
    }
}

impl JobParts {
    /// The bytes of its args, metadata and tags.
    pub(crate) fn bytes(&self) -> usize {
        let metadata = self.metadata.iter().flat_map(|(name, value)| [name, value]);
        self.args.len() + metadata.chain(&self.tags).map(String::len).sum::<usize>()
    }

    /// Sets the trace that the job belongs to, unless it has one.
    pub(crate) fn trace(&mut self, trace_parent: impl FnOnce() -> Option<String>) {
        if self.trace_parent.is_none() {
            let is_storable = |text: &String| check_trace_parent(text).is_ok();
            self.trace_parent = trace_parent().filter(is_storable);
        }
    }

    fn new(kind: &str, args: String) -> Result<Self, UserError> {
        json::check(&args)?;
        Ok(Self {
            queue: QueueName::new(Job::DEFAULT_QUEUE)?,
            kind: Kind::new(kind)?,
            args,
            priority: limits::PRIORITY_DEFAULT,
            shard: 0,
            max_attempts: limits::ATTEMPTS_DEFAULT,
            due: Due::Now,
            deadline: None,
            expires_in: None,
            unique: Unique::default(),
            metadata: BTreeMap::new(),
            tags: Vec::new(),
            trace_parent: None,
            links: None,
        })
    }

    /// Whether the job has a unique key.
    pub(crate) fn is_keyed(&self) -> bool {
        self.unique != Unique::default()
    }

    /// The job's unique key and its kind, for an error text.
    pub(crate) fn key_and_kind(&self) -> Option<(&str, &str)> {
        Some((self.unique.key.as_deref()?, self.kind.as_str()))
    }

    /// The digest of the job's kind and unique key, and how long it is held.
    ///
    /// # Errors
    /// [`Job::unique`] was called, and [`Job::key`] was not.
    pub(crate) fn held_key(&self) -> Result<Option<(JobKey, Until)>, UserError> {
        let Unique { key, until } = &self.unique;
        match (key, until) {
            (None, None) => Ok(None),
            (None, Some(_)) => Err(UserError::NoKey),
            (Some(key), until) => {
                Ok(Some((key_digest(&self.kind, key), until.unwrap_or(Until::Done))))
            }
        }
    }

    /// Removes the unique key, and returns it with its mode.
    #[cfg(feature = "cron")]
    pub(crate) fn take_key(&mut self) -> Result<Option<(String, Until)>, UserError> {
        let until = self.held_key()?.map(|(_, until)| until);
        Ok(std::mem::take(&mut self.unique).key.zip(until))
    }

    fn add_metadata_json(&mut self, object: &str) -> Result<(), UserError> {
        json::check_field(Field::Metadata, object)?;
        let no_object = |_| UserError::Json {
            field: Field::Metadata,
            path: "$".to_owned(),
            reason: JsonReason::NotAnObject,
            line: 1,
            column: 1,
        };
        let more: BTreeMap<String, &RawValue> = serde_json::from_str(object).map_err(no_object)?;
        self.more_metadata(more.into_iter().map(|(key, value)| (key, value.get().to_owned())))
    }

    fn more_metadata(
        &mut self,
        more: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), UserError> {
        self.metadata.extend(more);
        check_stored(&self.metadata_text())
    }

    fn metadata_text(&self) -> String {
        object(self.metadata.iter().map(|(key, value)| (key.as_str(), value.as_str())))
    }

    /// The payload member that makes a worker consult the job's key before starting it.
    fn turn(&self) -> Option<(&'static str, String)> {
        let Unique { key: Some(key), until: Some(until) } = &self.unique else { return None };
        Turn { key: key_digest(&self.kind, key), until: *until }.mark()
    }

    /// Metadata, tags, deadline, expiry, turn and trace as the text that is stored; `None` for a job that has none of them.
    pub(crate) fn payload(&self) -> Option<String> {
        let metadata = (!self.metadata.is_empty()).then(|| (METADATA, self.metadata_text()));
        let tags = || (TAGS, Value::from(self.tags.clone()).to_string());
        let tags = (!self.tags.is_empty()).then(tags);
        let deadline = self.deadline.map(|span| (DEADLINE, span.as_micros().to_string()));
        let turn = self.turn();
        let trace = self.trace_parent.as_deref();
        let trace = trace.map(|parent| (TRACE_PARENT, Value::from(parent).to_string()));
        let all = deadline.into_iter().chain(turn).chain(trace).chain(metadata).chain(tags);
        let members: Vec<_> = all.chain(self.expiry()).collect();
        let members = members.iter().map(|(key, value)| (*key, value.as_str()));
        (members.len() > 0).then(|| object(members))
    }
}

fn check_trace_parent(text: &str) -> Result<(), UserError> {
    check_name(text, Field::TraceParent, limits::NAME_BYTES_MAX)
}

/// Checks metadata as a part of the payload, one level deeper. Errors name places in `text`.
fn check_stored(text: &str) -> Result<(), UserError> {
    let checked = json::check_field(Field::Metadata, &object([(METADATA, text)].into_iter()));
    checked.map(|_| ()).map_err(|error| match error {
        UserError::Json { field, path, reason, line, column } => UserError::Json {
            field,
            path: path.replacen("$.metadata", "$", 1),
            reason,
            line,
            column: if line == 1 { column - r#"{"metadata":"#.len() } else { column },
        },
        other => other,
    })
}

#[cfg(test)]
mod tests;
