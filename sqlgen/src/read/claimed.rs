//! Reads attempts: those that a claim begins, those that are overdue, and those to be cancelled.

use awa_core::reply::Claimed;
use awa_core::{
    Attempt, AttemptId, BatchId, CancelRequest, ClaimId, ClaimedJob, JobId, LaneSeq,
    OverdueAttempt, Place, Receipt, RunLease, Slot, Span,
};

use super::{Row, snapshot, span};
use crate::row::{Misshapen, Timestamptz};
use crate::template::{Template, template};

const CLAIM: Template = template!("claim/ClaimReady");
// A claim of a single job begins with the same columns.
const _: () = assert!(template!("session/ClaimSingle").place("ClaimReady") == 0);

/// The place of a claim's column.
macro_rules! place {
    ($name:literal) => {
        const { CLAIM.place($name) }
    };
}

pub(super) fn claimed<R: Row>(rows: &[R]) -> Result<Claimed, Misshapen> {
    let mut head = None;
    let mut taken: Vec<(i64, &R)> = Vec::with_capacity(rows.len());
    for row in rows {
        if let Some(seen) = row.at::<Option<&str>>(place!("seen"))? {
            head = Some((row, snapshot(seen)?));
        } else {
            taken.push((row.at(place!("lane_seq"))?, row));
        }
    }
    let (head, seen) = head.ok_or_else(|| Misshapen::new("a claim without its first row"))?;
    taken.sort_unstable_by_key(|(lane_seq, _)| *lane_seq);
    let mut batches = Batches::of(head)?;
    let mut jobs = Vec::with_capacity(taken.len());
    for &(lane_seq, row) in &taken {
        jobs.push(claimed_job(lane_seq, row, &mut batches)?);
    }
    Ok(Claimed {
        seen,
        bounded: head.at(place!("bounded"))?,
        moved: head.at(place!("moved"))?,
        last: taken.last().map(|(lane_seq, _)| LaneSeq(*lane_seq)),
        attempted_at: head.at::<Timestamptz>(place!("attempted_at"))?.0,
        deadline_at: head.at::<Option<Timestamptz>>(place!("deadline_at"))?.map(|at| at.0),
        jobs,
    })
}

/// Reads the row of `ClaimSingle.sql`.
pub(crate) fn single<R: Row>(row: &R) -> Result<Claimed, Misshapen> {
    let last: Option<i64> = row.at(place!("lane_seq"))?;
    let job = last.map(|last| claimed_job(last, row, &mut Batches::of(row)?)).transpose()?;
    Ok(Claimed {
        seen: snapshot(row.at(place!("seen"))?)?,
        bounded: row.at::<Option<bool>>(place!("bounded"))? == Some(true),
        moved: row.at::<Option<bool>>(place!("moved"))? == Some(true),
        last: last.map(LaneSeq),
        attempted_at: row.at::<Timestamptz>(place!("attempted_at"))?.0,
        deadline_at: row.at::<Option<Timestamptz>>(place!("deadline_at"))?.map(|at| at.0),
        jobs: Vec::from_iter(job),
    })
}

/// The batches of one claim, and how many jobs of each have been read so far, in lane order.
struct Batches {
    claim_slot: Slot,
    met: Vec<(BatchId, u16)>,
}

impl Batches {
    fn of<R: Row>(head: &R) -> Result<Self, Misshapen> {
        let ids = head.at::<Vec<i64>>(place!("batch_ids"))?;
        // NULL in an empty claim, which has no batches that need the slot.
        let claim_slot = head.at::<Option<i32>>(place!("claim_slot"))?.unwrap_or_default();
        let met = ids.into_iter().map(|id| (BatchId(id), 0)).collect();
        Ok(Self { claim_slot: Slot(claim_slot), met })
    }

    fn next(&mut self, part: i32, job: JobId, run_lease: RunLease) -> Result<Receipt, Misshapen> {
        let batch = usize::try_from(part).ok().and_then(|part| self.met.get_mut(part));
        let (batch, met) =
            batch.ok_or_else(|| Misshapen::new(format!("a job of unknown part {part}")))?;
        *met += 1;
        let claim_slot = self.claim_slot;
        let index = Place::new(i64::from(*met)).map_err(|e| Misshapen::new(e.to_string()))?;
        Ok(Receipt { claim_slot, batch: *batch, index, job, run_lease })
    }
}

fn claimed_job<R: Row>(
    lane_seq: i64,
    row: &R,
    batches: &mut Batches,
) -> Result<ClaimedJob, Misshapen> {
    let job = JobId(row.at::<Option<_>>(place!("job_id"))?.unwrap_or(lane_seq));
    let run_lease = RunLease(row.at::<Option<_>>(place!("run_lease"))?.unwrap_or(1));
    let part = row.at::<Option<_>>(place!("part"))?.unwrap_or(0);
    let run_at = row.at::<Timestamptz>(place!("run_at"))?.0;
    let created_at = row.at::<Option<Timestamptz>>(place!("created_at"))?;
    Ok(ClaimedJob {
        receipt: batches.next(part, job, run_lease)?,
        kind: row.at(place!("kind"))?,
        args: row.at(place!("args"))?,
        attempt: Attempt(row.at::<Option<_>>(place!("attempt"))?.unwrap_or(1)),
        max_attempts: row.at(place!("max_attempts"))?,
        run_at,
        created_at: created_at.map_or(run_at, |at| at.0),
        payload: row.at(place!("payload"))?,
    })
}

/// Reads an open attempt, and the request to cancel it, if there is one.
pub(super) fn open_attempt<R: Row>(row: &R) -> Result<(Receipt, Option<CancelRequest>), Misshapen> {
    let grace_us: Option<i64> = row.get("grace_us")?;
    Ok((receipt(row)?, grace_us.map(|_| cancel_request(row)).transpose()?))
}

/// Reads a request to cancel an attempt.
pub(super) fn cancel_request<R: Row>(row: &R) -> Result<CancelRequest, Misshapen> {
    let (grace, force_in) = (span(row.get("grace_us")?), span(row.get("force_in_us")?));
    Ok(CancelRequest { receipt: receipt(row)?, grace, force_in })
}

pub(super) fn claim_id<R: Row>(row: &R) -> Result<ClaimId, Misshapen> {
    Ok(ClaimId::new(BatchId(row.get("batch_id")?), row.get::<Timestamptz>("claimed_at")?.0))
}

pub(super) fn attempt_id<R: Row>(row: &R) -> Result<AttemptId, Misshapen> {
    Ok(AttemptId::new(receipt(row)?, claim_id(row)?.claimed_at))
}

/// Reads an attempt to cancel, and its handler's grace period.
pub(super) fn worker_cancel<R: Row>(row: &R) -> Result<(AttemptId, Span), Misshapen> {
    Ok((attempt_id(row)?, span(row.get("grace_us")?)))
}

fn receipt<R: Row>(row: &R) -> Result<Receipt, Misshapen> {
    Ok(Receipt {
        claim_slot: Slot(row.get("claim_slot")?),
        batch: BatchId(row.get("batch_id")?),
        index: Place::new(row.get("place")?).map_err(|e| Misshapen::new(e.to_string()))?,
        job: JobId(row.get("job_id")?),
        run_lease: RunLease(row.get("run_lease")?),
    })
}

/// Reads an attempt that is past its deadline.
pub(super) fn overdue<R: Row>(row: &R) -> Result<OverdueAttempt, Misshapen> {
    Ok(OverdueAttempt {
        receipt: receipt(row)?,
        attempt: Attempt(row.get("attempt")?),
        max_attempts: row.get("max_attempts")?,
        fenced: row.get("fenced")?,
    })
}
