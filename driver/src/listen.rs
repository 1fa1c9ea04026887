//! Receives notifications for workers, on its own connection.

use std::time::Duration;

use awa_core::{LaneId, WorkerId};
use awa_sqlgen::Sql;

use crate::checkout::Checkout;
use crate::connect::{Connector, Link};
use crate::error::Error;
use crate::interface::{BoxFuture, Driver, Need, Subscription};
use crate::pool::SessionOptions;

/// A connection that listens until it is dropped or lost.
pub struct Listener {
    link: Link,
    check_every: Duration,
}

/// The result of starting to listen.
pub enum Listening {
    /// Listening: notifications arrive from now on.
    Started(Listener),
    /// The connection goes through a pooler, which forwards no notifications.
    Pooled,
}

/// The contents of a notification.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notified {
    /// These lanes have new jobs.
    Lanes(Vec<LaneId>),
    /// This worker runs a job that is to be cancelled.
    Cancel(WorkerId),
}

/// A notification, with how it was sent.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notification {
    /// Its contents.
    pub notified: Notified,
    /// Whether jobs that follow within 50 ms may get no notification of their own.
    pub is_throttled: bool,
    /// Whether other lanes may have jobs that get no notification of their own.
    pub covers_all_lanes: bool,
}

impl Notification {
    /// Parses the payload of a PostgreSQL notification.
    #[must_use]
    pub fn parse(payload: &str) -> Self {
        let lanes = || Notified::Lanes(Sql::woken_lanes(payload));
        let notified = Sql::asked_worker(payload).map_or_else(lanes, Notified::Cancel);
        Self {
            notified,
            is_throttled: Sql::is_throttled(payload),
            covers_all_lanes: Sql::covers_all_lanes(payload),
        }
    }
}

impl From<Notified> for Notification {
    fn from(notified: Notified) -> Self {
        Self { notified, is_throttled: false, covers_all_lanes: false }
    }
}

impl Listener {
    /// Connects and listens. An idle connection is tested every `check_every`, and must answer within the same time.
    ///
    /// # Errors
    /// The server can't be reached or refuses.
    pub async fn start(
        connector: &Connector,
        sql: &Sql,
        check_every: Duration,
    ) -> Result<Listening, Error> {
        let link = connector.connect().await?;
        if !link.backend().is_direct {
            return Ok(Listening::Pooled);
        }
        let listener = Self { link, check_every };
        listener.resume(sql).await?;
        Ok(Listening::Started(listener))
    }

    /// Listens again after [`Listener::pause`].
    ///
    /// # Errors
    /// The connection is lost.
    pub async fn resume(&self, sql: &Sql) -> Result<(), Error> {
        self.execute(&sql.listen()).await
    }

    /// Stops listening, and keeps the connection.
    ///
    /// # Errors
    /// The connection is lost.
    pub async fn pause(&self) -> Result<(), Error> {
        self.execute("unlisten *").await
    }

    async fn execute(&self, text: &str) -> Result<(), Error> {
        let executed = self.link.batch_execute(text);
        let answered = self.link.answered_within(self.check_every, executed).await;
        answered.map_err(|e| Error::postgres("listen for new jobs", e))
    }

    /// Whether notifications were dropped since the last call, because they arrived faster than
    /// they were read. They may have named any lane.
    #[must_use]
    pub fn has_missed(&self) -> bool {
        self.link.has_missed_notifications()
    }

    /// Waits for the next notification.
    ///
    /// # Errors
    /// The connection is lost.
    pub async fn next(&mut self) -> Result<Notified, Error> {
        Ok(self.receive().await?.notified)
    }

    /// As [`Listener::next`], and tells whether the notification was throttled.
    ///
    /// # Errors
    /// The connection is lost.
    pub async fn receive(&mut self) -> Result<Notification, Error> {
        loop {
            let notified = tokio::time::timeout(self.check_every, self.link.notification()).await;
            if let Ok(Some(notification)) = notified {
                return Ok(Notification::parse(notification.payload()));
            }
            // No notification, or the connection has ended: the check finds out which, and why.
            let checked = self.link.answered_within(self.check_every, self.link.check_connection());
            checked.await.map_err(|e| Error::postgres("listen for new jobs", e))?;
        }
    }
}

pub(crate) async fn subscribe(
    connector: &Connector,
    sql: &Sql,
    options: SessionOptions,
) -> Result<Option<Box<dyn Subscription>>, Error> {
    if options.behind_pooler {
        return Ok(None);
    }
    Ok(match Listener::start(connector, sql, options.answer_within).await? {
        Listening::Started(listener) => Some(Box::new(Subscribed(listener, sql.clone()))),
        Listening::Pooled => None,
    })
}

/// Listens at a worker's direct URL, which may lead through a proxy. `None`: that proxy delivers no notifications.
///
/// A proxy must deliver a notification from `main` while the connection is idle, which one in transaction mode cannot do. The test
/// has a channel of its own, because such a proxy leaves the `LISTEN` on a session that other clients use. Draw `nonce` at random.
#[doc(hidden)]
pub async fn subscribe_directly(
    direct: &Connector,
    main: &dyn Driver,
    sql: &Sql,
    answer_within: Duration,
    nonce: u64,
) -> Result<Option<Box<dyn Subscription>>, Error> {
    if direct.behind_pooler() {
        return Ok(None);
    }
    let mut listener = Listener { link: direct.connect().await?, check_every: answer_within };
    if !listener.link.backend().is_direct {
        let [listen, notify] = Sql::listen_probe(nonce);
        listener.execute(&listen).await?;
        let notifier = main.acquire(Need::default()).await?;
        Checkout::new(notifier, sql, answer_within).query("test LISTEN", &notify).await?;
        let received = tokio::time::timeout(answer_within, listener.link.notification()).await;
        // This fails if the connection was lost, which says nothing about the proxy.
        listener.pause().await?;
        if !matches!(received, Ok(Some(probe)) if notify.trim_end().ends_with(probe.channel())) {
            return Ok(None);
        }
    }
    listener.resume(sql).await?;
    Ok(Some(Box::new(Subscribed(listener, sql.clone()))))
}

struct Subscribed(Listener, Sql);

impl Subscription for Subscribed {
    fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>> {
        Box::pin(self.0.receive())
    }

    fn set_listening(&mut self, listens: bool) -> BoxFuture<'_, Result<(), Error>> {
        if listens { Box::pin(self.0.resume(&self.1)) } else { Box::pin(self.0.pause()) }
    }

    fn has_missed(&self) -> bool {
        self.0.has_missed()
    }
}
