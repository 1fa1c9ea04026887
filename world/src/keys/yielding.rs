//! A job that is due later yields its refresh key.

use awa_core::limits::RUN_AT_MAX;
use awa_core::ops::YIELDS_AFTER_MS;
use awa_core::spare::twin;
use awa_core::{JobId, JobKey, KeyedNewJob, Span, Until};

use crate::World;
use crate::lock::SessionId;
use crate::rows::KeyRow;

impl World {
    /// Whether `holder` is due too late to stand in for the new job.
    pub(super) fn yields_to(&self, s: SessionId, holder: JobId, new: &KeyedNewJob) -> bool {
        let due = new.run_at.map_or(self.now, |at| at.max(self.now));
        let latest = due.after(Span::from_us(1_000 * u64::from(YIELDS_AFTER_MS)));
        let row = self.tables.deferred.one(&self.view(s), |row| row.job == holder);
        matches!(new.key, Some((_, Until::Started | Until::InTurn)))
            && row.is_some_and(|row| {
                row.run_lease.0 == 0 && latest < row.run_at && row.run_at < RUN_AT_MAX
            })
    }

    /// The keys and twins whose holders yield to these jobs.
    pub(super) fn yielded_keys(&self, s: SessionId, jobs: &[&KeyedNewJob]) -> Vec<JobKey> {
        let view = self.view(s);
        let yields = |row: &KeyRow, new: &KeyedNewJob| {
            new.key.is_some_and(|(key, _)| row.key == key || row.key == twin(key))
                && matches!(row.until, "started" | "turn")
                && row.job.is_some_and(|holder| self.yields_to(s, holder, new))
        };
        let rows =
            self.tables.keys.seen(&view).filter(|row| jobs.iter().any(|new| yields(row, new)));
        rows.map(|row| row.key).collect()
    }
}
