//! Sends heartbeats on their own connection, or on the client's pool if the server allows no more.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use awa_driver::core::Operation;
use awa_driver::{Era, Error, SessionOptions, Sessions};
use tokio::runtime::Handle;

use super::SENDING;
use crate::client::Client;
use crate::worker::connections::Dedicated;

const POOL_ADVICE: &str = "heartbeats go through a pooler: if handlers use up its pool, enlarge it or give the \
     worker a direct URL (`--direct-url`, `Worker::direct_url`)";

/// The connections that heartbeats can use.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) client: Client,
    /// The runtime that the client's connections belong to.
    service: Handle,
    sessions: Arc<Sessions>,
    /// Whether `sessions` use a direct URL, and so don't compete with the client's pool.
    is_separate: bool,
    /// Whether the last connection of `sessions` went through a pooler.
    is_pooled: Arc<AtomicBool>,
}

impl Route {
    pub(super) fn new(client: &Client, dedicated: &Dedicated) -> Result<Self, Error> {
        // A lost connection is given up after five times as long, which leaves time for another one.
        let answer_within = Duration::from(client.heartbeats().lease) / 15;
        let answer_within = answer_within.min(client.options().answer_within);
        let behind_pooler = dedicated.behind_pooler;
        let options = SessionOptions { connections: 1, behind_pooler, answer_within };
        let sql = client.sessions().sql().clone();
        let sessions = Sessions::new(dedicated.connector.clone(), sql, options)?;
        Ok(Self {
            client: client.clone(),
            service: Handle::current(),
            sessions: Arc::new(sessions),
            is_separate: dedicated.is_separate,
            is_pooled: Arc::default(),
        })
    }

    /// The likely cause of a lost lease and its fix, if one is known.
    pub(super) fn advice(&self) -> Option<&'static str> {
        self.is_pooled.load(Ordering::Relaxed).then_some(POOL_ADVICE)
    }

    /// Runs an operation on the heartbeats' connection, and returns that connection's era. If the server accepts no
    /// further connection, it goes by one that the client has.
    pub(super) async fn run<O>(&self, operation: O) -> Result<(O::Outcome, Option<Era>), Error>
    where
        O: Operation<Outcome: 'static> + 'static,
    {
        let mut own = self.sessions.take(Duration::ZERO).await;
        let is_refused = own.as_ref().is_err_and(Error::is_connection_limit);
        if is_refused && !self.is_separate && self.client.sessions().close_spare().await {
            own = self.sessions.take(Duration::ZERO).await;
        }
        let (sent, era) = match own {
            Ok(mut session) => {
                self.is_pooled.store(!session.is_direct(), Ordering::Relaxed);
                (session.run(operation).await?, session.era())
            }
            Err(error) if error.is_connection_limit() => {
                let client = self.client.clone();
                let sent = self.service.spawn(async move { client.run(operation).await }).await;
                (sent.unwrap_or_else(|e| Err(Error::panicked(SENDING, e.to_string())))?, None)
            }
            Err(error) => return Err(error),
        };
        Ok((sent.map_err(|refusal| Error::refused(SENDING, refusal))?, era))
    }
}
