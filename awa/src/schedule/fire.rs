//! Prepares the firing of a schedule, for workers and for runs on request.

use awa_driver::core::ops::{FireSchedule, FiringOptions};
use awa_driver::core::{Instant, ScheduleStatus, UserError};

use super::options::JobOptions;
use crate::job::digest::key_digest;
use crate::payload::Turn;

/// The operation that fires the ascending occurrences `due`.
pub(crate) fn firing(
    seen: ScheduleStatus,
    due: Vec<Instant>,
    next_at: Instant,
) -> Result<FireSchedule, UserError> {
    let JobOptions { key, hook } = JobOptions::of(&seen)?;
    let key = key.map(|(key, until)| (key_digest(&seen.schedule.job.kind, &key), until));
    let key_mark = key.and_then(|(key, until)| Turn { key, until }.mark());
    let options = FiringOptions { skip_overlap: seen.skip_overlap, key, key_mark, hook };
    let previous = due.first().and_then(|first| previous(&seen, *first));
    Ok(FireSchedule { seen, due, previous, next_at, is_manual: false, options })
}

/// The occurrence before `at`. A schedule that runs on request may have an invalid expression, and then has none.
#[cfg(feature = "cron")]
fn previous(status: &ScheduleStatus, at: Instant) -> Option<Instant> {
    let times = crate::cron::Times::new(&status.schedule.expression, &status.schedule.zone);
    times.ok()?.before(at, status.offset)
}

#[cfg(not(feature = "cron"))]
const fn previous(_: &ScheduleStatus, _: Instant) -> Option<Instant> {
    None
}
