//! Run times and waiting times of attempts, as histograms that worker processes report.

use alloc::string::String;
use core::fmt;
use core::time::Duration;

use crate::time::Span;

/// Each power of two has four buckets; there is one for all that is shorter, and one for all that is longer.
const BUCKETS: usize = 120;
/// Microseconds below which all times are counted together, as a power of two.
const SHORTEST_LOG2: u32 = 7;
/// Microseconds from which on all times are counted together: 28.6 hours.
const LONGEST_US: u64 = 6 << 34;

/// A histogram of durations with fixed buckets from 128 µs to 28 hours. Each bound is 14% to 25%
/// above the previous bound.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Histogram([u64; BUCKETS]);

impl Default for Histogram {
    fn default() -> Self {
        Self([0; BUCKETS])
    }
}

/// Lists the buckets that are not empty, by their upper bounds.
impl fmt::Debug for Histogram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counted = self.0.iter().enumerate().filter(|(_, count)| **count > 0);
        f.debug_map().entries(counted.map(|(bucket, count)| (upper_bound(bucket), count))).finish()
    }
}

impl Histogram {
    /// Records a duration.
    pub fn add(&mut self, time: Span) {
        self.0[bucket_of(time)] += 1;
    }

    /// Adds the counts of another histogram.
    pub fn merge(&mut self, other: &Self) {
        self.0.iter_mut().zip(other.0).for_each(|(sum, count)| *sum = sum.saturating_add(count));
    }

    /// The number of recorded durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.0.iter().fold(0, |sum: u64, count| sum.saturating_add(*count))
    }

    /// Returns a percentile (50 is the median), or `None` if the histogram is empty. The result is
    /// rounded up by at most 25%, and is limited to the range from 128 µs to 28 hours.
    ///
    /// ```
    /// # use awa_core::{Histogram, Span};
    /// let mut times = Histogram::default();
    /// (1..=100).for_each(|ms| times.add(Span::from_ms(ms)));
    /// assert_eq!(times.percentile(50).unwrap().as_millis(), 57);
    /// assert_eq!(times.percentile(99).unwrap().as_millis(), 114);
    /// ```
    #[must_use]
    pub fn percentile(&self, percent: u8) -> Option<Duration> {
        let count = u128::from(self.count());
        let rank = (count * u128::from(percent)).div_ceil(100).max(1);
        let mut so_far = 0;
        let bucket = self.0.iter().position(|count| {
            so_far += u128::from(*count);
            so_far >= rank
        });
        bucket.map(upper_bound)
    }
}

fn bucket_of(time: Span) -> usize {
    let us = time.us() as u64;
    if us >= LONGEST_US {
        return BUCKETS - 1;
    }
    match us.checked_ilog2() {
        Some(log2) if log2 >= SHORTEST_LOG2 => {
            let quarter = (us >> (log2 - 2)) & 3;
            ((log2 - SHORTEST_LOG2) * 4 + 1) as usize + quarter as usize
        }
        Some(_) | None => 0,
    }
}

/// The time that all in the bucket are shorter than; for the last bucket the one that they are not shorter than.
fn upper_bound(bucket: usize) -> Duration {
    let (log2, quarter) = (bucket as u32 / 4 + SHORTEST_LOG2, bucket as u64 % 4);
    let us = if bucket == BUCKETS - 1 { LONGEST_US } else { (4 + quarter) << (log2 - 2) };
    Duration::from_micros(us)
}

/// Run time and wait time histograms for attempts.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobTimes {
    /// Handler run time, by the worker's monotonic clock. Excludes handlers aborted by a shutdown.
    pub run: Histogram,
    /// Time from becoming due to being claimed, by the database clock. A released job keeps its
    /// original due time.
    pub wait: Histogram,
}

impl JobTimes {
    /// Adds the counts from `other`.
    pub fn merge(&mut self, other: &Self) {
        self.run.merge(&other.run);
        self.wait.merge(&other.wait);
    }

    /// The non-empty buckets in stored form: index, run count and wait count.
    #[doc(hidden)]
    pub fn stored(&self) -> impl Iterator<Item = (i16, i64, i64)> {
        let counts = self.run.0.iter().zip(&self.wait.0).enumerate();
        let counts = counts.filter(|(_, (run, wait))| **run + **wait > 0);
        counts.map(|(bucket, (run, wait))| (bucket as i16, *run as i64, *wait as i64))
    }

    /// Restores a stored bucket's counts. Returns `None` if the index is invalid.
    #[doc(hidden)]
    pub fn restore(&mut self, (bucket, run, wait): (i64, i64, i64)) -> Option<()> {
        let bucket = usize::try_from(bucket).ok()?;
        *self.run.0.get_mut(bucket)? = u64::try_from(run).ok()?;
        *self.wait.0.get_mut(bucket)? = u64::try_from(wait).ok()?;
        Some(())
    }
}

/// The times of a queue's jobs of one kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KindTimes {
    /// The queue.
    pub queue: String,
    /// The kind; [`KindTimes::OTHERS`] for all that a worker had no place for.
    pub kind: String,
    /// The times.
    pub times: JobTimes,
}

impl KindTimes {
    /// Stands for the kinds that a worker had no place for.
    pub const OTHERS: &str = "*";
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// Of every time, also at the bounds of buckets, one that is as long or up to a quarter longer is reported.
    #[test]
    fn a_time_is_reported_within_its_bucket() {
        let mut us: u64 = 1;
        while us < LONGEST_US {
            for us in [us - 1, us, us + 1] {
                let mut times = Histogram::default();
                times.add(Span::from_us(us));
                let told = times.percentile(50).unwrap().as_micros() as u64;
                assert!(us < told, "{us} {told}");
                assert!(told <= us + us / 4 + 1 || (us < 128 && told == 128), "{us} {told}");
            }
            us += (us / 64).max(1);
        }
        for longer in [Span::from_us(LONGEST_US), Span::FOREVER] {
            let mut times = Histogram::default();
            times.add(longer);
            assert_eq!(times.percentile(99), Some(Duration::from_micros(LONGEST_US)));
        }
    }

    #[test]
    fn buckets_follow_one_another() {
        for bucket in 1..BUCKETS - 1 {
            let (from, to) = (upper_bound(bucket - 1).into(), upper_bound(bucket));
            assert_eq!(bucket_of(from), bucket);
            assert_eq!(bucket_of((to - Duration::from_micros(1)).into()), bucket);
        }
        assert_eq!(upper_bound(BUCKETS - 2), upper_bound(BUCKETS - 1));
    }

    #[test]
    fn percentiles_count_from_the_shortest() {
        assert_eq!(Histogram::default().percentile(50), None);
        let mut times = Histogram::default();
        (0..98).for_each(|_| times.add(Span::from_ms(1)));
        (0..2).for_each(|_| times.add(Span::from_secs(1)));
        let told = [0, 50, 98, 99, 100].map(|percent| times.percentile(percent).unwrap());
        assert_eq!(told.map(|time| time.as_millis()), [1, 1, 1, 1048, 1048]);
    }

    #[test]
    fn stored_counts_are_restored() {
        let mut times = JobTimes::default();
        times.run.add(Span::from_ms(7));
        times.wait.add(Span::ZERO);
        times.wait.add(Span::FOREVER);
        let mut restored = JobTimes::default();
        for (bucket, run, wait) in times.stored() {
            restored.restore((bucket.into(), run, wait)).unwrap();
        }
        assert_eq!(restored, times);
        assert_eq!(restored.restore((BUCKETS as i64, 1, 1)), None);
    }
}
