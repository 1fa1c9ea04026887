//! Parses one JSON value into one job.

use std::fmt;
use std::time::Duration;

use awa::parse::{self, TimeParser, When};
use awa::{Kind, QueueName, Until, UserError};
use awa_core::{Field, JsonReason, Priority, Shard, check_name, in_range, json, limits, run_at};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{Due, Flaw, InputError, JobLine, Position};

/// Every key that a job may have.
pub(super) const KEYS: [&str; 15] = [
    "kind",
    "args",
    "queue",
    "priority",
    "shard",
    "max_attempts",
    "run_at",
    "in_s",
    "key",
    "until",
    "period_s",
    "deadline_s",
    "expires_in_s",
    "tags",
    "metadata",
];

/// The longest time or duration. The parser holds each of its words.
const TIME_BYTES_MAX: usize = 200;

/// Makes a job of `kind` whose args are `text`.
pub(super) fn args(start: Position, text: &str, kind: &Kind) -> Result<JobLine, InputError> {
    let line = Line { start, text };
    json::check(text).map_err(|error| line.not_storable(text, "$", error))?;
    if text.contains("\"kind\"") && text.contains("\"args\"") {
        let values = line.values().unwrap_or_default();
        if ["kind", "args"].iter().all(|key| values.iter().any(|value| value.key == *key)) {
            return Err(start.fails(Flaw::WholeJob));
        }
    }
    Ok(with_defaults(start.line, kind, text.to_owned()))
}

/// Makes a job that has only a kind and args.
pub(super) fn with_defaults(line: usize, kind: &Kind, args: String) -> JobLine {
    JobLine {
        line,
        kind: kind.clone(),
        args,
        queue: None,
        priority: Priority(limits::PRIORITY_DEFAULT),
        shard: Shard(0),
        max_attempts: limits::ATTEMPTS_DEFAULT,
        due: Due::Now,
        key: None,
        deadline: None,
        expires_in: None,
        tags: Vec::new(),
        metadata: None,
    }
}

/// Parses `text`, which begins at `start`, into a job.
pub(super) fn job(start: Position, text: &str) -> Result<JobLine, InputError> {
    let line = Line { start, text };
    let values = line.values()?;
    // `null` means the same as an absent key, except for `args`, which may be `null`, and `kind`,
    // which has no default.
    let stated = |key| values.iter().find(|v| v.key == key);
    let given = |key| stated(key).filter(|v| v.text != "null");
    let whole = |key, field, least, most, default| {
        given(key).map_or(Ok(default), |v| v.whole(field, least, most))
    };
    let time_limit = |key| {
        let wanted = "0.001 to 3155760000 seconds";
        given(key).map(|v| v.seconds_from(limits::DEADLINE_MIN, wanted)).transpose()
    };
    let (shard_max, attempts_max) = (limits::SHARDS_MAX - 1, limits::ATTEMPTS_MAX);
    let kind = stated("kind").ok_or_else(|| line.fails(Flaw::MissingKey("kind")))?;
    let due = match (given("run_at"), given("in_s")) {
        (None, None) => Due::Now,
        (Some(at), None) => at.due()?,
        (None, Some(after)) => {
            let wanted = "0 to 3155760000 seconds";
            Due::After(after.seconds_from(Duration::ZERO, wanted)?)
        }
        (Some(_), Some(after)) => return Err(after.fails(Flaw::TwoTimes)),
    };
    Ok(JobLine {
        line: start.line,
        kind: kind.name(Kind::new)?,
        args: stated("args").map_or("{}", |v| v.text).to_owned(),
        queue: given("queue").map(|v| v.name(QueueName::new)).transpose()?,
        priority: Priority(whole(
            "priority",
            Field::Priority,
            1,
            limits::PRIORITY_MAX,
            limits::PRIORITY_DEFAULT,
        )?),
        shard: Shard(whole("shard", Field::Shard, 0, shard_max, 0)?),
        max_attempts: whole(
            "max_attempts",
            Field::MaxAttempts,
            1,
            attempts_max,
            limits::ATTEMPTS_DEFAULT,
        )?,
        due,
        key: unique_key(given)?,
        deadline: time_limit("deadline_s")?,
        expires_in: time_limit("expires_in_s")?,
        tags: given("tags").map_or(Ok(Vec::new()), Value::tags)?,
        metadata: given("metadata").map(Value::object).transpose()?,
    })
}

/// The unique key of a job, and how long it holds it.
fn unique_key<'a>(
    given: impl Fn(&'static str) -> Option<&'a Value<'a>>,
) -> Result<Option<(String, Until)>, InputError> {
    let (until, period) = (given("until"), given("period_s"));
    let Some(key) = given("key") else {
        let alone = until.or(period);
        return alone.map_or(Ok(None), |v| Err(v.fails(Flaw::Needs("\"key\""))));
    };
    let key = key.name(|text| {
        check_name(text, Field::Key, limits::KEY_BYTES_MAX).map(|()| text.to_owned())
    })?;
    let word = until.map(|v| v.string()).transpose()?;
    let until = match (until, word.as_deref(), period) {
        (Some(_), Some("period"), Some(period)) => {
            Until::For(period.seconds_from(limits::KEY_PERIOD_MIN, "1 to 3155760000 seconds")?)
        }
        (Some(until), Some("period"), None) => return Err(until.fails(Flaw::Needs("\"period_s\""))),
        (_, _, Some(period)) => return Err(period.fails(Flaw::Needs("\"until\": \"period\""))),
        (None, _, None) | (_, Some("done"), None) => Until::Done,
        (_, Some("started"), None) => Until::Started,
        (_, Some("in_turn"), None) => Until::InTurn,
        (_, Some("replaced"), None) => Until::Replaced,
        (_, Some("forever"), None) => Until::Forever,
        (Some(until), _, None) => {
            let wanted = "done, started, in_turn, replaced, period or forever";
            return Err(until.fails(Flaw::NotA(wanted)));
        }
    };
    Ok(Some((key, until)))
}

/// The text of one job, which can span several lines.
#[derive(Clone, Copy)]
struct Line<'a> {
    start: Position,
    text: &'a str,
}

/// The value of one key, or one item of it.
#[derive(Clone, Copy)]
struct Value<'a> {
    line: Line<'a>,
    key: &'static str,
    item: Option<usize>,
    /// The value's JSON as the line spells it: a slice of the line's own text.
    text: &'a str,
}

impl<'a> Line<'a> {
    /// The members of the line's object: known keys, none twice, each value one that can be stored.
    fn values(self) -> Result<Vec<Value<'a>>, InputError> {
        let members: Members<'a> =
            serde_json::from_str(self.text).map_err(|error| self.malformed(&error))?;
        let mut values: Vec<Value<'a>> = Vec::with_capacity(members.0.len());
        for (key_text, value) in members.0 {
            let name = self.key(key_text.get())?;
            let fails_at_key = |flaw| self.fails_at(key_text.get(), "$".to_owned(), flaw);
            let Some(key) = KEYS.iter().find(|known| **known == name) else {
                return Err(fails_at_key(Flaw::UnknownKey(name)));
            };
            if values.iter().any(|v| v.key == *key) {
                return Err(fails_at_key(Flaw::RepeatedKey(name)));
            }
            let value = Value { line: self, key, item: None, text: value.get() };
            value.check()?;
            values.push(value);
        }
        Ok(values)
    }

    /// The characters of a key. A key that holds half a surrogate pair is an error.
    fn key(self, text: &'a str) -> Result<String, InputError> {
        serde_json::from_str(text).map_err(|error| match json::check(text) {
            Err(error @ UserError::Json { .. }) => self.not_storable(text, "$", error),
            Ok(_) | Err(_) => self.malformed(&error),
        })
    }

    /// The error for a line that serde_json did not accept as an object. Core knows the path and
    /// the character, serde_json only the byte.
    fn malformed(self, error: &serde_json::Error) -> InputError {
        match json::check(self.text) {
            Err(error @ UserError::Json { .. }) => self.not_storable(self.text, "$", error),
            Ok(_) | Err(_) if !self.text.starts_with('{') => {
                self.fails(Flaw::NotA("an object with a job's keys"))
            }
            Ok(_) | Err(_) => {
                let line = self.text.split('\n').nth(error.line().saturating_sub(1));
                let before = line.unwrap_or_default().bytes().take(error.column());
                let column = String::from_utf8_lossy(&Vec::from_iter(before)).chars().count();
                let fails = self.start.fails(Flaw::Json(JsonReason::Syntax));
                fails.moved(error.line().max(1), column.max(1))
            }
        }
    }

    /// Locates an error of the JSON checker in `part`, which is at `path`.
    fn not_storable(self, part: &str, path: &str, error: UserError) -> InputError {
        match error {
            UserError::Json { path: inner, reason, line, column, .. } => {
                let path = path.to_owned() + inner.strip_prefix('$').unwrap_or(&inner);
                let common =
                    common_mistake(part, line, column).filter(|_| reason == JsonReason::Syntax);
                self.fails_at(part, path, common.unwrap_or(Flaw::Json(reason))).moved(line, column)
            }
            other => self.fails_at(part, path.to_owned(), Flaw::Bounds(other)),
        }
    }

    /// The error for the line's object as a whole.
    fn fails(self, flaw: Flaw) -> InputError {
        self.fails_at(self.text, "$".to_owned(), flaw)
    }

    /// The error for `part`, a part of the line's own text.
    fn fails_at(self, part: &str, path: String, flaw: Flaw) -> InputError {
        let before = &self.text[..part.as_ptr().addr() - self.text.as_ptr().addr()];
        InputError { path: Some(path), ..self.start.after(before.as_bytes()).fails(flaw) }
    }
}

impl<'a> Value<'a> {
    fn path(&self) -> String {
        let item = self.item.map_or(String::new(), |index| format!("[{index}]"));
        format!("$.{}{item}", self.key)
    }

    fn fails(&self, flaw: Flaw) -> InputError {
        self.line.fails_at(self.text, self.path(), flaw)
    }

    /// Checks that the value is JSON which can be stored.
    fn check(&self) -> Result<(), InputError> {
        let field = if self.key == "metadata" { Field::Metadata } else { Field::Args };
        let checked = json::check_field(field, self.text);
        checked.map(|_| ()).map_err(|error| self.line.not_storable(self.text, &self.path(), error))
    }

    fn string(&self) -> Result<String, InputError> {
        serde_json::from_str(self.text).map_err(|_| self.fails(Flaw::NotA("text in quotes")))
    }

    fn time(&self) -> Result<String, InputError> {
        let text = self.string()?;
        if text.len() > TIME_BYTES_MAX {
            return Err(self.fails(Flaw::NotA("a time or a duration of at most 200 bytes")));
        }
        Ok(text)
    }

    fn name<N>(&self, checked: fn(&str) -> Result<N, UserError>) -> Result<N, InputError> {
        checked(&self.string()?).map_err(|error| self.fails(Flaw::Bounds(error)))
    }

    fn whole(&self, field: Field, least: i16, most: i16) -> Result<i16, InputError> {
        // Spreadsheets and data frames export 2 as "2" or 2.0.
        let text = self.text.trim_matches('"');
        let whole = text.trim_end_matches('0').strip_suffix('.').unwrap_or(text);
        let value = whole.parse().map_err(|_| self.fails(Flaw::NotA("a whole number")))?;
        let value = in_range(field, value, least.into(), most.into());
        value.map(|v| v as i16).map_err(|error| self.fails(Flaw::Bounds(error)))
    }

    fn due(&self) -> Result<Due, InputError> {
        let when = TimeParser::future().parse(&self.time()?);
        match when.map_err(|error| self.fails(Flaw::Time(error.into())))? {
            // An offset can move the instant beyond the last year's end.
            When::At(at) => match u64::try_from(at.unix_us()).map(Duration::from_micros) {
                Ok(after) => run_at(after).map(Due::At).map_err(|e| self.fails(Flaw::Bounds(e))),
                Err(_) => Ok(Due::At(at)),
            },
            When::In(delay) if delay <= limits::DELAY_MAX => Ok(Due::After(delay)),
            When::Ago(_) => Ok(Due::Now),
            _ => Err(self.fails(Flaw::NotA("a timestamp, or a delay of at most 100 years"))),
        }
    }

    /// A number of seconds, or a duration in quotes, from `least` to a century.
    fn seconds_from(&self, least: Duration, wanted: &'static str) -> Result<Duration, InputError> {
        let span = if self.text.starts_with('"') {
            Some(
                parse::seconds(&self.time()?)
                    .map_err(|error| self.fails(Flaw::Time(error.into())))?,
            )
        } else {
            parse::seconds(self.text).ok()
        };
        let span = span.filter(|span| (least..=limits::DELAY_MAX).contains(span));
        span.ok_or_else(|| self.fails(Flaw::NotA(wanted)))
    }

    fn tags(&self) -> Result<Vec<String>, InputError> {
        let items: Vec<&RawValue> = serde_json::from_str(self.text)
            .map_err(|_| self.fails(Flaw::NotA("an array of texts")))?;
        let tag = |(index, item): (usize, &&'a RawValue)| {
            let value = Value { item: Some(index), text: item.get(), ..*self };
            value.name(tag)
        };
        items.iter().enumerate().map(tag).collect()
    }

    fn object(&self) -> Result<String, InputError> {
        if !self.text.starts_with('{') {
            return Err(self.fails(Flaw::NotA("an object")));
        }
        Ok(self.text.to_owned())
    }
}

/// Names the cause of a syntax error at this position, if it is a common one.
fn common_mistake(text: &str, line: usize, column: usize) -> Option<Flaw> {
    let start: usize = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
    let (offset, _) = text[start..].char_indices().nth(column - 1)?;
    let (before, rest) = text.split_at(start + offset);
    if rest.starts_with(['}', ']']) && before.trim_end().ends_with(',') {
        return Some(Flaw::TrailingComma);
    }
    let foreign = ["NaN", "Infinity", "None", "True", "False", "undefined"];
    foreign.into_iter().find(|word| rest.starts_with(word)).map(Flaw::ForeignWord)
}

/// Checks the length of a tag. A NUL was found before.
fn tag(text: &str) -> Result<String, UserError> {
    let (field, bytes, max) = (Field::Tag, text.len(), limits::NAME_BYTES_MAX);
    match bytes {
        0 => Err(UserError::Empty { field }),
        _ if bytes > max => Err(UserError::TooLong { field, bytes, max }),
        _ => Ok(text.to_owned()),
    }
}

/// The members of an object in the order of the text, with repeated ones, all as written.
struct Members<'a>(Vec<(&'a RawValue, &'a RawValue)>);

impl<'de: 'a, 'a> Deserialize<'de> for Members<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(MembersVisitor).map(|Members(all)| Self(all))
    }
}

struct MembersVisitor;

impl<'de> Visitor<'de> for MembersVisitor {
    type Value = Members<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut map: M) -> Result<Self::Value, M::Error> {
        let mut all = Vec::new();
        while let Some(member) = map.next_entry()? {
            all.push(member);
        }
        Ok(Members(all))
    }
}
