//! Schedules: jobs that are enqueued again and again, at the times of an expression.

pub(crate) mod fire;
pub(crate) mod fired;
pub(crate) mod options;
pub(crate) mod status;

use alloc::string::String;
use alloc::vec::Vec;

use crate::ids::{JobId, Priority, Shard, WorkerId};
use crate::names::{Kind, QueueName};
use crate::time::{Instant, Span};

/// A due time without a job counts as missed from then on.
const MISSED_AFTER: Span = Span::from_secs(60);

/// A stored cron schedule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Schedule {
    /// The schedule's name.
    pub name: String,
    /// The cron expression.
    pub expression: String,
    /// The time zone of the expression.
    pub zone: String,
    /// The job enqueued at each occurrence.
    pub job: ScheduledJob,
    /// How many of the most recent missed occurrences are enqueued.
    pub catch_up: i16,
    /// The next occurrence.
    pub next_at: Instant,
    /// The person or program that paused the schedule, if it is paused.
    pub paused_by: Option<String>,
    /// When the schedule was last resumed. Earlier occurrences are skipped.
    pub resumed_at: Option<Instant>,
    /// The last occurrence that enqueued a job.
    pub last_at: Option<Instant>,
    /// The job enqueued at `last_at`.
    pub last_job: Option<JobId>,
    /// The process and host that last declared the schedule.
    pub declared_by: String,
    /// When the schedule was last declared.
    pub declared_at: Instant,
    /// The worker that last declared the schedule.
    pub worker: WorkerId,
    /// Whether that worker is running. Computed when the schedule is read.
    pub is_worker_known: bool,
    /// A version number for optimistic concurrency control; 0 if the schedule is not stored yet.
    pub revision: i64,
}

/// A job of a schedule, checked.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ScheduledJob {
    /// Its queue.
    pub queue: QueueName,
    /// Its priority.
    pub priority: Priority,
    /// Its shard.
    pub shard: Shard,
    /// Its kind.
    pub kind: Kind,
    /// Its args as JSON text.
    pub args: String,
    /// Attempts allowed.
    pub max_attempts: i16,
    /// Metadata, tags and other settings as a JSON object; `None` when it has none.
    pub payload: Option<String>,
}

impl Schedule {
    /// Merges this declaration with the stored schedule of the same name. The next occurrence is
    /// kept unless the expression or zone changed; otherwise frequent restarts could keep a
    /// schedule from ever running.
    #[must_use]
    pub fn in_place_of(self, stored: Self) -> Self {
        let next_at = if self.is_due_as(&stored) { stored.next_at } else { self.next_at };
        Self {
            next_at,
            paused_by: stored.paused_by,
            resumed_at: stored.resumed_at,
            last_at: stored.last_at,
            last_job: stored.last_job,
            revision: stored.revision,
            ..self
        }
    }

    fn is_due_as(&self, other: &Self) -> bool {
        (&self.expression, &self.zone) == (&other.expression, &other.zone)
    }

    /// Returns the occurrences to enqueue, if the next one is due. `passed` yields occurrences up
    /// to `now`, newest first. Only the most recent missed occurrences are included, and none from
    /// before the schedule was resumed.
    #[must_use]
    pub fn due(&self, now: Instant, passed: impl Iterator<Item = Instant>) -> Vec<Instant> {
        let most = usize::try_from(self.catch_up).unwrap_or(0).max(1);
        // The next due time counts, whatever time zones say by now.
        let passed = passed.take_while(|at| *at > self.next_at).chain([self.next_at]);
        let mut due: Vec<Instant> = passed.take(most).collect();
        due.retain(|at| {
            let in_time = self.catch_up > 0 || now.since(*at) < MISSED_AFTER;
            in_time && self.paused_by.is_none() && self.resumed_at.is_none_or(|since| *at > since)
        });
        due.reverse();
        due
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    const fn minute(n: u64) -> Instant {
        Instant::from_unix_us(0).after(Span::from_secs(60 * n))
    }

    /// Due each minute, next at 10:00.
    fn schedule() -> Schedule {
        let job = ScheduledJob {
            queue: QueueName::new("q").unwrap(),
            priority: Priority(2),
            shard: Shard(0),
            kind: Kind::new("k").unwrap(),
            args: "1".into(),
            max_attempts: 1,
            payload: None,
        };
        Schedule {
            name: "s".into(),
            expression: "* * * * *".into(),
            zone: "UTC".into(),
            job,
            catch_up: 1,
            next_at: minute(10),
            paused_by: None,
            resumed_at: None,
            last_at: None,
            last_job: None,
            declared_by: "p".into(),
            declared_at: minute(0),
            worker: WorkerId(1),
            is_worker_known: true,
            revision: 3,
        }
    }

    fn due(schedule: &Schedule, now: u64) -> Vec<Instant> {
        schedule.due(minute(now), (0..=now).rev().map(minute))
    }

    #[test]
    fn missed_times_get_jobs_by_policy() {
        let catch_up = |catch_up| Schedule { catch_up, ..schedule() };
        assert_eq!(due(&catch_up(1), 10), [minute(10)]);
        assert_eq!(due(&catch_up(1), 15), [minute(15)], "the latest");
        assert_eq!(due(&catch_up(3), 15), [13, 14, 15].map(minute));
        assert_eq!(due(&catch_up(9), 11), [10, 11].map(minute), "no time before the next one");
        assert_eq!(due(&catch_up(0), 12), [minute(12)], "in time");
        let hourly = |now| catch_up(0).due(minute(now), vec![minute(10)].into_iter());
        assert_eq!((hourly(10), hourly(11)), (vec![minute(10)], vec![]), "missed");
        assert_eq!(catch_up(1).due(minute(11), vec![].into_iter()), [minute(10)], "other zones");
    }

    #[test]
    fn paused_times_get_none() {
        let paused = Schedule { paused_by: Some("ada".into()), ..schedule() };
        assert_eq!(due(&paused, 12), []);
        let resumed = Schedule { resumed_at: Some(minute(13)), catch_up: 9, ..schedule() };
        assert_eq!(due(&resumed, 15), [14, 15].map(minute));
    }

    #[test]
    fn a_declaration_keeps_the_next_time_and_the_pause() {
        let stored = Schedule { paused_by: Some("ada".into()), ..schedule() };
        let new = Schedule { next_at: minute(99), revision: 0, ..schedule() };
        assert_eq!(new.clone().in_place_of(stored.clone()), stored);
        let other = Schedule { zone: "Europe/Paris".into(), ..new };
        let now = other.in_place_of(stored.clone());
        assert_eq!((now.next_at, &now.paused_by, now.revision), (minute(99), &stored.paused_by, 3));
    }
}
