//! The lines that a process and its worker exchange after the handshake was requested.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::time::Duration;

use awa::engine::Payload;
use awa::engine::limits::{DEADLINE_MIN, DELAY_MAX};
use awa::{Attempt, StopReason};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::rates::Request;
use crate::commands::work::reuse::child::job_line;
use crate::commands::work::reuse::response::{AnyText, Response, parse};
use crate::excerpt::shortened;

/// A process's first line.
#[derive(Deserialize)]
pub(super) struct Ready {
    ready: bool,
    /// How many jobs it can run at once.
    #[serde(default = "one")]
    pub(super) concurrency: NonZeroUsize,
    /// The queues to serve if the command line names none.
    #[serde(default)]
    pub(super) queues: Vec<String>,
    /// The deadlines of its tasks, by kind.
    #[serde(default, rename = "deadlines_s", deserialize_with = "seconds_by_kind")]
    pub(super) deadlines: BTreeMap<String, Duration>,
    /// Whether it accepts [`failure`] lines.
    #[serde(default, rename = "report_failures")]
    pub(super) failures: bool,
    /// The kinds that share processes even with `--process-per-task`.
    #[serde(default)]
    pub(super) shared_kinds: BTreeSet<String>,
    /// Whether it wants its input closed just before a kill, to stop what its jobs have started elsewhere.
    #[serde(default)]
    pub(super) exits_on_eof: bool,
    /// The text that begins its report of a crash. Earlier output is a log, and never becomes a job's error.
    pub(super) crash_marker: Option<String>,
}

fn seconds_by_kind<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, Duration>, D::Error> {
    let convert = |(kind, seconds)| match Duration::try_from_secs_f64(seconds) {
        Ok(deadline) if (DEADLINE_MIN..=DELAY_MAX).contains(&deadline) => Ok((kind, deadline)),
        Ok(_) | Err(_) => Err(D::Error::custom(format!(
            "the deadline of {kind:?} must be between 1 ms and 100 years"
        ))),
    };
    BTreeMap::<String, f64>::deserialize(deserializer)?.into_iter().map(convert).collect()
}

const fn one() -> NonZeroUsize {
    NonZeroUsize::MIN
}

impl Ready {
    pub(super) fn parse(line: &[u8]) -> Result<Self, String> {
        let ready: Self = parse(line)?;
        if ready.ready { Ok(ready) } else { Err("\"ready\" is false".to_owned()) }
    }
}

/// Returns the reason if a process reports that the program has changed since the worker started.
pub(super) fn outdated(line: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Members {
        outdated: String,
    }
    serde_json::from_slice(line).ok().map(|Members { outdated }| shortened(&outdated))
}

/// What a process reports about one job.
pub(super) enum Report {
    Log(String),
    /// Another job has kept this job from running.
    Blocked,
    /// The process has read a stop, and nothing else holds this job up. It may say where the job is.
    Stopping(Option<String>),
    /// The job waits for a named rate.
    TakeRate(Request),
    /// The outcome, and the result as JSON text.
    Ended(Response, Option<Box<RawValue>>),
}

impl Report {
    /// Also returns the id that the job was sent with.
    pub(super) fn parse(line: &[u8]) -> Result<(u64, Self), String> {
        #[derive(Deserialize)]
        struct Members {
            id: u64,
            log: Option<AnyText>,
            take_rate: Option<Request>,
            #[serde(default)]
            blocked: bool,
            #[serde(default)]
            stopping: bool,
            // Any other type is ignored, as an unknown member is.
            stack: Option<Box<RawValue>>,
            result: Option<Box<RawValue>>,
        }
        let report = match parse(line)? {
            Members { id, log: Some(text), .. } => (id, Self::Log(text.0)),
            Members { id, take_rate: Some(request), .. } => (id, Self::TakeRate(request)),
            Members { id, blocked: true, .. } => (id, Self::Blocked),
            Members { id, stopping: true, stack, .. } => {
                let stack = stack.and_then(|json| parse::<AnyText>(json.get().as_bytes()).ok());
                (id, Self::Stopping(stack.map(|text| text.0)))
            }
            Members { id, result, .. } => (id, Self::Ended(parse(line)?, result)),
        };
        Ok(report)
    }
}

/// With `wants_log`, the process is asked for the job's log.
pub(super) fn job(id: u64, attempt: &Attempt, wants_log: bool) -> String {
    let payload = Payload::parse(attempt.payload());
    let (metadata, tags) = (payload.metadata().unwrap_or("{}"), payload.tags().unwrap_or("[]"));
    let (queue, max) = (json!(attempt.queue()), attempt.max_attempts());
    let (enqueued, claimed) = (attempt.enqueued_at().unix_us(), attempt.claimed_at().unix_us());
    let errors = payload.errors().into_iter();
    let errors = Value::from_iter(errors.map(|it| {
        let mut entry =
            json!({ "attempt": it.attempt, "error": it.error, "at": it.at, "ms": it.ms });
        if let Some(detail) = it.detail {
            entry["detail"] = detail.into();
        }
        entry
    }));
    let send_log = if wants_log { "\"send_log\":true," } else { "" };
    let trace = attempt.trace_parent().map(|parent| format!("\"traceparent\":{},", json!(parent)));
    let trace = trace.unwrap_or_default();
    let times =
        [("due_at_us", attempt.due_at()), ("previous_due_at_us", attempt.previous_due_at())];
    let member =
        |(name, at): (&str, Option<awa::Instant>)| Some(format!("\"{name}\":{},", at?.unix_us()));
    let due = String::from_iter(times.into_iter().filter_map(member));
    let more = format!(
        "\"id\":{id},\"queue\":{queue},\"max_attempts\":{max},\"metadata\":{metadata},\"tags\":{tags},\
         \"enqueued_at_us\":{enqueued},\"claimed_at_us\":{claimed},\"errors\":{errors},{send_log}{trace}{due}"
    );
    job_line(attempt, &more)
}

/// `limit` describes the job's deadline.
pub(super) fn stop(id: u64, reason: StopReason, limit: &str) -> String {
    let (reason, more) = match reason {
        StopReason::Cancelled => ("cancelled", String::new()),
        StopReason::Deadline => ("deadline", format!("\"limit\":{},", json!(limit))),
        StopReason::LeaseLost => ("lease_lost", String::new()),
        _ => ("shutdown", String::new()),
    };
    format!("{{\"id\":{id},{more}\"stop\":\"{reason}\"}}\n")
}

/// Describes a failure that the job's own process could not report.
pub(super) fn failure(attempt: &Attempt, error: &str) -> String {
    let failed = json!({ "job": attempt.job().0, "kind": attempt.kind(), "attempt": attempt.number(), "error": error });
    format!("{{\"failed\":{failed}}}\n")
}

#[cfg(test)]
mod tests {
    use awa_model_tests::random_tests::try_run;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::*;
    use crate::commands::work::exec::Said;

    const MEMBERS: &str = "ready concurrency queues deadlines_s report_failures shared_kinds exits_on_eof \
        crash_marker outdated id job exit log blocked stopping stack result error error_detail retry_after_s backoff_s \
        snooze_s pause_group pause_queue take_rate";
    const VALUES: &str = r#"true false null 0 1 -1 198 1.5 1e19 1e308 1e999 -0.0 18446744073709551616 "" "é"
        "\ud800" "\u0000" [] ["q"] [[[1]]] {} {"k":1} {"k":-1} {"k":1e300} {"LONG":0} "LONG" ["LONG"]"#;
    const MESSAGE_BYTES_MAX: usize = 2_000;

    /// An object with members of the protocol, in which some bytes are replaced.
    fn line() -> impl Strategy<Value = Vec<u8>> {
        let words = |text: &'static str| select(Vec::from_iter(text.split_whitespace()));
        let start = select(&["", r#""ready":true,"#, r#""id":1,"#, r#""id":1,"exit":1,"#][..]);
        let members = vec((words(MEMBERS), words(VALUES)), 1..4);
        (start, members, vec(any::<(Index, u8)>(), 0..2)).prop_map(|(start, members, edits)| {
            let members = members.iter().map(|(name, value)| format!("{name:?}:{value}"));
            let text = format!("{{{start}{}}}\n", Vec::from_iter(members).join(","));
            let mut line = text.replace("LONG", &"x".repeat(2 * MESSAGE_BYTES_MAX)).into_bytes();
            for (at, byte) in edits {
                *at.get_mut(&mut line) = byte;
            }
            line
        })
    }

    #[test]
    fn any_line_is_read_or_rejected_briefly() {
        let check = |line: Vec<u8>| {
            let response = Response::parse(&line).and_then(|response| response.naming(1));
            let report = Report::parse(&line).map(|(_, report)| match report {
                Report::Ended(response, _) => Some(response.verdict(&Said::default())),
                Report::Log(_) | Report::Blocked | Report::Stopping(_) | Report::TakeRate(_) => {
                    None
                }
            });
            let messages =
                [Ready::parse(&line).err(), outdated(&line), response.err(), report.err()];
            let long = messages.into_iter().flatten().find(|text| text.len() > MESSAGE_BYTES_MAX);
            long.map_or(Ok(()), Err)
        };
        try_run(ProptestConfig::default().cases, None, &line(), check)
            .unwrap_or_else(|failure| panic!("{failure}"));
    }
}
