//! Serves wake-ups. Workers do so when they write or hear of one; the leader's promotion round finds the rest.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::JobId;
use awa_driver::core::ask::CheckWatches;
use awa_driver::core::ops::{ServeWakeUps, ServeWatches};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::catch_panic::operate;
use crate::client::Client;
use crate::maintenance::shortcut::Shortcut;

/// The pause between two rounds, in which requests are coalesced.
const PAUSE: Duration = Duration::from_millis(2);
/// When a worker looks again after a lock was in the way, or after a notification from SQL, which may stand for 50 ms of them.
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(55);
/// The length of one round.
const ROUND: Duration = Duration::from_millis(100);
/// How many results' wake-ups a worker leaves to the leader. More would delay the wake-ups behind them.
const RESULTS_LEFT_MAX: usize = 64;
/// How long results are not checked for watches after a check was in vain, because a job had concurrent waits.
const UNCHECKED_FOR: Duration = Duration::from_secs(60);

/// What the next round has to serve.
#[derive(Debug, Default)]
struct Pending {
    /// Whether there may be other wake-ups than those of `results`.
    has_others: bool,
    results: BTreeSet<JobId>,
    /// The number of results since the last full round.
    results_left: usize,
}

impl Pending {
    /// Returns the new results, or `None` if a full round is needed.
    fn take(&mut self) -> Option<Vec<JobId>> {
        if self.has_others {
            *self = Self::default();
            return None;
        }
        Some(Vec::from_iter(std::mem::take(&mut self.results)))
    }
}

/// Requests to a worker's wake-up task.
#[derive(Debug, Default)]
pub(crate) struct WakeUps {
    requested: Notify,
    pending: Mutex<Pending>,
    is_throttled: AtomicBool,
    is_used: AtomicBool,
}

impl WakeUps {
    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn request(&self) {
        self.pending().has_others = true;
        self.notify();
    }

    /// The results of these jobs are committed.
    pub(crate) fn handle_results(&self, jobs: Vec<JobId>) {
        let mut pending = self.pending();
        pending.results_left += jobs.len();
        if pending.results_left > RESULTS_LEFT_MAX {
            pending.has_others = true;
        } else {
            pending.results.extend(jobs);
        }
        drop(pending);
        self.notify();
    }

    fn notify(&self) {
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
    let mut shortcut = Shortcut::default();
    loop {
        let is_throttled = wake_ups.is_throttled.swap(false, Ordering::Relaxed);
        if is_throttled || left == Left::BehindLock {
            // Either way, it is time to look.
            let _ = timeout(LOOK_AGAIN_AFTER, wake_ups.requested.notified()).await;
        } else if left == Left::Nothing {
            wake_ups.requested.notified().await;
        }
        wake_ups.pending().has_others |= is_throttled || left != Left::Nothing;
        let results = wake_ups.pending().take();
        let round = async {
            if let Some(jobs) = results
                && serve_results(&client, &mut shortcut, jobs).await?
            {
                return Ok(Left::Nothing);
            }
            Ok(serve(&client, &mut Vec::new()).await?.1)
        };
        left = match operate("serve wake-ups", round).await {
            Ok(left) => left,
            Err(error) => {
                client.log_failed("resuming suspended jobs", &error);
                // The next round makes up for this one.
                wake_ups.pending().has_others = true;
                Left::Nothing
            }
        };
        sleep(PAUSE).await;
    }
}

/// Serves the watches on the results of `on`, without reading wake-ups. Returns `false` if a full round must follow.
async fn serve_results(
    client: &Client,
    shortcut: &mut Shortcut,
    on: Vec<JobId>,
) -> Result<bool, Error> {
    if on.is_empty() {
        return Ok(true);
    }
    let check = CheckWatches { on: on.clone() };
    let Some((is_watched, is_among_others)) = shortcut.run(client, check).await? else {
        return Ok(false);
    };
    if is_among_others {
        shortcut.skip_for(UNCHECKED_FOR);
        return Ok(false);
    }
    if !is_watched {
        return Ok(true);
    }
    let Some(served) = shortcut.run(client, ServeWatches { on }).await? else { return Ok(false) };
    let has_more = served.has_more();
    client.wake(served.lanes);
    Ok(!has_more)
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
            Ok(served) if served.is_held_back => return Ok((resumed, Left::BehindLock)),
            Ok(served) => served,
            Err(refusal) => {
                tracing::debug!(%refusal, "wake-ups are postponed");
                return Ok((resumed, Left::BehindLock));
            }
        };
        let has_more = served.has_more();
        resumed += served.resumed.len() as u64;
        cancelled.extend(served.cancelled);
        client.wake(served.lanes);
        if !has_more {
            return Ok((resumed, Left::Nothing));
        }
    }
    Ok((resumed, Left::More))
}
