//! Decides which occurrences of a repeated failure are logged.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A failure that continues is logged again at this interval.
const SUMMARY_EVERY: Duration = Duration::from_secs(60);
/// A failure has stopped once it has not recurred for this long, and for three times its last
/// interval, which allows for a growing backoff.
const QUIET_MIN: Duration = Duration::from_secs(10);
/// Beyond this many distinct failures, every further one is logged.
const TRACKED_MAX: usize = 256;

/// Counts failures by their activity and error text. A failure that differs in either is new.
#[derive(Debug, Default)]
pub struct Repeats {
    streaks: Mutex<BTreeMap<(String, String), Streak>>,
    /// Whether `streaks` has entries, so that successes need no lock.
    has_streaks: AtomicBool,
}

/// The occurrences of one failure since it began.
#[derive(Debug)]
struct Streak {
    count: u64,
    logged_at: Instant,
    last_at: Instant,
    interval: Duration,
}

impl Repeats {
    fn streaks(&self) -> MutexGuard<'_, BTreeMap<(String, String), Streak>> {
        self.streaks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a failure. If it should be logged, returns how often it has occurred: 1 for the first
    /// time, and more for a periodic summary.
    pub fn record(&self, activity: &str, error: &str) -> Option<u64> {
        let (now, key) = (Instant::now(), (activity.to_owned(), error.to_owned()));
        let mut streaks = self.streaks();
        if let Some(streak) = streaks.get_mut(&key) {
            streak.count += 1;
            streak.interval = now - streak.last_at;
            streak.last_at = now;
            if now - streak.logged_at < SUMMARY_EVERY {
                return None;
            }
            streak.logged_at = now;
            return Some(streak.count);
        }
        if streaks.len() < TRACKED_MAX {
            let streak =
                Streak { count: 1, logged_at: now, last_at: now, interval: Duration::ZERO };
            streaks.insert(key, streak);
            self.has_streaks.store(true, Ordering::Relaxed);
        }
        Some(1)
    }

    /// Forgets the failures of an activity that has succeeded, and returns their number.
    pub fn succeeded(&self, activity: &str) -> u64 {
        self.take(|of, _| of == activity).into_values().sum()
    }

    /// Forgets the failures that have stopped, and returns their number for each activity.
    pub fn stopped(&self) -> BTreeMap<String, u64> {
        self.take(|_, streak| streak.last_at.elapsed() >= QUIET_MIN.max(streak.interval * 3))
    }

    fn take(&self, is_over: impl Fn(&str, &Streak) -> bool) -> BTreeMap<String, u64> {
        let mut counts = BTreeMap::new();
        if self.has_streaks.load(Ordering::Relaxed) {
            let mut streaks = self.streaks();
            // An activity has not recovered while it still fails in another way.
            let failing = streaks.iter().filter(|((of, _), streak)| !is_over(of, streak));
            let failing: Vec<_> = failing.map(|((of, _), _)| of.clone()).collect();
            streaks.retain(|(of, _), streak| {
                let is_failing = failing.contains(of);
                if !is_failing {
                    *counts.entry(of.clone()).or_default() += streak.count;
                }
                is_failing
            });
            self.has_streaks.store(!streaks.is_empty(), Ordering::Relaxed);
        }
        counts
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_first_failure_a_summary_and_the_end_are_reported() {
        let (repeats, mut logged) = (Repeats::default(), Vec::new());
        for _ in 0..130 {
            logged.extend(repeats.record("claiming", "refused"));
            advance(Duration::from_secs(1)).await;
            assert!(repeats.stopped().is_empty());
        }
        assert_eq!(logged, [1, 61, 121]);
        assert_eq!(repeats.record("claiming", "read-only"), Some(1));
        assert_eq!(repeats.record("listening", "refused"), Some(1));
        assert_eq!(repeats.succeeded("listening"), 1);
        advance(QUIET_MIN).await;
        assert_eq!(repeats.stopped(), [("claiming".to_owned(), 131)].into());
        assert_eq!(repeats.record("claiming", "refused"), Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_backoff_is_not_a_recovery_and_no_new_failure_is_hidden() {
        let repeats = Repeats::default();
        for seconds in [1, 2, 4, 8, 16, 32] {
            repeats.record("connecting", "refused");
            advance(Duration::from_secs(seconds)).await;
            assert!(repeats.stopped().is_empty(), "{seconds}");
        }
        for n in 0..2 * TRACKED_MAX {
            assert_eq!(repeats.record("claiming", &n.to_string()), Some(1));
        }
        assert_eq!(repeats.streaks().len(), TRACKED_MAX);
    }
}
