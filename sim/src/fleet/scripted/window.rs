//! The span of time in which an event must happen.

use std::time::Duration;

use tokio::time::Instant;

pub(super) const SECOND: Duration = Duration::from_secs(1);
/// The precision of a timer.
pub(super) const TICK: Duration = Duration::from_millis(5);
/// Time for a chain of transactions and notifications. It is much shorter than [`POLL`].
pub(super) const PROMPT: Duration = Duration::from_millis(300);
/// The longest interval between an idle worker's polls, and between the leader's promotions.
pub(super) const POLL: Duration = Duration::from_secs(2);
pub(super) const HEARTBEAT_EVERY: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
pub(super) struct Window {
    pub(super) earliest: Instant,
    pub(super) latest: Instant,
}

impl Window {
    /// When a timer for `time` fires.
    pub(super) fn at(time: Instant) -> Self {
        Self { earliest: time, latest: time + TICK }
    }

    /// From `earliest` until now.
    pub(super) fn since(earliest: Instant) -> Self {
        Self { earliest, latest: Instant::now() }
    }

    pub(super) fn after(self, delay: Duration) -> Self {
        Self { earliest: self.earliest + delay, latest: self.latest + delay }
    }

    pub(super) fn or_later(self, by: Duration) -> Self {
        Self { latest: self.latest + by, ..self }
    }

    /// How `time` misses the window, if it does.
    pub(super) fn miss(self, time: Instant) -> Option<String> {
        if time < self.earliest {
            return Some(format!("{:?} early", self.earliest - time));
        }
        (time > self.latest).then(|| format!("{:?} late", time - self.latest))
    }
}
