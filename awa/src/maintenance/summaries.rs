//! Summarises sealed slots, so that counts need not read their successes.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::FindUnsummarized;
use awa_driver::core::ops::Summarize;
use tokio::time::Instant;

use super::Shared;

/// A slot whose jobs are still running is due again at once, and summarising it reads the whole slot.
const PAUSE_PER_SLOT: Duration = Duration::from_secs(300);

impl Shared {
    pub(super) async fn summarize(&self) -> Result<(), Error> {
        // The rings are measured after each rotation, and at every audit.
        if !self.may_need_summaries.swap(false, Ordering::Relaxed) {
            return Ok(());
        }
        let summarized_at = || self.summarized_at.lock().unwrap_or_else(PoisonError::into_inner);
        summarized_at().retain(|_, at| at.elapsed() < PAUSE_PER_SLOT);
        let found = self.client.run_settled(FindUnsummarized).await;
        self.may_need_summaries
            .fetch_or(!found.as_ref().is_ok_and(Vec::is_empty), Ordering::Relaxed);
        for slot in found? {
            if summarized_at().contains_key(&slot) {
                continue;
            }
            self.client.run_settled(Summarize::new(slot)).await?;
            summarized_at().insert(slot, Instant::now());
        }
        Ok(())
    }
}
