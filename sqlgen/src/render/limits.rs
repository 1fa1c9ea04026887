//! Renders the steps for limited queues.

use awa_core::flow::{
    FlowChanges, Limit, Limits, OrderKey, PAGE, PARKED_BYTES_MAX, Placement, Take,
};
use awa_core::internal::LimitedRequest;
use awa_core::limits::CLAIM_BYTES_MAX;
use awa_core::{
    Instant, JobId, LaneId, LaneSeq, QueueName, ReadyRef, ReceiptId, Span, Window, WorkerId,
};

use super::{Texts, sql, values};
use crate::Statement;
use crate::encode::Values;

const OF_QUEUE: [&str; 4] = ["running", "rate", "period_us", "burst"];
const OF_GROUP: [&str; 4] = ["group_running", "group_rate", "group_period_us", "group_burst"];

/// Limits have been checked, so their numbers fit.
fn limit(
    values: Values,
    [running, count, period, burst]: [&'static str; 4],
    limit: Limit,
) -> Values {
    let rate = limit.max_rate();
    values
        .set(running, limit.max_running().map(u32::cast_signed))
        .set(count, rate.map(|rate| rate.count().cast_signed()))
        .set(period, rate.map(|rate| Span::from(rate.period()).us()))
        .set(burst, rate.map(|rate| rate.max_burst().cast_signed()))
}

fn of_queue(queue: &QueueName) -> Values {
    Values::default().set("queue", queue.as_str())
}

fn settings(queue: &QueueName, limits: &Limits) -> Values {
    let values = limit(of_queue(queue), OF_QUEUE, limits.queue_limit());
    limit(values.set("group_by", limits.group_arg()), OF_GROUP, limits.group_limit())
        .set("order_by", limits.order_arg())
        .set("fair_by", limits.fairness().as_str())
        .set("allow_unordered", limits.allows_unordered())
}

pub(super) fn set(sql: &Texts, queue: &QueueName, limits: Option<&Limits>) -> Statement {
    let Some(limits) = limits else {
        return sql.plan_and_bind(sql!(flow, "SetLimits").part("remove"), of_queue(queue));
    };
    sql.plan_and_bind(sql!(flow, "SetLimits").part("set"), settings(queue, limits))
}

pub(super) fn lock(sql: &Texts, queue: &QueueName) -> Statement {
    sql.plan_and_bind(sql!(flow, "LockLimits"), of_queue(queue))
}

pub(super) fn read_declared(sql: &Texts, queue: &QueueName) -> Statement {
    sql.plan_and_bind(sql!(flow, "ReadDeclaredLimits"), of_queue(queue))
}

pub(super) fn store_declared(sql: &Texts, queue: &QueueName, limits: &Limits) -> Statement {
    sql.plan_and_bind(sql!(flow, "StoreDeclaredLimits"), settings(queue, limits))
}

pub(super) fn set_group(sql: &Texts, queue: &QueueName, group: &str, own: Limit) -> Statement {
    sql.plan_and_bind(
        sql!(flow, "SetGroupLimit"),
        limit(values![queue.as_str(), group], OF_GROUP, own),
    )
}

pub(super) fn end_pauses(sql: &Texts, queue: &QueueName, groups: &[String]) -> Statement {
    let values = of_queue(queue).set_all("groups", groups.iter().map(String::as_str));
    sql.plan_and_bind(sql!(flow, "EndGroupPauses"), values)
}

pub(super) fn pause_groups(sql: &Texts, attempts: &[(ReceiptId, Span)]) -> Statement {
    let values = values![].many(attempts.iter().map(|(receipt, _)| receipt.0));
    sql.plan_and_bind(
        sql!(flow, "PauseGroupsOf"),
        values.many(attempts.iter().map(|(_, span)| span.us())),
    )
}

fn waiting(queue: &QueueName, window: &Window, rows: i64) -> Values {
    let seen = window.seen.as_ref().map(ToString::to_string);
    let only = window.only();
    values![queue.as_str(), seen.as_deref(), window.frontier.map(|frontier| frontier.0)]
        .many(window.samples.iter().map(|sample| sample.position.0))
        .many(window.samples.iter().map(|sample| sample.xid.0.cast_signed()))
        .one(PAGE)
        .one(PARKED_BYTES_MAX)
        .one(rows)
        .one(only.map(|open| open.segment.slot.0))
        .one(only.map(|open| open.segment.generation.0))
        .one(only.map(|open| open.strays))
}

pub(super) fn find_waiting(
    sql: &Texts,
    queue: &QueueName,
    window: &Window,
    rows: i64,
) -> Statement {
    let slot = window.only().map(|open| open.segment.slot);
    sql.bind(sql!(flow, "FindWaiting").in_slot(slot), waiting(queue, window, rows))
}

pub(super) fn claim_within_limit(sql: &Texts, request: &LimitedRequest) -> Statement {
    let values = waiting(&request.queue, &request.window, request.rows)
        .one(request.deadline.map(Span::us))
        .one(request.worker.map(|worker| worker.0))
        .many(request.closed.iter().map(|receipt| receipt.0))
        .many(request.unused.keys().map(|receipt| receipt.0))
        .many(request.unused.values().copied())
        .one(request.checks_all);
    sql.bind(sql!(flow, "ClaimWithinLimit"), values)
}

pub(super) fn claim_in_place(
    sql: &Texts,
    (jobs, settled): (&[ReadyRef], LaneSeq),
    (at, deadline, worker): (Instant, Option<Span>, Option<WorkerId>),
) -> Statement {
    let values = values![]
        .many(jobs.iter().map(|job| job.slot.0))
        .many(jobs.iter().map(|job| job.lane.0))
        .many(jobs.iter().map(|job| job.lane_seq.0))
        .one(settled.0)
        .one(at)
        .one(deadline.map(|span| at.after(span)))
        .one(worker.map(|worker| worker.0));
    let slot = jobs.first().map(|job| job.slot);
    let slot = slot.filter(|slot| jobs.iter().all(|job| job.slot == *slot));
    sql.bind(sql!(flow, "ClaimInPlace").in_slot(slot), values)
}

pub(super) fn check(
    sql: &Texts,
    queue: &QueueName,
    receipts: &[ReceiptId],
    from: Option<ReceiptId>,
) -> Statement {
    let values = values![queue.as_str()].many(receipts.iter().map(|receipt| receipt.0));
    sql.bind(sql!(flow, "CheckAttempts"), values.one(from.map(|receipt| receipt.0)))
}

pub(super) fn find_running(sql: &Texts, queue: &QueueName, keys: &Limits) -> Statement {
    sql.plan_and_bind(
        sql!(flow, "FindRunning"),
        values![queue.as_str(), keys.group_arg(), keys.order_arg()],
    )
}

pub(super) fn find_parked(
    sql: &Texts,
    queue: &QueueName,
    keys: &Limits,
    after: JobId,
) -> Statement {
    let values = values![
        queue.as_str(),
        keys.group_arg(),
        keys.order_arg(),
        after.0,
        PAGE,
        PARKED_BYTES_MAX
    ];
    sql.plan_and_bind(sql!(flow, "FindParked"), values)
}

pub(super) fn read_groups(
    sql: &Texts,
    queue: &QueueName,
    names: &[String],
    ((from, to), listed): ((i64, i64), i64),
) -> Statement {
    let values = values![queue.as_str()].many(names.iter().map(String::as_str));
    sql.bind(sql!(flow, "ReadGroups"), values.one(from).one(listed).one(to))
}

fn keys<'a>(values: Values, keys: impl Iterator<Item = &'a OrderKey> + Clone) -> Values {
    values.many(keys.clone().map(|key| &*key.group)).many(keys.map(|key| &*key.name))
}

pub(super) fn read_orders(sql: &Texts, queue: &QueueName, asked: &[(OrderKey, bool)]) -> Statement {
    let values = keys(values![queue.as_str()], asked.iter().map(|(key, _)| key));
    sql.bind(sql!(flow, "ReadOrders"), values.many(asked.iter().map(|(_, searches)| *searches)))
}

pub(super) fn find_ordered(sql: &Texts, queue: &QueueName, asked: &[OrderKey]) -> Statement {
    sql.plan_and_bind(sql!(flow, "FindOrdered"), keys(values![queue.as_str()], asked.iter()))
}

fn places(values: Values, jobs: &[Placement]) -> Values {
    values
        .many(jobs.iter().map(|job| &*job.arrival.group))
        .many(jobs.iter().map(|job| job.arrival.order.as_deref()))
        .many(jobs.iter().map(|job| job.priority.map(|priority| priority.0)))
        .many(jobs.iter().map(|job| job.number))
}

pub(super) fn park(
    sql: &Texts,
    queue: &QueueName,
    jobs: &[Placement],
    spent_to: LaneSeq,
) -> Statement {
    let values = values![queue.as_str(), spent_to.0]
        .many(jobs.iter().map(|job| job.arrival.position.map(|at| at.slot.0)))
        .many(jobs.iter().map(|job| job.arrival.lane.0))
        .many(jobs.iter().map(|job| job.arrival.position.map(|at| at.lane_seq.0)));
    sql.bind(sql!(flow, "ParkJobs"), places(values, jobs))
}

pub(super) fn repark(sql: &Texts, jobs: &[Placement]) -> Statement {
    let values = values![].many(jobs.iter().map(|job| job.arrival.job.0)).many::<i64>([]);
    sql.bind(sql!(flow, "ReparkJobs"), places(values, jobs))
}

pub(super) fn move_parked(sql: &Texts, jobs: &[(JobId, LaneId)]) -> Statement {
    let values =
        values![].many(jobs.iter().map(|(job, _)| job.0)).many(jobs.iter().map(|(_, lane)| lane.0));
    sql.plan_and_bind(sql!(flow, "MoveParked"), values)
}

fn lines(queue: &QueueName, takes: &[Take]) -> Values {
    values![queue.as_str()]
        .many(takes.iter().map(|take| &*take.group))
        .many(takes.iter().map(|take| take.priority.0))
        .many(takes.iter().map(|take| take.after))
        .many(takes.iter().map(|take| take.jobs))
}

pub(super) fn count_lines(sql: &Texts, queue: &QueueName, takes: &[Take]) -> Statement {
    sql.bind(sql!(flow, "CountLines"), lines(queue, takes))
}

pub(super) fn serve(
    sql: &Texts,
    (queue, takes, spent_to): (&QueueName, &[Take], LaneSeq),
    (at, deadline, worker): (Instant, Option<Span>, Option<WorkerId>),
) -> Statement {
    let values = lines(queue, takes)
        .one(CLAIM_BYTES_MAX)
        .one(spent_to.0)
        .one(at)
        .one(deadline.map(|span| at.after(span)))
        .one(worker.map(|worker| worker.0));
    sql.bind(sql!(flow, "ServeJobs"), values)
}

pub(super) fn store(sql: &Texts, changes: &FlowChanges) -> Statement {
    let FlowChanges { queue, flow, groups, orders, attempts, .. } = changes;
    let values = Values::default()
        .set("queue", queue.as_str())
        .set("revision", flow.revision)
        .set("epoch", flow.epoch)
        .set("version", flow.version)
        .set("clock", flow.clock)
        .set("read_at", flow.read_at)
        .set("checked_at", flow.checked_at)
        .set("running", flow.running)
        .set("level", flow.bucket.level)
        .set("level_at", flow.bucket.at)
        .set("counter", flow.counter)
        .set("due_from", flow.due_from)
        .set("attempts_from", flow.attempts_from.0)
        .set("rekey_after", flow.rekey_after.map(|job| job.0))
        .set("review_from", flow.review_from.as_deref())
        .set("sweep_group", &*flow.sweep_from.group)
        .set("sweep_order", &*flow.sweep_from.name)
        .set_all("idle_groups", changes.idle_groups.iter().map(String::as_str))
        .set_all("groups", groups.iter().map(|group| &*group.name))
        .set_all("group_running", groups.iter().map(|group| group.running))
        .set_all("group_levels", groups.iter().map(|group| group.bucket.level))
        .set_all("group_levels_at", groups.iter().map(|group| group.bucket.at))
        .set_all("group_due", groups.iter().map(|group| group.due))
        .set_all("group_turns", groups.iter().map(|group| group.turn))
        .set_all("group_servings", groups.iter().map(|group| group.servings))
        .set_all(
            "group_lines",
            groups
                .iter()
                .flat_map(|group| group.lines)
                .flat_map(|line| [line.waiting, line.cursor]),
        )
        .set_all("ended_groups", changes.ended_orders.iter().map(|key| &*key.group))
        .set_all("ended_orders", changes.ended_orders.iter().map(|key| &*key.name))
        .set_all("order_groups", orders.iter().map(|order| &*order.key.group))
        .set_all("orders", orders.iter().map(|order| &*order.key.name))
        .set_all("order_heads", orders.iter().map(|order| order.head.0))
        .set_all("order_running", orders.iter().map(|order| order.running))
        .set_all("order_cursors", orders.iter().map(|order| order.cursor))
        .set_all("released", changes.released.iter().map(|receipt| receipt.0))
        .set_all("receipts", attempts.iter().map(|attempt| attempt.receipt.0))
        .set_all("attempt_jobs", attempts.iter().map(|attempt| attempt.job.0))
        .set_all("attempt_groups", attempts.iter().map(|attempt| &*attempt.group))
        .set_all("attempt_orders", attempts.iter().map(|attempt| attempt.order.as_deref()))
        .set("expires_from", flow.expires_from)
        .set_all("group_expires", groups.iter().map(|group| group.expires))
        .set("heads", flow.heads);
    sql.bind(sql!(flow, "StoreFlow"), values)
}

fn key_args(values: Values, keys: &Limits) -> Values {
    values.set("group_by", keys.group_arg()).set("order_by", keys.order_arg())
}

pub(super) fn list_in_lanes(
    sql: &Texts,
    queue: &QueueName,
    keys: &Limits,
    after: LaneSeq,
    limit: i64,
) -> Statement {
    let values = key_args(Values::default().set("queue", queue.as_str()), keys);
    sql.plan_and_bind(
        sql!(flow, "ListInLanes"),
        values.set("after", after.0).set("max_rows", limit),
    )
}

pub(super) fn deferred_keys(sql: &Texts, jobs: &[JobId], keys: &Limits) -> Statement {
    sql.bind(sql!(flow, "ReadDeferredKeys"), key_args(super::actions::jobs(jobs), keys))
}
