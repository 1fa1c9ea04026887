//! Renders the steps that are about schedules.

use awa_core::{QueueName, Schedule, ScheduleStatus, ScheduledJob};

use super::{Texts, sql, values};
use crate::Statement;
use crate::encode::{Json, Values};

pub(super) fn store(sql: &Texts, schedule: &Schedule) -> Statement {
    sql.bind(sql!(schedule, "StoreSchedule"), columns(schedule))
}

pub(super) fn store_status(sql: &Texts, status: &ScheduleStatus) -> Statement {
    let values = columns(&status.schedule).one(status.skip_overlap).one(status.skipped);
    sql.bind(
        sql!(schedule, "StoreScheduleStatus"),
        values.one(status.last_skipped_at).one(status.error()),
    )
}

pub(super) fn mark_removed(sql: &Texts, queue: &QueueName, finished: Option<i64>) -> Statement {
    sql.bind(sql!(admin, "MarkRemoved"), values![queue.as_str(), finished])
}

fn columns(schedule: &Schedule) -> Values {
    let ScheduledJob { queue, priority, shard, kind, args, max_attempts, payload } = &schedule.job;
    values![
        schedule.name.as_str(),
        schedule.revision,
        schedule.expression.as_str(),
        schedule.zone.as_str(),
        queue.as_str(),
        priority.0,
        shard.0,
        kind.as_str(),
        Json(args),
        *max_attempts,
        payload.as_deref().map(Json),
        schedule.catch_up,
        schedule.next_at,
        schedule.paused_by.as_deref(),
        schedule.resumed_at,
        schedule.last_at,
        schedule.last_job.map(|job| job.0),
        schedule.declared_by.as_str(),
        schedule.declared_at,
        schedule.worker.0
    ]
}
