//! A job that a worker holds.

use std::ops::Deref;
use std::sync::Arc;

use awa_driver::core::{AttemptId, ClaimedJob, Instant};

use super::order::lacks_arg;
use crate::failure::Failure;
use crate::payload::Payload;

/// A claimed job with the time of its claim, which identifies the attempt across a failover.
#[derive(Clone, Debug)]
pub(crate) struct HeldJob {
    pub(crate) job: ClaimedJob,
    /// On the database's clock.
    pub(crate) claimed_at: Instant,
    /// The path of the ordering argument that its queue required when it was claimed.
    pub(crate) required_arg: Option<Arc<[String]>>,
    /// Its group, if its queue has groups.
    pub(crate) group: Option<Arc<str>>,
    /// Whether prefetched jobs of its queue were left waiting when it started.
    pub(crate) is_followed: bool,
}

impl HeldJob {
    pub(crate) const fn new(job: ClaimedJob, claimed_at: Instant) -> Self {
        Self { job, claimed_at, required_arg: None, group: None, is_followed: false }
    }

    /// The failure of a job that would run out of order, because it lacks the argument.
    pub(crate) fn missing_arg(&self) -> Option<Failure> {
        let path = self.required_arg.as_deref()?;
        if !lacks_arg(&self.job.args, path) {
            return None;
        }
        Some(Failure::permanent(format!(
            "the job lacks the argument {:?}, by which its queue is ordered: pass it, as null if the job has no order, \
             or allow unordered jobs in the queue's limits",
            path.join(".")
        )))
    }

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
