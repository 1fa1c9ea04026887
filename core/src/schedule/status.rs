//! A schedule's options and state, which `Schedule` has no fields for.

use alloc::string::String;

use crate::ids::WorkerId;
use crate::limits::RUN_AT_MAX;
use crate::names::QueueName;
use crate::schedule::Schedule;
use crate::step::ask::ReadSchedules;
use crate::time::{Instant, Span};
use crate::words::texts;

texts! {
    /// Whether a schedule enqueues jobs.
    #[non_exhaustive]
    pub enum ScheduleState {
        /// It enqueues a job at each occurrence.
        Active = "active",
        /// Its occurrences are skipped until it is resumed.
        Paused = "paused",
        /// No worker declares it any more, although its queue has workers. It restarts when it is declared again.
        Stopped = "stopped",
        /// It was stored from SQL, and no worker has validated its expression and zone yet.
        Pending = "pending",
        /// A worker rejected its expression or zone.
        Invalid = "invalid",
    }
}

/// A zone's offset from UTC at an occurrence, according to one host's zone files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ZoneOffset {
    /// The occurrence.
    pub at: Instant,
    /// How far local time is ahead of UTC.
    pub seconds: i32,
}

/// A stored schedule with its options and state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ScheduleStatus {
    /// The schedule. If it is pending or invalid, its `next_at` is the end of the year 9999.
    pub schedule: Schedule,
    /// Whether an occurrence is skipped while the previous job is live.
    pub skip_overlap: bool,
    /// How many occurrences were skipped for that reason, or because of the job's unique key.
    pub skipped: i64,
    /// The last occurrence that was skipped.
    pub last_skipped_at: Option<Instant>,
    /// Whether a worker's code declared the schedule, and no worker has declared it for two minutes. It fires until a worker
    /// serves its queue, and then [stops](ScheduleState::Stopped). Computed when the schedule is read.
    pub is_undeclared: bool,
    /// When a worker noticed that the declaring worker had ended.
    #[doc(hidden)]
    pub undeclared_at: Option<Instant>,
    /// When a worker stopped the undeclared schedule.
    #[doc(hidden)]
    pub stopped_at: Option<Instant>,
    /// The offset with which the next occurrence was computed.
    #[doc(hidden)]
    pub offset: Option<ZoneOffset>,
    /// The job's unique key and failure hook, as JSON text.
    #[doc(hidden)]
    pub job_options: Option<String>,
    /// The queue of the failure hook. Computed when the schedule is read.
    #[doc(hidden)]
    pub hook_queue: Option<String>,
    /// Whether the args and payloads of the job and its hook were left out, because they are large. It must not be stored then.
    #[doc(hidden)]
    pub is_outline: bool,
    error: Option<String>,
}

impl ReadSchedules {
    /// Reads all schedules whole.
    pub const ALL: Self = Self { name: None, outlines: false };
    /// Reads all schedules, but only a few kilobytes of each.
    pub const OUTLINES: Self = Self { name: None, outlines: true };

    /// Reads one schedule whole.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self { name: Some(name.into()), outlines: false }
    }
}

impl ScheduleStatus {
    /// A schedule with the default options. `error` applies only while it has no next occurrence.
    #[doc(hidden)]
    #[must_use]
    pub const fn new(schedule: Schedule, error: Option<String>) -> Self {
        Self {
            schedule,
            skip_overlap: false,
            skipped: 0,
            last_skipped_at: None,
            is_undeclared: false,
            undeclared_at: None,
            stopped_at: None,
            offset: None,
            job_options: None,
            hook_queue: None,
            is_outline: false,
            error,
        }
    }

    /// The schedule's state. A paused schedule that is also pending or invalid reports the latter.
    #[must_use]
    pub fn state(&self) -> ScheduleState {
        match (self.next_at(), &self.error, &self.schedule.paused_by) {
            (None, None, _) => ScheduleState::Pending,
            (None, Some(_), _) => ScheduleState::Invalid,
            (Some(_), _, Some(_)) => ScheduleState::Paused,
            (Some(_), _, None) if self.is_stopped() => ScheduleState::Stopped,
            (Some(_), _, None) => ScheduleState::Active,
        }
    }

    /// A later declaration ends a stop, whichever program stores it.
    fn is_stopped(&self) -> bool {
        self.undeclared_at
            .zip(self.stopped_at)
            .is_some_and(|(since, stopped)| self.schedule.declared_at <= since && since <= stopped)
    }

    /// When a host's clock shows the local time of the next occurrence, but not before that occurrence. The host's zone files
    /// give the offset `own_offset_s` for it, and may differ from those that computed it.
    #[doc(hidden)]
    #[must_use]
    pub fn next_at_on_host(&self, own_offset_s: i32) -> Instant {
        let next_at = self.schedule.next_at;
        match self.offset {
            Some(ZoneOffset { at, seconds }) if at == next_at && seconds > own_offset_s => {
                next_at.after(Span::from_secs(seconds.abs_diff(own_offset_s).into()))
            }
            Some(_) | None => next_at,
        }
    }

    /// The next occurrence, unless the schedule is pending or invalid.
    #[must_use]
    pub fn next_at(&self) -> Option<Instant> {
        Some(self.schedule.next_at).filter(|at| *at != RUN_AT_MAX)
    }

    /// Why the schedule is invalid.
    #[must_use]
    pub fn error(&self) -> Option<&str> {
        // A redeclaration before v051 left the error in place.
        self.error.as_deref().filter(|_| self.next_at().is_none())
    }

    /// Whether the job or its failure hook goes to `queue`.
    pub(crate) fn uses(&self, queue: &QueueName) -> bool {
        self.schedule.job.queue == *queue || self.hook_queue.as_deref() == Some(queue.as_str())
    }

    /// The time after which a pending schedule has its first occurrence. An occurrence that the
    /// previous expression enqueued is not repeated.
    #[doc(hidden)]
    #[must_use]
    pub fn starts_after(&self) -> Instant {
        self.schedule.declared_at.max(self.schedule.last_at.unwrap_or(Instant::FIRST))
    }

    /// The schedule after validation, which yielded its first occurrence or an error.
    #[doc(hidden)]
    #[must_use]
    pub fn validated(mut self, first: Result<Instant, String>) -> Self {
        (self.schedule.next_at, self.error) = match first {
            Ok(at) => (at, None),
            Err(why) => (RUN_AT_MAX, Some(why)),
        };
        self
    }

    /// The status to store, if the declaring worker has ended or returned since that was last recorded.
    #[doc(hidden)]
    #[must_use]
    pub fn noticed(&self, now: Instant) -> Option<Self> {
        let Schedule { worker, is_worker_known, declared_at, .. } = self.schedule;
        let has_ended = worker != WorkerId(0) && !is_worker_known;
        // A redeclaration before v063 left the time in place.
        let is_recorded = self.undeclared_at.is_some_and(|at| at >= declared_at);
        let undeclared_at = has_ended.then_some(now.max(declared_at));
        (has_ended != is_recorded).then(|| Self { undeclared_at, ..self.clone() })
    }

    /// Merges this validated definition with the stored schedule, as [`Schedule::in_place_of`] does.
    #[doc(hidden)]
    #[must_use]
    pub fn in_place_of(self, mut stored: Self) -> Self {
        if stored.next_at().is_none() {
            stored.schedule.next_at = self.schedule.next_at;
        }
        let schedule = self.schedule.in_place_of(stored.schedule);
        let offset = self.offset.filter(|it| it.at == schedule.next_at).or(stored.offset);
        Self {
            schedule,
            offset,
            skip_overlap: self.skip_overlap,
            undeclared_at: None,
            job_options: self.job_options,
            error: None,
            ..stored
        }
    }
}
