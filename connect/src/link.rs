//! A connection, the task that drives it, and the server process behind it.

use std::future::Future;
use std::ops::{Deref, DerefMut};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc::{Receiver, Sender, channel, error::TrySendError};
use tokio::sync::{Notify, watch};
use tokio::task::AbortHandle;
use tokio_postgres::{AsyncMessage, Client, Connection, Notification};

use crate::backend::Backend;
use crate::connector::Connector;
use crate::stream::Traffic;
use crate::watch::Watch;

/// Maximum number of unread notifications. Each has at most 8 kB, and every role of the database can send them.
const NOTIFICATIONS_KEPT: usize = 256;

/// A connection: a client, the server's notifications, and the task that drives the socket.
///
/// When dropped, it ends as a [`Client`] does: the task first waits for answers that are due, for
/// ever if the server never answers.
#[derive(Debug)]
pub struct Link {
    client: Client,
    notified: Notified,
    closer: Closer,
    backend: Backend,
}

/// Received notifications, and whether some were dropped because there were too many.
#[derive(Debug)]
struct Notified {
    kept: Receiver<Notification>,
    missed: Arc<AtomicBool>,
}

/// Closes a connection from another task.
#[derive(Clone, Debug)]
pub struct Closer {
    task: AbortHandle,
    traffic: Arc<Traffic>,
    /// Tells the task to stop sending requests.
    hang_up: Arc<Notify>,
    /// Its sender is dropped when the task ends.
    running: watch::Receiver<()>,
    replication: Arc<Replication>,
}

/// See [`Opened::require_replication`].
#[derive(Debug, Default)]
struct Replication {
    is_required: AtomicBool,
    was_cancelled: AtomicBool,
}

impl Closer {
    /// Whether the connection was closed because a commit's wait for the synchronous standby was cancelled.
    #[doc(hidden)]
    pub fn saw_cancelled_wait(&self) -> bool {
        self.replication.was_cancelled.load(Ordering::Acquire)
    }

    /// Drops `client`, whose requests may be unanswered, and waits until the peer has closed the
    /// connection.
    ///
    /// With `interrupts`, the socket is half-closed at once. A server that is still busy notices
    /// within a second (`session/Introduce.sql`), rolls back and exits. A cancel request would be
    /// unsafe: if it hit COMMIT, the transaction would become visible before a synchronous standby has it.
    pub async fn retire(&self, client: Client, interrupts: bool) {
        self.traffic.keep_socket();
        if interrupts {
            self.hang_up.notify_one();
        }
        drop(client);
        // No value is ever sent: the error is the signal.
        let _ = self.running.clone().changed().await;
    }

    /// Closes the socket at once, with a reset: a pooler then drops requests that it has not forwarded,
    /// and would run them otherwise. Requests that wait for an answer fail as on a lost connection.
    pub fn close(&self) {
        self.traffic.end_with_reset();
        self.task.abort();
    }

    /// Bytes sent and received so far, in total.
    pub(crate) fn bytes(&self) -> u64 {
        self.traffic.bytes()
    }
}

/// An open connection whose server has not been checked yet.
pub(crate) struct Opened {
    pub(crate) client: Client,
    notified: Notified,
    pub(crate) closer: Closer,
}

impl Opened {
    /// Drives `connection` in its own task.
    pub(crate) fn start<S, T>(
        client: Client,
        connection: Connection<S, T>,
        traffic: Arc<Traffic>,
    ) -> Self
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        T: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let (sender, kept) = channel(NOTIFICATIONS_KEPT);
        let notified = Notified { kept, missed: Arc::default() };
        let missed = Arc::clone(&notified.missed);
        let (hang_up, (runs, running)) = (Arc::new(Notify::new()), watch::channel(()));
        let (hung_up, socket) = (Arc::clone(&hang_up), Arc::clone(&traffic));
        let replication = Arc::<Replication>::default();
        let driving = drive(connection, sender, missed, Arc::clone(&replication));
        let task = tokio::spawn(async move {
            tokio::select! {
                biased;
                () = hung_up.notified() => {}
                () = driving => {}
            }
            if let Err(error) = socket.close_kept().await {
                tracing::debug!(%error, "a retired connection ended with an error");
            }
            drop(runs);
        });
        let closer = Closer { task: task.abort_handle(), traffic, hang_up, running, replication };
        Self { client, notified, closer }
    }

    /// If a commit's wait for the synchronous standby is cancelled, PostgreSQL warns and then reports success. This closes the
    /// connection between the two, so that the caller sees an unknown outcome.
    pub(crate) fn require_replication(&self) {
        self.closer.replication.is_required.store(true, Ordering::Relaxed);
    }

    pub(crate) fn admitted(self, backend: Backend) -> Link {
        let Self { client, notified, closer } = self;
        Link { client, notified, closer, backend }
    }
}

/// The SQLSTATE of Awa's own warning that a prune cannot make older dumps fail.
const DUMPS_UNGUARDED: &str = "AWA12";
/// The server's function that warns of an unreplicated commit. The warning has no SQLSTATE of its own, and its text is translated.
const AWAITS_STANDBY: &str = "SyncRepWaitForLSN";

/// Moves data between the client and the socket, until the client is gone or the connection lost.
async fn drive<S, T>(
    mut connection: Connection<S, T>,
    notify: Sender<Notification>,
    missed: Arc<AtomicBool>,
    replication: Arc<Replication>,
) where
    S: AsyncRead + AsyncWrite + Unpin,
    T: AsyncRead + AsyncWrite + Unpin,
{
    while let Some(message) = std::future::poll_fn(|cx| connection.poll_message(cx)).await {
        match message {
            Ok(AsyncMessage::Notification(notification)) => {
                // Never waits for the reader of notifications: answers come on the same connection.
                if let Err(TrySendError::Full(_)) = notify.try_send(notification) {
                    missed.store(true, Ordering::Relaxed);
                }
            }
            Ok(AsyncMessage::Notice(notice)) if notice.code().code() == DUMPS_UNGUARDED => {
                tracing::warn!("{}", notice.message());
            }
            Ok(AsyncMessage::Notice(notice))
                if notice.routine() == Some(AWAITS_STANDBY)
                    && replication.is_required.load(Ordering::Relaxed) =>
            {
                replication.was_cancelled.store(true, Ordering::Release);
                tracing::warn!(
                    reason = notice.message(),
                    "a commit may not have reached the synchronous standby; closing its connection"
                );
                return;
            }
            Ok(AsyncMessage::Notice(notice)) => tracing::debug!(%notice, "notice from PostgreSQL"),
            Ok(_) => {}
            Err(error) => {
                // The client sees the same error on its next request.
                tracing::debug!(%error, "the connection ended");
                return;
            }
        }
    }
}

impl Link {
    /// The server process, as it was when the connection was made.
    #[must_use]
    #[doc(hidden)]
    pub fn backend(&self) -> &Backend {
        &self.backend
    }

    /// Closes the socket at once. Requests that wait for an answer fail as on a lost connection.
    #[doc(hidden)]
    pub fn abort(&self) {
        self.closer.close();
    }

    /// Runs a short exchange. If no answer has come within `limit`, the connection is closed, and
    /// the exchange fails as on a lost connection.
    #[doc(hidden)]
    pub async fn answered_within<T>(
        &self,
        limit: Duration,
        exchange: impl Future<Output = T>,
    ) -> T {
        let mut exchange = pin!(exchange);
        match tokio::time::timeout(limit, &mut exchange).await {
            Ok(answered) => answered,
            Err(_) => {
                let pid = self.backend.pid;
                tracing::debug!(?limit, pid, "no response in time: closing the connection");
                self.abort();
                exchange.await
            }
        }
    }

    /// Creates a watch that detects a lost connection.
    #[doc(hidden)]
    pub fn watch(&self, connector: impl Into<Connector>, answer_within: Duration) -> Watch {
        let (closer, backend) = (self.closer.clone(), self.backend.clone());
        Watch { closer, backend, connector: connector.into(), answer_within }
    }

    /// The next notification; `None` when the connection is gone.
    #[doc(hidden)]
    pub async fn notification(&mut self) -> Option<Notification> {
        self.notified.kept.recv().await
    }

    /// Whether notifications were dropped since the last call, because they arrived faster than they were read.
    #[doc(hidden)]
    pub fn has_missed_notifications(&self) -> bool {
        self.notified.missed.swap(false, Ordering::Relaxed)
    }

    /// Returns the client alone. Notifications are dropped from now on.
    #[must_use]
    pub fn into_client(self) -> Client {
        self.client
    }
}

impl From<Link> for Client {
    fn from(link: Link) -> Self {
        link.client
    }
}

impl Deref for Link {
    type Target = Client;
    fn deref(&self) -> &Client {
        &self.client
    }
}

impl DerefMut for Link {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.client
    }
}
