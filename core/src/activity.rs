//! What workers report about attempts, and the ranges over which that activity is stored.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

/// How the attempts of one queue and kind ended. Snoozed, cancelled and released attempts are not counted.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct KindOutcomes {
    /// Attempts that succeeded.
    pub completed: i64,
    /// Attempts that failed and will be retried.
    pub retried: i64,
    /// Attempts that failed permanently.
    pub failed: i64,
    /// The most frequent errors with their counts, in descending order.
    pub errors: Vec<(String, i64)>,
    /// The same for the failed tries of steps, which are not attempts. The counts add up to the number of those tries.
    pub try_errors: Vec<(String, i64)>,
}

impl KindOutcomes {
    /// Distinct errors that are tracked.
    const ERRORS_MAX: usize = 8;

    /// Counts an error with the Space-Saving algorithm: a new error replaces the rarest and inherits its count.
    /// Counts can therefore be too high, but an error that makes up more than an eighth of all is never lost.
    pub fn count_error(&mut self, error: String) {
        Self::count(&mut self.errors, error);
    }

    /// Like [`KindOutcomes::count_error`], for a failed try of a step.
    pub fn count_try_error(&mut self, error: String) {
        Self::count(&mut self.try_errors, error);
    }

    fn count(errors: &mut Vec<(String, i64)>, error: String) {
        let mut at = match errors.iter().position(|(known, _)| *known == error) {
            Some(at) => at,
            None if errors.len() < Self::ERRORS_MAX => {
                errors.push((error, 0));
                errors.len() - 1
            }
            None => {
                errors[Self::ERRORS_MAX - 1].0 = error;
                Self::ERRORS_MAX - 1
            }
        };
        errors[at].1 += 1;
        while at > 0 && errors[at - 1].1 < errors[at].1 {
            errors.swap(at - 1, at);
            at -= 1;
        }
    }
}

/// A time range that ends now, over which the activity of queues is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ActivityRange {
    /// The last hour, in periods of one minute.
    Hour,
    /// The last day, in periods of 15 minutes.
    Day,
    /// The last week, in periods of two hours.
    Week,
}

impl ActivityRange {
    /// All ranges, from the shortest to the longest.
    pub const ALL: &[Self] = &[Self::Hour, Self::Day, Self::Week];

    /// The length of each period. Periods are aligned to the Unix epoch.
    #[must_use]
    pub const fn period(self) -> Duration {
        Duration::from_secs(match self {
            Self::Hour => 60,
            Self::Day => 15 * 60,
            Self::Week => 2 * 3_600,
        })
    }

    /// The number of periods, including the current period.
    #[must_use]
    pub const fn periods(self) -> u32 {
        match self {
            Self::Hour => 60,
            Self::Day => 96,
            Self::Week => 84,
        }
    }

    /// Returns `hour`, `day` or `week`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Hour => "hour",
            Self::Day => "day",
            Self::Week => "week",
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn a_frequent_error_is_found_among_many_rare_ones() {
        let mut outcomes = KindOutcomes::default();
        (0..100).for_each(|n| outcomes.count_error(n.to_string()));
        for n in 100..400 {
            outcomes.count_error(if n % 3 == 0 { "down".to_string() } else { n.to_string() });
        }
        assert_eq!(outcomes.errors.len(), KindOutcomes::ERRORS_MAX);
        assert_eq!(outcomes.errors[0].0, "down");
    }
}
