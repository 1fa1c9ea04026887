//! Sends heartbeats on their own connection, or on the client's pool if the server allows no more.

use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::Operation;
use awa_driver::{Driver, Era, Error};
use tokio::runtime::Handle;
use tokio::sync::{Mutex, OnceCell};

use super::SENDING;
use crate::client::{Client, Dedicated};

const POOL_ADVICE: &str = "heartbeats go through a pooler: if handlers use up its pool, enlarge it or give the \
     worker a direct URL (`--direct-url`, `Worker::direct_url`)";

/// The connections that heartbeats can use.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) client: Client,
    /// The runtime that the client's connections belong to.
    service: Handle,
    driver: Arc<dyn Driver>,
    own: Arc<Mutex<Dedicated>>,
    /// Whether the first dedicated connection is known to have gone through a pooler.
    is_pooled: Arc<OnceCell<bool>>,
}

impl Route {
    pub(super) fn new(client: &Client, driver: &Arc<dyn Driver>) -> Self {
        // A lost connection is given up after five times as long, which leaves time for another one.
        let answer_within = Duration::from(client.heartbeats().lease) / 15;
        let answer_within = answer_within.min(client.options().answer_within);
        Self {
            client: client.clone(),
            service: Handle::current(),
            driver: Arc::clone(driver),
            own: Arc::new(Mutex::new(Dedicated::new(client, driver, answer_within))),
            is_pooled: Arc::default(),
        }
    }

    /// The likely cause of a lost lease and its fix, if one is known.
    pub(super) fn advice(&self) -> Option<&'static str> {
        self.is_pooled.get()?.then_some(POOL_ADVICE)
    }

    /// Runs an operation on the heartbeats' connection, and returns that connection's era. If the server accepts no
    /// further connection, it goes by one that the client has.
    pub(super) async fn run<O>(&self, operation: O) -> Result<(O::Outcome, Option<Era>), Error>
    where
        O: Operation<Outcome: 'static> + 'static,
    {
        let mut own = self.own.lock().await;
        let (sent, era) = if let Some(connection) = own.connection().await? {
            let era = connection.era();
            let probe = self.driver.is_behind_pooler(connection);
            let sent = match self.is_pooled.get_or_try_init(|| probe).await {
                Err(error) if error.is_connection() => Err(error),
                // The advice is not worth a heartbeat.
                Ok(_) | Err(_) => connection.run(operation).await,
            };
            own.note(&sent);
            (sent?, era)
        } else {
            drop(own);
            let client = self.client.clone();
            let sent = {
                let _service = self.service.enter();
                self.client.process().spawn(async move { client.run(operation).await })
            };
            (sent.await.unwrap_or_else(|e| Err(Error::panicked(SENDING, e.to_string())))?, None)
        };
        Ok((sent.map_err(|refusal| Error::refused(SENDING, refusal))?, era))
    }
}
