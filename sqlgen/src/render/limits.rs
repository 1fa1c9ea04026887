//! Renders the steps for limited queues.

use awa_core::flow::{
    DUE_AHEAD_US, FlowChanges, Limit, Limits, OrderKey, PAGE, PARKED_BYTES_MAX, Placement,
};
use awa_core::{
    Instant, JobId, LaneId, LaneSeq, QueueName, ReadyRef, ReceiptId, Span, Window, WorkerId,
};

use super::{Query, Texts, ids, sql};
use crate::Statement;

/// A limit as it is stored. Limits have been checked, so their numbers fit.
struct StoredLimit {
    running: Option<i32>,
    rate: Option<i32>,
    period_us: Option<i64>,
    burst: Option<i32>,
}

fn stored(limit: Limit) -> StoredLimit {
    let rate = limit.max_rate();
    StoredLimit {
        running: limit.max_running().map(u32::cast_signed),
        rate: rate.map(|rate| rate.count().cast_signed()),
        period_us: rate.map(|rate| Span::from(rate.period()).us()),
        burst: rate.map(|rate| rate.max_burst().cast_signed()),
    }
}

pub(super) fn settings(queue: &QueueName, limits: &Limits) -> Query {
    let total = stored(limits.queue_limit());
    let group = stored(limits.group_limit());
    sql!(
        "flow/StoreDeclaredLimits",
        queue = queue.as_str(),
        running = total.running,
        rate = total.rate,
        period_us = total.period_us,
        burst = total.burst,
        group_by = limits.group_arg(),
        group_running = group.running,
        group_rate = group.rate,
        group_period_us = group.period_us,
        group_burst = group.burst,
        order_by = limits.order_arg(),
        fair_by = limits.fairness().as_str(),
        allow_unordered = limits.allows_unordered(),
        halt_on_failure = limits.halts_on_failure()
    )
}

pub(super) fn set(sql: &Texts, queue: &QueueName, limits: Option<&Limits>) -> Statement {
    let Some(limits) = limits else {
        return sql.plan_and_bind(sql!("flow/SetLimits"["remove"], queue = queue.as_str()));
    };
    sql.plan_and_bind(sql!("flow/SetLimits"["set"], StoreDeclaredLimits = settings(queue, limits)))
}

pub(super) fn set_group(sql: &Texts, queue: &QueueName, group: &str, own: Limit) -> Statement {
    let own = stored(own);
    sql.plan_and_bind(sql!(
        "flow/SetGroupLimit",
        queue = queue.as_str(),
        group = group,
        running = own.running,
        rate = own.rate,
        period_us = own.period_us,
        burst = own.burst
    ))
}

pub(super) fn end_pauses(sql: &Texts, queue: &QueueName, groups: &[String]) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/EndGroupPauses",
        queue = queue.as_str(),
        groups = groups.iter().map(String::as_str)
    ))
}

pub(super) fn pause_groups(sql: &Texts, attempts: &[(ReceiptId, Span)]) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/PauseGroupsOf",
        receipts = attempts.iter().map(|(receipt, _)| receipt.0),
        spans_us = attempts.iter().map(|(_, span)| span.us())
    ))
}

pub(super) fn end_halts(sql: &Texts, queue: &QueueName, heads: &[(OrderKey, JobId)]) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/EndHalts",
        queue = queue.as_str(),
        groups = heads.iter().map(|(key, _)| &*key.group),
        orders = heads.iter().map(|(key, _)| &*key.name),
        jobs = heads.iter().map(|(_, job)| job.0)
    ))
}

pub(super) fn find_waiting(
    sql: &Texts,
    queue: &QueueName,
    window: &Window,
    rows: i64,
    past_burst: bool,
) -> Statement {
    let seen = window.seen.as_ref().map(ToString::to_string);
    let only = window.only();
    let query = sql!(
        "flow/FindWaiting",
        queue = queue.as_str(),
        seen = seen.as_deref(),
        frontier = window.frontier.map(|frontier| frontier.0),
        sample_positions = window.samples.iter().map(|sample| sample.position.0),
        sample_xids = window.samples.iter().map(|sample| sample.xid.0.cast_signed()),
        page = PAGE,
        bytes_max = PARKED_BYTES_MAX,
        capacity = rows,
        slot = only.map(|open| open.segment.slot.0),
        generation = only.map(|open| open.segment.generation.0),
        strays = only.map(|open| open.strays),
        past_burst = past_burst
    );
    sql.bind(query.in_slot(only.map(|open| open.segment.slot)))
}

pub(super) fn claim_in_place(
    sql: &Texts,
    (jobs, settled): (&[ReadyRef], LaneSeq),
    (at, deadline, worker): (Instant, Option<Span>, Option<WorkerId>),
) -> Statement {
    let slot = jobs.first().map(|job| job.slot);
    let slot = slot.filter(|slot| jobs.iter().all(|job| job.slot == *slot));
    sql.bind(
        sql!(
            "flow/ClaimInPlace",
            slots = jobs.iter().map(|job| job.slot.0),
            lanes = jobs.iter().map(|job| job.lane.0),
            positions = jobs.iter().map(|job| job.lane_seq.0),
            settled = settled.0,
            attempted_at = at,
            deadline_at = deadline.map(|span| at.after(span)),
            worker = worker.map(|worker| worker.0)
        )
        .in_slot(slot),
    )
}

pub(super) fn check(
    sql: &Texts,
    queue: &QueueName,
    receipts: &[ReceiptId],
    from: Option<ReceiptId>,
) -> Statement {
    sql.bind(sql!(
        "flow/CheckAttempts",
        queue = queue.as_str(),
        receipts = receipts.iter().map(|receipt| receipt.0),
        from = from.map(|receipt| receipt.0)
    ))
}

pub(super) fn find_running(sql: &Texts, queue: &QueueName, keys: &Limits) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/FindRunning",
        queue = queue.as_str(),
        group_by = keys.group_arg(),
        order_by = keys.order_arg()
    ))
}

pub(super) fn find_parked(
    sql: &Texts,
    queue: &QueueName,
    keys: &Limits,
    after: JobId,
) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/FindParked",
        queue = queue.as_str(),
        group_by = keys.group_arg(),
        order_by = keys.order_arg(),
        after = after.0,
        limit = PAGE,
        bytes_max = PARKED_BYTES_MAX
    ))
}

pub(super) fn read_groups(
    sql: &Texts,
    queue: &QueueName,
    names: Option<&[String]>,
    (listed, rows): (i64, i64),
) -> Statement {
    sql.bind(sql!(
        "flow/ReadGroups",
        queue = queue.as_str(),
        names = names.unwrap_or_default().iter().map(String::as_str),
        uses_notes = names.is_none(),
        listed = listed,
        rows = rows,
        ahead_us = DUE_AHEAD_US
    ))
}

pub(super) fn read_orders(sql: &Texts, queue: &QueueName, keys: Option<&[OrderKey]>) -> Statement {
    let asked = keys.unwrap_or_default();
    sql.bind(sql!(
        "flow/ReadOrders",
        queue = queue.as_str(),
        groups = asked.iter().map(|key| &*key.group),
        orders = asked.iter().map(|key| &*key.name),
        searches = asked.iter().map(|_| true),
        uses_notes = keys.is_none()
    ))
}

pub(super) fn find_ordered(sql: &Texts, queue: &QueueName, asked: &[OrderKey]) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/FindOrdered",
        queue = queue.as_str(),
        groups = asked.iter().map(|key| &*key.group),
        orders = asked.iter().map(|key| &*key.name)
    ))
}

pub(super) fn park(
    sql: &Texts,
    queue: &QueueName,
    jobs: &[Placement],
    spent_to: LaneSeq,
) -> Statement {
    sql.bind(sql!(
        "flow/ParkJobs",
        queue = queue.as_str(),
        spent_to = spent_to.0,
        slots = jobs.iter().map(|job| job.arrival.position.map(|at| at.slot.0)),
        lanes = jobs.iter().map(|job| job.arrival.lane.0),
        positions = jobs.iter().map(|job| job.arrival.position.map(|at| at.lane_seq.0)),
        groups = jobs.iter().map(|job| &*job.arrival.group),
        orders = jobs.iter().map(|job| job.arrival.order.as_deref()),
        priorities = jobs.iter().map(|job| job.priority.map(|priority| priority.0)),
        numbers = jobs.iter().map(|job| job.number)
    ))
}

pub(super) fn repark(sql: &Texts, jobs: &[Placement]) -> Statement {
    sql.bind(sql!(
        "flow/ReparkJobs",
        jobs = jobs.iter().map(|job| job.arrival.job.0),
        lanes = std::iter::empty::<i64>(),
        groups = jobs.iter().map(|job| &*job.arrival.group),
        orders = jobs.iter().map(|job| job.arrival.order.as_deref()),
        priorities = jobs.iter().map(|job| job.priority.map(|priority| priority.0)),
        numbers = jobs.iter().map(|job| job.number)
    ))
}

pub(super) fn move_parked(sql: &Texts, jobs: &[(JobId, LaneId)]) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/MoveParked",
        jobs = jobs.iter().map(|(job, _)| job.0),
        lanes = jobs.iter().map(|(_, lane)| lane.0)
    ))
}

pub(super) fn serve(
    sql: &Texts,
    (queue, jobs, spent_to): (&QueueName, &[Placement], LaneSeq),
    (at, deadline, worker): (Instant, Option<Span>, Option<WorkerId>),
) -> Statement {
    sql.bind(sql!(
        "flow/ServeJobs",
        queue = queue.as_str(),
        groups = jobs.iter().map(|job| &*job.arrival.group),
        priorities = jobs.iter().map(|job| job.priority.map(|priority| priority.0)),
        numbers = jobs.iter().map(|job| job.number),
        spent_to = spent_to.0,
        attempted_at = at,
        deadline_at = deadline.map(|span| at.after(span)),
        worker = worker.map(|worker| worker.0)
    ))
}

pub(super) fn store(sql: &Texts, changes: &FlowChanges) -> Statement {
    let FlowChanges { queue, flow, groups, orders, adopted, started, .. } = changes;
    let of_adopted = adopted.iter().map(|it| (it.job, &*it.group, it.order.as_deref()));
    let of_started = started.iter().map(|it| (it.job, &*it.group, it.order.as_deref()));
    let attempts = Vec::from_iter(of_adopted.chain(of_started));
    sql.bind(sql!(
        "flow/StoreFlow",
        queue = queue.as_str(),
        revision = flow.revision,
        epoch = flow.epoch,
        version = flow.version,
        clock = flow.clock,
        read_at = flow.read_at,
        checked_at = flow.checked_at,
        running = flow.running,
        level = flow.bucket.level,
        level_at = flow.bucket.at,
        counter = flow.counter,
        due_from = flow.due_from,
        attempts_from = flow.attempts_from.0,
        rekey_after = flow.rekey_after.map(|job| job.0),
        review_from = flow.review_from.as_deref(),
        sweep_group = &*flow.sweep_from.group,
        sweep_order = &*flow.sweep_from.name,
        idle_groups = changes.idle_groups.iter().map(String::as_str),
        groups = groups.iter().map(|group| &*group.name),
        group_running = groups.iter().map(|group| group.running),
        group_levels = groups.iter().map(|group| group.bucket.level),
        group_levels_at = groups.iter().map(|group| group.bucket.at),
        group_due = groups.iter().map(|group| group.due),
        group_turns = groups.iter().map(|group| group.turn),
        group_servings = groups.iter().map(|group| group.servings),
        group_lines = groups
            .iter()
            .flat_map(|group| group.lines)
            .flat_map(|line| [line.waiting, line.cursor]),
        ended_groups = changes.ended_orders.iter().map(|key| &*key.group),
        ended_orders = changes.ended_orders.iter().map(|key| &*key.name),
        order_groups = orders.iter().map(|order| &*order.key.group),
        orders = orders.iter().map(|order| &*order.key.name),
        order_heads = orders.iter().map(|order| order.head.0),
        order_running = orders.iter().map(|order| order.running),
        order_cursors = orders.iter().map(|order| order.cursor),
        released = changes.released.iter().map(|receipt| receipt.0),
        receipts = adopted.iter().map(|attempt| attempt.receipt.0),
        attempt_jobs = attempts.iter().map(|(job, ..)| job.0),
        attempt_groups = attempts.iter().map(|(_, group, _)| *group),
        attempt_orders = attempts.iter().map(|(.., order)| *order),
        expires_from = flow.expires_from,
        group_expires = groups.iter().map(|group| group.expires),
        heads = flow.heads
    ))
}

pub(super) fn list_in_lanes(
    sql: &Texts,
    queue: &QueueName,
    keys: &Limits,
    after: LaneSeq,
    limit: i64,
) -> Statement {
    sql.plan_and_bind(sql!(
        "flow/ListInLanes",
        queue = queue.as_str(),
        group_by = keys.group_arg(),
        order_by = keys.order_arg(),
        after = after.0,
        max_rows = limit
    ))
}

pub(super) fn deferred_keys(sql: &Texts, jobs: &[JobId], keys: &Limits) -> Statement {
    sql.bind(sql!(
        "flow/ReadDeferredKeys",
        jobs = ids(jobs),
        group_by = keys.group_arg(),
        order_by = keys.order_arg()
    ))
}
