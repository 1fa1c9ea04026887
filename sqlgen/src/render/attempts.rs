//! Renders the steps that begin and end attempts.

use awa_core::limits::{CLAIM_ROWS_MAX, ERRORS_KEPT_MAX};
use awa_core::{
    BatchId, CancelRequest, Ending, Exit, LaneId, LaneSeq, Opening, Receipt, Sample, Segment, Slot,
    Span, Window, WorkerId,
};

use super::{Texts, sql, values};
use crate::Statement;
use crate::encode::Values;

pub(super) fn claim_ready(
    sql: &Texts,
    lane: LaneId,
    window: &Window,
    (limit, bytes_max): (u16, i64),
    deadline: Option<Span>,
    worker: Option<WorkerId>,
) -> Statement {
    let only = window.only();
    let values = Values::default()
        .set("lane", lane.0)
        .set("seen", seen(window).as_deref())
        .set("frontier", window.frontier.map(|f| f.0))
        .set_all("sample_positions", window.samples.iter().map(|s| s.position.0))
        .set_all("sample_xids", window.samples.iter().map(xid))
        .set("limit", i64::from(limit))
        .set("bytes_max", bytes_max)
        .set("deadline_us", deadline.map(Span::us))
        .set("slot", only.map(|open| open.segment.slot.0))
        .set("generation", only.map(|open| open.segment.generation.0))
        .set("strays", only.map(|open| open.strays))
        .set("worker", worker.map(|worker| worker.0));
    let text = match only {
        Some(_) if window.is_near() => sql!(claim, "ClaimReadyOpen"),
        Some(_) | None => sql!(claim, "ClaimReady"),
    };
    sql.bind(text.in_slot(only.map(|open| open.segment.slot)), values)
}

pub(super) fn poll_open(
    sql: &Texts,
    lanes: &[(LaneId, Option<LaneSeq>)],
    open: Option<Opening>,
    sample_from: LaneSeq,
) -> Statement {
    let segment = open.map(|open| open.segment);
    let values = Values::default()
        .set_all("lanes", lanes.iter().map(|(lane, _)| lane.0))
        .set_all("floors", lanes.iter().map(|(_, floor)| floor.map(|floor| floor.0)))
        .set("segment", segment.map(segment_number))
        .set("strays", open.map(|open| open.strays))
        .set("sample_from", sample_from.0);
    sql.bind(sql!(claim, "PollOpen").in_slot(segment.map_or(Slot(0), |at| at.slot)), values)
}

/// A segment as `open_segment_seq` encodes it.
pub(super) fn segment_number(segment: Segment) -> i64 {
    segment.generation.0 * 1024 + i64::from(segment.slot.0)
}

/// The values of a poll.
pub(super) fn polled(lanes: &[(LaneId, Window)]) -> Values {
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
    Values::default()
        .many(lanes.iter().map(|(lane, _)| lane.0))
        .many(seen.iter().map(Option::as_deref))
        .many(windows().map(|window| window.frontier.map(|f| f.0)))
        .many(begins)
        .many(ends)
        .many(samples().map(|s| s.position.0))
        .many(samples().map(xid))
}

fn seen(window: &Window) -> Option<String> {
    window.seen.as_ref().map(ToString::to_string)
}

/// A transaction id. It fits: PostgreSQL counts 63 bits.
pub(super) fn xid(sample: &Sample) -> i64 {
    sample.xid.0.cast_signed()
}

pub(super) fn fence(sql: &Texts, batches: &[BatchId]) -> Statement {
    sql.bind(sql!(attempt, "Fence"), fence_keys(batches))
}

/// The parameter of `leaf/fence.sql`.
pub(super) fn fence_keys(batches: &[BatchId]) -> Values {
    let mut keys: Vec<i32> = batches.iter().map(fence_key).collect();
    keys.sort_unstable();
    keys.dedup();
    Values::default().many(keys)
}

pub(super) fn fence_attempt(sql: &Texts, receipt: &Receipt, worker: Option<WorkerId>) -> Statement {
    sql.bind(
        sql!(attempt, "FenceAttempt").in_slot(receipt.claim_slot),
        attempt_keys(receipt, worker),
    )
}

/// The parameters of `leaf/fence_attempt.sql`.
pub(super) fn attempt_keys(receipt: &Receipt, worker: Option<WorkerId>) -> Values {
    // Receipts that have the same last 32 bits only wait for one another.
    let attempt = receipt.id().0 as i32;
    values![fence_key(&receipt.batch), attempt, receipt.batch.0, worker.map(|worker| worker.0)]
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
        let place = i32::from(one.index.get());
        let values = values![one.batch.0, place, one.job.0, one.run_lease.0];
        return sql.bind(sql!(attempt, "CompleteCompactOne").in_slot(one.claim_slot), values);
    }
    let text = sql!(attempt, "CompleteCompact").in_slot(only_slot(receipts));
    sql.bind(text, named_claims(&each_once(receipts)))
}

pub(super) fn hand_back(sql: &Texts, receipts: &[Receipt]) -> Statement {
    let text = sql!(attempt, "HandBack").in_slot(only_slot(receipts));
    sql.bind(text, named_claims(&each_once(receipts)))
}

/// Closes attempts. If an attempt is named twice, its first ending counts.
pub(super) fn close_attempts(sql: &Texts, exits: &[Exit]) -> Statement {
    let mut exits: Vec<&Exit> = exits.iter().collect();
    exits.sort_by_key(|exit| exit.receipt);
    exits.dedup_by_key(|exit| exit.receipt);
    let receipts: Vec<Receipt> = exits.iter().map(|exit| exit.receipt).collect();
    let endings = || exits.iter().map(|exit| &exit.ending);
    let values = named_claims(&receipts)
        .many(endings().map(|ending| match ending {
            Ending::Completed => "completed",
            Ending::Failed { .. } => "failed",
            Ending::Cancelled { .. } => "cancelled",
            Ending::Retry { .. } => "retry",
            Ending::Snooze { .. } => "snooze",
        }))
        .many(endings().map(Ending::error))
        .many(endings().map(|ending| match ending {
            Ending::Retry { delay, .. } | Ending::Snooze { delay, .. } => Some(delay.us()),
            Ending::Completed | Ending::Failed { .. } | Ending::Cancelled { .. } => None,
        }))
        .one(ERRORS_KEPT_MAX as i64)
        .many(endings().map(|ending| match ending {
            Ending::Snooze { times, .. } => Some(i64::from(*times)),
            Ending::Completed
            | Ending::Failed { .. }
            | Ending::Cancelled { .. }
            | Ending::Retry { .. } => None,
        }));
    sql.bind(sql!(attempt, "CloseAttempts").in_slot(only_slot(&receipts)), values)
}

/// Requests that attempts are cancelled.
pub(super) fn request_cancel(sql: &Texts, receipts: &[Receipt], grace: Span) -> Statement {
    let (force_after, channel) =
        (CancelRequest::force_after(grace), crate::names::channel(sql.schema.as_str()));
    let values = named_claims(&each_once(receipts)).one(grace.us()).one(force_after.us());
    sql.bind(sql!(admin, "RequestCancel").in_slot(only_slot(receipts)), values.one(&*channel))
}

pub(super) fn remove_cancels(sql: &Texts, receipts: &[Receipt]) -> Statement {
    sql.plan_and_bind(sql!(admin, "RemoveCancels"), runs(receipts))
}

/// The job and the run lease of each attempt.
pub(super) fn runs(receipts: &[Receipt]) -> Values {
    Values::default()
        .many(receipts.iter().map(|receipt| receipt.job.0))
        .many(receipts.iter().map(|receipt| receipt.run_lease.0))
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

/// The parameters of `leaf/named_claims.sql` for receipts in ascending order.
pub(super) fn named_claims(receipts: &[Receipt]) -> Values {
    let claims = || receipts.chunk_by(|a, b| a.batch == b.batch);
    let ends = || {
        claims().scan(0, |before, claim| {
            *before += claim.len() as i32;
            Some(*before)
        })
    };
    Values::default()
        .many(claims().map(|claim| claim[0].batch.0))
        .many(ends().zip(claims()).map(|(end, claim)| end - claim.len() as i32 + 1))
        .many(ends())
        .many(receipts.iter().map(|r| i32::from(r.index.get())))
        .many(receipts.iter().map(|r| r.job.0))
        .many(receipts.iter().map(|r| r.run_lease.0))
}
