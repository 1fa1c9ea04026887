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
    Ok(FireSchedule { seen, due, next_at, is_manual: false, options })
}
