//! Lets a tool that prunes on a schedule stop where the leader would.

use awa_driver::Error;
use awa_driver::core::Slot;

use crate::client::Client;

impl Client {
    /// Returns the job ring's oldest sealed slot if rolled-back prunes have left twice its size in
    /// dead rows, beyond what earlier slots' prunes can explain, with their bytes. Each further failure would add to them, so check this before
    /// pruning unattended, as `awa prune` does. It is an estimate from the server's statistics.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn failed_prunes(&self) -> Result<Option<(Slot, i64)>, Error> {
        self.checkout().await?.failed_prunes().await
    }
}
