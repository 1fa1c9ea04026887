//! Puts what is stored about a job in chronological order.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::limits::ERRORS_KEPT_MAX;
use awa_driver::core::promise::{Promise, PromiseOutcome};
use awa_driver::core::{Instant, JobId, JobRow, JobState, Span};

use crate::attempt::AttemptLog;
use crate::client::Client;
use crate::payload::{AttemptError, Payload};
use crate::workflow::Workflow;

/// One entry of a job's timeline. See [`Client::timeline`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimelineEntry {
    /// When it happened; for an attempt, when it began. `None` for a wait that is not over.
    pub at: Option<Instant>,
    /// What happened.
    pub event: TimelineEvent,
}

/// What a [`TimelineEntry`] records.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimelineEvent {
    /// The job was enqueued.
    Enqueued,
    /// An attempt ran.
    Attempt(AttemptRecord),
    /// An error without a known attempt, such as the reason why a waiting job was cancelled.
    Error(String),
    /// A durable step, signal, wait or sleep. It contains tokens, like [`Workflow`].
    Step(Promise),
    /// The job finished.
    Finished {
        /// Completed, failed or cancelled.
        state: JobState,
        /// The result of a completed job as JSON text, if it set one.
        result: Option<String>,
    },
    /// The job was retried manually, after it had failed or was cancelled. The time of a failed job's retry is not stored, so its
    /// entry takes that of an adjacent attempt, or the job's run time. It is omitted if a new step could also have restarted the attempts.
    Retried,
}

/// One attempt in a timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AttemptRecord {
    /// The attempt's number. It starts over after a manual retry, a workflow's new step or a new checkpoint.
    pub number: i64,
    /// How it ended.
    pub end: AttemptEnd,
    /// The time from its claim to its end, if that is stored.
    pub duration: Option<Duration>,
    /// Its error.
    pub error: Option<String>,
    /// Its log.
    pub log: Option<AttemptLog>,
}

/// How an attempt in a timeline ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AttemptEnd {
    /// It is still running.
    Running,
    /// It succeeded.
    Succeeded,
    /// It ended with an error. Once its job has been retried, a cancelled attempt is among these.
    Failed,
    /// It was cancelled, which ended the job.
    Cancelled,
    /// It snoozed, suspended or was released, and so did not count.
    Deferred,
    /// Only its log is left, because the job has had too many errors since.
    Unknown,
}

impl AttemptEnd {
    /// The name in lower case.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
            Self::Deferred => "deferred",
            Self::Unknown => "ended",
        }
    }
}

impl Client {
    /// Returns what happened to a job, oldest first: its enqueue, its attempts with their errors and logs, its steps and
    /// waits, and its result. It is empty if nothing is stored about the job.
    ///
    /// A job keeps its last 16 errors and manual retries. A run that snoozed, suspended or was released appears only if it wrote a log.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn timeline(&self, job: JobId) -> Result<Vec<TimelineEntry>, Error> {
        Ok(TimelineEntry::all(self.load(job).await?.as_ref(), &self.workflow(job).await?))
    }
}

impl TimelineEntry {
    /// The timeline of a job that has been [loaded](Client::load), with its [workflow](Client::workflow).
    #[must_use]
    pub fn all(job: Option<&JobRow>, workflow: &Workflow) -> Vec<Self> {
        let mut all = Vec::from_iter(
            job.map(|job| Self { at: Some(job.created_at), event: TimelineEvent::Enqueued }),
        );
        all.extend(job.into_iter().flat_map(|job| attempts(job, &workflow.steps)));
        all.extend(
            workflow
                .steps
                .iter()
                .map(|step| Self { at: step.settled_at, event: TimelineEvent::Step(step.clone()) }),
        );
        if let Some(job) = job.filter(|job| job.state.is_terminal()) {
            let own =
                workflow.own.as_ref().filter(|own| own.outcome == Some(PromiseOutcome::Completed));
            let result = own.and_then(|own| own.value.clone());
            all.push(Self {
                at: job.finalized_at,
                event: TimelineEvent::Finished { state: job.state, result },
            });
        }
        all.sort_by_key(|entry| (entry.at.is_none(), entry.at));
        all
    }

    fn attempt(began: Instant, record: AttemptRecord) -> Self {
        Self { at: Some(began), event: TimelineEvent::Attempt(record) }
    }
}

fn attempts(job: &JobRow, steps: &[Promise]) -> Vec<TimelineEntry> {
    let payload = Payload::parse(job.payload.as_deref());
    let mut logs = payload.logs();
    let mut all =
        Vec::from_iter(payload.errors().into_iter().map(|failed| error(job, failed, &mut logs)));
    let end = match job.state {
        JobState::Completed => Some(AttemptEnd::Succeeded),
        JobState::Running => Some(AttemptEnd::Running),
        JobState::Available
        | JobState::Scheduled
        | JobState::Retryable
        | JobState::WaitingExternal => None,
        JobState::Failed | JobState::Cancelled => None,
    };
    let last = end.zip(job.attempted_at).map(|(end, began)| {
        let (number, duration) =
            (job.attempt.0.into(), job.finalized_at.map(|at| at.since(began).into()));
        let log =
            if end == AttemptEnd::Succeeded { take_log(&mut logs, number, began) } else { None };
        TimelineEntry::attempt(began, AttemptRecord { number, end, duration, error: None, log })
    });
    let forgotten_before =
        all.first().and_then(|oldest| oldest.at).filter(|_| all.len() >= ERRORS_KEPT_MAX);
    all.extend(logs.into_iter().map(|log| {
        let (number, began) = (log.attempt, log.began());
        let end = if Some(began) <= forgotten_before {
            AttemptEnd::Unknown
        } else {
            AttemptEnd::Deferred
        };
        TimelineEntry::attempt(
            began,
            AttemptRecord { number, end, duration: None, error: None, log: Some(log) },
        )
    }));
    all.extend(last);
    with_retries(job, &payload, steps, all)
}

/// Adds the manual retries. Those of a cancelled job are stored. A failed job's show in its attempts, which begin at 1 again.
/// A workflow's attempts also start over after a new step, so no retry is added where a step may be the cause.
/// A checkpoint that lowers the count stores the new count with the last error.
fn with_retries(
    job: &JobRow,
    payload: &Payload<'_>,
    steps: &[Promise],
    attempts: Vec<TimelineEntry>,
) -> Vec<TimelineEntry> {
    let stored = Vec::from_iter(payload.retries().iter().map(|at| Instant::from_stored(at)));
    // The entries begin with the errors, in the same order.
    let mut recounts = payload.errors().into_iter().map(|error| error.recounted);
    let retried = |at| TimelineEntry { at, event: TimelineEvent::Retried };
    let (mut all, mut counted, mut since) = (Vec::new(), 0, None);
    // The first step that can have restarted the count since the last counted attempt began.
    let mut restart = None;
    for entry in attempts {
        let recounted = recounts.next().flatten();
        if let TimelineEvent::Attempt(AttemptRecord { number, end, duration, .. }) = &entry.event
            && !matches!(end, AttemptEnd::Deferred | AttemptEnd::Unknown)
        {
            if *number <= counted
                && (restart.is_none() || restart > entry.at)
                && !stored.iter().any(|at| (since..=entry.at).contains(at))
            {
                all.push(retried(entry.at));
            }
            (counted, since) = (recounted.unwrap_or(*number), entry.at);
            let ended = since.zip(*duration).map(|(began, duration)| began.after(duration.into()));
            let can_restart = |at: &Option<Instant>| {
                if *at <= ended {
                    *at >= since && counted > 1
                } else {
                    counted < job.max_attempts.into()
                }
            };
            restart = steps.iter().map(|step| step.settled_at).filter(can_restart).flatten().min();
        } else if let Some(recounted) = recounted {
            counted = recounted;
        }
        all.push(entry);
    }
    if i64::from(job.attempt.0) < counted
        && restart.is_none()
        && stored.iter().all(|at| *at < since)
    {
        all.push(retried(if job.state == JobState::Available {
            since.max(Some(job.run_at))
        } else {
            since
        }));
    }
    all.extend(stored.iter().copied().map(retried));
    all
}

fn error(job: &JobRow, failed: AttemptError, logs: &mut Vec<AttemptLog>) -> TimelineEntry {
    let error = failed.detail.or(failed.error);
    let ended = failed.at.as_deref().and_then(Instant::from_stored);
    let (Some(number), Some(ms), Some(ended)) = (failed.attempt, failed.ms, ended) else {
        return TimelineEntry { at: ended, event: TimelineEvent::Error(error.unwrap_or_default()) };
    };
    let began = Instant::from_unix_us(ended.unix_us().saturating_sub(ms.saturating_mul(1_000)));
    let is_cancelled = job.state == JobState::Cancelled && job.finalized_at == Some(ended);
    let end = if is_cancelled { AttemptEnd::Cancelled } else { AttemptEnd::Failed };
    let (duration, log) =
        (u64::try_from(ms).ok().map(Duration::from_millis), take_log(logs, number, began));
    TimelineEntry::attempt(began, AttemptRecord { number, end, duration, error, log })
}

/// Removes an attempt's log. Durations are stored in whole milliseconds, so `began` may be up to one late.
fn take_log(logs: &mut Vec<AttemptLog>, number: i64, began: Instant) -> Option<AttemptLog> {
    let is_own = |log: &AttemptLog| {
        log.attempt == number && (began.before(Span::from_ms(1))..=began).contains(&log.began())
    };
    logs.iter().rposition(is_own).map(|at| logs.remove(at))
}
