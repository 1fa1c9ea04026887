//! Reads schedules and removed queues.

use awa_core::{
    JobId, Kind, Priority, QueueName, Reply, Schedule, ScheduleStatus, ScheduledJob, Shard,
    WorkerId, ZoneOffset,
};

use super::{each, instant};
use crate::row::{JsonText, Misshapen, Row, Timestamptz};

pub(super) fn read<R: Row>(rows: &[R]) -> Result<Reply, Misshapen> {
    let first = rows.first().ok_or_else(|| Misshapen::new("schedules without the clock"))?;
    let now = first.get::<Timestamptz>("now")?.0;
    // If there are no schedules, one row has only the clock.
    let found = each(rows, |row| {
        let name: Option<String> = row.get("name")?;
        name.map(|name| status(row, name)).transpose()
    })?;
    let schedules = found.into_iter().flatten().collect();
    Ok(Reply::SchedulesRead { now, schedules })
}

pub(super) fn removal<R: Row>(row: &R) -> Result<(QueueName, i64), Misshapen> {
    let queue = QueueName::existing(row.get("queue")?);
    Ok((queue.map_err(|error| Misshapen::new(error.to_string()))?, row.get("finished")?))
}

fn status<R: Row>(row: &R, name: String) -> Result<ScheduleStatus, Misshapen> {
    let mut status = ScheduleStatus::new(schedule(row, name)?, row.get("error")?);
    status.skip_overlap = row.get("skip_overlap")?;
    status.skipped = row.get("skipped")?;
    status.last_skipped_at = instant(row, "last_skipped_at")?;
    status.job_options = row.get::<Option<JsonText>>("job_options")?.map(|json| json.0);
    status.hook_queue = row.get("hook_queue")?;
    status.undeclared_at = instant(row, "undeclared_at")?;
    status.is_undeclared = row.get("is_undeclared")?;
    status.is_outline = row.get("is_outline")?;
    status.stopped_at = instant(row, "stopped_at")?;
    let offset = instant(row, "offset_at")?.zip(row.get("offset_s")?);
    status.offset = offset.map(|(at, seconds)| ZoneOffset { at, seconds });
    Ok(status)
}

fn schedule<R: Row>(row: &R, name: String) -> Result<Schedule, Misshapen> {
    let wrong = |error: awa_core::UserError| Misshapen::new(error.to_string());
    let job = ScheduledJob {
        queue: QueueName::existing(row.get("queue")?).map_err(wrong)?,
        priority: Priority(row.get("priority")?),
        shard: Shard(row.get("enqueue_shard")?),
        kind: Kind::existing(row.get("kind")?).map_err(wrong)?,
        args: row.get::<JsonText>("args")?.0,
        max_attempts: row.get("max_attempts")?,
        payload: row.get::<Option<JsonText>>("payload")?.map(|json| json.0),
    };
    Ok(Schedule {
        name,
        expression: row.get("expression")?,
        zone: row.get("zone")?,
        job,
        catch_up: row.get("catch_up")?,
        next_at: row.get::<Timestamptz>("next_at")?.0,
        paused_by: row.get("paused_by")?,
        resumed_at: instant(row, "resumed_at")?,
        last_at: instant(row, "last_at")?,
        last_job: row.get::<Option<i64>>("last_job_id")?.map(JobId),
        declared_by: row.get("declared_by")?,
        declared_at: row.get::<Timestamptz>("declared_at")?.0,
        worker: WorkerId(row.get("worker_id")?),
        is_worker_known: row.get("is_worker_known")?,
        revision: row.get("revision")?,
    })
}
