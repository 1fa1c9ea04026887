//! A job's payload: the JSON object that holds everything but its args. docs/reference/payload.md
//! and docs/internals/storage.md describe the members.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::core::attempt::{Deferral, REPLACED};
use awa_driver::core::doubt::{Evidence, Unmarked, is_doubtful};
use awa_driver::core::ops::FORCED;
use awa_driver::core::{Instant, JobId, JobKey, JobRow, JobState, RunLease, Until};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::attempt::AttemptLog;

pub(crate) const DEADLINE: &str = "deadline_us";
pub(crate) const EXPIRES_AT: &str = "expires_at_us";
pub(crate) const EXPIRES_IN: &str = "expires_in_us";
pub(crate) const METADATA: &str = "metadata";
pub(crate) const TAGS: &str = "tags";
pub(crate) const TRACE_PARENT: &str = "traceparent";
const BARRIER: &str = "barrier";
const DEATHS: &str = "deaths";
const DOUBT: &str = "doubt";
const DUE: &str = "due_us";
const ERRORS: &str = "errors";
const HOOK_OF: &str = "hook_of";
const LOGS: &str = "logs";
const PREDECESSORS: &str = "predecessors";
const PREVIOUS_DUE: &str = "previous_due_us";
const PROGRESS: &str = "progress";
const RERUN_OF: &str = "rerun_of";
const RETRIES: &str = "retries";
const REVIVED: &str = "revived";
const SNOOZED: &str = "snoozed";
const TRACKED: &str = "tracked";
const TURN: &str = "turn";

/// The members that a successor inherits. The others describe one job and its attempts.
const INHERITED: [&str; 7] = [BARRIER, DEADLINE, METADATA, TAGS, TRACE_PARENT, TRACKED, TURN];

/// A typed view of [`JobRow::payload`](crate::JobRow::payload) or
/// [`Attempt::payload`](crate::Attempt::payload).
///
/// Rows can be inserted by hand, so a malformed member reads as absent. It does not affect the other members.
///
/// ```
/// let payload = awa::engine::Payload::parse(Some(r#"{"errors": [{"attempt": 1, "error": "busy"}]}"#));
/// assert_eq!(payload.errors()[0].error.as_deref(), Some("busy"));
/// ```
#[derive(Clone, Debug, Default)]
pub struct Payload<'a>(BTreeMap<String, &'a RawValue>);

/// A failed attempt, as a [`Payload`] records it.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct AttemptError {
    /// The attempt's number.
    pub attempt: Option<i64>,
    /// The message.
    pub error: Option<String>,
    /// What operators see instead of the message, such as `step "ship": out of stock`. Most errors have no detail.
    pub detail: Option<String>,
    /// When the attempt ended, in RFC 3339 format.
    pub at: Option<String>,
    /// Milliseconds from its claim to its end. Negative if the clock was set back.
    pub ms: Option<i64>,
    /// The job's attempt count, if a checkpoint lowered it while this was the last error.
    pub(crate) recounted: Option<i64>,
}

/// The step that ended an attempt is stored only in the error's text, which begins with `step "name": `.
#[doc(hidden)]
impl AttemptError {
    /// Whether a step returned the error. A panic names no step.
    #[must_use]
    pub fn is_of_step(&self) -> bool {
        self.shown().starts_with("step ")
    }

    /// Whether the error names this step, at any depth.
    #[must_use]
    pub fn names_step(&self, name: &str) -> bool {
        self.shown().contains(&format!("step {name:?}"))
    }

    fn shown(&self) -> &str {
        self.detail.as_deref().or(self.error.as_deref()).unwrap_or_default()
    }
}

/// The job that a failure hook runs for. See [`Job::on_failure`](crate::Job::on_failure).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailedJob {
    /// Its id.
    pub job: JobId,
    /// Whether it was cancelled instead of failing.
    pub is_cancelled: bool,
    /// Its last error. A cancelled job may have none.
    pub error: Option<String>,
}

#[derive(Deserialize)]
struct Snoozed {
    lease: i64,
    times: u32,
    why: String,
}

/// A unique key that a worker must consult before it starts the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Turn {
    pub(crate) key: JobKey,
    pub(crate) until: Until,
}

impl Turn {
    /// The name and JSON value of the payload member, if the mode needs one. Stored jobs have a member of its own for `Started`.
    pub(crate) fn mark(self) -> Option<(&'static str, String)> {
        let key = || hex::encode(self.key.0);
        let turn = |replaced| (TURN, format!(r#"{{"key":"{}","replaced":{replaced}}}"#, key()));
        match self.until {
            Until::Started => Some((BARRIER, format!("\"{}\"", key()))),
            Until::InTurn => Some(turn(false)),
            Until::Replaced => Some(turn(true)),
            Until::Done | Until::For(_) | Until::Forever => None,
        }
    }
}

impl<'a> Payload<'a> {
    /// Splits a payload into its members, which are parsed on demand. Anything but an object has none.
    #[must_use]
    pub fn parse(text: Option<&'a str>) -> Self {
        Self(text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default())
    }

    fn json(&self, name: &str) -> Option<&'a str> {
        self.0.get(name).map(|value| value.get())
    }

    fn get<T: Deserialize<'a>>(&self, name: &str) -> Option<T> {
        serde_json::from_str(self.json(name)?).ok()
    }

    /// The metadata, as JSON text.
    #[must_use]
    pub fn metadata(&self) -> Option<&'a str> {
        self.json(METADATA)
    }

    /// The tags, as JSON text.
    #[must_use]
    pub fn tags(&self) -> Option<&'a str> {
        self.json(TAGS)
    }

    /// The job's own time limit per attempt.
    #[must_use]
    pub fn deadline(&self) -> Option<Duration> {
        self.get(DEADLINE).map(Duration::from_micros)
    }

    /// How long after its enqueue the job [expires](crate::Job::expires_in) at the earliest.
    #[must_use]
    pub fn expires_in(&self) -> Option<Duration> {
        self.get(EXPIRES_IN).map(Duration::from_micros)
    }

    /// When the job expires, given the time of its enqueue.
    #[must_use]
    pub fn expires_at(&self, enqueued_at: Instant) -> Option<Instant> {
        let earliest = enqueued_at.after(self.expires_in()?.into());
        Some(self.get(EXPIRES_AT).map_or(earliest, |us| earliest.max(Instant::from_unix_us(us))))
    }

    /// The completed job that this job is a [rerun](crate::Jobs::rerun) of.
    #[must_use]
    pub fn rerun_of(&self) -> Option<JobId> {
        self.get(RERUN_OF).map(JobId)
    }

    /// The most recent failed attempts, oldest first.
    #[must_use]
    pub fn errors(&self) -> Vec<AttemptError> {
        self.entries(ERRORS)
    }

    /// The logs of the most recent attempts that wrote any, oldest first.
    #[must_use]
    pub fn logs(&self) -> Vec<AttemptLog> {
        self.entries(LOGS)
    }

    /// A loaded job's [`FoundJob::reason`](crate::admin::FoundJob::reason).
    #[must_use]
    pub fn reason_of(job: &JobRow) -> Option<String> {
        let Snoozed { lease, why, .. } = Payload::parse(job.payload.as_deref()).get(SNOOZED)?;
        (lease == job.run_lease.0 && matches!(job.state, JobState::Scheduled | JobState::Available))
            .then_some(why)
    }

    /// A loaded job's last error as lists show it: its [detail](AttemptError::detail), or else its message.
    #[must_use]
    pub fn shown_error_of(job: &JobRow) -> Option<String> {
        let last = Payload::parse(job.payload.as_deref()).errors().pop();
        last.and_then(|last| last.detail).or_else(|| job.last_error.clone())
    }

    /// The times of the most recent manual retries after a cancellation.
    pub(crate) fn retries(&self) -> Vec<String> {
        #[derive(Deserialize)]
        struct Retry {
            at: String,
        }
        self.entries(RETRIES).into_iter().map(|Retry { at }| at).collect()
    }

    /// The time of the job's last error, or of its last retry after a cancellation. It differs after every manual retry.
    #[doc(hidden)]
    #[must_use]
    pub fn restarted_at(&self) -> Option<String> {
        let failed_at = self.errors().pop().and_then(|error| error.at);
        failed_at.max(self.retries().pop())
    }

    /// The payload without its logs, as JSON text. `None` if it has none.
    #[must_use]
    pub fn without_logs(&self) -> Option<String> {
        self.json(LOGS).map(|_| object(self.members().filter(|(name, _)| *name != LOGS)))
    }

    fn entries<T: Deserialize<'a>>(&self, name: &str) -> Vec<T> {
        let entries: Vec<&RawValue> = self.get(name).unwrap_or_default();
        entries.iter().filter_map(|entry| serde_json::from_str(entry.get()).ok()).collect()
    }

    /// Whether the job was enqueued to run after other jobs.
    #[must_use]
    pub fn is_dependent(&self) -> bool {
        self.get(TRACKED) == Some("after")
    }

    /// A failure hook's payload without the other job's error, as JSON text. `None` for other jobs.
    #[must_use]
    pub fn without_failed_job(&self) -> Option<String> {
        self.json(HOOK_OF).map(|_| object(self.members().filter(|(name, _)| *name != HOOK_OF)))
    }

    fn members(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.get()))
    }

    pub(crate) fn is_tracked(&self) -> bool {
        self.0.contains_key(TRACKED)
    }

    /// Producers that enqueue through SQL can store the trace only in the job's metadata.
    pub(crate) fn trace_parent(&self) -> Option<String> {
        self.get(TRACE_PARENT).or_else(|| Payload::parse(self.metadata()).get(TRACE_PARENT))
    }

    pub(crate) fn due_at(&self) -> Option<Instant> {
        self.get(DUE).map(Instant::from_unix_us)
    }

    pub(crate) fn previous_due_at(&self) -> Option<Instant> {
        self.get(PREVIOUS_DUE).map(Instant::from_unix_us)
    }

    pub(crate) fn progress<T: Deserialize<'a>>(&self) -> serde_json::Result<Option<T>> {
        self.json(PROGRESS).map(serde_json::from_str).transpose()
    }

    pub(crate) fn has_checkpoint(&self) -> bool {
        self.0.contains_key(PROGRESS)
    }

    /// Whether a rescue suspects the job of killing its worker.
    pub(crate) fn is_suspect(&self) -> bool {
        #[derive(Deserialize)]
        struct Deaths {
            suspect: bool,
        }
        self.get(DEATHS).is_some_and(|Deaths { suspect }| suspect)
    }

    pub(crate) fn failed_job(&self) -> Option<FailedJob> {
        #[derive(Deserialize)]
        struct HookOf {
            job: i64,
            state: String,
            error: Option<String>,
        }
        let HookOf { job, state, error } = self.get(HOOK_OF)?;
        Some(FailedJob {
            job: JobId(job),
            is_cancelled: state == JobState::Cancelled.as_str(),
            error,
        })
    }

    pub(crate) fn turn(&self) -> Option<Turn> {
        #[derive(Deserialize)]
        struct Stored<'a> {
            key: &'a str,
            replaced: bool,
        }
        let (key, until) = match self.get(TURN) {
            // A replaced job is claimed again only if an operator retried it, and then it should run.
            Some(Stored { key, replaced: true }) if !self.was_replaced() => (key, Until::Replaced),
            Some(Stored { key, .. }) => (key, Until::InTurn),
            None => (self.get(BARRIER)?, Until::Started),
        };
        let digest = hex::decode(key).ok()?;
        Some(Turn { key: JobKey(digest.try_into().ok()?), until })
    }

    /// Whether enqueues of the job's key are dropped while it waits, so that each run must read their changes.
    pub(crate) fn coalesces(&self) -> bool {
        #[derive(Deserialize)]
        struct Stored {
            replaced: bool,
        }
        self.turn().is_some() && !self.get(TURN).is_some_and(|Stored { replaced }| replaced)
    }

    /// The number of jobs before this job in a chain of successors.
    pub(crate) fn predecessors(&self) -> u32 {
        self.get(PREDECESSORS).unwrap_or(0)
    }

    /// The payload of the job's successor.
    pub(crate) fn successor(&self) -> String {
        let predecessors = self.predecessors().saturating_add(1).to_string();
        let inherited = self.members().filter(|(name, _)| INHERITED.contains(name));
        object(inherited.chain([(PREDECESSORS, predecessors.as_str())]))
    }
}

/// Facts that the stored format records only as sentences. Stored jobs contain them and programs of v063
/// read them, so they cannot change. Nothing else may compare a stored error with a text.
impl Payload<'_> {
    /// A retry marks the job, because newer errors displace the sentence. Retries before v058 did not.
    fn was_replaced(&self) -> bool {
        self.get(REVIVED) == Some(true)
            || self
                .errors()
                .into_iter()
                .filter_map(|entry| entry.error)
                .any(|error| error.starts_with(REPLACED))
    }

    /// The evidence of attempts that may have had an effect without reporting it.
    pub(crate) fn doubt(&self) -> Evidence {
        #[derive(Deserialize)]
        struct Stored {
            error: String,
            #[serde(default)]
            traced: bool,
        }
        let errors: Vec<Stored> = self.entries(ERRORS);
        let read = |json| serde_json::from_str(json).map_or(Unmarked::Any, Unmarked::Steps);
        Evidence {
            stored: self.json(DOUBT).map(read).unwrap_or_default(),
            has_deaths: self.json(DEATHS).is_some(),
            has_untraced_error: errors.iter().any(|it| !it.traced && is_doubtful(&it.error)),
            errors: errors.len(),
        }
    }

    /// Whether the last attempt was cancelled by force, because its worker did not end it.
    pub(crate) fn was_forced(&self) -> bool {
        self.errors().last().is_some_and(|last| last.error.as_deref() == Some(FORCED))
    }

    /// How many claims in a row before `claim` deferred the job for `reason`.
    pub(crate) fn deferrals(&self, reason: Deferral, claim: RunLease) -> u32 {
        let is_in_a_row = |last: &Snoozed| {
            last.lease.checked_add(1) == Some(claim.0) && Deferral::from_stored(&last.why) == reason
        };
        self.get(SNOOZED).filter(is_in_a_row).map_or(0, |last| last.times)
    }
}

/// Joins names and JSON texts into an object.
pub(crate) fn object<'a>(members: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let members: Vec<_> =
        members.map(|(name, value)| format!("{}:{value}", Value::from(name))).collect();
    format!("{{{}}}", members.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn marked(until: Until, rest: &str) -> (Turn, String) {
        let turn = Turn { key: JobKey([0xa7; 32]), until };
        let (name, value) = turn.mark().unwrap();
        (turn, format!(r#"{{"{name}": {value}, {rest}}}"#))
    }

    #[test]
    fn a_malformed_member_does_not_hide_the_key() {
        let deep = format!(r#""metadata": {}{}"#, "[".repeat(100_000), "]".repeat(100_000));
        for until in [Until::Started, Until::InTurn, Until::Replaced] {
            for rest in [r#""errors": [{"error": null}, 7]"#, r#""errors": {}"#, &deep] {
                let (turn, text) = marked(until, rest);
                assert_eq!(Payload::parse(Some(&text)).turn(), Some(turn));
            }
        }
    }

    /// The sentences are spelled out, because stored rows contain them.
    #[test]
    fn stored_sentences_keep_their_meaning() {
        let replaced = r#"{"error": "replaced by a newer job with the same key: job 7"}"#;
        let forced =
            r#"{"error": "cancelled by force: its worker did not end the attempt in time"}"#;
        for (errors, was_forced) in [([replaced, forced], true), ([forced, replaced], false)] {
            let (_, text) =
                marked(Until::Replaced, &format!(r#""errors": [{}]"#, errors.join(",")));
            let payload = Payload::parse(Some(&text));
            assert_eq!(payload.turn().map(|turn| turn.until), Some(Until::InTurn));
            assert_eq!(payload.was_forced(), was_forced);
        }
    }

    #[test]
    fn metadata_cannot_pose_as_a_member() {
        let text = r#"{"metadata": {"tracked": "after", "deadline_us": 1, "hook_of": {}}}"#;
        let payload = Payload::parse(Some(text));
        assert!(!payload.is_tracked() && !payload.is_dependent());
        assert_eq!((payload.deadline(), payload.without_failed_job()), (None, None));
    }

    #[test]
    fn a_trace_may_be_in_the_metadata() {
        let trace_of = |text| Payload::parse(Some(text)).trace_parent();
        assert_eq!(trace_of(r#"{"metadata": {"traceparent": "a"}}"#).as_deref(), Some("a"));
        let both = r#"{"metadata": {"traceparent": "a"}, "traceparent": "b"}"#;
        assert_eq!(trace_of(both).as_deref(), Some("b"));
        assert_eq!(trace_of(r#"{"metadata": {"traceparent": 1}}"#), None);
    }

    #[test]
    fn a_successor_inherits_only_what_the_producer_set() {
        let rest = r#""tags": ["a"], "errors": [{}], "progress": 3, "predecessors": 1"#;
        let (turn, text) = marked(Until::InTurn, rest);
        let text = Payload::parse(Some(&text)).successor();
        let next = Payload::parse(Some(&text));
        assert_eq!(
            (next.turn(), next.tags(), next.predecessors()),
            (Some(turn), Some(r#"["a"]"#), 2)
        );
        assert_eq!((next.errors(), next.progress::<u8>().unwrap()), (vec![], None));
    }
}
