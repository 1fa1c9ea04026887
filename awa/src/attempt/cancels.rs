//! Attempts of this worker that are to be cancelled. The answers to its heartbeats name them; a notification only has the
//! next heartbeat sent at once.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::{AttemptId, Span, WorkerId, map_of};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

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
        let new = map_of(cancels.into_iter().map(|(attempt, grace)| (attempt, grace.into())));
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
