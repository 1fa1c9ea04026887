//! The values of the steps that actions use.

use awa_core::JobId;
use awa_core::limits::PROMISES_KEPT_FOR;

use crate::encode::Values;

pub(super) fn jobs(jobs: &[JobId]) -> Values {
    Values::default().set_all("jobs", jobs.iter().map(|job| job.0))
}

pub(super) fn roots(selection: i64, roots: &[JobId]) -> Values {
    Values::default().set("selection", selection).set_all("roots", roots.iter().map(|job| job.0))
}

pub(super) fn page_of_roots(selection: i64, after: JobId, limit: i64) -> Values {
    Values::default()
        .set("selection", selection)
        .set("after", after.0)
        .set("limit", limit)
        .set("kept_us", PROMISES_KEPT_FOR.us())
}
