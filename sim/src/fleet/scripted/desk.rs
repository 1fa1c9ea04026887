//! Hands the handlers that start, and the outcomes that observers see, to the scene.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;

use awa::worker::AttemptOutcome;
use awa::{Attempt, Failure};
use futures_util::future::BoxFuture;
use serde::Deserialize;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::settings::Route;
use super::verdict::Verdict;
use crate::fleet::locked;

/// A handler that waits for its verdict. If this is dropped, the handler hangs.
pub(super) struct Handler {
    pub(super) attempt: Attempt,
    pub(super) started_at: Instant,
    pub(super) process: u32,
    pub(super) route: Route,
    /// The layers that it has passed, the outermost first.
    pub(super) layers: Vec<u64>,
    verdict: oneshot::Sender<Verdict>,
    calls: mpsc::UnboundedSender<BoxFuture<'static, ()>>,
}

impl Handler {
    /// Has the handler's own future make a call. Returns `None` if the handler has ended.
    pub(super) async fn call<T: Send + 'static>(
        &self,
        call: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, output) = oneshot::channel();
        self.calls.send(Box::pin(async move { drop(sender.send(call.await)) })).ok()?;
        output.await.ok()
    }

    /// Makes the handler return. Returns whether it was still running.
    pub(super) fn conclude(self, verdict: Verdict) -> bool {
        self.verdict.send(verdict).is_ok()
    }

    pub(super) fn is_aborted(&self) -> bool {
        self.verdict.is_closed()
    }
}

pub(super) struct Observed {
    pub(super) outcome: AttemptOutcome,
    pub(super) at: Instant,
}

/// The events of the jobs with one number.
#[derive(Default)]
pub(super) struct Inbox {
    pub(super) handlers: VecDeque<Handler>,
    pub(super) outcomes: VecDeque<Observed>,
    layers: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Desk {
    inboxes: Mutex<BTreeMap<Option<u64>, Inbox>>,
    arrived: Notify,
}

impl Desk {
    /// Args without a number end up in an inbox that no scene empties.
    fn post<T>(&self, attempt: &Attempt, change: impl FnOnce(&mut Inbox) -> T) -> T {
        #[derive(Deserialize)]
        struct Numbered {
            number: u64,
        }
        let number = serde_json::from_str(attempt.args()).map(|Numbered { number }| number).ok();
        let changed = change(locked(&self.inboxes).entry(number).or_default());
        self.arrived.notify_waiters();
        changed
    }

    pub(super) fn enter_layer(&self, attempt: &Attempt, layer: u64) {
        self.post(attempt, |inbox| inbox.layers.push(layer));
    }

    /// The body of every handler.
    pub(super) fn serve(
        &self,
        attempt: &Attempt,
        process: u32,
        route: Route,
    ) -> impl Future<Output = Result<(), Failure>> + use<> {
        let ((verdict, concluded), started_at) = (oneshot::channel(), Instant::now());
        let (calls, mut requested) = mpsc::unbounded_channel();
        self.post(attempt, |inbox| {
            let (attempt, layers) = (attempt.clone(), std::mem::take(&mut inbox.layers));
            let handler = Handler { attempt, started_at, process, route, layers, verdict, calls };
            inbox.handlers.push_back(handler);
        });
        async move {
            // The calls end with the `Handler`, which a verdict consumes.
            while let Some(call) = requested.recv().await {
                call.await;
            }
            match concluded.await {
                Ok(verdict) => verdict.deliver(),
                Err(_) => std::future::pending().await,
            }
        }
    }

    pub(super) fn observe(&self, outcome: &AttemptOutcome) {
        let observed = Observed { outcome: outcome.clone(), at: Instant::now() };
        self.post(outcome.attempt(), |inbox| inbox.outcomes.push_back(observed));
    }

    pub(super) fn with_inbox<T>(&self, number: u64, read: impl FnOnce(&mut Inbox) -> T) -> T {
        read(locked(&self.inboxes).entry(Some(number)).or_default())
    }

    /// Waits for an event, at most until `until`.
    pub(super) async fn take<T>(
        &self,
        number: u64,
        until: Instant,
        pick: fn(&mut Inbox) -> Option<T>,
    ) -> Option<T> {
        loop {
            let arrived = self.arrived.notified();
            if let Some(event) = self.with_inbox(number, pick) {
                return Some(event);
            }
            timeout_at(until, arrived).await.ok()?;
        }
    }

    /// Describes the events that no scene has expected.
    pub(super) fn leftovers(&self) -> Vec<String> {
        let describe = |(number, inbox): (&Option<u64>, &Inbox)| {
            let kinds = Vec::from_iter(inbox.outcomes.iter().map(|seen| seen.outcome.kind()));
            let starts = inbox.handlers.len();
            (starts + kinds.len() > 0)
                .then(|| format!("{starts} starts and the outcomes {kinds:?} of job {number:?}"))
        };
        locked(&self.inboxes).iter().filter_map(describe).collect()
    }
}
