//! Pauses of queues.

use alloc::string::String;

use crate::names::QueueName;
use crate::time::Instant;

/// The author of the pauses that handlers request. It is part of the stored format.
pub(crate) const HANDLER: &str = "a handler";
/// The reason that `ReadPauses` gives for the hold on a copy.
const COPY: &str = "this database is a copy, so no jobs run until you run `awa accept-copy`";

/// A pause of one queue or of all queues. Workers do not claim jobs from a paused queue.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Pause {
    /// The paused queue, or `None` for all queues.
    pub queue: Option<QueueName>,
    /// When the pause started.
    pub paused_at: Instant,
    /// When the pause expires, or `None` if it lasts until resumed.
    pub until: Option<Instant>,
    /// The person or program that paused the queue.
    pub by: String,
    /// Why the queue was paused.
    pub reason: String,
}

impl Pause {
    /// Whether the pause applies to `queue`.
    #[must_use]
    pub fn covers(&self, queue: &str) -> bool {
        self.queue.as_ref().is_none_or(|paused| paused.as_str() == queue)
    }

    /// Whether a handler began the pause, with `Failure::for_queue`.
    #[must_use]
    pub fn is_by_handler(&self) -> bool {
        self.by == HANDLER && self.until.is_some()
    }

    /// Whether this stands for the hold on a copy, which is not stored, and seems to begin whenever it is read.
    #[doc(hidden)]
    #[must_use]
    pub fn is_of_copy(&self) -> bool {
        self.queue.is_none() && self.reason == COPY
    }
}
