//! The worker's ends of the pipes to a reused process.

use std::fmt;
use std::io::{self, PipeReader, PipeWriter};

use rustix::io::ioctl_fionread;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::unix::pipe::{Receiver, Sender};

use crate::commands::work::exec::Verdict;
use crate::log;

/// The longest line that a process may send, without its line feed.
const LINE_BYTES_MAX: usize = 8 << 20;

/// A line is longer than [`LINE_BYTES_MAX`].
pub(super) struct LineTooLong;

impl LineTooLong {
    /// Fails the only job of the process permanently: the line probably has a result, and a retry would repeat the work that
    /// produced it.
    pub(super) fn verdict() -> Verdict {
        Verdict::Failed(format!("the command sent {LineTooLong}"), None).in_doubt()
    }
}

impl fmt::Display for LineTooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a line that is longer than {LINE_BYTES_MAX} bytes")
    }
}

/// A process's standard input.
pub(super) struct Input {
    sender: Sender,
    /// A copy of the process's end, which shows how much the process has yet to read.
    reader: PipeReader,
}

impl Input {
    /// Also returns the process's end.
    pub(super) fn new() -> io::Result<(Self, PipeReader)> {
        let (reader, writer) = io::pipe()?;
        let sender = Sender::from_owned_fd(writer.into())?;
        Ok((Self { sender, reader: reader.try_clone()? }, reader))
    }

    /// Writes a prefix of `bytes` and returns its length. Cancel safe.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.sender.write(bytes).await
    }

    /// Whether the process has read none of the last `bytes` bytes.
    pub(super) fn is_unread(&self, bytes: usize) -> io::Result<bool> {
        Ok(ioctl_fionread(&self.reader)? >= bytes as u64)
    }
}

/// A buffered pipe that a process writes to.
pub(super) struct Stream {
    receiver: Receiver,
    buffer: Vec<u8>,
    /// The length of the buffer's prefix that is known to contain no line feed.
    searched: usize,
    is_closed: bool,
}

impl Stream {
    /// Also returns the process's end.
    pub(super) fn new() -> io::Result<(Self, PipeWriter)> {
        let (reader, writer) = io::pipe()?;
        let receiver = Receiver::from_owned_fd(reader.into())?;
        Ok((Self { receiver, buffer: Vec::new(), searched: 0, is_closed: false }, writer))
    }

    /// Waits for more data or the end of the stream. After the end, or while the buffer is full, it never returns. Cancel safe.
    pub(super) async fn read(&mut self) -> io::Result<()> {
        if self.is_closed || self.buffer.len() > LINE_BYTES_MAX {
            return std::future::pending().await;
        }
        self.buffer.reserve(8 << 10);
        self.is_closed = self.receiver.read_buf(&mut self.buffer).await? == 0;
        Ok(())
    }

    /// Like [`Stream::read`], but first waits for a slow log.
    pub(super) async fn read_output(&mut self) -> io::Result<()> {
        log::queue::room().await;
        self.read().await
    }

    /// Buffers everything written so far, even if the runtime has not noticed it yet.
    pub(super) fn catch_up(&mut self) -> io::Result<()> {
        let mut pending = vec![0; ioctl_fionread(&self.receiver)? as usize];
        if !pending.is_empty() {
            let length = rustix::io::read(&self.receiver, &mut pending[..])?;
            self.buffer.extend_from_slice(&pending[..length]);
        }
        Ok(())
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    pub(super) const fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Treats what was written so far as the whole stream.
    pub(super) fn close(&mut self) -> io::Result<()> {
        self.is_closed = true;
        self.catch_up()
    }

    /// Empties the buffer.
    pub(super) fn take(&mut self) -> Vec<u8> {
        self.searched = 0;
        std::mem::take(&mut self.buffer)
    }

    /// Removes the first line from the buffer. The stream's last line needs no line feed.
    pub(super) fn take_line(&mut self) -> Result<Option<Vec<u8>>, LineTooLong> {
        let found = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n');
        self.searched = found.map_or(self.buffer.len(), |end| self.searched + end);
        if self.searched > LINE_BYTES_MAX {
            self.take();
            return Err(LineTooLong);
        }
        if found.is_none() {
            return Ok((self.is_closed && !self.is_empty()).then(|| self.take()));
        }
        let rest = self.buffer.split_off(self.searched + 1);
        let line = self.take();
        self.buffer = rest;
        Ok(Some(line))
    }
}
