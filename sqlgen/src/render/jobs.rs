//! Renders the steps that enqueue and retry jobs.

use awa_core::attempt::REPLACED;
use awa_core::limits::{DEAD_LETTER_FIRST_SLOT, ERRORS_KEPT_MAX};
use awa_core::{DueTime, Instant, LaneId, NewJob, Segment, TerminalRef, Xid};
use bytes::{BufMut, BytesMut};

use super::{Query, Texts, sql};
use crate::encode::{Json, put_field};
use crate::{Mode, Statement};

pub(super) fn enqueue_ready(sql: &Texts, jobs: &[NewJob]) -> Statement {
    // Scalars are cheaper for the server than arrays, and most jobs come one by one.
    if let [job] = jobs {
        let (args, payload) = (Json(&job.args), job.payload.as_deref().map(Json));
        return sql.bind(sql!(
            "enqueue/EnqueueReadyOne",
            lane = job.lane.0,
            kind = job.kind.as_str(),
            args = args,
            max_attempts = job.max_attempts,
            payload = payload
        ));
    }
    sql.bind(columns(jobs.iter()))
}

pub(super) fn enqueue_deferred(sql: &Texts, jobs: &[(NewJob, Instant)]) -> Statement {
    sql.bind(sql!(
        "enqueue/EnqueueDeferred",
        EnqueueReady = columns(jobs.iter().map(|(job, _)| job)),
        run_at = jobs.iter().map(|(_, at)| *at)
    ))
}

pub(super) fn enqueue_scheduled(sql: &Texts, jobs: &[(NewJob, DueTime)]) -> Statement {
    if let [(job, due)] = jobs {
        return sql.bind(sql!(
            "enqueue/EnqueueScheduledOne",
            lane = job.lane.0,
            kind = job.kind.as_str(),
            args = Json(&job.args),
            max_attempts = job.max_attempts,
            payload = job.payload.as_deref().map(Json),
            run_at = due.fixed(),
            delay_us = due.delay().us()
        ));
    }
    sql.bind(sql!(
        "enqueue/EnqueueScheduled",
        EnqueueReady = columns(jobs.iter().map(|(job, _)| job)),
        run_at = jobs.iter().map(|(_, due)| due.fixed()),
        delays_us = jobs.iter().map(|(_, due)| due.delay().us())
    ))
}

pub(crate) fn enqueue_mixed(
    sql: &Texts,
    ready: &[NewJob],
    deferred: &[(NewJob, Instant)],
) -> Statement {
    let jobs = ready.iter().map(|job| (job, None));
    let jobs: Vec<_> = jobs.chain(deferred.iter().map(|(job, at)| (job, Some(*at)))).collect();
    sql.bind(sql!(
        "session/EnqueueMixed",
        EnqueueReady = columns(jobs.iter().map(|(job, _)| *job)),
        run_at = jobs.iter().map(|(_, at)| *at)
    ))
}

/// Jobs by column: lanes, kinds, args, attempts given, payloads.
pub(super) fn columns<'a>(jobs: impl Iterator<Item = &'a NewJob> + Clone) -> Query {
    sql!(
        "enqueue/EnqueueReady",
        lanes = jobs.clone().map(|job| job.lane.0),
        kinds = jobs.clone().map(|job| job.kind.as_str()),
        args = jobs.clone().map(|job| Json(&job.args)),
        max_attempts = jobs.clone().map(|job| job.max_attempts),
        payloads = jobs.map(|job| job.payload.as_deref().map(Json))
    )
}

/// The header of a binary COPY: signature, flags, no extension.
const COPY_HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// The trailer of a binary COPY.
const COPY_TRAILER: i16 = -1;
/// Fields of a row, in the order that `CopyReady.sql` names them.
const COPY_FIELDS: i16 = 7;

pub(super) fn copy_ready(sql: &Texts, to: Segment, jobs: &[NewJob]) -> Statement {
    let mut rows = BytesMut::with_capacity(COPY_HEADER.len() + 128 * jobs.len());
    rows.put_slice(COPY_HEADER);
    for job in jobs {
        rows.put_i16(COPY_FIELDS);
        put_field(&mut rows, to.slot.0);
        put_field(&mut rows, job.max_attempts);
        put_field(&mut rows, to.generation.0);
        put_field(&mut rows, job.lane.0);
        put_field(&mut rows, job.kind.as_str());
        put_field(&mut rows, Json(&job.args));
        put_field(&mut rows, job.payload.as_deref().map(Json));
    }
    rows.put_i16(COPY_TRAILER);
    Statement { sql: sql.spelled(&sql!("enqueue/CopyReady")), mode: Mode::CopyIn(rows.freeze()) }
}

/// Approximate maximum size of a notification's payload; PostgreSQL allows 8,000 bytes.
const PAYLOAD_BYTES: usize = 7_000;

pub(super) fn wake(sql: &Texts, lanes: &[LaneId]) -> Statement {
    let (channel, payloads) = (crate::names::channel(sql.schema.as_str()), payloads(lanes));
    sql.bind(sql!(
        "enqueue/Wake",
        channel = &*channel,
        payloads = payloads.iter().map(String::as_str)
    ))
}

pub(super) fn wake_committed(sql: &Texts, waiting: &[(Xid, Vec<LaneId>)]) -> Statement {
    let channel = crate::names::channel(sql.schema.as_str());
    let rows = waiting.iter().flat_map(|(xid, lanes)| {
        payloads(lanes).into_iter().map(|payload| (xid.0.cast_signed(), payload))
    });
    let rows: Vec<_> = rows.collect();
    sql.bind(sql!(
        "enqueue/WakeCommitted",
        channel = &*channel,
        xids = rows.iter().map(|(xid, _)| *xid),
        payloads = rows.iter().map(|(_, payload)| payload.as_str())
    ))
}

/// The numbers of the lanes, in as many payloads as they need.
fn payloads(lanes: &[LaneId]) -> Vec<String> {
    let mut payloads = vec![String::new()];
    for lane in lanes {
        let word = lane.0.to_string();
        match payloads.last_mut() {
            Some(last) if last.is_empty() => last.push_str(&word),
            Some(last) if last.len() + word.len() < PAYLOAD_BYTES => {
                last.push(' ');
                last.push_str(&word);
            }
            Some(_) | None => payloads.push(word),
        }
    }
    payloads
}

pub(super) fn retry_terminal(
    sql: &Texts,
    rows: &[TerminalRef],
    args: Option<&str>,
    keyed: bool,
) -> Statement {
    sql.plan_and_bind(sql!(
        "admin/RetryTerminal",
        wanted_rows = references(rows),
        retry_removed = retried(args),
        keyed = keyed
    ))
}

pub(super) fn retry_mixed(sql: &Texts, rows: &[TerminalRef], args: Option<&str>) -> Statement {
    sql.plan_and_bind(sql!(
        "admin/RetryMixed",
        wanted_rows = references(rows),
        retry_removed = retried(args)
    ))
}

fn retried(args: Option<&str>) -> Query {
    sql!(
        "leaf/retry_removed",
        args = args.map(Json),
        kept = ERRORS_KEPT_MAX as i64,
        replaced = REPLACED
    )
}

pub(super) fn move_failed(sql: &Texts, rows: &[TerminalRef]) -> Statement {
    sql.plan_and_bind(sql!(
        "admin/MoveFailed",
        wanted_rows = references(rows),
        first_slot = DEAD_LETTER_FIRST_SLOT
    ))
}

pub(super) fn references(rows: &[TerminalRef]) -> Query {
    sql!(
        "leaf/wanted_rows",
        jobs = rows.iter().map(|row| row.job.0),
        lanes = rows.iter().map(|row| row.lane.0),
        positions = rows.iter().map(|row| row.lane_seq.0)
    )
}
