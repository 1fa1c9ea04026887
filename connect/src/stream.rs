//! A connection's socket that counts its bytes: a slow answer moves some, a lost connection none.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
#[cfg(unix)]
use tokio::net::UnixStream;
use tokio_postgres::Config;
use tokio_postgres::config::Host;

#[cfg(unix)]
use crate::plan::socket_path;
use crate::settings::DEFAULT_PORT;

/// A TCP or Unix socket to a server.
#[derive(Debug)]
pub struct Stream {
    /// `None` only while the stream is being dropped.
    socket: Option<Socket>,
    traffic: Arc<Traffic>,
}

#[derive(Debug)]
enum Socket {
    Tcp(TcpStream),
    #[cfg(unix)]
    Unix(UnixStream),
}

trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

impl Socket {
    fn io(&mut self) -> &mut dyn Io {
        match self {
            Self::Tcp(stream) => stream,
            #[cfg(unix)]
            Self::Unix(stream) => stream,
        }
    }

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
    /// Whether a dropped stream leaves its socket in `kept` instead of closing it.
    keeps: AtomicBool,
    kept: Mutex<Option<Socket>>,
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

    /// Keeps the socket open after its stream is dropped, for [`Traffic::close_kept`].
    pub(crate) fn keep_socket(&self) {
        self.keeps.store(true, Ordering::Release);
    }

    /// Closes the sending half of a kept socket, and discards data until the peer closes the other
    /// half. PostgreSQL does that only when the backend exits.
    pub(crate) async fn close_kept(&self) -> io::Result<()> {
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(mut socket) = kept else { return Ok(()) };
        socket.io().shutdown().await?;
        tokio::io::copy(socket.io(), &mut tokio::io::sink()).await.map(drop)
    }

    fn count(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }
}

impl Stream {
    /// Connects to the one address of `config`.
    pub(crate) async fn open(config: &Config) -> io::Result<Self> {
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
        Ok(Self { socket: Some(socket), traffic: Arc::default() })
    }

    pub(crate) fn traffic(&self) -> Arc<Traffic> {
        Arc::clone(&self.traffic)
    }

    fn io(&mut self) -> io::Result<Pin<&mut dyn Io>> {
        Ok(Pin::new(self.socket.as_mut().ok_or(io::ErrorKind::NotConnected)?.io()))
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
        let Self { socket, traffic } = self;
        if traffic.reset.load(Ordering::Relaxed) {
            if let Some(stream) = socket.as_ref().and_then(Socket::as_tcp)
                && let Err(error) = SockRef::from(stream).set_linger(Some(Duration::ZERO))
            {
                tracing::debug!(%error, "a lost connection is closed without a reset");
            }
        } else if traffic.keeps.load(Ordering::Acquire) {
            *traffic.kept.lock().unwrap_or_else(PoisonError::into_inner) = socket.take();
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
        let read = this.io()?.poll_read(cx, buffer);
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
        let written = this.io()?.poll_write(cx, bytes);
        if let Poll::Ready(Ok(count)) = &written {
            this.traffic.count(*count);
        }
        written
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().io()?.poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().io()?.poll_shutdown(cx)
    }
}
