//! Translates changes to rows of Awa's tables into steps in the lives of jobs.

use anyhow::{Context, Result};
use awa::tokio_postgres::types::{FromSql, Type};

use crate::soak::clock::At;
use crate::soak::enqueues::Origin;
use crate::soak::limits::Keys;
use crate::soak::pgoutput::{Raw, Row, Table};
use crate::soak::workflows::audit::Event;

/// How a job ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Completed,
    Failed,
    Cancelled,
}

/// Tables of a slot that a prune empties, by their contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Emptied {
    /// Jobs that wait, and the bodies of those that run.
    Ready,
    /// Successes in batches.
    Batches,
    /// All other history.
    History,
    /// Attempts.
    Claims,
}

/// One step in the lives of jobs, as a committed transaction took it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    /// A lane belongs to a queue.
    Lane { lane: i64, queue: String },
    /// A job waits in its lane; one that had been elsewhere before is `moved`.
    Ready { job: i64, lane: i64, slot: i32, seq: i64, moved: bool, kind: String },
    /// A job waits for a time; one that had been tried before is `retried`, and the last error says why.
    Deferred { job: i64, lane: i64, retried: bool, kind: String, error: Option<String> },
    /// The deferred row of this job is a parked one: it waits for a limited claim.
    Parked { job: i64 },
    /// The args of this job's ready row have these keys. The audit does not rely on those that Awa derives.
    Keyed { job: i64, keys: Keys },
    /// The args of this job name the call that enqueued it.
    Originated { job: i64, origin: Origin },
    /// A job no longer waits for a time.
    Undeferred { job: i64 },
    /// An attempt began. Its receipt lies in slot `claim_slot` of the claim ring.
    Claimed {
        job: i64,
        seq: i64,
        slot: i32,
        receipt: i64,
        claim_slot: i32,
        attempt: i16,
        deadline: Option<At>,
        worker: Option<i64>,
    },
    /// A prune carried an attempt's receipt to another slot of the claim ring.
    Carried { job: i64, claim_slot: i32 },
    /// An attempt ended.
    Closed { receipt: i64 },
    /// A job has ended: by the end of an attempt, by an operator, or as the copy that a prune made.
    Ended {
        job: i64,
        slot: i32,
        seq: i64,
        end: End,
        at: At,
        attempt: i16,
        in_batch: bool,
        error: Option<String>,
    },
    /// A job's end is no longer in the history.
    Removed { slot: i32, seq: i64 },
    /// A job left its lane unclaimed: it was cancelled, moved or parked.
    Withdrawn { job: i64, slot: i32, seq: i64 },
    /// An operator deleted a success.
    Hidden { job: i64, slot: i32, seq: i64 },
    /// Tables of a slot were emptied.
    Emptied { tables: Emptied, slot: i32 },
    /// Jobs that ever left a lane's history, as Awa counts them.
    Pruned { lane: i64, other: i64, failed: i64 },
    /// A handler announces how it will return.
    Handled { job: i64, attempt: i16, succeeds: bool },
    /// A producer's own row says that its transaction enqueued this job.
    Ordered { job: i64 },
    /// A producer updated a key's row, in a transaction that enqueued a job of that key.
    Updated { key: i64, version: i64 },
    /// A handler inserted its row, in its attempt's transaction.
    Applied { job: i64 },
    /// A promise or one of its links changed, or was observed.
    Workflow(Event),
}

/// Translates a row that was inserted or updated.
pub(crate) fn written(row: &Row) -> Result<Vec<Change>> {
    let (name, _) = parent_and_slot(&row.table.name);
    Ok(match name {
        "queue_lanes" => vec![Change::Lane { lane: row.get("lane_id")?, queue: row.get("queue")? }],
        "ready_entries" => {
            let (seq, moved): (i64, Option<i64>) = (row.get("lane_seq")?, row.get("moved_job_id")?);
            let job = moved.unwrap_or(seq);
            let ready = Change::Ready {
                job,
                lane: row.get("lane_id")?,
                slot: row.get("ready_slot")?,
                seq,
                moved: moved.is_some(),
                kind: row.get("kind")?,
            };
            let Raw(args) = row.get("args")?;
            // Only the jobs of the limited queue have keys.
            let keys = serde_json::from_slice(args.get(1..).unwrap_or_default()).ok();
            let keyed = keys.map(|keys| Change::Keyed { job, keys });
            [ready].into_iter().chain(keyed).chain(originated(job, row)?).collect()
        }
        "deferred_jobs" => deferred(row)?,
        "lease_claim_batches" => claimed(row)?,
        "lease_claims" => vec![carried(row)?],
        "lease_claim_closure_batches" => {
            let runs = row.runs("receipts")?.into_iter();
            runs.flat_map(|(from, to)| from..to).map(|receipt| Change::Closed { receipt }).collect()
        }
        "lease_claim_closures" => vec![Change::Closed { receipt: row.get("receipt_id")? }],
        "receipt_completion_batches" => succeeded(row)?,
        "done_entries" => vec![Change::Ended {
            job: row.get("job_id")?,
            slot: row.get("ready_slot")?,
            seq: row.get("lane_seq")?,
            end: match row.get("state")? {
                "completed" => End::Completed,
                "failed" => End::Failed,
                "cancelled" => End::Cancelled,
                state => anyhow::bail!("a job ended as {state:?}"),
            },
            at: row.get("finalized_at")?,
            attempt: row.get("attempt")?,
            in_batch: false,
            error: last_error(row)?,
        }],
        "ready_tombstones" => vec![Change::Withdrawn {
            job: row.get("job_id")?,
            slot: row.get("ready_slot")?,
            seq: row.get("lane_seq")?,
        }],
        "receipt_completion_tombstones" => vec![Change::Hidden {
            job: row.get("job_id")?,
            slot: row.get("ready_slot")?,
            seq: row.get("lane_seq")?,
        }],
        "queue_terminal_rollups" => vec![Change::Pruned {
            lane: row.get("lane_id")?,
            other: row.get("pruned_completed_count")?,
            failed: row.get("pruned_failed_count")?,
        }],
        "handled" => vec![Change::Handled {
            job: row.get("job")?,
            attempt: row.get("attempt")?,
            succeeds: row.get("succeeds")?,
        }],
        "ordered" => vec![Change::Ordered { job: row.get("job")? }],
        "versions" => vec![Change::Updated { key: row.get("key")?, version: row.get("version")? }],
        "applied" => vec![Change::Applied { job: row.get("job")? }],
        name => vec![Change::Workflow(Event::written(name, row)?)],
    })
}

/// Translates a row that was updated. A ready row changes only to lose the data of a deleted job,
/// which is no step in that job's life.
pub(crate) fn updated(row: &Row) -> Result<Vec<Change>> {
    if parent_and_slot(&row.table.name).0 != "ready_entries" {
        return written(row);
    }
    // The first byte of a `jsonb` is the version of its format.
    let Raw(args) = row.get("args")?;
    anyhow::ensure!(args.get(1..) == Some(b"null"), "a ready row was updated and kept its args");
    Ok(Vec::new())
}

/// Translates a row that was deleted.
pub(crate) fn deleted(row: &Row) -> Result<Change> {
    let (name, _) = parent_and_slot(&row.table.name);
    match name {
        "deferred_jobs" => Ok(Change::Undeferred { job: row.get("job_id")? }),
        "done_entries" => {
            Ok(Change::Removed { slot: row.get("ready_slot")?, seq: row.get("lane_seq")? })
        }
        name => Event::deleted(name, row)?
            .map(Change::Workflow)
            .with_context(|| format!("a row of {name} was deleted")),
    }
}

/// Translates the TRUNCATE of a table; `None` if the table says nothing of jobs.
pub(crate) fn emptied(table: &Table) -> Result<Option<Change>> {
    let (name, slot) = parent_and_slot(&table.name);
    let tables = match name {
        "ready_entries" => Emptied::Ready,
        "receipt_completion_batches" => Emptied::Batches,
        "done_entries" => Emptied::History,
        "lease_claim_batches" | "lease_claims" => Emptied::Claims,
        "ready_tombstones"
        | "receipt_completion_tombstones"
        | "lease_claim_closure_batches"
        | "lease_claim_closures" => return Ok(None),
        name => anyhow::bail!("table {name} was emptied"),
    };
    let slot = slot.with_context(|| format!("all of {name} was emptied"))?;
    Ok(Some(Change::Emptied { tables, slot }))
}

/// `ready_entries_3` is the partition of `ready_entries` for slot 3.
fn parent_and_slot(table: &str) -> (&str, Option<i32>) {
    let parted = table.rsplit_once('_').and_then(|(name, slot)| Some((name, slot.parse().ok()?)));
    parted.map_or((table, None), |(name, slot)| (name, Some(slot)))
}

fn carried(row: &Row) -> Result<Change> {
    Ok(Change::Carried { job: row.get("job_id")?, claim_slot: row.get("claim_slot")? })
}

fn deferred(row: &Row) -> Result<Vec<Change>> {
    let job = row.get("job_id")?;
    let mut changes = vec![Change::Deferred {
        job,
        lane: row.get("lane_id")?,
        retried: row.get::<String>("state")? == "retryable",
        kind: row.get("kind")?,
        error: last_error(row)?,
    }];
    if row.get::<Option<&str>>("flow_queue")?.is_some() {
        changes.push(Change::Parked { job });
    }
    changes.extend(originated(job, row)?);
    Ok(changes)
}

/// Only the jobs of [`super::load`] have an origin.
fn originated(job: i64, row: &Row) -> Result<Option<Change>> {
    let Raw(args) = row.get("args")?;
    let origin = serde_json::from_slice(args.get(1..).unwrap_or_default()).ok();
    Ok(origin.map(|origin| Change::Originated { job, origin }))
}

fn claimed(row: &Row) -> Result<Vec<Change>> {
    let batch: i64 = row.get("batch_id")?;
    let (slot, claim_slot) = (row.get("ready_slot")?, row.get("claim_slot")?);
    let (deadline, worker) = (row.get("deadline_at")?, row.get("worker_id")?);
    let seqs: Vec<i64> = row.get("lane_seqs")?;
    let jobs: Option<Vec<i64>> = row.get("job_ids")?;
    let attempts: Vec<i16> = row.get("attempts")?;
    let claims = seqs.iter().zip(batch..).enumerate().map(|(place, (&seq, receipt))| {
        let job = jobs.as_ref().map_or(Some(seq), |jobs| jobs.get(place).copied());
        let attempt = one_or_each(&attempts, place).context("a claim without attempts")?;
        let job = job.context("a claim without a job")?;
        Ok(Change::Claimed { job, seq, slot, receipt, claim_slot, attempt, deadline, worker })
    });
    claims.collect()
}

fn succeeded(row: &Row) -> Result<Vec<Change>> {
    let slot = row.get("ready_slot")?;
    let at = row.get("finalized_at")?;
    let seqs: Vec<i64> = row.get("lane_seqs")?;
    let jobs: Option<Vec<i64>> = row.get("job_ids")?;
    let attempts: Vec<i16> = row.get("attempts")?;
    let ends = seqs.iter().enumerate().map(|(place, &seq)| {
        let job = jobs.as_ref().map_or(Some(seq), |jobs| jobs.get(place).copied());
        let job = job.context("a success without a job")?;
        let attempt = one_or_each(&attempts, place).context("a success without an attempt")?;
        Ok(Change::Ended {
            job,
            slot,
            seq,
            end: End::Completed,
            at,
            attempt,
            in_batch: true,
            error: None,
        })
    });
    ends.collect()
}

/// The element for the job at `place`. An array of one element stands for every job of its row.
fn one_or_each(values: &[i16], place: usize) -> Option<i16> {
    if values.len() == 1 { values.first().copied() } else { values.get(place).copied() }
}

/// The last of the errors that a job's payload keeps.
fn last_error(row: &Row) -> Result<Option<String>> {
    let Some(Raw(raw)) = row.get::<Option<Raw<'_>>>("payload")? else { return Ok(None) };
    // jsonb's binary format: a byte for the version, then text.
    let payload: serde_json::Value = serde_json::from_slice(raw.get(1..).unwrap_or_default())?;
    let last = payload["errors"].as_array().and_then(|errors| errors.last());
    Ok(last.and_then(|last| Some(last["error"].as_str()?.to_owned())))
}

impl<'a> FromSql<'a> for At {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        Ok(Self(i64::from_be_bytes(raw.try_into()?)))
    }

    fn accepts(kind: &Type) -> bool {
        *kind == Type::TIMESTAMPTZ
    }
}
