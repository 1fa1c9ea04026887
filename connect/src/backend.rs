//! Identifies the server process behind a connection: whether it is reached directly, and its timeline.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use awa_sqlgen::Sql;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;
use tokio_postgres::Client;
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

use crate::response::{Response, keeps_session, simple_query};
use crate::rows::TextRow;

/// A server process, as identified when the connection was made.
#[derive(Clone, Debug)]
pub struct Backend {
    /// The process id.
    pub pid: i32,
    /// Seconds since 1970, as the server writes it. `None` where this role may not see it.
    pub(crate) started_at: Option<String>,
    server_started_at: Option<String>,
    /// Whether the session is the client's own, and not one of a pooler that gives each transaction another server
    /// process. Proved by the process id that was announced to the client: a pooler announces one of its own.
    pub is_direct: bool,
    pub(crate) is_standby: bool,
    /// Whether the server took no writes, as a standby or by its settings.
    pub(crate) is_read_only: bool,
    timeline: Option<Timeline>,
    history: History,
}

impl Backend {
    /// Asks the server process for its identity. `connecting_since` is when the connection was begun.
    pub(crate) async fn behind(
        client: &Client,
        connecting_since: Instant,
        history: &History,
    ) -> Result<Self, tokio_postgres::Error> {
        let announced = announced_pid(client).await;
        let rows = introduce(client, announced).await?;
        let column = |n| rows.first().and_then(|row| row.get(n));
        let pid = column(0).and_then(|pid| pid.parse().ok()).unwrap_or(0);
        // A process older than the connection served another client before.
        let age_s = column(2).and_then(|age| age.parse::<f64>().ok()).unwrap_or(0.0);
        let is_new = age_s <= connecting_since.elapsed().as_secs_f64();
        Ok(Self {
            pid,
            started_at: column(1).map(str::to_owned),
            server_started_at: column(3).map(str::to_owned),
            is_direct: pid != 0 && announced == Some(pid) && is_new,
            is_standby: column(4) == Some("t"),
            is_read_only: column(5) == Some("t"),
            timeline: rows.get(1).and_then(Timeline::read),
            history: history.clone(),
        })
    }

    /// Whether both belong to one run of one server.
    pub(crate) fn is_on_the_server_of(&self, other: &Self) -> bool {
        self.server_started_at == other.server_started_at
    }

    /// Whether a newer timeline of the same database cluster is known, as after a failover: writes
    /// to this server would be lost.
    #[must_use]
    pub fn is_superseded(&self) -> bool {
        self.timeline.is_some_and(|timeline| self.history.is_newer_than(timeline))
    }
}

/// Returns the row of `session/Introduce.sql`, and the timeline's unless the server rejects that query, as some managed
/// databases do. The two are one request, because a pooler may drop the response to a second.
async fn introduce(
    client: &Client,
    announced: Option<i32>,
) -> Result<Vec<TextRow>, tokio_postgres::Error> {
    let introduction = Sql::introduce(announced);
    let both = format!("{introduction};\n{}", Sql::timeline());
    let response = Response::read(client.simple_query_raw(&both).await?).await;
    let rows = TextRow::all(response.items);
    match response.error {
        None => Ok(rows),
        Some(error) if keeps_session(&error) && !rows.is_empty() => {
            tracing::debug!(%error, "could not read the server's timeline");
            // The error has rolled back the introduction's settings.
            simple_query(client, &introduction).await.map(TextRow::all)
        }
        Some(error) => Err(error),
    }
}

/// A timeline of a database cluster. A promoted standby begins a new one, with a higher number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Timeline {
    system: u64,
    number: u32,
}

impl Timeline {
    fn read(row: &TextRow) -> Option<Self> {
        let system = row.get(0)?.parse().ok()?;
        let number = u32::from_str_radix(row.get(1)?, 16).ok()?;
        Some(Self { system, number })
    }
}

/// The newest timeline of each database cluster that a client has written to.
#[derive(Clone, Debug, Default)]
pub(crate) struct History(Arc<Mutex<BTreeMap<u64, u32>>>);

impl History {
    /// Records the timeline that a server writes to.
    pub(crate) fn note(&self, backend: &Backend) {
        let Some(Timeline { system, number }) = backend.timeline else { return };
        let mut newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = newest.entry(system).or_insert(number);
        *known = number.max(*known);
    }

    fn is_newer_than(&self, Timeline { system, number }: Timeline) -> bool {
        let newest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        newest.get(&system).is_some_and(|known| *known > number)
    }
}

/// The process id that the server announced when the connection was made. tokio-postgres keeps it for
/// cancel requests and doesn't expose it, so a cancel request is written to memory and read there.
async fn announced_pid(client: &Client) -> Option<i32> {
    let mut request = Vec::new();
    let written = client.cancel_token().cancel_query_raw(Memory(&mut request), Plain).await;
    if let Err(error) = written {
        tracing::debug!(%error, "no cancel request could be written");
        return None;
    }
    // Length, code, process id, key: at the end, after a request for TLS if there was one.
    let pid = request.last_chunk::<8>()?.first_chunk::<4>()?;
    Some(i32::from_be_bytes(*pid))
}

/// An in-memory stream that keeps all written bytes. Answers a request for TLS with "yes".
struct Memory<'a>(&'a mut Vec<u8>);

impl AsyncRead for Memory<'_> {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        buffer.put_slice(b"S");
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Memory<'_> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.0.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl TlsStream for Memory<'_> {
    fn channel_binding(&self) -> ChannelBinding {
        ChannelBinding::none()
    }
}

/// A TLS connector that passes data through unencrypted.
struct Plain;

impl<'a> TlsConnect<Memory<'a>> for Plain {
    type Stream = Memory<'a>;
    type Error = io::Error;
    type Future = std::future::Ready<io::Result<Memory<'a>>>;

    fn connect(self, stream: Memory<'a>) -> Self::Future {
        std::future::ready(Ok(stream))
    }
}
