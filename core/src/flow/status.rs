//! What operators can read about a limited queue.

use alloc::string::String;
use core::fmt;

use super::records::records;
use super::{Flow, GroupRead, Halt, Limit, Limits, Rate};
use crate::ids::JobId;
use crate::names::QueueName;
use crate::time::Instant;

records! {
    /// A queue that has limits, or is draining after their removal.
    LimitedQueue {
        /// The queue.
        queue: QueueName,
        /// `None` if the limits were removed and no worker has yet drained the jobs that they held back.
        limits: Option<Limits>,
        /// When a worker last changed the queue's state, as by starting a job.
        active_at: Option<Instant>,
    }

    /// A group that has jobs, an override or a pause. Jobs count once a worker has assigned them to their group.
    GroupStatus {
        /// Its name; empty for jobs without the argument.
        name: String,
        /// Available jobs, including those behind an earlier job of their ordering key.
        waiting: i64,
        /// Attempts that count against its limit. One that has ended may count for another second.
        running: i64,
        /// Its override, which limits nothing if it has none.
        limit: Limit,
        /// When its pause ends; [`Instant::LAST`] if it lasts until the group is resumed.
        paused_until: Option<Instant>,
    }

    /// The place of a parked job.
    ParkedJob {
        /// Its queue.
        queue: QueueName,
        /// Its group.
        group: String,
        /// The head of its ordering key, if the job is behind it.
        behind: Option<JobId>,
    } + {
        /// Why that key is halted, unless the job is its head.
        halt: Option<Halt>,
    }
}

/// Why an available job of a limited queue has not started.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
#[allow(missing_docs, reason = "a variant's own text says what its fields are")]
pub enum WaitReason {
    /// An earlier job with the same ordering key has not finished.
    Behind { head: JobId },
    /// Its ordering key is halted.
    KeyHalted { halt: Halt },
    /// Its group is paused; `until` is `None` if the pause has no end.
    GroupPaused { group: String, until: Option<Instant> },
    /// Its group is at its concurrency limit.
    GroupFull { group: String, limit: u32 },
    /// Its group is at its rate limit.
    GroupRate { group: String, rate: Rate },
    /// The queue is at its concurrency limit.
    QueueFull { limit: u32 },
    /// The queue is at its rate limit.
    QueueRate { rate: Rate },
    /// No limit holds it back: it waits for its turn and a free worker.
    Turn,
}

impl WaitReason {
    /// The reason for a job of `group` that is not behind another, from the most specific to the least.
    #[must_use]
    pub fn of(limits: Option<&Limits>, flow: &Flow, group: &GroupRead, now: Instant) -> Self {
        let Some(limits) = limits else { return Self::Turn };
        let is_grouped = limits.group_arg().is_some();
        let own = if is_grouped { group.limit.or(limits.group_limit()) } else { Limit::default() };
        let all = limits.queue_limit();
        let (clock, name) = (flow.clock_at(now), group.group.name.clone());
        let full =
            |limit: Limit, running| limit.max_running().filter(|max| running >= i64::from(*max));
        // A busy queue's bucket is drained as soon as it has room, so one that is not empty is the limit in effect.
        let spent = |limit: Limit, bucket: super::RateBucket| {
            limit.max_rate().filter(|rate| bucket.empties_at(Some(*rate)) > clock)
        };
        if let Some(until) = group.paused_until.filter(|until| is_grouped && *until > now) {
            Self::GroupPaused { group: name, until: (until != Instant::LAST).then_some(until) }
        } else if let Some(limit) = full(own, group.group.running) {
            Self::GroupFull { group: name, limit }
        } else if let Some(limit) = full(all, flow.running) {
            Self::QueueFull { limit }
        } else if let Some(rate) = spent(own, group.group.bucket) {
            Self::GroupRate { group: name, rate }
        } else {
            spent(all, flow.bucket).map_or(Self::Turn, |rate| Self::QueueRate { rate })
        }
    }
}

impl fmt::Display for WaitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Behind { head } => {
                write!(f, "job {head} has the same ordering key and must finish first")
            }
            Self::KeyHalted { halt } => write!(f, "its ordering key is {halt}"),
            Self::GroupPaused { group, until: None } => write!(f, "group {group:?} is paused"),
            Self::GroupPaused { group, until: Some(until) } => {
                write!(f, "group {group:?} is paused until {}", until.rfc3339())
            }
            Self::GroupFull { group, limit } => {
                write!(f, "group {group:?} is at its limit of {limit} running")
            }
            Self::GroupRate { group, rate } => write!(f, "group {group:?} is limited to {rate}"),
            Self::QueueFull { limit } => write!(f, "the queue is at its limit of {limit} running"),
            Self::QueueRate { rate } => write!(f, "the queue is limited to {rate}"),
            Self::Turn => f.write_str(
                "no limit applies right now: it is waiting for its turn and a free worker",
            ),
        }
    }
}
