//! Reads the replies to the steps for promises.

use awa_core::graph::{Abandoned, Bond, Need, Node, Waited};
use awa_core::mailbox::{Message, SendOutcome};
use awa_core::ops::{EndRecord, Related};
use awa_core::overview::{FoundWorkflows, JobSummary, Relation, Relative};
use awa_core::promise::{
    BatchProgress, DuePromise, Handle, Promise, PromiseKind, PromiseOutcome, SignalOutcome,
    Tracked, Watch,
};
use awa_core::{Instant, JobId, JobState, Reply, RunLease, Slot, UserError};

use super::{each, instant};
use crate::row::{JsonText, Misshapen, Row, Xid8};

/// Reads a column that holds one of an enum's words, or NULL.
fn word<R: Row, T>(
    row: &R,
    name: &str,
    read: fn(&str) -> Option<T>,
) -> Result<Option<T>, Misshapen> {
    let known = |word| read(word).ok_or_else(|| Misshapen::new(format!("{name} is {word:?}")));
    row.get::<Option<&str>>(name)?.map(known).transpose()
}

fn required<R: Row, T>(row: &R, name: &str, read: fn(&str) -> Option<T>) -> Result<T, Misshapen> {
    word(row, name, read)?.ok_or_else(|| Misshapen::new(format!("{name} is NULL")))
}

fn handle(text: &str) -> Option<Handle> {
    text.parse().ok()
}

fn now<R: Row>(rows: &[R]) -> Result<Option<Instant>, Misshapen> {
    rows.first().map_or(Ok(None), |row| instant(row, "now"))
}

pub(super) fn tracked<R: Row>(row: &R) -> Result<Reply, Misshapen> {
    let id = || required(row, "handle", |id| id.parse().ok().map(JobId));
    Ok(Reply::JobsTracked(match row.get("problem")? {
        None => {
            let xid = row.get::<Option<Xid8>>("xid")?.map(|Xid8(xid)| xid);
            Ok(Tracked::new(required(row, "handle", handle)?, word(row, "follow_up", handle)?, xid))
        }
        Some("unknown") => {
            Err(UserError::UnknownHandle { handle: required(row, "handle", handle)? })
        }
        Some("finished") => Err(UserError::BatchFinished),
        Some("tolerant") => Err(UserError::TolerantBatch { batch: id()? }),
        Some("untracked") => Err(UserError::UntrackedHolder { job: id()? }),
        Some("other parents") => Err(UserError::HolderLacksParent { job: id()? }),
        Some(other) => return Err(Misshapen::new(format!("the problem {other:?} is unknown"))),
    }))
}

pub(super) fn signal_sent<R: Row>(row: &R) -> Result<Reply, Misshapen> {
    let xid = row.get::<Option<Xid8>>("xid")?.map(|Xid8(xid)| xid);
    Ok(Reply::SignalSent { outcome: required(row, "outcome", SignalOutcome::from_word)?, xid })
}

pub(super) fn message_sent<R: Row>(row: &R) -> Result<Reply, Misshapen> {
    let xid = row.get::<Option<Xid8>>("xid")?.map(|Xid8(xid)| xid);
    Ok(Reply::MessageSent { outcome: required(row, "outcome", SendOutcome::from_word)?, xid })
}

pub(super) fn message<R: Row>(row: &R) -> Result<Message, Misshapen> {
    let JsonText(value) = row.get("value")?;
    Ok(Message { number: row.get("number")?, value })
}

pub(super) fn written<R: Row>(row: &R) -> Result<Reply, Misshapen> {
    Ok(Reply::PromiseWritten(match row.get("outcome")? {
        "new" => Ok(true),
        "exists" => Ok(false),
        "ended" => Err(UserError::AttemptEnded),
        "mailbox" => Err(UserError::IsMailbox),
        "retried" => Err(UserError::FailureRetried),
        "unknown" => Err(UserError::UnknownHandle { handle: required(row, "awaited", handle)? }),
        other => return Err(Misshapen::new(format!("the outcome {other:?} is unknown"))),
    }))
}

fn promise<R: Row>(row: &R) -> Result<Promise, Misshapen> {
    let kind = required(row, "kind", PromiseKind::from_word)?;
    let secret = word(row, "secret", |hex| u128::from_str_radix(hex, 16).ok())?;
    let mut promise = Promise::new(JobId(row.get("job_id")?), row.get("name")?, kind, secret);
    promise.outcome = word(row, "outcome", PromiseOutcome::from_word)?;
    promise.value = row.get::<Option<JsonText>>("value")?.map(|JsonText(text)| text);
    promise.deadline = instant(row, "deadline")?;
    if row.place("settled_at").is_some() {
        promise.settled_at = instant(row, "settled_at")?;
    }
    Ok(promise)
}

pub(super) fn promises<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    Ok(Reply::PromisesRead { now: now(rows)?, promises: each(rows, promise)? })
}

pub(super) fn watch<R: Row>(row: &R) -> Result<(Watch, bool), Misshapen> {
    let (job, on_job) = (JobId(row.get("job_id")?), JobId(row.get("on_job")?));
    let run_lease = row.get::<Option<i64>>("run_lease")?.map(RunLease);
    Ok((Watch::new(job, run_lease, on_job, row.get("on_name")?), row.get("is_free")?))
}

pub(super) fn need<R: Row>(row: &R) -> Result<(JobId, JobId), Misshapen> {
    Ok((JobId(row.get("job_id")?), JobId(row.get("on_job")?)))
}

fn node<R: Row>(row: &R, prefix: &str) -> Result<Node, Misshapen> {
    let column = |name: &str| [prefix, name].concat();
    let kind = required(row, &column("kind"), PromiseKind::from_word)?;
    let mut node = Node::new(JobId(row.get(&column("job_id"))?), kind);
    node.outcome = word(row, &column("outcome"), PromiseOutcome::from_word)?;
    node.earlier_outcome = word(row, &column("earlier_outcome"), PromiseOutcome::from_word)?;
    node.is_strict = row.get(&column("is_strict"))?;
    node.is_stopped = row.get(&column("is_stopped"))?;
    node.is_kept = row.get(&column("is_kept"))?;
    Ok(node)
}

pub(super) fn related<R: Row>(row: &R) -> Result<Need, Misshapen> {
    let mut need = Need::new(node(row, "")?, node(row, "on_")?, row.get("gates")?);
    need.owner.is_deliberate = row.get("is_deliberate")?;
    need.target.is_deliberate = row.get("on_is_deliberate")?;
    need.owner.has_run_hook = row.get("has_run_hook")?;
    need.target.has_run_hook = row.get("on_has_run_hook")?;
    need.child = word(row, "child", Bond::from_word)?;
    need.wait = word(row, "wait", Waited::from_word)?;
    need.abandoned = word(row, "abandoned", Abandoned::from_word)?;
    Ok(need)
}

pub(super) fn surveyed<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    let mut related = each(rows, surveyed_job)?;
    related.sort_unstable_by_key(|job| job.node.id);
    Ok(Reply::NeedsSurveyed(related))
}

fn surveyed_job<R: Row>(row: &R) -> Result<Related, Misshapen> {
    let ending = match (
        row.get("expired")?,
        row.get::<Option<i32>>("slot")?.zip(instant(row, "finalized_at")?),
    ) {
        (Some(rows), _) => EndRecord::Expired { rows },
        (None, Some((slot, at))) => EndRecord::Stored { slot: Slot(slot), at },
        (None, None) => instant(row, "batch_failed_at")?
            .map_or(EndRecord::None, |at| EndRecord::FailedBatch { at }),
    };
    let mut owners = Vec::from_iter(row.get::<Vec<i64>>("owners")?.into_iter().map(JobId));
    owners.sort_unstable();
    Ok(Related { node: node(row, "")?, ending, owners })
}

pub(super) fn relative<R: Row>(row: &R) -> Result<Relative, Misshapen> {
    let relation = required(row, "relation", Relation::from_word)?;
    Ok(Relative::new(relation, promise(row)?, row.get("is_detached")?))
}

pub(super) fn workflows<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    let mut page = FoundWorkflows::default();
    for row in rows {
        page.reached = row.get::<Option<i64>>("reached")?.map(JobId);
        if row.get::<Option<i64>>("job_id")?.is_some() {
            page.found.push(promise(row)?);
        }
    }
    Ok(Reply::WorkflowsFound(page))
}

pub(super) fn summary<R: Row>(row: &R) -> Result<JobSummary, Misshapen> {
    let state = required(row, "state", JobState::from_word)?;
    let created_at =
        instant(row, "created_at")?.ok_or_else(|| Misshapen::new("created_at is NULL"))?;
    Ok(JobSummary::new(JobId(row.get("job_id")?), row.get("kind")?, state, created_at))
}

pub(super) fn progress<R: Row>(row: &R) -> Result<BatchProgress, Misshapen> {
    let mut progress = BatchProgress::default();
    (progress.pending, progress.completed) = (row.get("pending")?, row.get("completed")?);
    (progress.failed, progress.cancelled) = (row.get("failed")?, row.get("cancelled")?);
    Ok(progress)
}

pub(super) fn due<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    let due = |row: &R| {
        let (job, state) = (JobId(row.get("job_id")?), word(row, "state", JobState::from_word)?);
        let mut due =
            DuePromise::new(job, row.get("is_batch")?, instant(row, "settled_at")?, state);
        due.watches = row.get::<Option<i64>>("watches")?.map(JobId);
        due.is_tracked = row.get("is_tracked")?;
        Ok(due)
    };
    Ok(Reply::DuePromisesLocked { now: now(rows)?, due: each(rows, due)? })
}
