//! Reads the replies to the steps for limited queues.

use std::time::Duration;

use awa_core::flow::{
    Arrival, Arrivals, Fairness, Flow, FlowAttempt, FlowRead, Group, GroupRead, GroupStatus, Halt,
    HaltedKey, Limit, LimitedQueue, Limits, Line, NO_HEAD, Order, OrderKey, OrderRead, ParkedJob,
    Placement, Rate, RateBucket, Served, Settings,
};
use awa_core::{
    Attempt, BatchId, ClaimedJob, Generation, Instant, JobId, LaneId, LaneSeq, Opening, Place,
    Priority, ReadyRef, Receipt, ReceiptId, Reply, RunLease, Segment, Slot, Step, UserError,
};

use super::{each, instant, queue_name, snapshot};
use crate::row::{Misshapen, Row, Timestamptz};
use crate::template::template;

fn time<R: Row>(row: &R, name: &str) -> Result<Instant, Misshapen> {
    Ok(row.get::<Timestamptz>(name)?.0)
}

pub(super) fn changed<R: Row>(step: &Step, row: &R) -> Result<Reply, Misshapen> {
    let queue = match step {
        Step::SetLimits { queue, .. }
        | Step::SetGroupLimit { queue, .. }
        | Step::PauseKey { queue, .. }
        | Step::ResumeKey { queue, .. }
        | Step::PauseGroup { queue, .. }
        | Step::ResumeGroup { queue, .. } => queue.to_string(),
        other => return Err(Misshapen::new(format!("{} changes no limits", other.name()))),
    };
    Ok(Reply::LimitsChanged(match row.get("outcome")? {
        "changed" => Ok(true),
        "unchanged" => Ok(false),
        "not_grouped" => Err(UserError::NotGrouped { queue }),
        "not_ordered" => Err(UserError::NotOrdered { queue }),
        "needs_group" => Err(UserError::KeyNeedsGroup { queue }),
        "halted" => Err(UserError::HasHaltedKeys { queue }),
        "ordered" => Err(UserError::HasOrderedJobs { queue }),
        "paused" => Err(UserError::HasPausedGroups { queue }),
        other => return Err(Misshapen::new(format!("the outcome {other:?} is unknown"))),
    }))
}

/// Check constraints keep the numbers positive.
fn limit<R: Row>(row: &R, [running, rate, period, burst]: [&str; 4]) -> Result<Limit, Misshapen> {
    let rate = row.get::<Option<i32>>(rate)?.map(|count| {
        let period = Duration::from_micros(row.get::<i64>(period)?.unsigned_abs());
        Ok::<_, Misshapen>(
            Rate::new(count.unsigned_abs(), period).burst(row.get::<i32>(burst)?.unsigned_abs()),
        )
    });
    Ok(Limit::new(row.get::<Option<i32>>(running)?.map(i32::unsigned_abs), rate.transpose()?))
}

const OWN: [&str; 4] = ["running", "rate", "period_us", "burst"];

fn limits<R: Row>(row: &R) -> Result<Option<Limits>, Misshapen> {
    let each_group = limit(row, ["group_running", "group_rate", "group_period_us", "group_burst"])?;
    let mut limits = Limits::new().total(limit(row, OWN)?).each_group(each_group);
    if let Some(arg) = row.get("group_by")? {
        limits = limits.group_by_arg(arg);
    }
    if let Some(arg) = row.get("order_by")? {
        limits = limits.order_by_arg(arg);
    }
    if row.get::<Option<bool>>("allow_unordered")?.is_some() {
        limits = limits.allow_unordered();
    }
    if row.get::<Option<bool>>("halt_on_failure")?.is_some() {
        limits = limits.halt_on_failure();
    }
    let limits = limits.fair_by(match row.get("fair_by")? {
        None => Fairness::Turn,
        Some("running") => Fairness::Running,
        Some(other) => return Err(Misshapen::new(format!("the fairness {other:?} is unknown"))),
    });
    Ok((!row.get::<bool>("is_removed")?).then_some(limits))
}

pub(super) fn declared<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    Ok(Reply::DeclaredLimitsRead(rows.first().map(limits).transpose()?.flatten().map(Box::new)))
}

pub(super) fn limited_queue<R: Row>(row: &R) -> Result<LimitedQueue, Misshapen> {
    Ok(LimitedQueue::new(queue_name(row)?, limits(row)?, instant(row, "active_at")?))
}

fn bucket<R: Row>(row: &R) -> Result<RateBucket, Misshapen> {
    Ok(RateBucket::new(row.get("level")?, row.get("level_at")?))
}

fn flow<R: Row>(row: &R, revision: i64) -> Result<Flow, Misshapen> {
    Ok(Flow::new(
        revision,
        row.get("epoch")?,
        row.get("version")?,
        row.get("clock")?,
        time(row, "read_at")?,
        row.get("checked_at")?,
        row.get("attempts")?,
        bucket(row)?,
        row.get("counter")?,
        row.get("due_from")?,
        row.get("expires_from")?,
        ReceiptId(row.get("attempts_from")?),
        row.get::<Option<i64>>("rekey_after")?.map(JobId),
        row.get("review_from")?,
        OrderKey::new(row.get("sweep_group")?, row.get("sweep_order")?),
        row.get("heads")?,
    ))
}

pub(super) fn flow_read<R: Row>(row: &R) -> Result<Reply, Misshapen> {
    let settings = |epoch| {
        Ok::<_, Misshapen>(Settings::new(limits(row)?, epoch, row.get("settings_version")?))
    };
    let settings = row.get::<Option<i64>>("settings_epoch")?.map(settings).transpose()?;
    let flow =
        row.get::<Option<i64>>("revision")?.map(|revision| flow(row, revision)).transpose()?;
    let (now, position) = (time(row, "now")?, LaneSeq(row.get("position")?));
    let read = FlowRead::new(now, position, row.get("paused")?, row.get("asked")?, settings, flow);
    Ok(Reply::FlowRead(Box::new(read)))
}

pub(super) fn parked<R: Row>(row: &R) -> Result<Arrival, Misshapen> {
    let (job, lane) = (JobId(row.get("job_id")?), LaneId(row.get("lane_id")?));
    Ok(Arrival::new(job, lane, None, row.get("group_name")?, row.get("order_name")?))
}

/// A parked job that a claim may start.
pub(super) fn claimable<R: Row>(row: &R) -> Result<Arrival, Misshapen> {
    let mut job = parked(row)?;
    job.is_last_attempt = row.get("is_last_attempt")?;
    job.is_expired = row.get("is_expired")?;
    job.bytes = row.get("bytes")?;
    Ok(job)
}

pub(super) fn arrivals<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    let (head, jobs) =
        rows.split_last().ok_or_else(|| Misshapen::new("a search without its last row"))?;
    let jobs = each(jobs, in_lane)?;
    let (seen, unreadable) =
        (snapshot(head.get("seen")?)?, head.get::<Option<i64>>("lane_id")?.map(LaneId));
    let mut found = Arrivals::new(seen, head.get("lanes")?, head.get("epoch")?, unreadable, jobs);
    for (row, job) in rows.iter().zip(&mut found.jobs) {
        job.is_last_attempt = row.get("is_last_attempt")?;
        job.is_expired = row.get("is_expired")?;
        found.has_rejoining |= job.order.is_some() && row.get::<Option<bool>>("rejoins")?.is_some();
    }
    found.left_from = head.get::<Option<i64>>("left_from")?.map(LaneSeq);
    found.open = Some(opening(head)?);
    Ok(Reply::ArrivalsFound(found))
}

fn opening<R: Row>(row: &R) -> Result<Opening, Misshapen> {
    let open: i64 = row.get("open_segment")?;
    let segment = Segment { slot: Slot((open % 1024) as i32), generation: Generation(open / 1024) };
    Ok(Opening { segment, strays: row.get("strays")? })
}

pub(super) fn attempt<R: Row>(row: &R) -> Result<(FlowAttempt, bool), Misshapen> {
    let (receipt, job) = (ReceiptId(row.get("receipt_id")?), JobId(row.get("job_id")?));
    Ok((
        FlowAttempt::new(receipt, job, row.get("group_name")?, row.get("order_name")?),
        row.get("is_open")?,
    ))
}

pub(super) fn order_key<R: Row>(row: &R) -> Result<OrderKey, Misshapen> {
    Ok(OrderKey::new(row.get("group_name")?, row.get("order_name")?))
}

fn group<R: Row>(row: &R, name: String) -> Result<GroupRead, Misshapen> {
    let (mut group, lines) = (Group::default(), row.get::<Option<Vec<i64>>>("lines")?);
    if let Some(lines) = &lines {
        (group.running, group.bucket, group.due) =
            (row.get("attempts")?, bucket(row)?, row.get("due")?);
        group.expires = row.get("expires")?;
        (group.turn, group.servings) = (row.get("turn")?, row.get("servings")?);
        let (pairs, _) = lines.as_chunks();
        let lines = Vec::from_iter(pairs.iter().map(|&[count, cursor]| Line::new(count, cursor)));
        group.lines = lines
            .try_into()
            .map_err(|_| Misshapen::new("a group without a line for each priority"))?;
    }
    group.name = name;
    let is_listed = row.get("is_listed")?;
    let until = instant(row, "paused_until")?;
    let mut read = GroupRead::new(group, lines.is_some(), is_listed, limit(row, OWN)?, until);
    read.ends_list = row.get("ends_list")?;
    read.line_max = row.get("line_max")?;
    Ok(read)
}

/// Adds the job in a row of `ReadGroups.sql` to its group.
fn add_parked<R: Row>(row: &R, group: &mut GroupRead) -> Result<(), Misshapen> {
    let Some(priority) = row.get::<Option<i16>>("priority")? else { return Ok(()) };
    let job = claimable(row)?;
    if let Some(key) = job.order_key()
        && let Some(head) = row.get::<Option<i64>>("head")?
    {
        let running = row.get("order_running")?;
        group.orders.push(Order::new(key, JobId(head), running, row.get("after_number")?));
    }
    group.parked.push(Placement::new(job, Some(Priority(priority)), row.get("flow_number")?));
    Ok(())
}

pub(super) fn groups<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    let now = time(rows.first().ok_or_else(|| Misshapen::new("groups without the clock"))?, "now")?;
    let mut groups: Vec<GroupRead> = Vec::new();
    for row in rows {
        let Some(name) = row.get::<Option<&str>>("group_name")? else { continue };
        let mut read = match groups.pop_if(|read| read.group.name == name) {
            Some(read) => read,
            None => group(row, name.to_owned())?,
        };
        add_parked(row, &mut read)?;
        groups.push(read);
    }
    Ok(Reply::GroupsRead { now, groups })
}

fn halt(by: i64) -> Halt {
    if by == 0 { Halt::Paused } else { Halt::Failed(JobId(by)) }
}

pub(super) fn halted_key<R: Row>(row: &R) -> Result<HaltedKey, Misshapen> {
    Ok(HaltedKey::new(
        row.get("group_name")?,
        row.get("order_name")?,
        halt(row.get("halted_by")?),
        time(row, "halted_at")?,
        row.get("waiting")?,
    ))
}

pub(super) fn order<R: Row>(row: &R) -> Result<OrderRead, Misshapen> {
    let key = order_key(row)?;
    let head = row.get::<Option<i64>>("head")?;
    let order = match head {
        Some(head) => Order::new(key, JobId(head), row.get("running")?, row.get("after_number")?),
        None => Order::new(key, NO_HEAD, 0, 0),
    };
    let successor = match row.get("flow_number")? {
        Some(number) => Some(Placement::new(claimable(row)?, None, number)),
        None => None,
    };
    let mut read = OrderRead::new(order, row.get("head_has_left")?, successor);
    read.halt = row.get::<Option<i64>>("halted_by")?.map(halt);
    read.is_new = head.is_none();
    Ok(read)
}

/// Reads the columns of `ClaimInPlace.sql`, which begin at `first`.
pub(super) fn claimed_job<R: Row>(row: &R, first: usize) -> Result<ClaimedJob, Misshapen> {
    macro_rules! place {
        ($name:literal) => {
            first + const { template!("flow/ClaimInPlace").place($name) }
        };
    }
    let index =
        Place::new(row.at(place!("place"))?).map_err(|error| Misshapen::new(error.to_string()))?;
    let (claim_slot, batch) =
        (Slot(row.at(place!("claim_slot"))?), BatchId(row.at(place!("batch_id"))?));
    Ok(ClaimedJob {
        receipt: Receipt {
            claim_slot,
            batch,
            index,
            job: JobId(row.at(place!("job_id"))?),
            run_lease: RunLease(row.at(place!("run_lease"))?),
        },
        attempt: Attempt(row.at(place!("attempt"))?),
        max_attempts: row.at(place!("max_attempts"))?,
        run_at: row.at::<Timestamptz>(place!("run_at"))?.0,
        created_at: row.at::<Timestamptz>(place!("created_at"))?.0,
        kind: row.at(place!("kind"))?,
        args: row.at(place!("args"))?,
        payload: row.at(place!("payload"))?,
    })
}

pub(super) fn served<R: Row>(row: &R) -> Result<Served, Misshapen> {
    const JOB: usize = template!("flow/ServeJobs").place("ClaimInPlace");
    if row.get::<Option<i64>>("batch_id")?.is_none() {
        return Ok(Served::Vanished(ReceiptId(row.get("receipt_id")?)));
    }
    claimed_job(row, JOB).map(Served::Claimed)
}

pub(super) fn group_status<R: Row>(row: &R) -> Result<GroupStatus, Misshapen> {
    let (name, until) = (row.get("group_name")?, instant(row, "paused_until")?);
    Ok(GroupStatus::new(name, row.get("waiting")?, row.get("attempts")?, limit(row, OWN)?, until))
}

pub(super) fn parked_job<R: Row>(row: &R) -> Result<ParkedJob, Misshapen> {
    let head = row.get::<Option<i64>>("head")?.map(JobId);
    let mut parked = ParkedJob::new(queue_name(row)?, row.get("group_name")?, head);
    parked.halt = row.get::<Option<i64>>("halted_by")?.map(halt);
    Ok(parked)
}

pub(super) fn in_lane<R: Row>(row: &R) -> Result<Arrival, Misshapen> {
    let mut job = parked(row)?;
    let slot = Slot(row.get("ready_slot")?);
    job.position = Some(ReadyRef { slot, lane: job.lane, lane_seq: LaneSeq(row.get("lane_seq")?) });
    Ok(job)
}
