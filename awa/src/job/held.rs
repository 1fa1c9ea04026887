//! A job that a worker holds.

use std::ops::Deref;

use awa_driver::core::{AttemptId, ClaimedJob, Instant};

use crate::payload::Payload;

/// A claimed job with the time of its claim, which identifies the attempt across a failover.
#[derive(Clone, Debug)]
pub(crate) struct HeldJob {
    pub(crate) job: ClaimedJob,
    /// On the database's clock.
    pub(crate) claimed_at: Instant,
}

impl HeldJob {
    pub(crate) fn payload(&self) -> Payload<'_> {
        Payload::parse(self.job.payload.as_deref())
    }

    pub(crate) const fn attempt_id(&self) -> AttemptId {
        AttemptId::new(self.job.receipt, self.claimed_at)
    }
}

impl Deref for HeldJob {
    type Target = ClaimedJob;

    fn deref(&self) -> &ClaimedJob {
        &self.job
    }
}
