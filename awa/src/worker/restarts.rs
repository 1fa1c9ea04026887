//! Bounds how often a job restarts without counting an attempt because the worker lost its lease.
//!
//! An outage is not the job's fault, so its job is released. But a handler can also cause the loss,
//! by using up the pooler that heartbeats go through, and would then restart for ever.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use awa_driver::core::JobId;

use crate::attempt::{Attempt, StopReason};
use crate::failure::Failure;

/// How often one worker releases a job for a lost lease. Further losses count as failed attempts.
const UNCOUNTED_MAX: u8 = 2;
/// Upper bound on the jobs that are remembered. At the bound, all are forgotten.
const JOBS_MAX: usize = 100_000;

const STARVED: &str = "the handler was stopped repeatedly because the worker's heartbeats did not reach the database; \
     if handlers use up a pooler's connections, enlarge its pool or give the worker a direct URL \
     (`--direct-url`, `Worker::direct_url`)";

/// The number of lost leases that have stopped each job's handler in this worker.
#[derive(Debug, Default)]
pub(crate) struct Restarts(Mutex<BTreeMap<JobId, u8>>);

impl Restarts {
    /// Records that the attempt's handler was stopped. Returns a failure if the attempt must count.
    pub(super) fn handle_stopped(&self, attempt: &Attempt) -> Option<Failure> {
        if attempt.stop_reason() != Some(StopReason::LeaseLost) {
            return None;
        }
        let mut jobs = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if jobs.len() >= JOBS_MAX {
            jobs.clear();
        }
        let losses = jobs.entry(attempt.job()).or_default();
        *losses = losses.saturating_add(1);
        (*losses > UNCOUNTED_MAX).then(|| Failure::unknown(STARVED).by_worker())
    }
}
