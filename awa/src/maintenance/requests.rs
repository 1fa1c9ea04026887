//! Runs the requests that callers made in their own transactions, and forgets their outcomes after a day.

use std::sync::PoisonError;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{FindRequests, ForgetRequests, SettleRequests};
use awa_driver::core::limits::{REQUEST_KEPT_FOR, REQUESTS_AT_ONCE, REQUESTS_FORGOTTEN_MAX};
use awa_driver::core::ops::{RequestsRun, RunRequests};
use awa_driver::core::{RequestId, RequestOutcome};
use tokio::time::Instant;

use super::Shared;

/// Time for one run; the next goes on from there, after jobs that are due.
const RUN_FOR: Duration = Duration::from_secs(1);

/// Deletes outcomes that are older than a day.
pub(super) const FORGET_REQUESTS: ForgetRequests =
    ForgetRequests { after: REQUEST_KEPT_FOR, limit: REQUESTS_FORGOTTEN_MAX };

/// The place where the next run goes on. If requests that are run together are refused, because others have a lock or because of a
/// job's data, half as many are tried, down to the one that is in the way. The next round looks at that one again.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    after: RequestId,
    limit: i64,
}

impl Progress {
    pub(super) const START: Self = Self { after: RequestId(0), limit: REQUESTS_AT_ONCE };
}

impl Shared {
    /// Runs requests that wait. Returns how many are done.
    pub(super) async fn run_requests(&self) -> u64 {
        let mut at = *self.requests.lock().unwrap_or_else(PoisonError::into_inner);
        let (begun, mut done) = (Instant::now(), 0);
        while begun.elapsed() < RUN_FOR {
            let error = match self.run_some(at).await {
                Ok(Some(RequestsRun { last: None, .. })) => {
                    at.after = RequestId(0);
                    break;
                }
                Ok(Some(RequestsRun { last: Some(last), done: settled, lanes, .. })) => {
                    done += settled.len() as u64;
                    self.client.wake(lanes);
                    at = Progress { after: last, limit: (2 * at.limit).min(REQUESTS_AT_ONCE) };
                    continue;
                }
                Ok(None) => None,
                Err(error) if error.is_not_leading() => break,
                Err(error) if error.is_connection() => {
                    self.log_requests(&error);
                    break;
                }
                Err(error) => Some(error),
            };
            if at.limit > 1 {
                at.limit /= 2;
                continue;
            }
            if let Some(error) = &error {
                self.log_requests(error);
            }
            let is_hopeless = error.is_some_and(|error| error.is_invalid_data());
            match self.pass(at.after, is_hopeless).await {
                Ok(next) => at.after = next,
                Err(error) => {
                    self.log_requests(&error);
                    break;
                }
            }
        }
        *self.requests.lock().unwrap_or_else(PoisonError::into_inner) = at;
        done
    }

    fn log_requests(&self, error: &Error) {
        self.client.log_failed("running requests to cancel or retry jobs", error);
    }

    /// Runs some requests together. `None`: others have a lock.
    async fn run_some(&self, at: Progress) -> Result<Option<RequestsRun>, Error> {
        match self.client.run(RunRequests::new(at.after, at.limit)?).await? {
            Ok(ran) => Ok(Some(ran)),
            Err(refusal) => {
                tracing::debug!(%refusal, "requests to cancel or retry jobs are deferred");
                Ok(None)
            }
        }
    }

    /// Leaves the next request for the next round, or for good, if it can never be done. Returns its number.
    async fn pass(&self, after: RequestId, is_hopeless: bool) -> Result<RequestId, Error> {
        let find = FindRequests { of: Vec::new(), after, limit: 1 };
        let Some(request) = self.client.run_settled(find).await?.first().copied() else {
            return Ok(after);
        };
        if is_hopeless {
            let outcomes = vec![(request.id, RequestOutcome::Refused)];
            self.client.run_settled(SettleRequests { outcomes }).await?;
        }
        Ok(request.id)
    }
}
