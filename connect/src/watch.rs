//! Tells a slow answer from a lost connection.
//!
//! TCP notices a peer that no longer acknowledges anything. It doesn't notice a frozen server, whose kernel
//! goes on acknowledging, nor a proxy that forwards nothing. A fixed time limit would notice both, but would
//! also give up a claim that a busy server still commits; its jobs would then wait for their deadline. So
//! when no data has come for a while, another connection asks whether the server process is still busy.

use std::fmt;
use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use awa_sqlgen::Sql;
use tokio::time::{Instant, timeout};

use crate::backend::Backend;
use crate::client_error::ClientError;
use crate::connector::Connector;
use crate::error::Error;
use crate::link::{Closer, Link};
use crate::response::simple_query;
use crate::rows::{TextRow, first_row};
use crate::stalled::{Asker, Refused, end_stalled};

/// Multiples of `answer_within` without taking data, after which a client counts as frozen.
pub const FROZEN_AFTER: u32 = 6;

/// Watches the exchanges of one connection.
pub struct Watch {
    /// Closes the watched connection.
    pub closer: Closer,
    /// The server process behind the connection.
    pub backend: Backend,
    /// Makes the connections that ask about the server process.
    pub(crate) connector: Connector,
    /// Time without data after which the server is asked. All other limits are multiples of it.
    pub answer_within: Duration,
}

/// Another connection's answer about a server process.
#[derive(Debug, PartialEq, Eq)]
enum Judged {
    /// The process works on the exchange.
    Working,
    /// The process has committed, and waits for the synchronous standby.
    AwaitsStandby,
    /// The process waits for the client: the request or its answer is lost, or late.
    Idle(String),
    /// The process is gone, or its server isn't the primary any more.
    Gone(String),
    /// The server answers, but doesn't show the process's state.
    Unseen,
    /// No other connection could be made.
    Unreachable(String),
}

impl Judged {
    /// The time without data after which the connection counts as lost, as a multiple of `answer_within`.
    fn patience(&self, is_long: bool) -> Option<u32> {
        match self {
            Self::Working | Self::AwaitsStandby => None,
            Self::Gone(_) => Some(0),
            Self::Idle(_) => Some(2),
            Self::Unreachable(_) => Some(3),
            Self::Unseen if is_long => Some(180),
            Self::Unseen => Some(5),
        }
    }
}

impl fmt::Display for Judged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Working => f.write_str("the server is still executing the query"),
            Self::AwaitsStandby => f.write_str(
                "the commit is waiting for the synchronous standby, and interrupting it won't undo it; restore the standby",
            ),
            Self::Idle(state) => {
                write!(
                    f,
                    "the server is waiting for this client ({state}): a message was lost in transit"
                )
            }
            Self::Gone(why) => f.write_str(why),
            Self::Unseen => {
                f.write_str("the session's state cannot be checked, for example behind a pooler")
            }
            Self::Unreachable(why) => write!(f, "no other connection can be made: {why}"),
        }
    }
}

impl Watch {
    /// Time without taking data after which another client counts as frozen.
    #[must_use]
    pub fn frozen_after(&self) -> Duration {
        self.answer_within * FROZEN_AFTER
    }

    /// Runs one exchange to its end; a lost connection fails it. `is_long`: it may take minutes, as
    /// work on a whole slot does.
    pub async fn answered<T>(&self, is_long: bool, exchange: impl Future<Output = T>) -> T {
        self.answered_unblocking(is_long, None, exchange).await
    }

    /// Like [`Watch::answered`]. While the answer is overdue, it also ends stalled clients that hold
    /// locks of `installation`, since the server may be waiting for one of them.
    pub async fn answered_unblocking<T>(
        &self,
        is_long: bool,
        installation: Option<&Sql>,
        exchange: impl Future<Output = T>,
    ) -> T {
        let mut exchange = pin!(exchange);
        let half = self.answer_within / 2;
        // A quick answer costs one timer.
        if let Ok(answer) = timeout(half, &mut exchange).await {
            return answer;
        }
        let (mut bytes, mut quiet_since) = (self.closer.bytes(), Instant::now());
        let (mut wait, mut told, mut has_worked) = (half, false, false);
        loop {
            if let Ok(answer) = timeout(wait, &mut exchange).await {
                return answer;
            }
            if self.closer.bytes() != bytes {
                // Data is still being sent or received.
                (bytes, quiet_since) = (self.closer.bytes(), Instant::now());
                continue;
            }
            let judged = tokio::select! {
                biased;
                answer = &mut exchange => return answer,
                judged = self.judge(installation) => judged,
            };
            let patience = judged.patience(is_long);
            if patience.is_some() && has_worked {
                // The server was busy at the last check: its answer may be on the way.
                quiet_since = Instant::now();
            }
            let (quiet, pid) = (quiet_since.elapsed() + half, self.backend.pid);
            tracing::debug!(%judged, ?quiet, pid, "a response from PostgreSQL is overdue");
            has_worked = patience.is_none();
            wait = if has_worked { self.answer_within * 2 } else { self.answer_within };
            if patience.is_some_and(|times| quiet >= self.answer_within * times) {
                if !self.connector.is_unreachable() {
                    tracing::warn!(why = %judged, ?quiet, pid, "a connection to PostgreSQL is lost: closing it");
                }
                break;
            }
            // The connector logs an outage.
            let needs_warning = matches!(judged, Judged::Unseen | Judged::AwaitsStandby);
            if needs_warning && !std::mem::replace(&mut told, true) {
                tracing::warn!(why = %judged, ?quiet, pid, "PostgreSQL has not responded; still waiting");
            }
        }
        self.closer.close();
        exchange.await
    }

    async fn judge(&self, installation: Option<&Sql>) -> Judged {
        let limit = self.answer_within * 3;
        match timeout(limit, self.ask(installation)).await {
            Ok(Ok(judged)) => judged,
            // A server that refuses the connection is reachable.
            Ok(Err(error))
                if error.client_error().and_then(ClientError::code).is_some()
                    || !error.is_connection() =>
            {
                tracing::debug!(error = %format_args!("{error:#}"), "could not query the state of a server process");
                Judged::Unseen
            }
            Ok(Err(error)) => Judged::Unreachable(format!("{error:#}")),
            Err(_) => Judged::Unreachable(format!("timed out after {limit:?}")),
        }
    }

    async fn ask(&self, installation: Option<&Sql>) -> Result<Judged, Error> {
        let other = self.connector.connect().await?;
        if self.backend.is_superseded() {
            return Ok(Judged::Gone("another server is the primary now".to_owned()));
        }
        if let Some(sql) = installation {
            let mut asker = Probe { link: &other, limit: self.answer_within };
            Box::pin(end_stalled(&mut asker, sql, self.frozen_after(), Refused::Nothing)).await;
        }
        if !self.backend.is_direct || !self.backend.is_on_the_server_of(other.backend()) {
            return Ok(Judged::Unseen);
        }
        let question = Sql::backend_state(self.backend.pid, self.backend.started_at.as_deref());
        let answer = other.answered_within(self.answer_within, other.simple_query(&question)).await;
        let answer =
            answer.map_err(|e| Error::postgres("query the state of a server process", e))?;
        Ok(match first_row(&answer).map(|row| row.get(0)) {
            Some(Some("active" | "fastpath function call")) => Judged::Working,
            Some(Some("SyncRep")) => Judged::AwaitsStandby,
            Some(Some(state)) if state.starts_with("idle") => Judged::Idle(state.to_owned()),
            // Activity isn't tracked, or is hidden from this role.
            Some(Some(_) | None) => Judged::Unseen,
            None => Judged::Gone("the server process is gone".to_owned()),
        })
    }
}

/// A second connection, with a time limit for each query.
struct Probe<'a> {
    link: &'a Link,
    limit: Duration,
}

impl Asker for Probe<'_> {
    type Error = Error;

    async fn rows(&mut self, query: &str) -> Result<Vec<TextRow>, Error> {
        let answer = self.link.answered_within(self.limit, simple_query(self.link, query)).await;
        answer.map(TextRow::all).map_err(|error| Error::postgres("end stalled clients", error))
    }
}
