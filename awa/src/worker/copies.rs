//! Looks whether a worker's installation is a copy, and says so in the log (H72). Claims find that out by themselves.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use crate::client::Client;

/// Time between two messages in the log.
const LOG_EVERY: Duration = Duration::from_secs(60);
/// Time between two looks at a copy: it may have been accepted.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Connects the task that looks for a copy with those that find a queue paused, and with schedules.
#[derive(Clone)]
pub(crate) struct Copies {
    /// Notified when a claim finds its queue paused: so are all of a copy.
    pub(crate) paused: Arc<Notify>,
    is_copy: Arc<watch::Sender<bool>>,
    /// Whether the first check has ended, successfully or not.
    has_looked: Arc<watch::Sender<bool>>,
}

impl Copies {
    /// The database counts as a copy until [`Copies::watch`] has checked it.
    pub(super) fn unchecked() -> Self {
        let flag = |value| Arc::new(watch::Sender::new(value));
        Self { paused: Arc::default(), is_copy: flag(true), has_looked: flag(false) }
    }

    pub(super) fn has_looked(&self) -> bool {
        *self.has_looked.borrow()
    }

    /// Waits until the first check has ended.
    pub(super) async fn looked(&self) {
        // The sender is in `self`, so this doesn't fail.
        let _ = self.has_looked.subscribe().wait_for(|has_looked| *has_looked).await;
    }

    /// Waits while it may be a copy that was not accepted.
    #[cfg(feature = "cron")]
    pub(super) async fn accepted(&self) {
        // The sender is in `self`, so this doesn't fail.
        let _ = self.is_copy.subscribe().wait_for(|is_copy| !is_copy).await;
    }

    /// Looks when the worker starts, which also records that its database is the installation's own; then again and again while it is a copy. Otherwise
    /// only if claims find queues paused, as they do after the worker has followed a move.
    pub(super) async fn watch(self, client: Client) {
        let mut logged: Option<Instant> = None;
        loop {
            let looked = client.is_copy().await;
            self.has_looked.send_replace(true);
            match looked {
                Ok(is_copy) => {
                    self.is_copy.send_replace(is_copy);
                    if !is_copy {
                        if logged.take().is_some() {
                            // A warning, so that a log which has the error also has its end.
                            tracing::warn!(
                                "the copy has been accepted: jobs and schedules are no longer on hold"
                            );
                        }
                        sleep(LOOK_EVERY).await;
                        self.paused.notified().await;
                        continue;
                    }
                    if logged.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
                        logged = Some(Instant::now());
                        client.log_copy().await;
                    }
                }
                Err(error) => client.log_failed("checking whether the database is a copy", &error),
            }
            sleep(LOOK_EVERY).await;
        }
    }
}
