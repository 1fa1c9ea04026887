//! Warns when a handler's enqueue is dropped as a duplicate of the handler's own job.
//!
//! The job is the one whose handler makes the call, whichever client it uses. A task that the
//! handler spawns can't be told from any other producer, for which a duplicate is normal.

use std::sync::Arc;

use awa_driver::core::{JobId, UserError};

use crate::job::JobParts;
use crate::job::held::HeldJob;
use crate::worker::blocking;

/// The calling handler's job, if it could hold a key of the request.
pub(super) struct OwnJob(Option<Arc<HeldJob>>);

impl OwnJob {
    pub(super) fn find<'a>(jobs: impl IntoIterator<Item = &'a JobParts>) -> Self {
        let mut keys = jobs.into_iter().filter_map(JobParts::key_and_kind);
        Self(blocking::current_job().filter(|own| keys.any(|(_, kind)| kind == own.kind)))
    }

    /// `holders` are the jobs that the request returned instead of storing new jobs.
    pub(super) fn warn_if_among(self, holders: impl IntoIterator<Item = JobId>) {
        let Some(own) = self.0 else { return };
        let job = own.receipt.job;
        if holders.into_iter().any(|holder| holder == job) {
            tracing::warn!(
                job = job.0,
                kind = own.kind.as_str(),
                "a handler's enqueue was dropped as a duplicate, because {}",
                UserError::OwnKey { job }
            );
        }
    }
}
