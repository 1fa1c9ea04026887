//! A worker's queue for standard error, so that a reader that stops reading blocks only the queue's thread.
//!
//! - **A slow reader loses nothing.** Commands wait for [`room`] before their output is read, and the exit waits in [`flush`].
//! - **A stalled reader stops nothing.** Once a write has blocked for [`STALLED_AFTER`], both waits end.
//! - **Memory is bounded.** Lines beyond [`BYTES_MAX`] are dropped until the queue has drained, and a line then reports their number.
//!
//! `tracing-appender` provides the channel and the thread. It limits only the number of messages, which range from a few bytes to
//! megabytes here, so the bytes are counted around it.

use std::io::{self, Write};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use tokio::sync::Notify;
use tracing_appender::non_blocking::{NonBlocking, NonBlockingBuilder};

use super::write_now;
use crate::wording::counted;

/// How long one write may block before its reader counts as stalled.
pub(crate) const STALLED_AFTER: Duration = Duration::from_secs(5);
/// The backlog from which lines are dropped.
const BYTES_MAX: usize = 32 << 20;
/// The backlog from which commands wait.
const CONGESTED_BYTES: usize = 1 << 20;
/// The least that a message adds to the backlog, which bounds their number too.
const MESSAGE_BYTES_MIN: usize = 1 << 10;

static CHANNEL: OnceLock<NonBlocking> = OnceLock::new();
static BACKLOG: Mutex<Backlog> = Mutex::new(Backlog { bytes: 0, dropped: 0, stalls_at: None });
/// Notified when the backlog is empty.
static DRAINED: Condvar = Condvar::new();
/// Notified when a write leaves at most [`CONGESTED_BYTES`].
static RELIEVED: Notify = Notify::const_new();
static BAR: OnceLock<ProgressBar> = OnceLock::new();

struct Backlog {
    bytes: usize,
    /// Lines that were dropped and not yet reported.
    dropped: u64,
    /// When the reader counts as stalled, unless a write completes first. `None` if nothing is queued.
    stalls_at: Option<Instant>,
}

/// Sends all later writes through the queue.
pub(crate) fn start() {
    CHANNEL.get_or_init(|| {
        let builder = NonBlockingBuilder::default().thread_name("awa-log");
        let (channel, guard) =
            builder.buffered_lines_limit(BYTES_MAX / MESSAGE_BYTES_MIN).finish(Sink);
        // `flush` replaces the guard, whose drop abandons a slow reader after a second, and prints to a stalled one.
        std::mem::forget(guard);
        channel
    });
}

pub(super) fn is_started() -> bool {
    CHANNEL.get().is_some()
}

/// Hides this bar during each later write, which holds the bar's lock.
pub(crate) fn write_above(bar: &ProgressBar) {
    BAR.get_or_init(|| bar.clone());
}

pub(super) fn push(lines: &[u8]) {
    if !lines.is_empty() {
        backlog().push(lines);
    }
}

/// Waits while the backlog is large and its reader makes progress. Cancel safe.
pub(crate) async fn room() {
    loop {
        // Created before the check, so that it misses no notification.
        let relieved = RELIEVED.notified();
        let Some(left) = backlog().time_to_wait() else { return };
        // All waiters continue, even if the first refills the backlog. Otherwise it could starve the others.
        if tokio::time::timeout(left, relieved).await.is_ok() {
            return;
        }
    }
}

/// Blocks until everything is written, or the reader has stalled.
pub(crate) fn flush() {
    let mut backlog = backlog();
    while let Some(left) = backlog.time_until_stalled() {
        backlog = DRAINED.wait_timeout(backlog, left).unwrap_or_else(PoisonError::into_inner).0;
    }
}

fn backlog() -> MutexGuard<'static, Backlog> {
    BACKLOG.lock().unwrap_or_else(PoisonError::into_inner)
}

fn cost(message: &[u8]) -> usize {
    message.len().max(MESSAGE_BYTES_MIN)
}

/// Returns whether the queue's thread will receive the message. The channel never blocks: it only counts what it drops.
fn offer(message: &[u8]) -> bool {
    let Some(channel) = CHANNEL.get() else { return false };
    let losses = channel.error_counter();
    let before = losses.dropped_lines();
    channel.clone().write_all(message).is_ok() && losses.dropped_lines() == before
}

impl Backlog {
    fn push(&mut self, lines: &[u8]) {
        self.report_dropped();
        let is_sent = self.dropped == 0 && self.bytes < BYTES_MAX && self.send(lines);
        if !is_sent {
            self.dropped += lines.iter().filter(|byte| **byte == b'\n').count() as u64;
        }
    }

    /// Returns whether the message was queued.
    fn send(&mut self, message: &[u8]) -> bool {
        let is_queued = offer(message);
        if is_queued {
            self.bytes += cost(message);
            self.stalls_at.get_or_insert_with(|| Instant::now() + STALLED_AFTER);
        }
        is_queued
    }

    /// Reports the dropped lines, once the queue has drained.
    fn report_dropped(&mut self) {
        if self.bytes == 0 && self.dropped > 0 {
            let lines = counted(self.dropped, "log line");
            let report = format!("awa: dropped {lines}, because standard error was not read\n");
            if self.send(report.as_bytes()) {
                self.dropped = 0;
            }
        }
    }

    fn note_written(&mut self, message: &[u8]) {
        self.bytes -= cost(message);
        self.stalls_at = (self.bytes > 0).then(|| Instant::now() + STALLED_AFTER);
        self.report_dropped();
        if self.bytes <= CONGESTED_BYTES {
            RELIEVED.notify_waiters();
        }
    }

    /// `None` if nothing is queued, or the reader has stalled.
    fn time_until_stalled(&self) -> Option<Duration> {
        self.stalls_at?.checked_duration_since(Instant::now())
    }

    /// How long commands wait, unless a write completes first. `None` if they need not.
    fn time_to_wait(&self) -> Option<Duration> {
        if self.bytes > CONGESTED_BYTES { self.time_until_stalled() } else { None }
    }
}

/// Receives each message on the queue's thread.
struct Sink;

impl Write for Sink {
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        match BAR.get() {
            Some(bar) => bar.suspend(|| write_now(message)),
            None => write_now(message),
        }
        let mut backlog = backlog();
        backlog.note_written(message);
        if backlog.bytes == 0 {
            DRAINED.notify_all();
        }
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// Tests start no queue, so it accepts no message.
    #[test]
    fn lines_that_the_channel_rejects_are_counted() {
        let mut backlog = Backlog { bytes: 0, dropped: 0, stalls_at: None };
        backlog.push(b"one\ntwo\n");
        backlog.push(b"three\n");
        assert_eq!((backlog.bytes, backlog.dropped), (0, 3));
    }

    #[tokio::test]
    async fn a_write_that_makes_room_ends_the_wait() {
        let message = vec![b'x'; CONGESTED_BYTES + 1];
        let stalls_at = Some(Instant::now() + STALLED_AFTER);
        *backlog() = Backlog { bytes: message.len(), dropped: 0, stalls_at };
        let mut waiting = pin!(room());
        let mut context = Context::from_waker(Waker::noop());
        assert!(waiting.as_mut().poll(&mut context).is_pending());
        backlog().note_written(&message);
        assert!(waiting.as_mut().poll(&mut context).is_ready());
    }
}
