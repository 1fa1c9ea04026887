//! The state of a rate limit.

use super::Rate;

/// One job, in the units of a bucket's level.
const JOB: i128 = 1_000_000_000;

/// A leaky bucket: each start adds a job, the rate drains it, and the burst is its size. The level is counted in jobs rather
/// than time, so it keeps its meaning when the rate changes. All rounding is towards fewer starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct RateBucket {
    /// Billionths of a job.
    pub level: i64,
    /// When it had that level, on the queue's clock.
    pub at: i64,
}

impl RateBucket {
    /// A bucket as it was stored.
    #[must_use]
    pub const fn new(level: i64, at: i64) -> Self {
        Self { level, at }
    }

    /// The stored level. A bucket that was filled under a larger burst is only full.
    fn level_within(self, rate: Rate) -> i128 {
        i128::from(self.level).min(i128::from(rate.max_burst()) * JOB)
    }

    fn level_at(self, rate: Rate, clock: i64) -> i128 {
        (self.level_within(rate) - drained(rate, (clock - self.at).max(0))).max(0)
    }

    /// When the level will have fallen to `level`.
    fn falls_to(self, rate: Rate, level: i128) -> i64 {
        let excess = (self.level_within(rate) - level).max(0) as u128;
        let wait =
            (excess * rate.period().as_micros()).div_ceil(u128::from(rate.count()) * JOB as u128);
        self.at.saturating_add(i64::try_from(wait).unwrap_or(i64::MAX))
    }

    /// How many jobs may start at `clock`.
    pub(super) fn room(self, rate: Option<Rate>, clock: i64) -> i64 {
        let Some(rate) = rate else { return i64::MAX };
        ((i128::from(rate.max_burst()) * JOB - self.level_at(rate, clock)) / JOB).max(0) as i64
    }

    /// When the next job may start.
    pub(super) fn opens_at(self, rate: Option<Rate>) -> i64 {
        rate.map_or(0, |rate| self.falls_to(rate, (i128::from(rate.max_burst()) - 1) * JOB))
    }

    /// When the bucket is as good as new.
    pub(super) fn empties_at(self, rate: Option<Rate>) -> i64 {
        rate.map_or(0, |rate| self.falls_to(rate, 0))
    }

    /// Records `jobs` starts, which must not exceed the room.
    pub(super) fn add(&mut self, rate: Option<Rate>, clock: i64, jobs: i64) {
        if let Some(rate) = rate.filter(|_| jobs > 0) {
            *self = Self::new((self.level_at(rate, clock) + i128::from(jobs) * JOB) as i64, clock);
        }
    }

    /// Takes back starts that never happened, given their ages in ascending order. Only what cannot have drained meanwhile
    /// is returned: later jobs may have used the rest already.
    pub(super) fn refund(&mut self, rate: Option<Rate>, clock: i64, ages: &[i64]) {
        let Some(rate) = rate else { return };
        let undrained = (1..).zip(ages).map(|(jobs, age)| jobs * JOB - drained(rate, *age)).max();
        if let Some(undrained) = undrained.filter(|level| *level > 0) {
            *self = Self::new((self.level_at(rate, clock) - undrained).max(0) as i64, clock);
        }
    }
}

fn drained(rate: Rate, us: i64) -> i128 {
    i128::from(us) * i128::from(rate.count()) * JOB / rate.period().as_micros() as i128
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::time::Duration;

    use super::*;
    use crate::runtime::scrambled;

    #[test]
    fn a_lower_rate_owes_nothing_for_the_old_burst() {
        let (fast, slow) = (Some(Rate::per_second(1_000)), Some(Rate::per_second(2)));
        let mut bucket = RateBucket::default();
        bucket.add(fast, 0, 100);
        assert_eq!((bucket.opens_at(slow), bucket.room(slow, 500_000)), (500_000, 1));
    }

    #[test]
    fn no_interval_exceeds_the_rate_and_a_bucket_opens_when_it_says() {
        for seed in 0..200 {
            let draw = |n: u64, below: u64| scrambled(seed * 1_000 + n) % below;
            let (count, period) = (1 + draw(0, 50) as i64, 1_000 + draw(1, 100_000) as i64);
            let burst = 1 + draw(2, 9) as i64;
            let rate = Some(
                Rate::new(count as u32, Duration::from_micros(period as u64)).burst(burst as u32),
            );
            let (mut bucket, mut clock, mut starts) = (RateBucket::default(), 0, Vec::new());
            let mut unused: Vec<i64> = Vec::new();
            for n in 3..60 {
                if draw(100 + n, 2) == 0 {
                    let ages = Vec::from_iter(unused.drain(..).rev().map(|at| clock - at));
                    bucket.refund(rate, clock, &ages);
                }
                let jobs = bucket.room(rate, clock);
                bucket.add(rate, clock, jobs);
                let used = draw(200 + n, jobs as u64 + 2).min(jobs as u64) as i64;
                starts.extend((0..used).map(|_| clock));
                unused.extend((used..jobs).map(|_| clock));
                let opens = bucket.opens_at(rate);
                assert_eq!((bucket.room(rate, opens - 1), bucket.room(rate, opens) > 0), (0, true));
                clock += draw(n, (2 * period / count) as u64) as i64;
            }
            for (first, from) in starts.iter().enumerate() {
                for (later, to) in starts[first..].iter().enumerate() {
                    assert!(
                        (later as i64 + 1 - burst) * period <= count * (to - from),
                        "seed {seed}"
                    );
                }
            }
        }
    }
}
