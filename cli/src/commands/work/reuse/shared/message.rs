//! The lines that a process and its worker exchange after the handshake was requested.

use std::num::NonZeroUsize;

use awa::engine::Payload;
use awa::{Attempt, StopReason};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;

use crate::commands::work::reuse::child::job_line;
use crate::commands::work::reuse::response::{AnyText, Response, parse};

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

/// What a process reports about one job.
pub(super) enum Report {
    Log(String),
    /// Another job has kept this job from running.
    Blocked,
    /// The process has read a stop, and nothing else holds this job up.
    Stopping,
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
            #[serde(default)]
            blocked: bool,
            #[serde(default)]
            stopping: bool,
            result: Option<Box<RawValue>>,
        }
        let report = match parse(line)? {
            Members { id, log: Some(text), .. } => (id, Self::Log(text.0)),
            Members { id, blocked: true, .. } => (id, Self::Blocked),
            Members { id, stopping: true, .. } => (id, Self::Stopping),
            Members { id, result, .. } => (id, Self::Ended(parse(line)?, result)),
        };
        Ok(report)
    }
}

pub(super) fn job(id: u64, attempt: &Attempt) -> String {
    let payload = Payload::parse(attempt.payload());
    let (metadata, tags) = (payload.metadata().unwrap_or("{}"), payload.tags().unwrap_or("[]"));
    let (queue, max) = (json!(attempt.queue()), attempt.max_attempts());
    let more = format!(
        "\"id\":{id},\"queue\":{queue},\"max_attempts\":{max},\"metadata\":{metadata},\"tags\":{tags},"
    );
    job_line(attempt, &more)
}

pub(super) fn stop(id: u64, reason: StopReason) -> String {
    let reason = match reason {
        StopReason::Cancelled => "cancelled",
        StopReason::Deadline => "deadline",
        StopReason::LeaseLost => "lease_lost",
        _ => "shutdown",
    };
    format!("{{\"id\":{id},\"stop\":\"{reason}\"}}\n")
}
