//! Attempts of this worker that are to be cancelled. The answers to its heartbeats name them; a notification only has the
//! next heartbeat sent at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::admission::CancelCheck;
use awa_driver::core::ask::FindAttempt;
use awa_driver::core::ops::{CancelClaimed, ClaimOutcome};
use awa_driver::core::{AttemptId, ClaimedJob, Refusal, Span, WorkerId};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::client::Client;

/// Pause before it is asked again whether claimed jobs are cancelled.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// The requests for one worker. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct Cancels(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    worker: WorkerId,
    /// Open requests by attempt, each with its handler's grace.
    requests: watch::Sender<BTreeMap<AttemptId, Duration>>,
    notified: Notify,
}

impl Cancels {
    pub(crate) fn new(worker: WorkerId) -> Self {
        let (requests, notified) = (watch::Sender::default(), Notify::new());
        Self(Arc::new(Shared { worker, requests, notified }))
    }

    pub(crate) fn worker(&self) -> WorkerId {
        self.0.worker
    }

    /// Replaces the requests by those that a heartbeat's answer has.
    pub(crate) fn handle_answer(&self, cancels: Vec<(AttemptId, Span)>) {
        let new = cancels.into_iter().map(|(attempt, grace)| (attempt, grace.into())).collect();
        self.0.requests.send_if_modified(|requests| {
            let is_changed = *requests != new;
            *requests = new;
            is_changed
        });
    }

    /// There is a request for this worker, or may be, because notifications were missed (`None`).
    pub(crate) fn handle_notified(&self, worker: Option<WorkerId>) {
        if worker.is_none_or(|worker| worker == self.0.worker) {
            self.0.notified.notify_one();
        }
    }

    /// Waits for a notification that this worker may have jobs to cancel.
    pub(crate) async fn notified(&self) {
        self.0.notified.notified().await;
    }

    /// Whether this attempt is to be cancelled.
    pub(crate) fn has(&self, attempt: AttemptId) -> bool {
        self.0.requests.borrow().contains_key(&attempt)
    }

    /// Waits until this attempt is to be cancelled.
    pub(crate) fn requested(&self, attempt: AttemptId) -> impl Future<Output = ()> + use<> {
        let shared = Arc::clone(&self.0);
        async move {
            let mut requests = shared.requests.subscribe();
            // The sender lives as long as this future.
            let _ = requests.wait_for(|requests| requests.contains_key(&attempt)).await;
        }
    }

    /// Waits until this attempt is to be cancelled and the grace of its handler is over. A later request can make that
    /// shorter.
    pub(crate) async fn grace_over(&self, attempt: AttemptId) {
        self.requested(attempt).await;
        let (heard, mut requests) = (Instant::now(), self.0.requests.subscribe());
        loop {
            // Without its request the attempt has ended.
            let Some(grace) = requests.borrow_and_update().get(&attempt).copied() else { return };
            tokio::select! {
                biased;
                () = tokio::time::sleep(grace.saturating_sub(heard.elapsed())) => return,
                changed = requests.changed() => if changed.is_err() { return },
            }
        }
    }
}

/// Leaves out claimed jobs whose cancel a caller's transaction has committed before the claim: their attempts are ended, and no
/// handler begins. Tries again as long as the worker may run the jobs, and no longer: after that they are handed back.
pub(crate) async fn honour_cancels(
    client: &Client,
    mut outcome: Result<ClaimOutcome, Refusal>,
    is_covered: impl Fn(Instant) -> bool,
) -> Result<ClaimOutcome, Refusal> {
    if let Ok(ClaimOutcome::Claimed { jobs, requests, attempted_at, .. }) = &mut outcome {
        drop_cancelled(client, jobs, (*requests, *attempted_at), is_covered).await;
    }
    outcome
}

/// Does that for the jobs of any claim, given whether it saw `requests`.
pub(crate) async fn drop_cancelled(
    client: &Client,
    jobs: &mut Vec<ClaimedJob>,
    (requests, attempted_at): (bool, awa_driver::core::Instant),
    is_covered: impl Fn(Instant) -> bool,
) {
    let mut check = CancelCheck::new(requests);
    while check.is_due(jobs, || is_covered(Instant::now())) {
        if let Err(error) = leave_cancelled(client, &mut check, jobs, attempted_at).await {
            client.log_failed("looking whether claimed jobs are cancelled", &error);
            check.handle_failed();
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }
}

/// Sends the requests of one check.
async fn leave_cancelled(
    client: &Client,
    check: &mut CancelCheck,
    jobs: &mut Vec<ClaimedJob>,
    claimed_at: awa_driver::core::Instant,
) -> Result<(), Error> {
    let receipts = jobs.iter().map(|job| job.receipt).collect();
    let cancelled = client.run_settled(CancelClaimed { receipts }.claimed_at(claimed_at)).await?;
    if check.handle_cancelled(jobs, &cancelled) {
        let find: Vec<_> = jobs.iter().map(|job| FindAttempt { job: job.receipt.job }).collect();
        let found = client.run_settled(find).await?.into_iter().flatten();
        check.handle_open(jobs, found.map(|(receipt, _)| receipt));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_attempt_hears_of_its_own_request() {
        let cancels = Cancels::new(WorkerId(7));
        let mine = crate::worker::run::tests::job("k", 1).attempt_id();
        // The same receipt, after a failover.
        let other = AttemptId::new(mine.receipt, mine.claimed_at.after(Span::from_secs(1)));
        let waiting = tokio::spawn(cancels.requested(mine));
        let stopping = cancels.clone();
        let stopping = tokio::spawn(async move { stopping.grace_over(mine).await });
        cancels.handle_answer(vec![(other, Span::ZERO)]);
        assert!(cancels.has(other) && !cancels.has(mine) && !waiting.is_finished());
        cancels.handle_answer(vec![(mine, Span::from_secs(3600))]);
        waiting.await.unwrap();
        assert!(cancels.has(mine) && !cancels.has(other) && !stopping.is_finished());
        cancels.handle_answer(vec![(mine, Span::ZERO)]);
        stopping.await.unwrap();
    }
}
