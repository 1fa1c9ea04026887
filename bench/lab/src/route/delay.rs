//! A loopback TCP proxy that adds latency without limiting pipelining or bandwidth.
//!
//! It delays only responses, by the whole round-trip time. Neither side can distinguish that from
//! half the delay in each direction, and one timer is more precise than two. It uses threads because
//! Tokio's timers round up to a millisecond.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use tokio::net::TcpListener;
use tokio::task::JoinHandle;

const BUFFER_BYTES: usize = 256 * 1024;

/// Counts the bytes that a proxy has received from both sides.
#[derive(Clone, Default)]
pub struct Traffic(Arc<AtomicU64>);

impl Traffic {
    pub fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Accepts connections until it is dropped. A connection lasts until either side closes it.
pub(super) struct DelayProxy {
    address: SocketAddr,
    traffic: Traffic,
    accepting: JoinHandle<()>,
}

impl DelayProxy {
    /// Forwards to the Unix socket `server`, and holds each response for `delay`.
    pub(super) async fn start(server: PathBuf, delay: Duration) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let traffic = Traffic::default();
        let counted = traffic.clone();
        let accepting = tokio::spawn(async move {
            if let Err(error) = accept(listener, &server, delay, counted).await {
                eprintln!("the delaying proxy stopped: {error}");
            }
        });
        Ok(Self { address, traffic, accepting })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    pub(super) fn traffic(&self) -> Traffic {
        self.traffic.clone()
    }
}

impl Drop for DelayProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

async fn accept(
    listener: TcpListener,
    server: &Path,
    delay: Duration,
    traffic: Traffic,
) -> io::Result<()> {
    loop {
        let client = listener.accept().await?.0.into_std()?;
        client.set_nonblocking(false)?;
        client.set_nodelay(true)?;
        relay(client, UnixStream::connect(server)?, delay, traffic.clone())?;
    }
}

fn relay(
    client: TcpStream,
    server: UnixStream,
    delay: Duration,
    traffic: Traffic,
) -> io::Result<()> {
    let sent = traffic.clone();
    let (requests, mut to_server) = (client.try_clone()?, server.try_clone()?);
    spawn(move || {
        let forwarded = each_chunk(requests, &sent, |chunk| to_server.write_all(chunk));
        forwarded.and(to_server.shutdown(Shutdown::Write))
    });
    let (hold, held) = mpsc::channel();
    spawn(move || {
        each_chunk(server, &traffic, |chunk| {
            let sent = hold.send((Instant::now() + delay, chunk.to_vec()));
            sent.map_err(|_| ErrorKind::BrokenPipe.into())
        })
    });
    spawn(move || {
        let delivered = held.into_iter().try_for_each(|(due, chunk)| {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            (&client).write_all(&chunk)
        });
        delivered.and(client.shutdown(Shutdown::Both))
    });
    Ok(())
}

/// Passes data to `forward` as it arrives, until the end of the stream.
fn each_chunk(
    mut from: impl Read,
    traffic: &Traffic,
    mut forward: impl FnMut(&[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut buffer = vec![0; BUFFER_BYTES];
    loop {
        match from.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(bytes) => {
                traffic.0.fetch_add(bytes as u64, Ordering::Relaxed);
                forward(&buffer[..bytes])?;
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

/// Runs one part of a relay, and logs any error other than a disconnect.
fn spawn(part: impl FnOnce() -> io::Result<()> + Send + 'static) {
    use ErrorKind::{BrokenPipe, ConnectionReset, NotConnected};
    thread::spawn(move || {
        if let Err(error) = part()
            && !matches!(error.kind(), BrokenPipe | ConnectionReset | NotConnected)
        {
            eprintln!("the delaying proxy lost a connection: {error}");
        }
    });
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    /// Starts a proxy in front of a server of the test's own, and returns both ends of a connection.
    async fn connected(name: &str, delay: Duration) -> (TcpStream, UnixStream) {
        let path = std::env::temp_dir().join(format!("awa-delay-{name}-{}", std::process::id()));
        let listener = UnixListener::bind(&path).unwrap();
        let proxy = DelayProxy::start(path.clone(), delay).await.unwrap();
        let client = TcpStream::connect(proxy.address()).unwrap();
        let server = tokio::task::spawn_blocking(move || listener.accept()).await.unwrap();
        std::fs::remove_file(path).unwrap();
        (client, server.unwrap().0)
    }

    #[tokio::test]
    async fn data_arrives_in_order_and_closing_is_forwarded() {
        let (mut client, server) = connected("echo", Duration::from_millis(1)).await;
        thread::spawn(move || io::copy(&mut &server, &mut &server));
        let sent: Vec<u8> = (0..1_000_000_u32).flat_map(u32::to_le_bytes).collect();
        client.write_all(&sent).unwrap();
        client.shutdown(Shutdown::Write).unwrap();
        let mut received = Vec::new();
        client.read_to_end(&mut received).unwrap();
        assert!(received == sent);
    }

    #[tokio::test]
    async fn held_responses_block_neither_requests_nor_later_responses() {
        let (mut client, mut server) = connected("held", Duration::from_secs(3_600)).await;
        // More than the sockets can buffer.
        server.write_all(&vec![0; 16 << 20]).unwrap();
        client.write_all(b"x").unwrap();
        server.read_exact(&mut [0]).unwrap();
        client.set_nonblocking(true).unwrap();
        assert_eq!(client.read(&mut [0]).unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}
