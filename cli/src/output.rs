//! Writes the commands' answers, as text or JSON, and their errors.

mod columns;

use std::fmt;
use std::io::{self, IsTerminal as _, Write};
use std::process::ExitCode;

use awa::engine::limits;
use awa::{FoundJob, Instant, JobId, JobRow, JobState, UnreadableJob};
use serde::Serialize;
use serde_json::value::RawValue;

pub(crate) use self::columns::Columns;
use crate::draw::{self, Style};
use crate::options::Retention;
use crate::suggest;

/// Not allowed in this state; nothing was changed.
pub(crate) const NOT_ALLOWED: u8 = 3;
/// No such job.
pub(crate) const NOT_FOUND: u8 = 4;
/// The input is malformed (as EX_DATAERR).
const BAD_INPUT: u8 = 65;

/// An error of a command, with its exit code.
#[derive(Debug)]
pub(crate) struct Failed {
    what: String,
    code: u8,
    unknown_queue: Option<String>,
}

impl Failed {
    // `{:#}`: an error of Awa's includes its causes.
    pub(crate) fn other(doing: &str, error: impl fmt::Display) -> Self {
        Self { what: format!("{doing}: {error:#}"), code: 1, unknown_queue: None }
    }

    pub(crate) fn input(error: impl fmt::Display) -> Self {
        Self { what: format!("{error:#}"), code: BAD_INPUT, unknown_queue: None }
    }

    /// The same error with another exit code.
    pub(crate) fn with_code(self, code: u8) -> Self {
        Self { code, ..self }
    }

    /// The error with another sentence.
    pub(crate) fn with(self, also: &str) -> Self {
        Self { what: format!("{}. {also}", self.what), ..self }
    }

    /// Remembers the queue, if the error is that it was never declared.
    pub(crate) fn caused_by(self, error: &awa::Error) -> Self {
        match error.as_user_error() {
            Some(awa::UserError::UnknownQueue { queue }) if !error.is_removed_queue() => {
                Self { unknown_queue: Some(queue.clone()), ..self }
            }
            Some(_) | None => self,
        }
    }

    pub(crate) fn unknown_queue(&self) -> Option<&str> {
        self.unknown_queue.as_deref()
    }

    /// Whether the input is at fault.
    pub(crate) fn is_input(&self) -> bool {
        self.code == BAD_INPUT
    }

    pub(crate) fn code(&self) -> ExitCode {
        ExitCode::from(self.code)
    }
}

/// The output is safe to print: an error may repeat names and files as they are.
impl fmt::Display for Failed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&draw::shown_lines(&suggest::in_text(&self.what)))
    }
}

impl From<awa::Error> for Failed {
    fn from(error: awa::Error) -> Self {
        let code = if error.as_user_error().is_some() { BAD_INPUT } else { 1 };
        let failed = Self { code, ..Self::input(&error) }.caused_by(&error);
        if failed.unknown_queue.is_some() {
            return failed.with("If the name is mistyped, `awa queues` lists the declared ones");
        }
        failed
    }
}

impl From<awa::UserError> for Failed {
    fn from(error: awa::UserError) -> Self {
        Self::input(error)
    }
}

impl From<awa_devpg::DevPgError> for Failed {
    fn from(error: awa_devpg::DevPgError) -> Self {
        Self { what: error.to_string(), code: 1, unknown_queue: None }
    }
}

/// Prints `text`, or `value` if JSON is wanted.
///
/// # Errors
/// The answer can't be written. A reader that closes the pipe early is no error.
pub(crate) fn say(as_json: bool, text: &str, value: &impl Serialize) -> Result<(), Failed> {
    let said = if as_json {
        write_line(&json_text(value)?)
    } else if text.is_empty() {
        Ok(())
    } else {
        write_line(text.trim_end())
    };
    said.map_err(|error| Failed::other("write the output", error))
}

/// A value as JSON. It escapes the characters that a terminal would obey, which JSON does not require.
pub(crate) fn json_text(value: &impl Serialize) -> Result<String, Failed> {
    let json = serde_json::to_string(value).map_err(|e| Failed::other("write the output", e))?;
    Ok(json_shown(&json, Style { colour: false, unicode: true }))
}

/// Writes a line to standard output. A reader that closed the pipe early is no error.
pub(crate) fn write_line(text: &str) -> std::io::Result<()> {
    let mut out = std::io::stdout();
    let written = writeln!(out, "{text}").and_then(|()| out.flush());
    match written {
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// A job as JSON.
#[derive(Debug, Serialize)]
pub(crate) struct JobView<'a> {
    job: i64,
    state: &'static str,
    queue: &'a str,
    priority: i16,
    shard: i16,
    kind: &'a str,
    attempt: i16,
    max_attempts: i16,
    run_lease: i64,
    /// Null if the job has no time of its own, because it depends on other jobs.
    run_at: Option<String>,
    created_at: String,
    attempted_at: Option<String>,
    finalized_at: Option<String>,
    last_error: Option<&'a str>,
    /// Absent in a list, which does not load bodies. A body that a job does not have is `null`.
    #[serde(flatten)]
    bodies: Option<Bodies<'a>>,
}

/// Args and payload as stored: they are JSON themselves, and no number is rounded.
#[derive(Debug, Serialize)]
struct Bodies<'a> {
    args: Option<&'a RawValue>,
    payload: Option<&'a RawValue>,
}

/// An entry of a list as JSON: a job, or the reason why it can't be shown.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub(crate) enum ListedView<'a> {
    Job {
        #[serde(flatten)]
        job: JobView<'a>,
        /// Null unless the job has failed.
        retryable_until: Option<String>,
        /// Null if the args are too large to list.
        args_start: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        reason: Option<&'a str>,
        #[serde(skip_serializing_if = "Option::is_none")]
        abandoned_by: Option<i64>,
    },
    Unreadable {
        job: i64,
        unreadable: String,
    },
}

impl<'a> ListedView<'a> {
    pub(crate) fn of(
        listed: &'a Result<FoundJob, UnreadableJob>,
        kept: Retention,
        abandoned_by: Option<JobId>,
    ) -> Self {
        match listed {
            Ok(FoundJob { row, args_start, reason, .. }) => Self::Job {
                args_start: args_start.as_deref(),
                reason: reason.as_deref(),
                abandoned_by: abandoned_by.map(|job| job.0),
                job: JobView::head(row),
                retryable_until: kept.retryable_until(row).map(instant),
            },
            Err(bad) => {
                Self::Unreadable { job: bad.job.0, unreadable: suggest::in_text(&bad.to_string()) }
            }
        }
    }
}

impl<'a> JobView<'a> {
    /// A job of a list.
    pub(crate) fn head(row: &'a JobRow) -> Self {
        Self {
            job: row.job.0,
            state: row.state.as_str(),
            queue: &row.queue,
            priority: row.priority.0,
            shard: row.shard.0,
            kind: &row.kind,
            attempt: row.attempt.0,
            max_attempts: row.max_attempts,
            run_lease: row.run_lease.0,
            run_at: run_at(row).map(instant),
            created_at: instant(row.created_at),
            attempted_at: row.attempted_at.map(instant),
            finalized_at: row.finalized_at.map(instant),
            last_error: row.last_error.as_deref(),
            bodies: None,
        }
    }

    /// The whole job.
    ///
    /// # Errors
    /// The stored args or payload are no valid JSON: somebody has altered them.
    pub(crate) fn whole(row: &'a JobRow) -> Result<Self, Failed> {
        let raw = |text: &'a Option<String>| text.as_deref().map(serde_json::from_str).transpose();
        let bodies =
            raw(&row.args).and_then(|args| Ok(Bodies { args, payload: raw(&row.payload)? }));
        let bodies = bodies.map_err(|e| Failed::other("read the stored job", e))?;
        Ok(Self { bodies: Some(bodies), ..Self::head(row) })
    }
}

/// A dependent job is stored with the latest possible time, which it keeps if it is cancelled.
fn run_at(row: &JobRow) -> Option<Instant> {
    let is_dependent = row.state == JobState::WaitingExternal
        || awa::engine::Payload::parse(row.payload.as_deref()).is_dependent();
    (row.run_at < limits::RUN_AT_MAX || !is_dependent).then_some(row.run_at)
}

/// A job as text for a person, with one field a line.
pub(crate) fn job_text(row: &JobRow, style: Style) -> String {
    let name = |text: &str| draw::shown(text, usize::MAX, style);
    let body = |text: &str| json_shown(text, style);
    // The timeline shows the logs.
    let payload = awa::engine::Payload::parse(row.payload.as_deref()).without_logs();
    let payload = payload.or_else(|| row.payload.clone()).filter(|payload| payload != "{}");
    let fields = [
        ("job", Some(row.job.0.to_string())),
        ("state", Some(row.state.as_str().to_owned())),
        ("queue", Some(name(&row.queue))),
        ("priority", Some(row.priority.0.to_string())),
        ("shard", Some(row.shard.0.to_string())),
        ("kind", Some(name(&row.kind))),
        ("attempt", Some(format!("{} of {}", row.attempt.0, row.max_attempts))),
        ("run_lease", Some(row.run_lease.0.to_string())),
        ("run_at", run_at(row).filter(|_| row.state != JobState::WaitingExternal).map(instant)),
        ("created_at", Some(instant(row.created_at))),
        ("attempted_at", row.attempted_at.map(instant)),
        ("finalized_at", row.finalized_at.map(instant)),
        (
            "last_error",
            awa::engine::Payload::shown_error_of(row).map(|error| error_lines(&error, style)),
        ),
        (
            "cannot_run",
            awa::engine::Payload::reason_of(row).map(|reason| error_lines(&reason, style)),
        ),
        ("args", row.args.as_deref().map(body)),
        ("payload", payload.as_deref().map(body)),
    ];
    let shown = fields.into_iter().filter_map(|(key, value)| Some(format!("{key:<13} {}", value?)));
    shown.collect::<Vec<_>>().join("\n")
}

/// Stored JSON, safe to print: unsafe characters, which occur only inside strings, get JSON's
/// escapes.
pub(crate) fn json_shown(text: &str, style: Style) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        if draw::is_unsafe(c) || !(style.unicode || c.is_ascii()) {
            for unit in c.encode_utf16(&mut [0; 2]) {
                shown.push_str(&format!("\\u{unit:04x}"));
            }
        } else {
            shown.push(c);
        }
    }
    shown
}

/// Characters of args or of an error that a list shows.
const ERROR_WIDTH: usize = 160;

/// A job as an entry of a list: a line with the instant that matters, when it is due, began or ended, and its details.
pub(crate) fn listed_line(
    listed: &Result<FoundJob, UnreadableJob>,
    kept: Retention,
    columns: Columns,
    style: Style,
) -> String {
    match listed {
        Ok(FoundJob { row, args_start, reason, .. }) => {
            let mut text = columns.line(row, style);
            if let Some(until) = kept.retryable_until(row) {
                text += &format!("  retryable until {}", instant(until));
            }
            text + &details(
                row,
                args_start.as_deref().filter(|args| *args != "{}"),
                reason.as_deref(),
                style,
            )
        }
        Err(bad) => draw::shown(&suggest::in_text(&bad.to_string()), usize::MAX, style),
    }
}

/// The lines below a job in a list: its args, its last error and why it cannot run.
pub(crate) fn details(
    row: &JobRow,
    args: Option<&str>,
    reason: Option<&str>,
    style: Style,
) -> String {
    let args = args.map(|args| draw::shown(&json_shown(args, style), ERROR_WIDTH, style));
    let reason = reason.map(|reason| format!("cannot run: {}", error_line(reason, style)));
    [args, listed_error(row, style), reason]
        .into_iter()
        .flatten()
        .map(|line| format!("\n{:14}{line}", ""))
        .collect()
}

/// A job's last error in a list. It is labelled under a completed job, which would otherwise seem to have failed.
fn listed_error(row: &JobRow, style: Style) -> Option<String> {
    let label = if row.state == JobState::Completed { "earlier error: " } else { "" };
    row.last_error.as_deref().map(|error| format!("{label}{}", error_line(error, style)))
}

/// The line of an error that names its cause.
pub(crate) fn error_line(error: &str, style: Style) -> String {
    draw::shown(awa::error_summary(error), ERROR_WIDTH, style)
}

/// A whole error, safe to print. Its lines are indented, so that none can pass for a field.
fn error_lines(error: &str, style: Style) -> String {
    let line = |line: &str| draw::shown(&line.replace('\t', "    "), usize::MAX, style);
    error.trim_end().lines().map(line).collect::<Vec<_>>().join(&format!("\n{:14}", ""))
}

/// Whether a person reads standard output. Only then may a list differ from the format that scripts read.
pub(crate) fn is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// RFC 3339 in UTC, to the microsecond.
pub(crate) fn instant(at: Instant) -> String {
    at.rfc3339()
}

#[cfg(test)]
mod tests {
    use awa::engine::{Attempt, Priority, RunLease, Shard};

    use super::*;

    const ARGS: &str = r#"{"id": 123456789012345678901234567890, "sum": 0.1000000000000000055}"#;
    const PLAIN: Style = Style { colour: false, unicode: true };

    fn row() -> JobRow {
        JobRow {
            job: JobId(7),
            state: awa::JobState::Failed,
            queue: "mail".to_owned(),
            priority: Priority(2),
            shard: Shard(0),
            kind: "send\u{1b}[2J".to_owned(),
            attempt: Attempt(1),
            run_lease: RunLease(1),
            max_attempts: 25,
            run_at: Instant::from_unix_us(0),
            created_at: Instant::from_unix_us(0),
            attempted_at: None,
            finalized_at: Some(Instant::from_unix_us(1)),
            args: Some(ARGS.to_owned()),
            payload: None,
            last_error: Some("no such address".to_owned()),
            worker: None,
            is_kept_apart: false,
        }
    }

    /// A number that no float can hold is printed as it is stored.
    #[test]
    fn args_are_not_rounded() {
        let row = row();
        let json = serde_json::to_string(&JobView::whole(&row).unwrap()).unwrap();
        assert!(json.contains(&format!(r#""args":{ARGS},"payload":null"#)), "{json}");
        assert!(job_text(&row, PLAIN).ends_with(&format!("args          {ARGS}")));
    }

    /// A list does not load bodies, so it must not claim that there are none.
    #[test]
    fn a_list_has_no_keys_for_what_it_does_not_load() {
        let row = row();
        let json = serde_json::to_value(JobView::head(&row)).unwrap();
        let keys: Vec<_> = json.as_object().unwrap().keys().collect();
        assert!(!keys.iter().any(|key| ["args", "payload"].contains(&key.as_str())), "{keys:?}");
        assert_eq!(json["attempted_at"], serde_json::Value::Null);
        assert_eq!(json["finalized_at"], "1970-01-01T00:00:00.000001Z");
    }

    /// A job's line ends with the time when the job is due, began or ended.
    #[test]
    fn a_line_has_the_instant_that_matters() {
        let at = |second: i64| Instant::from_unix_us(second * 1_000_000);
        for state in JobState::ALL {
            let (attempted_at, finalized_at) = (Some(at(2)), Some(at(3)));
            let row = JobRow { state, run_at: at(1), attempted_at, finalized_at, ..row() };
            let expected = match state {
                JobState::Available | JobState::Scheduled | JobState::Retryable => 1,
                JobState::Running | JobState::WaitingExternal => 2,
                JobState::Completed | JobState::Failed | JobState::Cancelled => 3,
            };
            let line = Columns::Piped.line(&row, PLAIN);
            assert!(line.ends_with(&instant(at(expected))), "{line}");
        }
    }

    /// An error has a line of its own, as far as it fits.
    #[test]
    fn a_list_shows_errors() {
        let row = JobRow { last_error: Some("\n  no\taddress\nat line 7".to_owned()), ..row() };
        let kept = Retention { failed_retention_s: 60, dead_letter_retention_s: Some(3_600) };
        let dead_letter = listed_line(
            &Ok(FoundJob::new(JobRow { is_kept_apart: true, ..row.clone() }, None, false)),
            kept,
            Columns::Piped,
            PLAIN,
        );
        assert!(dead_letter.contains("retryable until 1970-01-01T01:00:00"), "{dead_letter}");
        let shown = listed_line(&Ok(FoundJob::new(row, None, false)), kept, Columns::Piped, PLAIN);
        assert!(shown.contains("retryable until 1970-01-01T00:01:00"), "{shown}");
        assert_eq!(shown.lines().nth(1), Some("              no\\taddress"));
    }

    #[test]
    fn a_completed_jobs_error_is_labelled_as_earlier() {
        let listed = |state| listed_error(&JobRow { state, ..row() }, PLAIN).unwrap();
        assert_eq!(listed(JobState::Completed), "earlier error: no such address");
        assert_eq!(listed(JobState::Retryable), "no such address");
    }

    /// A kind or args can't drive the terminal, whatever they hold; args stay valid JSON.
    #[test]
    fn names_are_printed_safely() {
        let args = "{\"a\": \"\u{9b}31m\u{7f}é😀\"}";
        let row = JobRow { args: Some(args.to_owned()), ..row() };
        let printed = job_text(&row, Style { colour: false, unicode: false });
        assert!(printed.ends_with(r#"{"a": "\u009b31m\u007f\u00e9\ud83d\ude00"}"#), "{printed}");
        for text in [job_text(&row, PLAIN), Columns::Piped.line(&row, PLAIN)] {
            assert!(text.contains("send\\u{1b}[2J") && !text.contains('\u{1b}'), "{text:?}");
        }
    }
}
