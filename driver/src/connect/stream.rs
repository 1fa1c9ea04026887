//! A connection's socket that counts its bytes: a slow answer moves some, a lost connection none.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
#[cfg(unix)]
use tokio::net::UnixStream;
use tokio_postgres::Config;
use tokio_postgres::config::Host;

#[cfg(unix)]
use super::plan::socket_path;
use super::settings::DEFAULT_PORT;

/// A TCP or Unix socket to a server.
#[derive(Debug)]
pub struct Stream {
    socket: Socket,
    traffic: Arc<Traffic>,
}

#[derive(Debug)]
enum Socket {
    Tcp(TcpStream),
    #[cfg(unix)]
    Unix(UnixStream),
}

impl Socket {
    fn as_tcp(&self) -> Option<&TcpStream> {
        match self {
            Self::Tcp(stream) => Some(stream),
            #[cfg(unix)]
            Self::Unix(_) => None,
        }
    }
}

/// Counts the bytes that passed over a socket, and says how the socket is to be closed.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    bytes: AtomicU64,
    reset: AtomicBool,
}

impl Traffic {
    /// Bytes sent and received so far, in total.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Makes the socket close with a reset: a pooler then drops requests instead of running them
    /// later.
    pub(crate) fn end_with_reset(&self) {
        self.reset.store(true, Ordering::Relaxed);
    }

    fn count(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl Stream {
    /// Connects to the one address of `config`.
    pub(super) async fn open(config: &Config) -> io::Result<Self> {
        let port = config.get_ports().first().copied().unwrap_or(DEFAULT_PORT);
        let socket = match (config.get_hostaddrs().first(), config.get_hosts().first()) {
            (Some(address), _) => {
                Socket::Tcp(tcp(TcpStream::connect((*address, port)).await?, config)?)
            }
            (None, Some(Host::Tcp(name))) => {
                Socket::Tcp(tcp(TcpStream::connect((name.as_str(), port)).await?, config)?)
            }
            #[cfg(unix)]
            (None, Some(Host::Unix(directory))) => {
                Socket::Unix(UnixStream::connect(socket_path(directory, port)).await?)
            }
            (None, None) => {
                return Err(io::Error::new(io::ErrorKind::InvalidInput, "no host is given"));
            }
        };
        Ok(Self { socket, traffic: Arc::default() })
    }

    pub(super) fn traffic(&self) -> Arc<Traffic> {
        Arc::clone(&self.traffic)
    }
}

/// Configures a TCP socket to send small messages at once, and to notice a peer that acknowledges nothing.
fn tcp(stream: TcpStream, config: &Config) -> io::Result<TcpStream> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(&stream);
    if config.get_keepalives() {
        let mut probes = TcpKeepalive::new().with_time(config.get_keepalives_idle());
        if let Some(interval) = config.get_keepalives_interval() {
            probes = probes.with_interval(interval);
        }
        if let Some(retries) = config.get_keepalives_retries() {
            probes = probes.with_retries(retries);
        }
        socket.set_tcp_keepalive(&probes)?;
    }
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(config.get_tcp_user_timeout().copied())?;
    Ok(stream)
}

impl Drop for Stream {
    fn drop(&mut self) {
        if let Some(stream) = self.socket.as_tcp()
            && self.traffic.reset.load(Ordering::Relaxed)
            && let Err(error) = SockRef::from(stream).set_linger(Some(Duration::ZERO))
        {
            tracing::debug!(%error, "a lost connection is closed without a reset");
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buffer.filled().len();
        let read = match &mut this.socket {
            Socket::Tcp(stream) => Pin::new(stream).poll_read(cx, buffer),
            #[cfg(unix)]
            Socket::Unix(stream) => Pin::new(stream).poll_read(cx, buffer),
        };
        this.traffic.count(buffer.filled().len() - before);
        read
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let written = match &mut this.socket {
            Socket::Tcp(stream) => Pin::new(stream).poll_write(cx, bytes),
            #[cfg(unix)]
            Socket::Unix(stream) => Pin::new(stream).poll_write(cx, bytes),
        };
        if let Poll::Ready(Ok(count)) = &written {
            this.traffic.count(*count);
        }
        written
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().socket {
            Socket::Tcp(stream) => Pin::new(stream).poll_flush(cx),
            #[cfg(unix)]
            Socket::Unix(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.get_mut().socket {
            Socket::Tcp(stream) => Pin::new(stream).poll_shutdown(cx),
            #[cfg(unix)]
            Socket::Unix(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
