//! Enqueues the jobs of a schedule.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Display;

use crate::enqueue::append::Enqueued;
use crate::enqueue::declare::lane_of;
use crate::fault::UserError;
use crate::ids::LaneId;
use crate::job::NewJob;
use crate::operation::books::{balance, len};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::schedule::{Schedule, ScheduledJob};
use crate::step::ask::{EnqueueReady, FindLanes, StoreSchedule};
use crate::time::Instant;

/// Enqueues a schedule's jobs and moves its next due time, in one transaction. Any number of processes may try: the schedule
/// changes with it, and only a process that has read it as it is can change it. So each due time gets its job once, and none by
/// an expression that was replaced meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FireSchedule {
    /// The schedule as it was read.
    pub seen: Schedule,
    /// The due times that get a job each, ascending.
    pub due: Vec<Instant>,
    /// The next due time.
    pub next_at: Instant,
}

impl Operation for FireSchedule {
    /// The new jobs. `None`: the schedule was changed by others, and nothing was done. The error: its queue doesn't exist.
    type Outcome = Result<Option<Enqueued>, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { seen, due, next_at } = self;
        let (job, mut schedule) = (seen.job.clone(), Schedule { next_at, ..seen });
        // From here on others wait until this transaction has ended.
        let store = StoreSchedule { schedule: schedule.clone() };
        let (stored, lanes) = tx.ask((store, FindLanes { queue: job.queue.clone() })).await?;
        if !stored {
            return Err(End::With(Ok(None)));
        }
        let Some(last_at) = due.last() else {
            return Ok(Ok(Some(Enqueued { jobs: Vec::new(), lanes: Vec::new() })));
        };
        let lane = match lane_of(&job.queue, &lanes, job.priority.0.into(), job.shard) {
            Ok(lane) => lane,
            Err(error) => return Err(End::With(Err(error))),
        };
        let of = |at: &Instant| job_for(&job, lane, *at);
        let (jobs, _) = tx.ask(EnqueueReady { jobs: due.iter().map(of).collect() }).await?;
        balance("ids of scheduled jobs", len(&due), len(&jobs))?;
        schedule.revision += 1;
        schedule.last_at = Some(*last_at);
        schedule.last_job = jobs.last().copied();
        let stored = tx.last(StoreSchedule { schedule }).await?;
        balance("schedules that got their job", 1, i64::from(stored))?;
        Ok(Ok(Some(Enqueued { jobs, lanes: [lane].into() })))
    }
}

/// The job of the occurrence `at`.
pub(crate) fn job_for(job: &ScheduledJob, lane: LaneId, at: Instant) -> NewJob {
    NewJob { payload: Some(with_due(job.payload.as_deref(), at)), ..placed(job, lane) }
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
pub(super) fn with_member(payload: Option<&str>, name: &str, json: impl Display) -> String {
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
