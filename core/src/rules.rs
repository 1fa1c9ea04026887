//! Rules that Rust and PostgreSQL must agree on. Each has one `eval` here; `awa-sqlgen` renders
//! PostgreSQL's form of a rule from one fragment, and a differential test compares the two at the
//! boundary.

use core::time::Duration;

use crate::ids::{Attempt, Bucket, JobId};
use crate::limits::{ATTEMPTS_MAX, COUNTER_BUCKETS};
use crate::runtime::scrambled;
use crate::state::JobState;
use crate::time::{Instant, Span};

/// The failed-retention floor: how long a failed job stays retryable at least (`R032-01`).
/// Whole seconds; zero switches it off; any length is safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Floor(Span);

impl Floor {
    /// 72 hours (`R032-11`).
    pub const DEFAULT: Self = Self(Span::from_secs(72 * 3600));

    /// A floor of `span`, less its fraction of a second.
    #[must_use]
    pub const fn new(span: Span) -> Self {
        if span.us() == Span::FOREVER.us() {
            Self(span)
        } else {
            Self(Span::from_secs(span.whole_secs() as u64))
        }
    }

    /// The length.
    #[must_use]
    pub const fn span(self) -> Span {
        self.0
    }

    /// The instant from which on a failure is kept; `None` when the floor is off.
    #[must_use]
    pub fn cutoff(self, now: Instant) -> Option<Cutoff> {
        (!self.0.is_zero()).then(|| Cutoff(now.before(self.0)))
    }
}

impl core::fmt::Display for Floor {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        self.0.fmt(f)
    }
}

/// Failures at or after this instant are carried; earlier ones are folded (`R032-02`, `R032-06`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Cutoff(pub Instant);

impl core::fmt::Display for Cutoff {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "cutoff {} UTC", self.0.utc())
    }
}

/// Whether prune carries a terminal row (`R032-02`): only `failed`, only inside the floor.
#[must_use]
pub fn is_carried(state: JobState, finalized_at: Instant, cutoff: Option<Cutoff>) -> bool {
    state == JobState::Failed && is_retained(finalized_at, cutoff)
}

/// Whether prune keeps a terminal row that lies among the dead letters, in whatever state.
#[must_use]
pub fn is_retained(finalized_at: Instant, cutoff: Option<Cutoff>) -> bool {
    cutoff.is_some_and(|c| finalized_at >= c.0)
}

/// The counter row that counts a job's terminal fact. It depends only on the job id, so that a
/// delete lowers the same bucket that its insert raised (`R026-22`).
#[must_use]
pub const fn counter_bucket(job: JobId) -> Bucket {
    Bucket((job.0.rem_euclid(COUNTER_BUCKETS as i64)) as i16)
}

/// The consequence of a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AfterFailure {
    /// Try again after this delay.
    Retry(Span),
    /// No attempts are left.
    Terminal,
}

/// The shortest delay before a retry.
pub const BACKOFF_FIRST: Span = Span::from_secs(1);
/// The longest delay before a retry, not counting jitter.
pub const BACKOFF_CAP: Span = Span::from_secs(24 * 3600);

/// Delay before attempt `failed + 1`: doubling from [`BACKOFF_FIRST`], at most [`BACKOFF_CAP`]
/// (H19). Every input is legal; attempt 0 counts as the first.
#[must_use]
pub const fn backoff(failed: Attempt) -> Span {
    doubling(BACKOFF_FIRST, BACKOFF_CAP, failed)
}

/// The default retry delay: [`backoff`] plus 0 to 25% of jitter, so that jobs that fail together
/// don't retry together. The jitter is a hash of the job id and the attempt.
#[must_use]
pub const fn jittered_backoff(job: JobId, failed: Attempt) -> Span {
    let base = backoff(failed).us() as u64;
    let hash = scrambled(scrambled(job.0 as u64).wrapping_add(failed.0 as u64));
    Span::from_us(base + hash % (base / 4 + 1))
}

/// The shortest snooze. Snoozes use no attempts, so shorter ones would let a job spin forever.
pub const SNOOZE_MIN: Span = Span::from_secs(1);

/// The length of a snooze: at least the `asked` delay, and at least [`SNOOZE_MIN`].
#[must_use]
pub fn snooze_delay(asked: Duration) -> Span {
    let rounded_up = asked.saturating_add(Duration::from_nanos(999));
    Span::from(rounded_up).max(SNOOZE_MIN)
}

/// The shortest pause of a job while another one with its unique key runs.
const TURN_PAUSE_FIRST: Span = Span::from_secs(1);
/// The longest pause of such a job.
const TURN_PAUSE_CAP: Span = Span::from_secs(30);

/// Pause of a job that must wait until another one with its unique key has ended, the `times`-th time in a row.
#[must_use]
pub(crate) fn turn_pause(times: u32) -> Span {
    doubling(TURN_PAUSE_FIRST, TURN_PAUSE_CAP, Attempt(i16::try_from(times).unwrap_or(i16::MAX)))
}

/// The shortest pause of a job that its worker process can't run.
pub(crate) const UNSUPPORTED_PAUSE_FIRST: Span = Span::from_secs(60);
/// The longest pause of such a job.
pub(crate) const UNSUPPORTED_PAUSE_CAP: Span = Span::from_secs(3600);
/// Default time for which such a job is put off before it fails.
pub const UNSUPPORTED_LIMIT: Span = Span::from_secs(24 * 3600);

/// Pause of a job that its worker process can't run, the `times`-th time in a row: there is no
/// handler for its kind, the args don't fit the handler, or the command is missing. That is a fault
/// of the process and not of the job, and in a rolling deploy the next process can run it (H69).
/// The pause doubles from [`UNSUPPORTED_PAUSE_FIRST`] to [`UNSUPPORTED_PAUSE_CAP`], so that a million such jobs
/// are not rewritten each minute. `None`: the earlier pauses have lasted for `limit`.
#[must_use]
pub(crate) fn unsupported_pause(times: u32, limit: Span) -> Option<Span> {
    let pause = |nth: u32| {
        let nth = Attempt(i16::try_from(nth).unwrap_or(i16::MAX));
        doubling(UNSUPPORTED_PAUSE_FIRST, UNSUPPORTED_PAUSE_CAP, nth).us()
    };
    let mut left = limit.us();
    for nth in 1..times {
        left -= pause(nth);
        if left <= 0 {
            return None;
        }
    }
    (left > 0).then(|| Span::from_us(pause(times).min(left) as u64))
}

/// `first`, doubled with each failed attempt after the first one, `cap` at most. Neither cap is above 2^17 s.
const fn doubling(first: Span, cap: Span, failed: Attempt) -> Span {
    let doublings = if failed.0 <= 1 { 0 } else { failed.0 as u32 - 1 };
    if doublings >= 17 {
        return cap;
    }
    let us = first.us() << doublings;
    if us > cap.us() { cap } else { Span::from_us(us as u64) }
}

/// Whether the attempt that failed was the last (H18, H20). Without a `delay`, the retry comes after
/// [`backoff`]; the engine passes [`jittered_backoff`] instead.
#[must_use]
pub const fn after_failure(
    failed: Attempt,
    max_attempts: i16,
    delay: Option<Span>,
) -> AfterFailure {
    if failed.0 >= max_attempts || failed.0 == ATTEMPTS_MAX {
        return AfterFailure::Terminal;
    }
    AfterFailure::Retry(match delay {
        Some(asked) => asked,
        None => backoff(failed),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// H19: the delay doubles up to its cap, whatever the number of the attempt is.
    #[test]
    fn delays_double_up_to_their_cap() {
        let attempts = [i16::MIN, 0, 1, 2, 3, 6, 7, 17, 18, 34, i16::MAX];
        let seconds = attempts.map(|failed| backoff(Attempt(failed)).whole_secs());
        assert_eq!(seconds, [1, 1, 1, 2, 4, 32, 64, 65_536, 86_400, 86_400, 86_400]);
        let all = (0..=i16::MAX).map(|failed| backoff(Attempt(failed)).whole_secs());
        assert!(all.clone().is_sorted() && all.into_iter().all(|s| (1..=86_400).contains(&s)));
    }

    /// H19: jitter only lengthens the delay, by at most a quarter, including at the cap.
    #[test]
    fn jitter_adds_up_to_a_quarter() {
        for failed in [i16::MIN, 0, 1, 4, 17, 18, i16::MAX].map(Attempt) {
            let base = backoff(failed).us();
            let jobs = (1..=1_000).chain([i64::MIN, 0, i64::MAX]).map(JobId);
            let mut tenths = [0; 10];
            for jitter in jobs.map(|job| jittered_backoff(job, failed).us() - base) {
                assert!((0..=base / 4).contains(&jitter), "{jitter} of {base}");
                tenths[(jitter * 10 / (base / 4 + 1)) as usize] += 1;
            }
            assert!(tenths.iter().all(|jobs| (60..=140).contains(jobs)), "{tenths:?}");
        }
    }

    #[test]
    fn a_job_gets_new_jitter_for_each_attempt() {
        let at_cap = |failed| jittered_backoff(JobId(7), Attempt(failed));
        assert!((20..100).all(|failed| at_cap(failed) != at_cap(failed + 1)));
    }

    #[test]
    fn a_snooze_lasts_at_least_its_delay_and_a_second() {
        let nanos = [0, 200_000_000, 1_000_000_000, 1_000_000_001, 2_500_000_000];
        let micros = nanos.map(|asked| snooze_delay(Duration::from_nanos(asked)).us());
        assert_eq!(micros, [1_000_000, 1_000_000, 1_000_000, 1_000_001, 2_500_000]);
    }

    /// H69: pauses grow to an hour, and add up to the limit and no more.
    #[test]
    fn a_job_that_nobody_can_run_is_put_off_for_a_day() {
        let pause = |times, limit| unsupported_pause(times, limit).map(Span::whole_secs);
        let first = [1, 2, 3, 6, 7, 8].map(|times| pause(times, UNSUPPORTED_LIMIT));
        assert_eq!(first, [60, 120, 240, 1920, 3600, 3600].map(Some));
        let all = (1..).map_while(|times| pause(times, UNSUPPORTED_LIMIT));
        assert_eq!(all.sum::<i64>(), UNSUPPORTED_LIMIT.whole_secs());
        assert_eq!(
            [1, 2, u32::MAX].map(|times| pause(times, Span::from_secs(90))),
            [Some(60), Some(30), None]
        );
        assert_eq!(pause(1, Span::ZERO), None);
        assert_eq!(pause(10_000, Span::FOREVER), Some(3600));
    }
}
