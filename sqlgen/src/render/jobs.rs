//! Renders the steps that enqueue, find and list jobs.

use awa_core::limits::DEAD_LETTER_FIRST_SLOT;
use awa_core::{
    ContentFilter, DueTime, FoundJob, Instant, JobFilter, JobId, JobState, LaneId, ListFilter,
    NewJob, Segment, TerminalFilter, TerminalRef, Xid,
};
use bytes::{BufMut, BytesMut};

use super::{Texts, sql, values};
use crate::encode::{Json, Values, put_field};
use crate::template::{Words, order_words};
use crate::{Mode, Statement};

pub(super) fn enqueue_ready(sql: &Texts, jobs: &[NewJob]) -> Statement {
    // Scalars are cheaper for the server than arrays, and most jobs come one by one.
    if let [job] = jobs {
        let (args, payload) = (Json(&job.args), job.payload.as_deref().map(Json));
        let values = values![job.lane.0, job.kind.as_str(), args, job.max_attempts, payload];
        return sql.bind(sql!(enqueue, "EnqueueReadyOne"), values);
    }
    sql.bind(sql!(enqueue, "EnqueueReady"), columns(jobs.iter()))
}

pub(super) fn enqueue_deferred(sql: &Texts, jobs: &[(NewJob, Instant)]) -> Statement {
    let values =
        columns(jobs.iter().map(|(job, _)| job)).set_all("run_at", jobs.iter().map(|(_, at)| *at));
    sql.bind(sql!(enqueue, "EnqueueDeferred"), values)
}

pub(super) fn enqueue_scheduled(sql: &Texts, jobs: &[(NewJob, DueTime)]) -> Statement {
    let values = columns(jobs.iter().map(|(job, _)| job))
        .set_all("run_at", jobs.iter().map(|(_, due)| due.fixed()))
        .set_all("delays_us", jobs.iter().map(|(_, due)| due.delay().us()));
    sql.bind(sql!(enqueue, "EnqueueScheduled"), values)
}

pub(crate) fn enqueue_mixed(
    sql: &Texts,
    ready: &[NewJob],
    deferred: &[(NewJob, Instant)],
) -> Statement {
    let jobs = ready.iter().map(|job| (job, None));
    let jobs: Vec<_> = jobs.chain(deferred.iter().map(|(job, at)| (job, Some(*at)))).collect();
    let values =
        columns(jobs.iter().map(|(job, _)| *job)).set_all("run_at", jobs.iter().map(|(_, at)| *at));
    sql.bind(sql!(session, "EnqueueMixed"), values)
}

/// Jobs by column: lanes, kinds, args, attempts given, payloads.
pub(super) fn columns<'a>(jobs: impl Iterator<Item = &'a NewJob> + Clone) -> Values {
    Values::default()
        .set_all("lanes", jobs.clone().map(|job| job.lane.0))
        .set_all("kinds", jobs.clone().map(|job| job.kind.as_str()))
        .set_all("args", jobs.clone().map(|job| Json(&job.args)))
        .set_all("max_attempts", jobs.clone().map(|job| job.max_attempts))
        .set_all("payloads", jobs.map(|job| job.payload.as_deref().map(Json)))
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
    Statement { sql: sql.spelled(sql!(enqueue, "CopyReady")), mode: Mode::CopyIn(rows.freeze()) }
}

/// Approximate maximum size of a notification's payload; PostgreSQL allows 8,000 bytes.
const PAYLOAD_BYTES: usize = 7_000;

pub(super) fn wake(sql: &Texts, lanes: &[LaneId]) -> Statement {
    let (channel, payloads) = (crate::names::channel(sql.schema.as_str()), payloads(lanes));
    sql.bind(sql!(enqueue, "Wake"), values![&*channel].many(payloads.iter().map(String::as_str)))
}

pub(super) fn wake_committed(sql: &Texts, waiting: &[(Xid, Vec<LaneId>)]) -> Statement {
    let channel = crate::names::channel(sql.schema.as_str());
    let rows = waiting.iter().flat_map(|(xid, lanes)| {
        payloads(lanes).into_iter().map(|payload| (xid.0.cast_signed(), payload))
    });
    let rows: Vec<_> = rows.collect();
    let values = values![&*channel].many(rows.iter().map(|(xid, _)| *xid));
    sql.bind(
        sql!(enqueue, "WakeCommitted"),
        values.many(rows.iter().map(|(_, payload)| payload.as_str())),
    )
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

pub(super) fn match_terminal(
    sql: &Texts,
    filter: &TerminalFilter,
    after: Option<JobId>,
    limit: i64,
) -> Statement {
    let after = after.map_or(0, |job| job.0);
    let (state, jobs) = match filter {
        TerminalFilter::Jobs(jobs) => {
            let values = values![].many(jobs.iter().map(|job| job.0));
            return sql
                .bind(sql!(admin, "MatchTerminal").part("jobs"), values.one(after).one(limit));
        }
        TerminalFilter::Failed(jobs) => (JobState::Failed, jobs),
        TerminalFilter::Cancelled(jobs) => (JobState::Cancelled, jobs),
    };
    let values = conditions(jobs).one(after).one(limit).one(state.as_str());
    // Planned each time: a plan for every filter would read all history for one queue.
    sql.plan_and_bind(sql!(admin, "MatchTerminal").part("filter"), values)
}

/// Planned each time, as `MatchTerminal` is.
pub(super) fn match_failed(
    sql: &Texts,
    (jobs, filter): (Option<&[JobId]>, &JobFilter),
    after: Option<JobId>,
    limit: i64,
) -> Statement {
    let values = conditions(filter).one(after.map_or(0, |job| job.0)).one(limit);
    let values = values.one(jobs.is_some()).many(jobs.unwrap_or_default().iter().map(|job| job.0));
    sql.plan_and_bind(sql!(admin, "MatchFailed"), values.one(DEAD_LETTER_FIRST_SLOT))
}

pub(super) fn move_failed(sql: &Texts, rows: &[TerminalRef]) -> Statement {
    sql.plan_and_bind(
        sql!(admin, "MoveFailed"),
        references(rows).set("first_slot", DEAD_LETTER_FIRST_SLOT),
    )
}

/// The first five values of the statements that take a filter.
fn conditions(jobs: &JobFilter) -> Values {
    let JobFilter { queue, kind, error, since, until } = jobs;
    values![
        queue.as_ref().map(|queue| queue.as_str()),
        kind.as_ref().map(|kind| kind.as_str()),
        error.as_deref(),
        *since,
        *until
    ]
}

pub(super) fn references(rows: &[TerminalRef]) -> Values {
    Values::default()
        .set_all("jobs", rows.iter().map(|row| row.job.0))
        .set_all("lanes", rows.iter().map(|row| row.lane.0))
        .set_all("positions", rows.iter().map(|row| row.lane_seq.0))
}

/// The variant of `ListJobs.sql` for the filter's state, and its first nine values.
fn listing(filter: &ListFilter) -> (&'static str, Values) {
    let (low, high) = filter.bounds();
    let values = conditions(&filter.jobs).one(low.0).one(high.0).one(i64::from(filter.limit));
    let part = match filter.state {
        JobState::Available => "available",
        JobState::Completed => "completed",
        JobState::Scheduled | JobState::Retryable => "deferred",
        JobState::Running | JobState::WaitingExternal => "running",
        JobState::Failed | JobState::Cancelled => "terminal",
    };
    (part, values.one(filter.key))
}

pub(super) fn search_jobs(sql: &Texts, filter: &ListFilter, content: &ContentFilter) -> Statement {
    let (part, values) = listing(filter);
    let values = values.one(filter.state.as_str());
    let values = values.one(content.args.as_deref()).one(content.tag.as_deref());
    let values = values.one(FoundJob::ARGS_START_CHARS as i64);
    let values = values.one(FoundJob::ARGS_READ_BYTES_MAX as i64).one(content.group.as_deref());
    let values = values.one(super::find::has_args(&content.exact_args).as_deref());
    let [order, nearest, farthest] = order_words(filter.oldest_first);
    let words: &Words<'_> = &[
        ("order", &order),
        ("nearest", &nearest),
        ("farthest", &farthest),
        ("in_slot", &""),
        ("with_args", &true),
        ("wanted_args", &"$11::text"),
        ("wanted_tag", &"$12::text"),
        ("wanted_group", &"$15::text"),
        ("wanted_path", &"$16::text"),
    ];
    let listed = sql!(admin, "ListJobs").part(part).template.spell_with(&sql.schema, words);
    let words: &Words<'_> = &[("listed", &listed.trim_end()), ("order", &order)];
    let text = sql!(admin, "SearchJobs").template.spell_with(&sql.schema, words);
    Statement { sql: text.into(), mode: Mode::PlanAndBind(values) }
}

pub(super) fn list_jobs(sql: &Texts, filter: &ListFilter) -> Statement {
    let (part, values) = listing(filter);
    let serves_one_state = matches!(filter.state, JobState::Available | JobState::Completed);
    let values = if serves_one_state { values } else { values.one(filter.state.as_str()) };
    // Planned each time: a plan made for little history would read all of a long one.
    sql.plan_and_bind(sql!(admin, "ListJobs").part(part).ordered(filter.oldest_first), values)
}
