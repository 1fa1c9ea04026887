//! A proxy that counts round trips without a clock.
//!
//! The proxy shares one thread with its client. It forwards requests only when that thread has nothing left to run, so
//! everything that the client pipelines is one round trip, and every request that needs an earlier response is another.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use awa::tokio_postgres::{Client, Config, SimpleQueryMessage};
use awa_lab::lab::connect;
use awa_lab::route::socket;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::Notify;

use super::Trips;

/// Names the proxy's socket, which is beside its server's.
const PORT: u16 = 1;
/// What a sqlx pool sends in the background when a connection returns to it.
const PING: &[u8] = b"S\0\0\0\x04";
/// A transaction that has locked or written a row holds the lock on its own id.
const LOCKS: &str = "select 1 from pg_locks join pg_stat_activity using (pid)
    where state = 'idle in transaction' and locktype in ('advisory', 'transactionid')";

pub(super) struct Wire {
    /// The connection string that leads through the proxy.
    pub(super) url: String,
    counted: Mutex<Trips>,
    idle: Arc<Notify>,
    observer: Client,
}

impl Wire {
    /// Runs `client` with a proxy in front of `url`, and blocks until it ends. No other session may wait in a transaction.
    pub(super) fn run<T>(url: &str, client: impl AsyncFnOnce(&Self) -> Result<T>) -> Result<T> {
        let idle = Arc::new(Notify::new());
        let parked = Arc::clone(&idle);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .on_thread_park(move || parked.notify_waiters())
            .build()?;
        let server = socket(url)?;
        let path = server.with_extension(PORT.to_string());
        let port = *url.parse::<Config>()?.get_ports().first().context("no port")?;
        let proxied = url.replace(&format!("port={port}"), &format!("port={PORT} sslmode=disable"));
        let result = runtime.block_on(async {
            let listener = UnixListener::bind(&path)?;
            let observer = connect(url).await?;
            let wire = Arc::new(Self { url: proxied, counted: Mutex::default(), idle, observer });
            let serving = tokio::spawn(Arc::clone(&wire).serve(listener, server));
            tokio::select! {
                biased;
                stopped = serving => match stopped?.context("the counting proxy failed")? {},
                result = client(&wire) => result,
            }
        });
        std::fs::remove_file(path)?;
        result
    }

    /// Returns the round trips since the last call.
    pub(super) fn take(&self) -> Trips {
        std::mem::take(&mut self.counted.lock().unwrap_or_else(PoisonError::into_inner))
    }

    async fn serve(self: Arc<Self>, listener: UnixListener, server: PathBuf) -> Result<Infallible> {
        let mut relays = FuturesUnordered::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => {
                    relays.push(self.relay(accepted?.0, UnixStream::connect(&server).await?));
                }
                Some(ended) = relays.next() => ended?,
            }
        }
    }

    async fn relay(&self, mut client: UnixStream, server: UnixStream) -> Result<()> {
        let mut server = BufReader::new(server);
        let mut is_locked = false;
        while let Some(requests) = self.requests(&mut client).await? {
            if is_locked || requests != PING {
                let mut counted = self.counted.lock().unwrap_or_else(PoisonError::into_inner);
                counted.round_trips += 1;
                counted.under_lock += u32::from(is_locked);
            }
            server.write_all(&requests).await?;
            let mut responses = Vec::new();
            for _ in 0..awaited_responses(&requests).context("a request is incomplete")? {
                read_until_ready(&mut server, &mut responses).await?;
            }
            // The last byte is the transaction status.
            is_locked = responses.ends_with(b"T") && self.is_locked().await?;
            client.write_all(&responses).await?;
        }
        Ok(())
    }

    async fn is_locked(&self) -> Result<bool> {
        let messages = self.observer.simple_query(LOCKS).await?;
        Ok(messages.iter().any(|message| matches!(message, SimpleQueryMessage::Row(_))))
    }

    /// Everything that the client sends before it waits. `None`: it has disconnected.
    async fn requests(&self, client: &mut UnixStream) -> Result<Option<Vec<u8>>> {
        let mut requests = Vec::new();
        while requests.is_empty() {
            client.readable().await?;
            self.idle.notified().await;
            loop {
                match client.try_read_buf(&mut requests) {
                    Ok(0) => return Ok(None),
                    Ok(_) => {}
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(Some(requests))
    }
}

/// How many `ReadyForQuery` messages follow these requests: one for each startup, `Query` and `Sync`.
fn awaited_responses(mut requests: &[u8]) -> Option<usize> {
    let mut awaited = 0;
    while let Some(&tag) = requests.first() {
        // The startup message has no tag, and its length begins with a zero.
        let message = &requests[usize::from(tag != 0)..];
        awaited += usize::from(matches!(tag, 0 | b'Q' | b'S'));
        requests = message.get(u32::from_be_bytes(*message.first_chunk()?) as usize..)?;
    }
    Some(awaited)
}

async fn read_until_ready(server: &mut BufReader<UnixStream>, into: &mut Vec<u8>) -> Result<()> {
    loop {
        let tag = server.read_u8().await?;
        let length = server.read_u32().await?;
        into.push(tag);
        into.extend(length.to_be_bytes());
        server.take(u64::from(length) - 4).read_to_end(into).await?;
        if tag == b'Z' {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use awa_devpg::{Options, Server};
    use futures_util::future::try_join_all;

    use super::*;

    #[test]
    #[ignore = "slow tier"]
    fn only_waiting_costs_a_round_trip() {
        let settings = vec![("autovacuum".to_owned(), "off".to_owned())];
        let options = Options { settings, ignore_database_url: true, ..Options::default() };
        let server = Server::acquire(&options).unwrap();
        let script = ["begin", "select pg_advisory_xact_lock(1)", "select 1", "commit"];
        Wire::run(server.url(), async |wire| {
            let sql = connect(&wire.url).await?;
            wire.take();
            try_join_all(script.map(|statement| sql.batch_execute(statement))).await?;
            assert_eq!(wire.take(), Trips { round_trips: 1, under_lock: 0 });
            for statement in script {
                sql.batch_execute(statement).await?;
            }
            assert_eq!(wire.take(), Trips { round_trips: 4, under_lock: 2 });
            Ok(())
        })
        .unwrap();
    }
}
