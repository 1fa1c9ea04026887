//! Enqueues the jobs of a schedule.

use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt::Display;

use super::ScheduledJob;
use super::fired::Fired;
use super::options::FiringOptions;
use super::status::ScheduleStatus;
use crate::enqueue::append::Enqueued;
use crate::enqueue::declare::lane_of;
use crate::fault::UserError;
use crate::ids::LaneId;
use crate::job::NewJob;
use crate::keys::enqueue::EnqueueOutcome;
use crate::keys::spare::SPARE_TIMEOUT_MIN_MS;
use crate::limits::CATCH_UP_BYTES_MAX;
use crate::operation::books::{balance, len};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{FindLanes, StoreSchedule};
use crate::time::Instant;

/// How long a worker waits for a key that an open transaction has taken. Its other schedules wait meanwhile.
/// This is too short for a spare job, so the schedule stays due.
const KEY_WAIT_MS: u32 = SPARE_TIMEOUT_MIN_MS - 1;
/// How long a run on request waits. Like any producer, it may store a spare.
const MANUAL_KEY_WAIT_MS: u32 = 1_000;

pub(super) type Outcome = Result<Fired, UserError>;

/// Enqueues a schedule's jobs and moves its next due time, in one transaction. Any number of processes may try: the schedule
/// changes with it, and only a process that has read it as it is can change it. So each due time gets its job once, and none by
/// an expression that was replaced meanwhile.
///
/// With a key or `skip_overlap`, only the latest occurrence can get a job.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FireSchedule {
    /// The schedule as it was read.
    pub seen: ScheduleStatus,
    /// The occurrences, ascending.
    pub due: Vec<Instant>,
    /// The occurrence before the first of `due`. Without it, no job records its previous occurrence.
    pub previous: Option<Instant>,
    /// The next occurrence.
    pub next_at: Instant,
    /// Whether it is fired on request. A skip then changes nothing, and is not counted.
    pub is_manual: bool,
    /// The options of `seen`.
    pub options: FiringOptions,
}

impl FireSchedule {
    /// Keeps only the first occurrences, if their jobs are too large for one transaction. The schedule then stays due for the rest.
    #[must_use]
    pub fn first_part(mut self) -> Self {
        let ScheduledJob { args, payload, .. } = &self.seen.schedule.job;
        let optional = [payload, &self.seen.job_options].into_iter().flatten();
        let bytes = args.len() + optional.map(String::len).sum::<usize>();
        let fitting = CATCH_UP_BYTES_MAX.div_ceil(bytes.max(1));
        if let Some(&next_at) = self.due.get(fitting).filter(|_| !self.options.takes_latest()) {
            self.due.truncate(fitting);
            self.next_at = next_at;
        }
        self
    }
}

impl Operation for FireSchedule {
    /// The error: the queue of the job or of its hook doesn't exist, or the options were left out.
    type Outcome = Outcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Outcome> {
        let Self { seen: mut status, mut due, previous, next_at, is_manual, options } = self;
        if status.job_options.is_some() && options.key.is_none() && options.hook.is_none() {
            let why = "a schedule with a unique key or a failure hook must be fired with Client::run_schedule";
            return Err(rejected(UserError::Unsupported { why }));
        }
        status.schedule.next_at = next_at;
        let mut job = status.schedule.job.clone();
        if let Some((name, json)) = &options.key_mark {
            job.payload = Some(with_member(job.payload.as_deref(), name, json));
        }
        // This locks the schedule, so its last job stays the same until the transaction ends.
        let store = StoreSchedule { status: status.clone() };
        let (stored, lanes) = tx.ask((store, FindLanes { queue: job.queue.clone() })).await?;
        if !stored {
            return Err(End::With(Ok(Fired::Stale)));
        }
        if due.is_empty() {
            return Ok(Ok(Fired::Enqueued(Enqueued { jobs: Vec::new(), lanes: Vec::new() })));
        }
        let first = if options.takes_latest() { due.len() - 1 } else { 0 };
        let fired = if let Some(live) = options.overlap(tx, status.schedule.last_job).await? {
            Fired::Skipped(live)
        } else {
            let lane =
                lane_of(&job.queue, &lanes, job.priority.0.into(), job.shard).map_err(rejected)?;
            let jobs = occurrences(previous, &due).skip(first);
            let jobs = jobs.map(|occurrence| job_for(&job, lane, occurrence)).collect();
            let wait_ms = if is_manual { MANUAL_KEY_WAIT_MS } else { KEY_WAIT_MS };
            let outcomes = options.enqueue(tx, jobs, wait_ms).await?;
            balance("ids of scheduled jobs", len(&due[first..]), len(&outcomes))?;
            fired(&outcomes, lane)
        };
        if let Fired::Enqueued(enqueued) = &fired {
            status.schedule.last_at = due.last().copied();
            status.schedule.last_job = enqueued.jobs.last().copied();
            due.truncate(first);
        } else if is_manual {
            return Err(End::With(Ok(fired)));
        }
        status.skipped += len(&due);
        status.last_skipped_at = due.last().copied().or(status.last_skipped_at);
        status.schedule.revision += 1;
        let stored = tx.last(StoreSchedule { status }).await?;
        balance("schedules that were fired", 1, i64::from(stored))?;
        Ok(Ok(fired))
    }
}

fn fired(outcomes: &[EnqueueOutcome], lane: LaneId) -> Fired {
    if let [EnqueueOutcome::Exists(holder)] = outcomes {
        return Fired::KeyHeld(*holder);
    }
    Fired::Enqueued(Enqueued {
        jobs: outcomes.iter().map(|new| new.id()).collect(),
        lanes: vec![lane],
    })
}

pub(super) const fn rejected(error: UserError) -> End<Outcome> {
    End::With(Err(error))
}

/// A due time, and the schedule's due time before it.
#[derive(Clone, Copy)]
struct Occurrence {
    at: Instant,
    previous: Option<Instant>,
}

fn occurrences(mut previous: Option<Instant>, due: &[Instant]) -> impl Iterator<Item = Occurrence> {
    due.iter().map(move |&at| {
        let occurrence = Occurrence { at, previous };
        previous = previous.and(Some(at));
        occurrence
    })
}

fn job_for(job: &ScheduledJob, lane: LaneId, Occurrence { at, previous }: Occurrence) -> NewJob {
    let mut payload = with_due(job.payload.as_deref(), at);
    if let Some(previous) = previous {
        payload = with_member(Some(&payload), "previous_due_us", previous.unix_us());
    }
    NewJob { payload: Some(payload), ..placed(job, lane) }
}

pub(super) fn placed(job: &ScheduledJob, lane: LaneId) -> NewJob {
    NewJob {
        lane,
        kind: job.kind.clone(),
        args: job.args.clone(),
        max_attempts: job.max_attempts,
        payload: job.payload.clone(),
    }
}

fn with_due(payload: Option<&str>, at: Instant) -> String {
    with_member(payload, "due_us", at.unix_us())
}

/// Adds a member to a job's payload, which is a JSON object.
fn with_member(payload: Option<&str>, name: &str, json: impl Display) -> String {
    let rest = payload.and_then(|text| text.trim_start().strip_prefix('{')).unwrap_or("}");
    let comma = if rest.trim_start().starts_with('}') { "" } else { "," };
    format!("{{\"{name}\":{json}{comma}{rest}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_payload_tells_the_due_time() {
        let at = Instant::from_unix_us(7);
        assert_eq!(with_due(None, at), r#"{"due_us":7}"#);
        assert_eq!(with_due(Some("{}"), at), r#"{"due_us":7}"#);
        assert_eq!(with_due(Some(r#"{"tags": []}"#), at), r#"{"due_us":7,"tags": []}"#);
    }
}
