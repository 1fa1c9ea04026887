//! Reads single jobs: their place, and all that is stored of them.

use awa_core::{
    Asked, Attempt, FoundJob, JobId, JobKey, JobRow, JobState, JobsDigest, KeyHolder, Kind, LaneId,
    LaneSeq, Location, NewJob, Priority, ReadyRef, Reply, Request, RequestId, RetakenKey, Ring,
    RunLease, Shard, Slot, Stored, Success, SurveyedJob, TerminalRef, UniqueEnqueue, Unreadable,
    UnreadableJob, Until, WorkerId,
};

use super::{instant, span};
use crate::row::{JsonText, Misshapen, Row};

pub(super) fn location<R: Row>(row: &R) -> Result<Location, Misshapen> {
    let state = job_state(row)?;
    Ok(match row.get("place")? {
        "ready" => Location::Ready(ready_ref(row)?),
        "deferred" => Location::Deferred { state },
        "running" => Location::Running(ready_ref(row)?),
        "compact" => Location::Compact(ready_ref(row)?),
        "terminal" => Location::Terminal { state, row: terminal_ref(row)? },
        other => return Err(Misshapen::new(format!("a job in place {other:?}"))),
    })
}

pub(super) fn ready_ref<R: Row>(row: &R) -> Result<ReadyRef, Misshapen> {
    Ok(ReadyRef {
        slot: Slot(row.get("ready_slot")?),
        lane: LaneId(row.get("lane_id")?),
        lane_seq: LaneSeq(row.get("lane_seq")?),
    })
}

/// Reads a request of a caller that waits.
pub(super) fn request<R: Row>(row: &R) -> Result<Request, Misshapen> {
    let asked = match row.get("verb")? {
        "cancel" => Asked::Cancel { grace: span(row.get("grace_us")?) },
        "retry" => Asked::Retry,
        other => return Err(Misshapen::new(format!("a request to {other:?} a job"))),
    };
    Ok(Request {
        id: RequestId(row.get("request_id")?),
        job: JobId(row.get("job_id")?),
        asked,
        is_automatic: row.get("is_automatic")?,
    })
}

pub(super) fn terminal_ref<R: Row>(row: &R) -> Result<TerminalRef, Misshapen> {
    Ok(TerminalRef {
        job: JobId(row.get("job_id")?),
        lane: LaneId(row.get("lane_id")?),
        lane_seq: LaneSeq(row.get("lane_seq")?),
    })
}

pub(super) fn retaken_key<R: Row>(row: &R) -> Result<RetakenKey, Misshapen> {
    let holder = match (row.get("is_taken")?, row.get::<Option<i64>>("holder")?) {
        (false, _) => KeyHolder::Nobody,
        (true, Some(job)) => KeyHolder::Job(JobId(job)),
        (true, None) => KeyHolder::Undecided,
    };
    let key = key(row, "key")?.ok_or_else(|| Misshapen::new("a job without its key"))?;
    Ok(RetakenKey { job: JobId(row.get("job_id")?), key, holder })
}

/// The reply with a job that was to be loaded: one that can't be read is an error.
pub(super) fn loaded(job: Option<Result<JobRow, UnreadableJob>>) -> Result<Reply, Misshapen> {
    match job.transpose() {
        Ok(job) => Ok(Reply::JobLoaded(job)),
        Err(UnreadableJob { job, why: Unreadable::BodyMissing }) => Ok(Reply::BodyMissing { job }),
        Err(bad @ UnreadableJob { why: Unreadable::Undecodable(_), .. }) => {
            Err(Misshapen::new(bad.to_string()))
        }
    }
}

/// Reads a job, or the reason why it can't be read: an unreadable job doesn't affect the other rows.
pub(super) fn readable<R: Row>(row: &R) -> Result<Result<JobRow, UnreadableJob>, Misshapen> {
    let job = JobId(row.get("job_id")?);
    Ok(match job_row(job, row) {
        Ok(Some(found)) => Ok(found),
        Ok(None) => Err(UnreadableJob { job, why: Unreadable::BodyMissing }),
        Err(Misshapen { what }) => Err(UnreadableJob { job, why: Unreadable::Undecodable(what) }),
    })
}

pub(super) fn found<R: Row>(row: &R) -> Result<Result<FoundJob, UnreadableJob>, Misshapen> {
    let (args_start, has_key) = (row.get("args_start")?, row.get("has_key")?);
    let reason = row.get("reason")?;
    Ok(readable(row)?.map(|job| FoundJob::new(job, args_start, has_key).with_reason(reason)))
}

/// Reads a whole job. `None` if its body is missing: a narrow terminal row has lost its ready row.
fn job_row<R: Row>(job: JobId, row: &R) -> Result<Option<JobRow>, Misshapen> {
    let json = |name| row.get::<Option<JsonText>>(name).map(|json| json.map(|json| json.0));
    let body = (
        row.get("kind")?,
        row.get("max_attempts")?,
        instant(row, "run_at")?,
        instant(row, "created_at")?,
    );
    let (Some(kind), Some(max_attempts), Some(run_at), Some(created_at)) = body else {
        return Ok(None);
    };
    Ok(Some(JobRow {
        job,
        state: job_state(row)?,
        queue: row.get("queue")?,
        priority: Priority(row.get("priority")?),
        shard: Shard(row.get("enqueue_shard")?),
        kind,
        attempt: Attempt(row.get("attempt")?),
        run_lease: RunLease(row.get("run_lease")?),
        max_attempts,
        run_at,
        created_at,
        attempted_at: instant(row, "attempted_at")?,
        finalized_at: instant(row, "finalized_at")?,
        args: json("args")?,
        payload: json("payload")?,
        last_error: row.get("last_error")?,
        worker: row.get::<Option<i64>>("worker_id")?.map(WorkerId),
        is_kept_apart: is_kept_apart(row)?,
    }))
}

fn is_kept_apart<R: Row>(row: &R) -> Result<bool, Misshapen> {
    let slot: Option<i32> = row.get("history_slot")?;
    Ok(slot.is_some_and(|slot| Ring::of_history(Slot(slot)) == Ring::DeadLetter))
}

pub(super) fn surveyed<R: Row>(row: &R) -> Result<SurveyedJob, Misshapen> {
    let state = job_state(row)?;
    let stored = match row.get("stored")? {
        "lane" => Stored::InLane(LaneSeq(row.get("lane_seq")?)),
        "deferred" => Stored::Deferred,
        "parked" => Stored::Parked,
        "claimed" => Stored::Claimed,
        "history" if state == JobState::Failed && is_kept_apart(row)? => Stored::DeadLetter,
        "history" => Stored::History,
        "without_args" => Stored::HistoryWithoutArgs,
        "kept" => Stored::KeptBody,
        other => return Err(Misshapen::new(format!("a job in place {other:?}"))),
    };
    Ok(SurveyedJob {
        job: JobId(row.get("job_id")?),
        state,
        kind: row.get("kind")?,
        queue: row.get("queue")?,
        lane: LaneId(row.get("lane_id")?),
        stored,
        due_at: instant(row, "due_at")?,
        ended_at: instant(row, "ended_at")?,
    })
}

pub(super) fn success<R: Row>(row: &R) -> Result<Success, Misshapen> {
    let mut job = surveyed(row)?;
    let until = match row.get::<Option<&str>>("until")? {
        None => None,
        Some("started") => Some(Until::Started),
        Some("turn") => Some(Until::InTurn),
        Some("newest") => Some(Until::Replaced),
        Some("done") => Some(Until::Done),
        Some(other) => return Err(Misshapen::new(format!("a key in mode {other:?}"))),
    };
    let copy = match (Kind::existing(&job.kind), row.get::<Option<JsonText>>("args")?) {
        (Ok(kind), Some(args)) => Some(NewJob {
            lane: job.lane,
            kind,
            args: args.0,
            max_attempts: row.get("max_attempts")?,
            payload: Some(row.get::<JsonText>("payload")?.0),
        }),
        (Ok(_), None) => None,
        // A damaged job is reported, and doesn't keep the others from being rerun.
        (Err(_), _) => {
            job.stored = Stored::HistoryWithoutArgs;
            None
        }
    };
    let error = row.get::<Option<&str>>("error_at")?.zip(row.get::<Option<&str>>("error_ms")?);
    let failed_start = error.and_then(|(at, ms)| Success::start_of_error(at, ms));
    Ok(Success {
        row: job,
        at: location(row)?,
        source: row.get::<Option<i64>>("source")?.map(JobId),
        key: key(row, "key")?.zip(until),
        has_steps: row.get("has_steps")?,
        is_tracked: row.get("is_tracked")?,
        has_parents: row.get("has_parents")?,
        first_started_at: failed_start.or(instant(row, "attempted_at")?),
        bytes: row.get("bytes")?,
        copy,
    })
}

fn job_state<R: Row>(row: &R) -> Result<JobState, Misshapen> {
    let word: &str = row.get("state")?;
    JobState::from_word(word).ok_or_else(|| Misshapen::new(format!("a job in state {word:?}")))
}

/// A unique key and the job that holds it.
pub(super) fn holder<R: Row>(row: &R) -> Result<(JobKey, JobId), Misshapen> {
    let missing = || Misshapen::new("a job without its key");
    Ok((key(row, "key")?.ok_or_else(missing)?, JobId(row.get("job_id")?)))
}

/// A digest of the jobs that a token was given for, and the ids that the call returned.
pub(super) fn token<R: Row>(row: &R) -> Result<(JobsDigest, Vec<JobId>), Misshapen> {
    let of: &[u8] = row.get("digest")?;
    let of = of.try_into().map_err(|_| Misshapen::new("jobs without their digest"))?;
    let jobs: Vec<i64> = row.get("jobs")?;
    Ok((JobsDigest(of), jobs.into_iter().map(JobId).collect()))
}

fn lone_keyed_enqueue<R: Row>(row: &R) -> Result<UniqueEnqueue, Misshapen> {
    let (job, xid) = match row.get::<Option<Vec<i64>>>("ids")?.as_deref() {
        None => return Ok(UniqueEnqueue::WrongIsolation(row.get("isolation")?)),
        Some(&[holder]) => (holder, None),
        Some(&[job, xid]) => (job, Some(awa_core::Xid(xid.cast_unsigned()))),
        Some(_) => return Err(Misshapen::new("neither a job nor a key's holder")),
    };
    Ok(UniqueEnqueue::Done { jobs: vec![(JobId(job), xid.is_some())], xid })
}

pub(super) fn unique_enqueue<R: Row>(
    step: &awa_core::Step,
    row: &R,
) -> Result<UniqueEnqueue, Misshapen> {
    if let awa_core::Step::EnqueueUnique { jobs, token, .. } = step
        && crate::render::keys::lone_keyed_job(jobs, token.as_ref()).is_some()
    {
        return lone_keyed_enqueue(row);
    }
    if let Some(level) = row.get("isolation")? {
        return Ok(UniqueEnqueue::WrongIsolation(level));
    }
    let jobs = row.get::<Vec<i64>>("jobs")?.into_iter().map(JobId);
    if let Some(JobKey(digest)) = key(row, "known")? {
        return Ok(UniqueEnqueue::Repeated { of: JobsDigest(digest), jobs: jobs.collect() });
    }
    let jobs = jobs.zip(row.get::<Vec<bool>>("is_new")?).collect();
    let xid = row.get::<Option<crate::row::Xid8>>("xid")?.map(|xid| xid.0);
    Ok(UniqueEnqueue::Done { jobs, xid })
}

pub(super) fn key<R: Row>(row: &R, name: &str) -> Result<Option<JobKey>, Misshapen> {
    let bytes: Option<&[u8]> = row.get(name)?;
    let digest = |bytes: &[u8]| bytes.try_into().map(JobKey);
    let wrong = |_| Misshapen::new("a key that is no digest");
    bytes.map(digest).transpose().map_err(wrong)
}
