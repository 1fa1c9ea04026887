//! Lets concurrent enqueues with unique keys share transactions.
//!
//! Another transaction may hold a key for seconds. So a call that others may be waiting for waits only briefly for its
//! keys, and then continues by itself. A later call with one of those keys runs by itself at once.

use std::collections::btree_map::{BTreeMap, Entry};
use std::sync::{Mutex, MutexGuard, PoisonError};

use awa_driver::Error;
use awa_driver::core::ops::{EnqueueKeyed, EnqueueOutcome};
use awa_driver::core::runtime::enqueue_groups::CallSize;
use awa_driver::core::{JobKey, KeyedNewJob, Refusal, Until};

use super::{Calls, Groupable, Groups, Joined};
use crate::client::Client;
use crate::enqueue::send::has_lost_lanes;

/// Milliseconds to wait for a key while other calls may be held up. It is long enough for most commits: each timeout leaves
/// an error in the server's log, and makes the connection expect contention for a while.
const WAIT_MS: u32 = 10;

/// The number of this client's running calls that have each key.
#[derive(Default)]
pub(super) struct KeysInFlight(Mutex<BTreeMap<JobKey, usize>>);

impl KeysInFlight {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<JobKey, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A running call. Its keys are in flight until it is dropped.
pub(crate) struct KeyedCall<'a> {
    client: &'a Client,
    keys: Vec<JobKey>,
    may_share: bool,
}

impl<'a> KeyedCall<'a> {
    pub(crate) fn begin(client: &'a Client, held: &[Option<(JobKey, Until)>]) -> Self {
        let (keys, untils): (Vec<_>, Vec<_>) = held.iter().flatten().copied().unzip();
        let mut in_flight = client.shared.groups.keys.lock();
        // No two calls of a group have the same key, so each gets the outcome that it would get alone.
        let is_first = !keys.iter().any(|key| in_flight.contains_key(key));
        // If a replacing call waited for a group, a later one with its key would overtake it, and the older job would win.
        let replaces = untils.contains(&Until::Replaced);
        // A lone call holds nobody up, so it waits the usual time.
        let may_share = !in_flight.is_empty() && is_first && !replaces;
        for key in &keys {
            *in_flight.entry(*key).or_default() += 1;
        }
        Self { client, keys, may_share }
    }

    /// Tries once to enqueue the call's jobs, together with those of other callers if there are any. `None`: nothing was
    /// stored, and the call must run by itself.
    pub(crate) async fn try_with_others(
        &self,
        jobs: impl FnOnce() -> Vec<KeyedNewJob>,
        size: CallSize,
    ) -> Result<Option<Vec<EnqueueOutcome>>, Error> {
        if !self.may_share {
            return Ok(None);
        }
        match self.client.join_others(jobs(), Some(size)).await? {
            Joined::Enqueued(outcomes) => Ok(Some(outcomes)),
            Joined::Alone(jobs, Some(_permit)) => {
                match KeyedNewJob::store(self.client, jobs).await {
                    Ok(Ok(outcomes)) => Ok(Some(outcomes)),
                    Ok(Err(_)) => Ok(None),
                    Err(error) if has_lost_lanes(&error) => Ok(None),
                    Err(error) => Err(error),
                }
            }
            Joined::Alone(_, None) => Ok(None),
        }
    }
}

impl Drop for KeyedCall<'_> {
    fn drop(&mut self) {
        let mut in_flight = self.client.shared.groups.keys.lock();
        for key in &self.keys {
            if let Entry::Occupied(mut calls) = in_flight.entry(*key) {
                *calls.get_mut() -= 1;
                if *calls.get() == 0 {
                    calls.remove();
                }
            }
        }
    }
}

impl Groupable for KeyedNewJob {
    type Outcome = EnqueueOutcome;

    fn calls(groups: &Groups) -> &Calls<Self> {
        &groups.keyed
    }

    async fn store(
        client: &Client,
        jobs: Vec<Self>,
    ) -> Result<Result<Vec<EnqueueOutcome>, Refusal>, Error> {
        let done = match client.run(EnqueueKeyed::new(jobs, WAIT_MS)?.alone()).await? {
            Ok(done) => done?,
            Err(refusal) => return Ok(Err(refusal)),
        };
        client.wake(done.lanes);
        Ok(Ok(done.jobs))
    }
}
