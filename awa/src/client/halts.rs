//! Pauses, resumes and lists ordering keys.

use awa_driver::Error;
use awa_driver::core::ask::{ListHalts, PauseKey, ResumeKey};
use awa_driver::core::flow::{HALTS_LISTED_MAX, HaltedKey, check_order_key};
use awa_driver::core::{Field, QueueName, in_range};

use crate::client::Client;

/// # Halted ordering keys
///
/// A key is named by the value of the ordering argument. If its queue has groups, pass its group too, and otherwise `None`.
impl Client {
    /// Makes the jobs of an ordering key wait until [`Client::resume_key`]. Its current head still runs to its end, including
    /// its retries.
    ///
    /// ```
    /// # async fn pause(client: awa::Client) -> Result<(), awa::Error> {
    /// client.pause_key("accounts", None, "7").await?;
    /// client.pause_key("hooks", "acme", "https://acme.example/orders").await
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the queue is not declared or not ordered, if `group` doesn't suit it, or if a name is invalid.
    pub async fn pause_key<'a>(
        &self,
        queue: &str,
        group: impl Into<Option<&'a str>>,
        key: &str,
    ) -> Result<(), Error> {
        let group = group.into();
        check_order_key(group, key)?;
        let pause = |queue| PauseKey { queue, group: group.map(Into::into), key: key.into() };
        self.change_limits(queue, pause).await.map(drop)
    }

    /// Lets the next job of a paused or [halted](crate::Limits::halt_on_failure) key run, and returns whether the key was
    /// either. This skips a failed head: to run it first, [retry](Client::retry) it instead.
    ///
    /// # Errors
    /// Fails as [`Client::pause_key`] does.
    pub async fn resume_key<'a>(
        &self,
        queue: &str,
        group: impl Into<Option<&'a str>>,
        key: &str,
    ) -> Result<bool, Error> {
        let group = group.into();
        check_order_key(group, key)?;
        let resume = |queue| ResumeKey { queue, group: group.map(Into::into), key: key.into() };
        self.change_limits(queue, resume).await
    }

    /// Lists up to `limit` keys of a queue: those that a failure has halted and then the paused ones, each oldest first.
    ///
    /// # Errors
    /// Fails if the queue is not declared, or `limit` is outside 1 to 100,000.
    pub async fn halted_keys(&self, queue: &str, limit: i64) -> Result<Vec<HaltedKey>, Error> {
        let queue = QueueName::existing(queue)?;
        let limit = in_range(Field::Limit, limit, 1, HALTS_LISTED_MAX)?;
        self.lanes(&queue).await?;
        self.run_settled(ListHalts { queue, limit }).await
    }
}
