//! Time limits of attempts: the worker's, their kind's, and the job's.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::core::{Field, UserError, limits, span_in_range};
use tokio::time::Instant;

use super::Worker;
use crate::attempt::{Deadline, Renewal};
use crate::payload::Payload;

/// Default deadline of an attempt.
const DEADLINE_DEFAULT: Duration = Duration::from_secs(15 * 60);

/// The time limits that a worker is told; `None` means no limit.
pub(crate) struct Deadlines {
    /// The limit for kinds without one of their own, counted from the claim.
    pub(crate) usual: Option<Duration>,
    pub(crate) by_kind: BTreeMap<String, Option<Duration>>,
    /// By kind, what stands in for the deadline of a job that has none.
    of_jobs: BTreeMap<String, Duration>,
    pub(crate) overtime: Overtime,
}

/// How long a handler may go on after it was told to stop.
#[derive(Clone, Copy, Default)]
pub(crate) struct Overtime {
    pub(crate) after_deadline: Duration,
    pub(crate) after_shutdown: Duration,
}

impl Default for Deadlines {
    fn default() -> Self {
        let (by_kind, of_jobs, overtime) = Default::default();
        Self { usual: Some(DEADLINE_DEFAULT), by_kind, of_jobs, overtime }
    }
}

impl Worker {
    /// Sets the time limit per attempt, measured from the claim. Default: 15 minutes. `None`
    /// disables it. In a [workflow](Worker::workflow), it applies to each step.
    ///
    /// At the deadline, the handler is aborted within half a second and the attempt fails. Jobs of
    /// a dead worker are rescued without waiting for the deadline. [`Worker::start`] rejects values
    /// outside 1 ms to 100 years ([`limits::DELAY_MAX`]).
    #[must_use]
    pub fn deadline(mut self, deadline: Option<Duration>) -> Self {
        self.deadlines.usual = deadline;
        self
    }

    /// Overrides [`Worker::deadline`] for one job kind. An individual job can shorten the limit
    /// with [`Job::deadline`](crate::Job::deadline).
    ///
    /// A handler that blocks its thread cannot be aborted. Its attempt is failed only after the
    /// worker's longest deadline for any kind, so use a separate worker for jobs that take hours.
    #[must_use]
    pub fn kind_deadline(mut self, kind: &str, deadline: Option<Duration>) -> Self {
        self.deadlines.by_kind.insert(kind.to_owned(), deadline);
        self
    }

    /// Sets the [`Job::deadline`](crate::Job::deadline) of those jobs of a kind that were enqueued without one.
    #[doc(hidden)]
    #[must_use]
    pub fn default_job_deadline(mut self, kind: &str, deadline: Duration) -> Self {
        self.deadlines.of_jobs.insert(kind.to_owned(), deadline);
        self
    }

    /// Delays the abort of handlers that were told to stop, for `awa work`, whose jobs can share a process.
    ///
    /// Claims last longer by `after_deadline`, so no other attempt starts meanwhile. A lost lease, a shutdown or the end of a
    /// cancellation's grace period cuts that time short.
    #[doc(hidden)]
    #[must_use]
    pub const fn overtime(mut self, after_deadline: Duration, after_shutdown: Duration) -> Self {
        self.deadlines.overtime = Overtime { after_deadline, after_shutdown };
        self
    }
}

impl Deadlines {
    /// # Errors
    /// A limit is out of range.
    pub(super) fn check(&self) -> Result<(), UserError> {
        let all = self.by_kind.values().chain([&self.usual]).flatten();
        all.chain(self.of_jobs.values()).copied().chain(self.of_claims()).try_for_each(|span| {
            let (min, max) = (limits::DEADLINE_MIN, limits::DELAY_MAX);
            span_in_range(Field::Deadline, span, min, max).map(|_| ())
        })
    }

    /// The limit that the server keeps: the longest, because nobody knows the jobs of a claim before.
    pub(crate) fn of_claims(&self) -> Option<Duration> {
        Some(self.longest()?.saturating_add(self.overtime.after_deadline))
    }

    pub(crate) fn longest(&self) -> Option<Duration> {
        let all = self.by_kind.values().chain([&self.usual]).copied();
        all.collect::<Option<Vec<_>>>()?.into_iter().max()
    }

    /// The deadline of an attempt that was claimed at `claimed_at` and begins `now`.
    pub(crate) fn of_attempt(
        &self,
        kind: &str,
        payload: &Payload<'_>,
        claimed_at: Instant,
        now: Instant,
    ) -> Deadline {
        let renewed = self.usual.filter(|_| !self.by_kind.contains_key(kind));
        Deadline::new(
            self.end(kind, payload, claimed_at, now),
            renewed.map(|span| Renewal { span, began: now }),
        )
    }

    fn end(
        &self,
        kind: &str,
        payload: &Payload<'_>,
        claimed_at: Instant,
        now: Instant,
    ) -> Option<Instant> {
        let of_job = payload.deadline().or_else(|| self.of_jobs.get(kind).copied());
        if self.by_kind.is_empty() && of_job.is_none() {
            return self.usual.and_then(|span| claimed_at.checked_add(span));
        }
        let after = |from: Instant, span: Option<Duration>| from.checked_add(span?);
        let of_kind = match self.by_kind.get(kind) {
            Some(own) => after(now, *own),
            None => after(claimed_at, self.usual),
        };
        let of_claim = after(claimed_at, self.longest());
        [of_claim, of_kind, after(now, of_job)].into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_goes_by_the_limit_of_its_kind_and_of_its_job() {
        let second = Duration::from_secs;
        let deadlines = |usual, slow| {
            let by_kind = BTreeMap::from([("slow".to_owned(), slow)]);
            Deadlines { usual, by_kind, ..Deadlines::default() }
        };
        let claimed_at = Instant::now();
        let end = |deadlines: &Deadlines, kind: &str, payload: Option<&str>| {
            let end =
                deadlines.end(kind, &Payload::parse(payload), claimed_at, claimed_at + second(1));
            end.map(|at| (at - claimed_at).as_secs())
        };
        let own = |s: u64| format!(r#"{{"tags": ["t"], "deadline_us": {}}}"#, s * 1_000_000);
        let both = deadlines(Some(second(10)), Some(second(60)));
        assert_eq!(both.of_claims(), Some(second(60)));
        assert_eq!([end(&both, "k", None), end(&both, "slow", None)], [Some(10), Some(60)]);
        assert_eq!(end(&both, "slow", Some(&own(3))), Some(4));
        assert_eq!(end(&both, "k", Some(&own(20))), Some(10), "a job only shortens it");
        assert_eq!(end(&both, "k", Some(r#"{"deadline_us": "no"}"#)), Some(10));
        let endless = deadlines(Some(second(10)), None);
        assert_eq!((endless.of_claims(), end(&endless, "slow", None)), (None, None));
        let short = deadlines(None, Some(second(5)));
        assert_eq!((short.of_claims(), end(&short, "slow", None)), (None, Some(6)));
        assert_eq!(end(&Deadlines::default(), "k", None), Some(900));
    }
}
