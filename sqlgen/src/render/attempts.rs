//! Renders the steps that begin and end attempts.

use awa_core::limits::{CLAIM_ROWS_MAX, ERRORS_KEPT_MAX};
use awa_core::{
    BatchId, CancelRequest, Ending, Exit, LaneId, LaneSeq, Opening, Receipt, Sample, Segment, Slot,
    Span, Window, WorkerId,
};

use super::{Query, Texts, sql};
use crate::Statement;
use crate::encode::Json;

pub(super) fn claim_ready(
    sql: &Texts,
    lane: LaneId,
    window: &Window,
    (limit, bytes_max): (u16, i64),
    deadline: Option<Span>,
    worker: Option<WorkerId>,
) -> Statement {
    let only = window.only();
    let claim = sql!(
        "claim/ClaimReady",
        lane = lane.0,
        seen = seen(window).as_deref(),
        frontier = window.frontier.map(|f| f.0),
        sample_positions = window.samples.iter().map(|s| s.position.0),
        sample_xids = window.samples.iter().map(xid),
        limit = i64::from(limit),
        bytes_max = bytes_max,
        deadline_us = deadline.map(Span::us),
        slot = only.map(|open| open.segment.slot.0),
        generation = only.map(|open| open.segment.generation.0),
        strays = only.map(|open| open.strays),
        worker = worker.map(|worker| worker.0)
    );
    let query = match only {
        Some(_) if window.is_near() => sql!("claim/ClaimReadyOpen", ClaimReady = claim),
        Some(_) | None => claim,
    };
    sql.bind(query.in_slot(only.map(|open| open.segment.slot)))
}

pub(super) fn poll_open(
    sql: &Texts,
    lanes: &[(LaneId, Option<LaneSeq>)],
    open: Option<Opening>,
    sample_from: LaneSeq,
) -> Statement {
    let segment = open.map(|open| open.segment);
    sql.bind(
        sql!(
            "claim/PollOpen",
            lanes = lanes.iter().map(|(lane, _)| lane.0),
            floors = lanes.iter().map(|(_, floor)| floor.map(|floor| floor.0)),
            segment = segment.map(segment_number),
            strays = open.map(|open| open.strays),
            sample_from = sample_from.0
        )
        .in_slot(segment.map_or(Slot(0), |at| at.slot)),
    )
}

/// A segment as `open_segment_seq` encodes it.
pub(super) fn segment_number(segment: Segment) -> i64 {
    segment.generation.0 * 1024 + i64::from(segment.slot.0)
}

/// The values of a poll.
pub(super) fn polled(lanes: &[(LaneId, Window)]) -> Query {
    let windows = || lanes.iter().map(|(_, window)| window);
    let samples = || windows().flat_map(|window| &window.samples);
    // Each lane's samples are a slice of the arrays: its first and its last index, from 1. They fit:
    // lanes and samples are few.
    let ends = windows().scan(0, |before, window| {
        *before += window.samples.len() as i32;
        Some(*before)
    });
    let begins = ends.clone().zip(windows()).map(|(end, w)| end - w.samples.len() as i32 + 1);
    let seen: Vec<_> = windows().map(seen).collect();
    sql!(
        "leaf/polled_lanes",
        lanes = lanes.iter().map(|(lane, _)| lane.0),
        seen = seen.iter().map(Option::as_deref),
        frontiers = windows().map(|window| window.frontier.map(|f| f.0)),
        firsts = begins,
        lasts = ends,
        sample_positions = samples().map(|s| s.position.0),
        sample_xids = samples().map(xid)
    )
}

fn seen(window: &Window) -> Option<String> {
    window.seen.as_ref().map(ToString::to_string)
}

/// A transaction id. It fits: PostgreSQL counts 63 bits.
pub(super) fn xid(sample: &Sample) -> i64 {
    sample.xid.0.cast_signed()
}

/// The parameter of `leaf/fence.sql`.
pub(super) fn fence_keys(batches: &[BatchId]) -> Vec<i32> {
    let mut keys: Vec<i32> = batches.iter().map(fence_key).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

pub(super) fn fence_attempt(receipt: &Receipt, worker: Option<WorkerId>) -> Query {
    // Receipts that have the same last 32 bits only wait for one another.
    let attempt = receipt.id().0 as i32;
    sql!(
        "attempt/FenceAttempt",
        claim_key = fence_key(&receipt.batch),
        attempt_key = attempt,
        batch = receipt.batch.0,
        worker = worker.map(|worker| worker.0)
    )
}

/// The advisory lock key of a claim's fence. Claims' ids are [`CLAIM_ROWS_MAX`] apart. A key has 32 bits, so keys
/// repeat, but are never 0: that key locks the schema's name (session/HoldSchema.sql), and ends of attempts would wait
/// for it.
pub(crate) fn fence_key(batch: &BatchId) -> i32 {
    let claim = batch.0 / i64::from(CLAIM_ROWS_MAX);
    ((claim - 1).rem_euclid(i64::from(u32::MAX)) + 1) as i32
}

pub(super) fn complete_compact(sql: &Texts, receipts: &[Receipt]) -> Statement {
    // Scalars are cheaper for the server than arrays, as when a single job is enqueued.
    if let [one] = receipts {
        let complete = sql!("attempt/CompleteCompactOne", complete_one = complete_one(one));
        return sql.bind(complete.in_slot(one.claim_slot));
    }
    let named = named_claims(&each_once(receipts));
    sql.bind(sql!("attempt/CompleteCompact", named_batches = named).in_slot(only_slot(receipts)))
}

fn complete_one(receipt: &Receipt) -> Query {
    sql!(
        "leaf/complete_one",
        batch = receipt.batch.0,
        place = i32::from(receipt.index.get()),
        job = receipt.job.0,
        run_lease = receipt.run_lease.0
    )
}

pub(super) fn store_result(receipt: &Receipt, value: Option<&str>) -> Query {
    sql!("leaf/store_result", claim_slot = receipt.claim_slot.0, value = value.map(Json))
}

pub(super) fn complete_with_result(
    sql: &Texts,
    receipt: &Receipt,
    value: Option<&str>,
) -> Statement {
    let complete = sql!(
        "attempt/CompleteWithResult",
        complete_one = complete_one(receipt),
        store_result = store_result(receipt, value)
    );
    sql.bind(complete.in_slot(receipt.claim_slot))
}

pub(super) fn hand_back(sql: &Texts, receipts: &[Receipt]) -> Statement {
    let named = named_claims(&each_once(receipts));
    sql.bind(sql!("attempt/HandBack", named_batches = named).in_slot(only_slot(receipts)))
}

/// Closes attempts. If an attempt is named twice, its first ending counts.
pub(super) fn close_attempts(sql: &Texts, exits: &[Exit]) -> Statement {
    let mut exits: Vec<&Exit> = exits.iter().collect();
    exits.sort_by_key(|exit| exit.receipt);
    exits.dedup_by_key(|exit| exit.receipt);
    let receipts: Vec<Receipt> = exits.iter().map(|exit| exit.receipt).collect();
    let endings = || exits.iter().map(|exit| &exit.ending);
    sql.bind(
        sql!(
            "attempt/CloseAttempts",
            named_batches = named_claims(&receipts),
            endings = endings().map(|ending| match ending {
                Ending::Completed => "completed",
                Ending::Failed { .. } => "failed",
                Ending::Cancelled { .. } => "cancelled",
                Ending::Retry { .. } => "retry",
                Ending::Snooze { .. } => "snooze",
            }),
            errors = endings().map(Ending::error),
            delays_us = endings().map(|ending| match ending {
                Ending::Retry { delay, .. } | Ending::Snooze { delay, .. } => Some(delay.us()),
                Ending::Completed | Ending::Failed { .. } | Ending::Cancelled { .. } => None,
            }),
            errors_kept = ERRORS_KEPT_MAX as i64,
            snoozes = endings().map(|ending| match ending {
                Ending::Snooze { times, .. } => Some(i64::from(*times)),
                Ending::Completed
                | Ending::Failed { .. }
                | Ending::Cancelled { .. }
                | Ending::Retry { .. } => None,
            })
        )
        .in_slot(only_slot(&receipts)),
    )
}

/// Requests that attempts are cancelled.
pub(super) fn request_cancel(sql: &Texts, receipts: &[Receipt], grace: Span) -> Statement {
    let (force_after, channel) =
        (CancelRequest::force_after(grace), crate::names::channel(sql.schema.as_str()));
    sql.bind(
        sql!(
            "admin/RequestCancel",
            named_batches = named_claims(&each_once(receipts)),
            grace_us = grace.us(),
            force_us = force_after.us(),
            channel = &*channel
        )
        .in_slot(only_slot(receipts)),
    )
}

/// The claim slot of all receipts, if they have the same one.
fn only_slot(receipts: &[Receipt]) -> Option<Slot> {
    let slot = receipts.first()?.claim_slot;
    receipts.iter().all(|receipt| receipt.claim_slot == slot).then_some(slot)
}

fn each_once(receipts: &[Receipt]) -> Vec<Receipt> {
    let mut sorted = receipts.to_vec();
    sorted.sort_unstable();
    sorted.dedup();
    sorted
}

/// Names receipts that are in ascending order.
pub(super) fn named_claims(receipts: &[Receipt]) -> Query {
    let claims = || receipts.chunk_by(|a, b| a.batch == b.batch);
    let ends = || {
        claims().scan(0, |before, claim| {
            *before += claim.len() as i32;
            Some(*before)
        })
    };
    sql!(
        "leaf/named_batches",
        batches = claims().map(|claim| claim[0].batch.0),
        firsts = ends().zip(claims()).map(|(end, claim)| end - claim.len() as i32 + 1),
        lasts = ends(),
        places = receipts.iter().map(|r| i32::from(r.index.get())),
        jobs = receipts.iter().map(|r| r.job.0),
        run_leases = receipts.iter().map(|r| r.run_lease.0)
    )
}
