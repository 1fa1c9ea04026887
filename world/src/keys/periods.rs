//! The rows that a unique key has for its periods.

use awa_core::limits::RUN_AT_MAX;
use awa_core::{Instant, JobId, JobKey, KeyedNewJob, Span, Until};

use super::Asked;
use crate::World;
use crate::lock::SessionId;
use crate::rows::KeyRow;
use crate::table::View;

/// Whether `row` is the key itself, or one of its periods.
fn is_row_of(row: JobKey, key: JobKey) -> bool {
    row.0[..16] == key.0[..16]
}

fn end_of_period(period: Span, at: Instant) -> Instant {
    let number = at.unix_us().div_euclid(period.us());
    Instant::from_unix_us((number + 1) * period.us())
}

fn row_of_period(mut key: JobKey, period: Span, at: Instant) -> JobKey {
    key.0[16..24].copy_from_slice(&period.us().to_be_bytes());
    key.0[24..].copy_from_slice(&end_of_period(period, at).unix_us().to_be_bytes());
    key
}

impl World {
    /// The job with the row that it takes as its key, and the row that it also takes if that is free.
    pub(super) fn with_period_rows(
        &self,
        s: SessionId,
        job: &KeyedNewJob,
    ) -> (KeyedNewJob, Option<JobKey>) {
        let Some((key, until @ Until::For(period))) = job.key else { return (job.clone(), None) };
        let due = job.run_at.filter(|at| *at < RUN_AT_MAX).map_or(self.now, |at| at.max(self.now));
        let own = row_of_period(key, period.into(), due);
        let is_current = own == row_of_period(key, period.into(), self.now);
        let outlasts = |row: &KeyRow| row.key == key && row.free_at > Some(due);
        if is_current && self.holders(self.view(s), &[own], Asked::Held).is_empty() {
            (job.clone(), Some(own))
        } else if !is_current && self.tables.keys.one(&self.view(s), outlasts).is_some() {
            (job.clone(), None)
        } else {
            (KeyedNewJob { key: Some((own, until)), ..job.clone() }, None)
        }
    }

    /// When a row that is taken now becomes free.
    pub(super) fn end_of_row(&self, row: JobKey, period: Span) -> Instant {
        if row.0[16..24] == period.us().to_be_bytes() {
            Instant::from_unix_us(i64::from_be_bytes(std::array::from_fn(|at| row.0[24 + at])))
        } else {
            end_of_period(period, self.now)
        }
    }

    /// The jobs that were the last to take the key and each of its periods.
    pub(crate) fn newest_of_key(&self, view: &View, key: JobKey) -> Vec<JobId> {
        let rows = self.tables.keys.seen(view).filter(|row| is_row_of(row.key, key));
        rows.filter_map(|row| row.job).collect()
    }

    /// The stored rows of these keys and of their periods, without other tokens.
    pub(super) fn rows_of(&self, s: SessionId, keys: &[JobKey]) -> Vec<JobKey> {
        let view = self.view(s);
        let rows = self.tables.keys.seen(&view).filter(|row| {
            keys.iter().any(|key| row.key == *key || row.call.is_none() && is_row_of(row.key, *key))
        });
        rows.map(|row| row.key).collect()
    }
}
