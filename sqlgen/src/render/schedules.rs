//! Renders the steps that are about schedules.

use awa_core::{ScheduleStatus, ScheduledJob};

use super::{Texts, sql};
use crate::Statement;
use crate::encode::Json;

pub(super) fn store(sql: &Texts, status: &ScheduleStatus) -> Statement {
    let schedule = &status.schedule;
    let ScheduledJob { queue, priority, shard, kind, args, max_attempts, payload } = &schedule.job;
    sql.bind(sql!(
        "schedule/StoreSchedule",
        name = schedule.name.as_str(),
        revision = schedule.revision,
        expression = schedule.expression.as_str(),
        zone = schedule.zone.as_str(),
        queue = queue.as_str(),
        priority = priority.0,
        shard = shard.0,
        kind = kind.as_str(),
        args = Json(args),
        max_attempts = *max_attempts,
        payload = payload.as_deref().map(Json),
        catch_up = schedule.catch_up,
        next_at = schedule.next_at,
        paused_by = schedule.paused_by.as_deref(),
        resumed_at = schedule.resumed_at,
        last_at = schedule.last_at,
        last_job = schedule.last_job.map(|job| job.0),
        declared_by = schedule.declared_by.as_str(),
        declared_at = schedule.declared_at,
        worker = schedule.worker.0,
        skip_overlap = status.skip_overlap,
        skipped = status.skipped,
        last_skipped_at = status.last_skipped_at,
        error = status.error(),
        job_options = status.job_options.as_deref().map(Json),
        undeclared_at = status.undeclared_at,
        offset_s = status.offset.map(|offset| offset.seconds),
        offset_at = status.offset.map(|offset| offset.at),
        stopped_at = status.stopped_at
    ))
}
