//! Removes queues.

use std::sync::{Arc, PoisonError};

use awa_driver::Error;
use awa_driver::core::ask::{FindLanes, FindOpenLanes, ReopenQueue};
use awa_driver::core::ops::RemoveQueue;
use awa_driver::core::{Lane, QueueName, UserError};

use crate::client::Client;

impl Client {
    /// Removes an unused queue. It disappears from [`Client::queues`], and new producers treat it
    /// as undeclared. Its settings and [counts](Client::counts) are kept. Idempotent.
    ///
    /// The queue reappears when it is declared again or receives a job. A job can still come from
    /// an open transaction, a client that has already used the queue, or a program of an older
    /// release, so removal never loses a job.
    ///
    /// # Errors
    /// Fails with [`UserError::QueueInUse`] while the queue has live jobs, retained failures or a
    /// schedule, and if it was never declared.
    pub async fn remove_queue(&self, name: &str) -> Result<(), Error> {
        let queue = QueueName::existing(name)?;
        self.run_settled(RemoveQueue::new(queue.clone())).await??;
        self.shared.lanes.lock().unwrap_or_else(PoisonError::into_inner).remove(&queue);
        Ok(())
    }

    /// Like [`Client::find_lanes`], but rejects a removed queue.
    pub(crate) async fn find_open_lanes(&self, queue: &QueueName) -> Result<Arc<[Lane]>, Error> {
        let open = self.run_settled(FindOpenLanes { queue: queue.clone() }).await?;
        if !open.is_empty() {
            return Ok(self.remember(queue.clone(), open));
        }
        let all = self.run_settled(FindLanes { queue: queue.clone() }).await?;
        if all.is_empty() || !self.run_settled(ReopenQueue { queue: queue.clone() }).await? {
            return Err(UserError::UnknownQueue { queue: queue.as_str().to_owned() }.into());
        }
        Ok(self.remember(queue.clone(), all))
    }
}
