//! The values of the steps that actions use.

use awa_core::internal::Success;
use awa_core::limits::{PROMISES_KEPT_FOR, TOKEN_LASTS};
use awa_core::{JobId, JobKey, Span};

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

pub(super) fn successes(ids: &[JobId], copies: bool) -> Values {
    jobs(ids).set_all("members", Success::COPIED).set("copies", copies)
}

pub(super) fn range(first: JobId, last: JobId, limit: i64) -> Values {
    Values::default().set("first", first.0).set("last", last.0).set("limit", limit)
}

pub(super) fn keys(keys: &[(JobId, JobKey)]) -> Values {
    Values::default()
        .set_all("jobs", keys.iter().map(|(job, _)| job.0))
        .set_all("keys", keys.iter().map(|(_, key)| *key))
}

pub(super) fn tokens(tokens: &[(JobId, JobKey)]) -> Values {
    keys(tokens).set("token_us", Span::from(TOKEN_LASTS).us())
}
