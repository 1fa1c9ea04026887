//! Deletes unique keys that are no longer held, and outcomes of old requests.

use std::sync::PoisonError;

use awa_driver::Error;
use awa_driver::core::JobKey;
use awa_driver::core::ask::ForgetKeys;
use awa_driver::core::limits::FORGET_KEYS_MAX;

use super::Shared;
use super::requests::FORGET_REQUESTS;

/// Pages in one run of the duty.
const PAGES_MAX: usize = 100;

impl Shared {
    /// Looks at a page of unique keys, and at the next ones for as long as a tenth of a page could be deleted. So the table
    /// stays in proportion to the keys that are held, and those cost little.
    /// Also deletes old outcomes of requests, and samples the queues' activity.
    pub(super) async fn forget_keys(&self) -> Result<(), Error> {
        for page in 0..PAGES_MAX {
            let after = *self.looked_at.lock().unwrap_or_else(PoisonError::into_inner);
            let forget = ForgetKeys { after, limit: FORGET_KEYS_MAX };
            // In one transaction, because an idle system should have few.
            let forget = (forget, (page == 0).then_some(FORGET_REQUESTS));
            let ((forgotten, last), _) = match page {
                0 => self.sample_with(forget).await?,
                _ => self.client.run_settled(forget).await?,
            };
            *self.looked_at.lock().unwrap_or_else(PoisonError::into_inner) = last;
            if last.is_none() || forgotten < FORGET_KEYS_MAX / 10 {
                break;
            }
        }
        Ok(())
    }
}

/// A key to begin at, so that each part of the table has its turn however often the leader changes.
pub(super) fn anywhere(seed: u64) -> JobKey {
    let mut key = [0; 32];
    key[..8].copy_from_slice(&seed.to_be_bytes());
    JobKey(key)
}
