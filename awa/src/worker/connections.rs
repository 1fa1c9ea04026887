//! Chooses where a worker's dedicated connections lead, and opens the first connection of its pool.
//!
//! A starting worker takes connections in order of need: one for the pool, then heartbeats, then the
//! leader election, and only then `LISTEN` and the rest of the pool.

use std::sync::Arc;
use std::time::Duration;

use awa_driver::{Connector, Driver, Error, Sessions};
use tokio::time::Instant;

use super::Worker;
use crate::client::Client;

/// A connection that was just closed counts against the server's limits until its process has
/// exited, so a refusal is retried for this long, with this pause.
const RETRY_FOR: Duration = Duration::from_secs(1);
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// The way to the server for heartbeats and `LISTEN`.
pub(crate) struct Bypass {
    pub(super) driver: Arc<dyn Driver>,
    /// The direct URL, if `driver` is not the client's own.
    pub(super) direct: Option<Connector>,
}

impl Worker {
    /// Sends heartbeats and listens for new jobs at `place`, a connection string or [`Connector`]
    /// that bypasses the client's transaction pooler. Handlers that use up the pooler then cannot
    /// starve the heartbeat, and new jobs wake the worker without waiting for a poll. It may lead through a proxy in
    /// session mode.
    ///
    /// This takes two connections. Everything else stays on the client, including the leader
    /// election: a worker that cannot reach the database for maintenance must not remain the leader.
    ///
    /// [`Worker::start`] fails if `place` is invalid or leads to another database than the client.
    #[must_use]
    pub fn direct_url(mut self, place: impl TryInto<Connector, Error: Into<Error>>) -> Self {
        self.direct = Some(place.try_into().map_err(Into::into));
        self
    }
}

/// Checks the direct URL, if there is one, and makes sure that the client's pool has a connection.
pub(super) async fn reserve(
    client: &Client,
    direct: Option<Result<Connector, Error>>,
) -> Result<Bypass, Error> {
    let mut driver = Arc::clone(client.driver());
    let direct = direct.transpose()?.map(Connector::for_engine);
    if let Some(direct) = &direct {
        let (sql, answer_within) = (client.sql(), client.options().answer_within);
        let pair = || Sessions::bypassing(&*driver, direct, sql, answer_within, client.seed());
        driver = Arc::new(retried(pair).await?);
    }
    drop(retried(|| client.checkout()).await?);
    Ok(Bypass { driver, direct })
}

async fn retried<T, F>(connect: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let give_up = Instant::now() + RETRY_FOR;
    while Instant::now() < give_up {
        match connect().await {
            Err(error) if error.may_be_connection_limit() => {}
            done => return done,
        }
        tokio::time::sleep(RETRY_AFTER).await;
    }
    connect().await
}
