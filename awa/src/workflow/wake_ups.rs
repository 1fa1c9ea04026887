//! Serves wake-ups. Workers do so when they write or hear of one; the leader's promotion round finds the rest.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::ops::ServeWakeUps;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::catch_panic::operate;
use crate::client::Client;

/// The pause between two rounds, in which requests are coalesced.
const PAUSE: Duration = Duration::from_millis(2);
/// When a worker looks again after a lock was in the way, or after a notification from SQL, which may stand for 50 ms of them.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(55);
/// The length of one round.
const ROUND: Duration = Duration::from_millis(100);

/// Requests to a worker's wake-up task.
#[derive(Debug, Default)]
pub(crate) struct WakeUps {
    requested: Notify,
    is_throttled: AtomicBool,
    is_used: AtomicBool,
}

impl WakeUps {
    pub(crate) fn request(&self) {
        self.is_used.store(true, Ordering::Relaxed);
        self.requested.notify_one();
    }

    pub(crate) fn handle_notified(&self, is_throttled: bool) {
        self.is_throttled.fetch_or(is_throttled, Ordering::Relaxed);
        self.request();
    }

    /// Like [`WakeUps::handle_missed`], and wake-ups that follow may be unannounced too.
    pub(crate) fn handle_unannounced(&self) {
        if self.is_used.load(Ordering::Relaxed) {
            self.handle_notified(true);
        }
    }

    /// Notifications may have been missed. A worker that has never seen a wake-up leaves that to the leader.
    pub(crate) fn handle_missed(&self) {
        if self.is_used.load(Ordering::Relaxed) {
            self.request();
        }
    }
}

/// What a round left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Left {
    Nothing,
    More,
    BehindLock,
}

/// A worker's wake-up task.
pub(crate) async fn run(client: Client, wake_ups: Arc<WakeUps>) {
    let mut left = Left::Nothing;
    loop {
        if wake_ups.is_throttled.swap(false, Ordering::Relaxed) || left == Left::BehindLock {
            // Either way, it is time to look.
            let _ = timeout(LOOK_AGAIN_AFTER, wake_ups.requested.notified()).await;
        } else if left == Left::Nothing {
            wake_ups.requested.notified().await;
        }
        left = match operate("serve wake-ups", serve(&client, &mut Vec::new())).await {
            Ok((_, left)) => left,
            Err(error) => {
                client.log_failed("resuming suspended jobs", &error);
                Left::Nothing
            }
        };
        sleep(PAUSE).await;
    }
}

/// Serves wake-ups for one round. Returns how many jobs it resumed, and what is left. Adds the dependants that it cancels
/// to `cancelled`.
pub(crate) async fn serve(
    client: &Client,
    cancelled: &mut Vec<JobId>,
) -> Result<(u64, Left), Error> {
    let (until, mut resumed) = (Instant::now() + ROUND, 0);
    while Instant::now() < until {
        let served = match client.run(ServeWakeUps::default()).await? {
            Ok(served) if !served.found => return Ok((resumed, Left::Nothing)),
            Ok(served) if served.is_held_back => return Ok((resumed, Left::BehindLock)),
            Ok(served) => served,
            Err(refusal) => {
                tracing::debug!(%refusal, "wake-ups are postponed");
                return Ok((resumed, Left::BehindLock));
            }
        };
        resumed += served.resumed.len() as u64;
        cancelled.extend(served.cancelled);
        client.wake(served.lanes);
    }
    Ok((resumed, Left::More))
}
