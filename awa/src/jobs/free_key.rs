//! Releases the unique key of a job that a plan has named.

use awa_driver::Error;
use awa_driver::core::ask::FreeKeys;
use awa_driver::core::ops::{End, Ended};
use awa_driver::core::{JobId, JobKey, Kind, Operation, Transaction};

use crate::client::Client;
use crate::job::digest::key_digest;

impl Client {
    /// Like [`Client::free_key`], but only if this job still holds the key. Returns whether the key was released. Intended for the CLI.
    #[doc(hidden)]
    pub async fn free_key_of(&self, kind: &str, key: &str, job: JobId) -> Result<bool, Error> {
        let key = key_digest(&Kind::existing(kind)?, key);
        let is_freed = self.run_settled(FreeKeyOf { key, job }).await?;
        self.await_standby_unless(is_freed).await?;
        Ok(is_freed)
    }
}

/// Rolls back if the key has changed hands.
#[derive(Clone)]
struct FreeKeyOf {
    key: JobKey,
    job: JobId,
}

impl Operation for FreeKeyOf {
    type Outcome = bool;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<bool> {
        let freed = tx.ask(FreeKeys { keys: vec![self.key] }).await?;
        if freed.iter().any(|(_, job)| *job == self.job) { Ok(true) } else { Err(End::With(false)) }
    }
}
