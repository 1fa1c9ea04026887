//! Renders the steps that are about schedules.

use awa_core::{QueueName, Schedule, ScheduleStatus, ScheduledJob};

use super::{Texts, sql, values};
use crate::Statement;
use crate::encode::{Json, Values};

pub(super) fn store(sql: &Texts, schedule: &Schedule) -> Statement {
    sql.bind(sql!(schedule, "StoreSchedule"), columns(schedule))
}

pub(super) fn store_status(sql: &Texts, status: &ScheduleStatus) -> Statement {
    let values = columns(&status.schedule)
        .set("skip_overlap", status.skip_overlap)
        .set("skipped", status.skipped)
        .set("last_skipped_at", status.last_skipped_at)
        .set("error", status.error())
        .set("job_options", status.job_options.as_deref().map(Json))
        .set("undeclared_at", status.undeclared_at)
        .set("offset_s", status.offset.map(|offset| offset.seconds))
        .set("offset_at", status.offset.map(|offset| offset.at))
        .set("stopped_at", status.stopped_at);
    sql.bind(sql!(schedule, "StoreScheduleStatus"), values)
}

pub(super) fn mark_removed(sql: &Texts, queue: &QueueName, finished: Option<i64>) -> Statement {
    sql.bind(sql!(admin, "MarkRemoved"), values![queue.as_str(), finished])
}

fn columns(schedule: &Schedule) -> Values {
    let ScheduledJob { queue, priority, shard, kind, args, max_attempts, payload } = &schedule.job;
    Values::default()
        .set("name", schedule.name.as_str())
        .set("revision", schedule.revision)
        .set("expression", schedule.expression.as_str())
        .set("zone", schedule.zone.as_str())
        .set("queue", queue.as_str())
        .set("priority", priority.0)
        .set("shard", shard.0)
        .set("kind", kind.as_str())
        .set("args", Json(args))
        .set("max_attempts", *max_attempts)
        .set("payload", payload.as_deref().map(Json))
        .set("catch_up", schedule.catch_up)
        .set("next_at", schedule.next_at)
        .set("paused_by", schedule.paused_by.as_deref())
        .set("resumed_at", schedule.resumed_at)
        .set("last_at", schedule.last_at)
        .set("last_job", schedule.last_job.map(|job| job.0))
        .set("declared_by", schedule.declared_by.as_str())
        .set("declared_at", schedule.declared_at)
        .set("worker", schedule.worker.0)
}
