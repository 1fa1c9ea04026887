//! Time limits of attempts: the worker's, their kind's, and the job's.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa_driver::core::attempt::{By, HandlerRun};
use awa_driver::core::{Field, Span, UserError, limits, span_in_range};
use tokio::time::Instant;

use super::Worker;
use crate::attempt::{Attempt, Deadline, Renewal};
use crate::handler::Handlers;
use crate::job::JobArgs;
use crate::payload::Payload;

/// Default deadline of an attempt.
const DEADLINE_DEFAULT: Duration = Duration::from_secs(15 * 60);
const ADVICE: &str = "raise Worker::max_job_deadline or --max-job-deadline";

/// The time limits that a worker is told; `None` means no limit.
pub(crate) struct Deadlines {
    /// The limit for kinds without one of their own, counted from the claim.
    pub(crate) usual: Option<Duration>,
    /// Whether `usual` was set, and so caps the deadlines of jobs. A default does not.
    is_usual_explicit: bool,
    by_kind: BTreeMap<String, Option<Duration>>,
    /// The kinds whose limits in `by_kind` were set on the worker, and so cap too.
    explicit_kinds: BTreeSet<String>,
    /// The deadlines of the registered types, which `by_kind` may override.
    of_types: BTreeMap<&'static str, Duration>,
    /// The kinds whose steps each get the usual limit.
    workflows: BTreeSet<&'static str>,
    /// How long a job's own deadline may be, where that exceeds its kind's limit.
    job_max: Option<Duration>,
    /// By kind, what stands in for the deadline of a job that has none.
    of_jobs: BTreeMap<String, Duration>,
    pub(crate) overtime: Overtime,
    /// How long an attempt may pause its deadline.
    pause_allowance: Duration,
}

/// How long a handler may go on after it was told to stop.
#[derive(Clone, Copy, Default)]
pub(crate) struct Overtime {
    pub(crate) after_deadline: Duration,
    pub(crate) after_shutdown: Duration,
    /// Delays the abort of a cancelled handler, after its announcement.
    pub(crate) for_exit: Duration,
    /// A bound on `after_deadline` for jobs that can keep others from running.
    pub(crate) exclusive_max: Option<Duration>,
}

impl Default for Deadlines {
    fn default() -> Self {
        Self {
            usual: Some(DEADLINE_DEFAULT),
            is_usual_explicit: false,
            by_kind: BTreeMap::new(),
            explicit_kinds: BTreeSet::new(),
            of_types: BTreeMap::new(),
            workflows: BTreeSet::new(),
            job_max: None,
            of_jobs: BTreeMap::new(),
            overtime: Overtime::default(),
            pause_allowance: Duration::ZERO,
        }
    }
}

impl Worker {
    /// Sets the time limit per attempt, measured from the claim. Default: 15 minutes. `None`
    /// disables it. In a [workflow](Worker::workflow), it applies to each step.
    ///
    /// A job's [own deadline](crate::Job::deadline) replaces the default. A limit that you set here caps it instead, unless
    /// [`Worker::max_job_deadline`] allows more.
    ///
    /// At the deadline, the handler is aborted within half a second and the attempt fails. Jobs of
    /// a dead worker are rescued without waiting for the deadline. [`Worker::start`] rejects values
    /// outside 1 ms to 100 years ([`limits::DELAY_MAX`]).
    #[must_use]
    pub fn deadline(mut self, deadline: Option<Duration>) -> Self {
        self.deadlines.usual = deadline;
        self.deadlines.is_usual_explicit = true;
        self
    }

    /// Overrides [`Worker::deadline`] for one job kind. An individual job can shorten the limit
    /// with [`Job::deadline`](crate::Job::deadline), or lengthen it up to [`Worker::max_job_deadline`].
    ///
    /// A handler that blocks its thread cannot be aborted. Its attempt is failed only after the
    /// worker's longest deadline for any kind, so use a separate worker for jobs that take hours.
    #[must_use]
    pub fn kind_deadline(mut self, kind: &str, deadline: Option<Duration>) -> Self {
        self.deadlines.by_kind.insert(kind.to_owned(), deadline);
        self.deadlines.explicit_kinds.insert(kind.to_owned());
        self
    }

    /// Caps a job's own [deadline](crate::Job::deadline) at `max`, or at the limit of the worker or its kind if that is longer. Jobs
    /// without a deadline keep that limit. By default, only an explicit [`Worker::deadline`] or [`Worker::kind_deadline`] is a cap.
    ///
    /// Where the limit applies to each step of a [workflow](Worker::workflow), so does `max`. The job's deadline still bounds
    /// the whole attempt.
    ///
    /// The range is that of [`Worker::deadline`]. As with [`Worker::kind_deadline`], the attempt of any handler that blocks
    /// its thread is then failed only after `max`.
    #[must_use]
    pub const fn max_job_deadline(mut self, max: Duration) -> Self {
        self.deadlines.job_max = Some(max);
        self
    }

    /// Sets the [`Job::deadline`](crate::Job::deadline) of those jobs of a kind that were enqueued without one.
    /// [`Worker::max_job_deadline`] does not apply to it.
    #[doc(hidden)]
    #[must_use]
    pub fn default_job_deadline(mut self, kind: &str, deadline: Duration) -> Self {
        self.deadlines.of_jobs.insert(kind.to_owned(), deadline);
        let limit = deadline.max(DEADLINE_DEFAULT);
        self.deadlines.by_kind.entry(kind.to_owned()).or_insert(Some(limit));
        self
    }

    /// Delays the abort of handlers that were told to stop, for `awa work`, whose jobs can share a process.
    ///
    /// Claims last longer by `after_deadline`, so no other attempt starts meanwhile. A lost lease, a shutdown or the end of a
    /// cancellation's grace period cuts that time short.
    #[doc(hidden)]
    #[must_use]
    pub const fn overtime(mut self, after_deadline: Duration, after_shutdown: Duration) -> Self {
        self.deadlines.overtime.after_deadline = after_deadline;
        self.deadlines.overtime.after_shutdown = after_shutdown;
        self
    }

    /// Gives a handler whose cancellation's grace period is over this much longer between [`Attempt::aborting`] and its abort.
    /// `awa work` waits for the job's process to exit then, because the job counts as cancelled afterwards.
    #[doc(hidden)]
    #[must_use]
    pub const fn exit_allowance(mut self, allowance: Duration) -> Self {
        self.deadlines.overtime.for_exit = allowance;
        self
    }

    /// Limits the [overtime](Self::overtime) of a job that takes turns on a unique key, or whose queue has limits.
    #[doc(hidden)]
    #[must_use]
    pub const fn max_exclusive_overtime(mut self, max: Duration) -> Self {
        self.deadlines.overtime.exclusive_max = Some(max);
        self
    }

    /// Makes claims last longer by `allowance`, for which an attempt may [pause its deadline](Attempt::pause_deadline).
    #[doc(hidden)]
    #[must_use]
    pub const fn pause_allowance(mut self, allowance: Duration) -> Self {
        self.deadlines.pause_allowance = allowance;
        self
    }
}

impl Deadlines {
    pub(super) fn add_type<A: JobArgs>(&mut self) {
        let Some(deadline) = A::deadline() else { return };
        for &kind in [A::KIND].iter().chain(A::ALIASES) {
            self.of_types.insert(kind, deadline);
            self.by_kind.entry(kind.to_owned()).or_insert(Some(deadline));
        }
    }

    pub(super) fn add_workflow<A: JobArgs>(&mut self) {
        self.workflows.extend([A::KIND].iter().chain(A::ALIASES));
    }

    pub(super) fn warn_of_capped_types(&self) {
        for (&kind, &own) in &self.of_types {
            if let Some(cap) = self.of_kind(kind).filter(|cap| *cap < own) {
                let [own, cap] = [own, cap].map(Span::from);
                tracing::warn!(
                    kind,
                    "Worker::kind_deadline cuts the deadline of a job type from {own} to {cap}"
                );
            }
        }
    }

    pub(super) fn warn_of_unhandled_kinds(&self, handlers: &Handlers) {
        for kind in self.by_kind.keys().filter(|kind| !handlers.accepts(kind)) {
            tracing::warn!(
                kind,
                "Worker::kind_deadline names a kind that has no handler on this worker: check its spelling"
            );
        }
    }

    pub(super) fn of_kind(&self, kind: &str) -> Option<Duration> {
        self.by_kind.get(kind).copied().unwrap_or(self.usual)
    }

    /// The job's own deadline. Producers may store their kind's default with each job, which doesn't count.
    fn own(&self, kind: &str, payload: &Payload<'_>) -> Option<Duration> {
        payload.deadline().filter(|own| self.of_jobs.get(kind) != Some(own))
    }

    /// The job's own deadline, if no explicit limit applies to it.
    fn uncapped(&self, kind: &str, payload: &Payload<'_>) -> Option<Duration> {
        self.own(kind, payload).filter(|_| !self.has_cap(kind))
    }

    fn has_cap(&self, kind: &str) -> bool {
        self.job_max.is_some()
            || self.explicit_kinds.contains(kind)
            || self.is_usual_explicit && !self.by_kind.contains_key(kind)
    }

    /// The extension that a job needs before it begins, if its deadline is longer than that of its claim.
    pub(crate) fn extension(&self, kind: &str, payload: &Payload<'_>) -> Option<Duration> {
        let own = self.uncapped(kind, payload)?;
        // No attempt can outlive the longest extension, so that needs no allowances.
        (own > self.longest()?).then(|| self.with_allowances(own).min(limits::DELAY_MAX))
    }

    fn with_allowances(&self, limit: Duration) -> Duration {
        limit.saturating_add(self.pause_allowance).saturating_add(self.overtime.after_deadline)
    }

    /// What `limit` becomes for a job with its own deadline.
    fn raised(&self, limit: Duration) -> Duration {
        limit.max(self.job_max.unwrap_or_default())
    }

    /// The limit of a job whose own deadline is more than this worker allows.
    fn cap(&self, kind: &str, own: Duration) -> Option<Duration> {
        if self.workflows.contains(kind) && !self.by_kind.contains_key(kind) {
            // Its steps can add up to the job's deadline.
            return None;
        }
        Some(self.raised(self.of_kind(kind)?)).filter(|cap| *cap < own)
    }

    /// Why an attempt's deadline came before its job's.
    fn early_end(&self, attempt: &Attempt, began: Instant) -> Option<String> {
        let kind = attempt.kind();
        let own = self.own(kind, &attempt.claimed().payload()).filter(|_| self.has_cap(kind))?;
        let began = began + attempt.shared().deadline.paused_for();
        let lasted = attempt.deadline()?.saturating_duration_since(began);
        if let Some(cap) = self.cap(kind, own) {
            return (lasted <= cap).then(|| capped(own, cap));
        }
        let of_step = self.raised(self.of_kind(kind)?);
        (of_step < own && lasted < own)
            .then(|| format!("the worker limits each step to {}: {ADVICE}", Span::from(of_step)))
    }

    /// Tells operators if the cap ended an attempt, which it did not after an extension. The error that programs read stays the same.
    pub(crate) fn explain(
        &self,
        attempt: &Attempt,
        began: Instant,
        mut run: HandlerRun,
    ) -> HandlerRun {
        if let HandlerRun::Failed(failure) = &mut run
            && failure.by == By::Deadline
            && let Some(reason) = self.early_end(attempt, began)
        {
            let error = &failure.error;
            let (summary, stack) = error.split_at(error.find('\n').unwrap_or(error.len()));
            let detail = format!("{summary}; {reason}{stack}");
            failure.detail = Some(detail.into());
        }
        run
    }

    /// # Errors
    /// A limit is out of range.
    pub(super) fn check(&self) -> Result<(), UserError> {
        let all = self.by_kind.values().chain([&self.usual, &self.job_max]).flatten();
        all.chain(self.of_jobs.values()).copied().chain(self.of_claims()).try_for_each(|span| {
            let (min, max) = (limits::DEADLINE_MIN, limits::DELAY_MAX);
            span_in_range(Field::Deadline, span, min, max).map(|_| ())
        })
    }

    /// The limit that the server keeps: the longest, because nobody knows the jobs of a claim before.
    pub(crate) fn of_claims(&self) -> Option<Duration> {
        self.longest().map(|limit| self.with_allowances(limit))
    }

    pub(crate) fn longest(&self) -> Option<Duration> {
        let all = self.by_kind.values().chain([&self.usual]).copied();
        all.collect::<Option<Vec<_>>>()?.into_iter().chain(self.job_max).max()
    }

    /// The deadline of an attempt that was claimed at `claimed_at` and begins `now`.
    pub(crate) fn of_attempt(
        &self,
        kind: &str,
        payload: &Payload<'_>,
        claimed_at: Instant,
        now: Instant,
    ) -> Deadline {
        if let Some(own) = self.uncapped(kind, payload) {
            // The server's deadline runs from the claim, or from an extension after it.
            let of_claim = self.longest().and_then(|span| claimed_at.checked_add(span.max(own)));
            return Deadline::new(of_claim.into_iter().chain(now.checked_add(own)).min(), None);
        }
        let renewed = self.usual.filter(|_| !self.by_kind.contains_key(kind));
        let has_own = self.own(kind, payload).is_some();
        let renewed = renewed.map(|span| if has_own { self.raised(span) } else { span });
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
        let own = self.own(kind, payload);
        let after = |from: Instant, span: Option<Duration>| from.checked_add(span?);
        let of_kind = match self.by_kind.get(kind) {
            Some(own) => after(now, *own),
            None => after(claimed_at, self.usual),
        };
        let raised = after(now, own.and(self.job_max));
        let of_kind = of_kind.map(|at| raised.map_or(at, |raised| raised.max(at)));
        let of_claim = after(claimed_at, self.longest());
        [of_claim, of_kind, after(now, of_job)].into_iter().flatten().min()
    }
}

fn capped(own: Duration, cap: Duration) -> String {
    let [own, cap] = [own, cap].map(Span::from);
    format!("the worker cuts the job's deadline from {own} to {cap}: {ADVICE}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_goes_by_the_limit_of_its_kind_and_of_its_job() {
        let second = Duration::from_secs;
        let deadlines = |usual, slow| {
            let by_kind = BTreeMap::from([("slow".to_owned(), slow)]);
            Deadlines { usual, by_kind, is_usual_explicit: true, ..Deadlines::default() }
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
        assert_eq!(end(&both, "k", Some(&own(20))), Some(10), "an explicit limit caps it");
        assert_eq!(end(&both, "k", Some(r#"{"deadline_us": "no"}"#)), Some(10));
        let endless = deadlines(Some(second(10)), None);
        assert_eq!((endless.of_claims(), end(&endless, "slow", None)), (None, None));
        let short = deadlines(None, Some(second(5)));
        assert_eq!((short.of_claims(), end(&short, "slow", None)), (None, Some(6)));
        assert_eq!(end(&Deadlines::default(), "k", None), Some(900));
        let raised = Deadlines { job_max: Some(second(90)), ..both };
        assert_eq!((raised.of_claims(), end(&raised, "k", None)), (Some(second(90)), Some(10)));
        assert_eq!([3, 70, 99].map(|s| end(&raised, "slow", Some(&own(s)))), [4, 71, 90].map(Some));
        let low = Deadlines { job_max: Some(second(2)), ..raised };
        assert_eq!(end(&low, "k", Some(&own(5))), Some(6), "it lowers no limit");
    }
}
