//! The limits that a user sets.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::time::Duration;

use crate::fault::{Field, UserError};
use crate::job::{in_range, span_in_range};
use crate::limits::NAME_BYTES_MAX;
use crate::names::{check_name, check_storable};
use crate::time::Span;

/// The largest concurrency limit, rate count and burst.
pub const LIMIT_MAX: i64 = 1_000_000_000;

/// The shortest and the longest period of a rate.
pub const PERIODS: [Duration; 2] = [Duration::from_millis(1), Duration::from_secs(366 * 86_400)];

/// A rate limit: at most `burst + count × t / period` jobs start in any interval `t`, retries included.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rate {
    count: u32,
    period: Duration,
    burst: u32,
}

impl Rate {
    /// `count` jobs per `period`, evenly spaced. The default burst is one job plus a tenth of a second's share, which lets
    /// workers make up for their own latency.
    #[must_use]
    pub fn new(count: u32, period: Duration) -> Self {
        let share = u128::from(count) * 100_000 / period.as_micros().max(100_000);
        Self { count, period, burst: (share as u32).saturating_add(1).min(count) }
    }

    /// `count` jobs per second.
    #[must_use]
    pub fn per_second(count: u32) -> Self {
        Self::new(count, Duration::from_secs(1))
    }

    /// `count` jobs per minute.
    #[must_use]
    pub fn per_minute(count: u32) -> Self {
        Self::new(count, Duration::from_secs(60))
    }

    /// `count` jobs per hour.
    #[must_use]
    pub fn per_hour(count: u32) -> Self {
        Self::new(count, Duration::from_secs(3_600))
    }

    /// Lets up to `burst` jobs start at once after an idle period.
    #[must_use]
    pub const fn burst(self, burst: u32) -> Self {
        Self { burst, ..self }
    }

    /// The number of jobs per period.
    #[must_use]
    pub const fn count(self) -> u32 {
        self.count
    }

    /// The period, which is stored in whole microseconds.
    #[must_use]
    pub const fn period(self) -> Duration {
        self.period
    }

    /// The most jobs that can start at once.
    #[must_use]
    pub const fn max_burst(self) -> u32 {
        self.burst
    }

    fn check(self) -> Result<(), UserError> {
        in_range(Field::Rate, self.count.into(), 1, LIMIT_MAX)?;
        span_in_range(Field::Period, self.period, PERIODS[0], PERIODS[1])?;
        in_range(Field::Burst, self.burst.into(), 1, LIMIT_MAX).map(drop)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { count, period, burst } = self;
        match period.as_micros() {
            1_000_000 => write!(f, "{count}/s"),
            60_000_000 => write!(f, "{count}/min"),
            3_600_000_000 => write!(f, "{count}/h"),
            _ => write!(f, "{count}/{period:?}"),
        }?;
        write!(f, " (burst {burst})")
    }
}

/// A concurrency limit, a rate limit, or both. The default limits nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Limit {
    running: Option<u32>,
    rate: Option<Rate>,
}

impl Limit {
    /// A limit with the given parts.
    #[must_use]
    pub const fn new(running: Option<u32>, rate: Option<Rate>) -> Self {
        Self { running, rate }
    }

    /// At most `jobs` jobs run at once, across all workers.
    #[must_use]
    pub const fn running(jobs: u32) -> Self {
        Self::new(Some(jobs), None)
    }

    /// Jobs start at most at this rate, across all workers.
    #[must_use]
    pub const fn rate(rate: Rate) -> Self {
        Self::new(None, Some(rate))
    }

    /// Adds a rate limit to a concurrency limit.
    #[must_use]
    pub const fn and_rate(self, rate: Rate) -> Self {
        Self::new(self.running, Some(rate))
    }

    /// The concurrency limit.
    #[must_use]
    pub const fn max_running(self) -> Option<u32> {
        self.running
    }

    /// The rate limit.
    #[must_use]
    pub const fn max_rate(self) -> Option<Rate> {
        self.rate
    }

    /// This limit, with its missing parts taken from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self::new(self.running.or(other.running), self.rate.or(other.rate))
    }

    /// Checks that the limit can be stored.
    ///
    /// # Errors
    /// A number or the period is out of range.
    pub fn check(self) -> Result<(), UserError> {
        if let Some(jobs) = self.running {
            in_range(Field::Running, jobs.into(), 1, LIMIT_MAX)?;
        }
        self.rate.map_or(Ok(()), Rate::check)
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.running, self.rate) {
            (None, None) => f.write_str("unlimited"),
            (Some(jobs), None) => write!(f, "at most {jobs} running"),
            (None, Some(rate)) => write!(f, "at most {rate}"),
            (Some(jobs), Some(rate)) => write!(f, "at most {jobs} running, {rate}"),
        }
    }
}

/// Which group gets free capacity first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Fairness {
    /// The one that has waited longest: groups start equally many jobs.
    #[default]
    Turn,
    /// The one with the fewest running jobs: groups get equal shares of the capacity, however long their jobs take.
    Running,
}

impl Fairness {
    /// Its name in SQL and on the command line.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Turn => "turn",
            Self::Running => "running",
        }
    }
}

/// Separates the names in the stored form of a nested argument. No top-level name can contain it.
const PATH_SEPARATOR: &str = "\u{1f}";

fn path_of(arg: &str) -> Vec<&str> {
    arg.split(PATH_SEPARATOR).collect()
}

fn check_path(arg: &str, field: Field) -> Result<(), UserError> {
    check_storable(arg, field, NAME_BYTES_MAX)?;
    let path = path_of(arg);
    path.iter().try_for_each(|name| check_name(name, field, NAME_BYTES_MAX))?;
    // PostgreSQL would also take such a name for the index of an array.
    let is_number = |name: &&str| {
        let name = name.trim_start_matches(' ');
        let digits = name.strip_prefix(['+', '-']).unwrap_or(name);
        !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
    };
    if path.len() > 1 && path.iter().any(is_number) {
        let why =
            "the path of a nested argument names members of objects, and cannot contain a number";
        return Err(UserError::Unsupported { why });
    }
    Ok(())
}

/// Shows an argument as `"tenant"` or `"account"."id"`.
struct Quoted<'a>(&'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut names = path_of(self.0).into_iter().enumerate();
        names.try_for_each(|(at, name)| write!(f, "{}{name:?}", if at == 0 { "" } else { "." }))
    }
}

/// A queue's limits, groups and ordering.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Limits {
    total: Limit,
    each_group: Limit,
    group_arg: Option<String>,
    order_arg: Option<String>,
    fairness: Fairness,
    allows_unordered: bool,
    halts_on_failure: bool,
}

impl Limits {
    /// No limits yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// At most `jobs` jobs of the queue run at once, across all workers.
    #[must_use]
    pub fn running(self, jobs: u32) -> Self {
        Self { total: Limit::running(jobs).or(self.total), ..self }
    }

    /// The queue's jobs start at most at this rate, across all workers.
    #[must_use]
    pub fn rate(self, rate: Rate) -> Self {
        Self { total: self.total.and_rate(rate), ..self }
    }

    /// Replaces both limits of the whole queue.
    #[must_use]
    pub fn total(self, total: Limit) -> Self {
        Self { total, ..self }
    }

    /// Groups jobs by a top-level argument, and serves the groups round robin. Jobs without the argument share the group
    /// with the empty name.
    #[must_use]
    pub fn group_by_arg(self, arg: &str) -> Self {
        Self { group_arg: Some(arg.into()), ..self }
    }

    /// Like [`Limits::group_by_arg`], for a nested argument such as `["account", "id"]`.
    #[must_use]
    pub fn group_by_path(self, path: &[&str]) -> Self {
        self.group_by_arg(&path.join(PATH_SEPARATOR))
    }

    /// Chooses which group gets free capacity first. Requires [`Limits::group_by_arg`].
    #[must_use]
    pub fn fair_by(self, fairness: Fairness) -> Self {
        Self { fairness, ..self }
    }

    /// Limits each group. Requires [`Limits::group_by_arg`].
    #[must_use]
    pub fn each_group(self, each_group: Limit) -> Self {
        Self { each_group, ..self }
    }

    /// Runs jobs with the same group and the same value of a top-level argument one at a time, in enqueue order.
    ///
    /// A job without the argument fails before its handler, so that a renamed field cannot silently lose the order. A job
    /// whose argument is `null` is unordered.
    #[must_use]
    pub fn order_by_arg(self, arg: &str) -> Self {
        Self { order_arg: Some(arg.into()), ..self }
    }

    /// Like [`Limits::order_by_arg`], for a nested argument such as `["account", "id"]`.
    #[must_use]
    pub fn order_by_path(self, path: &[&str]) -> Self {
        self.order_by_arg(&path.join(PATH_SEPARATOR))
    }

    /// Runs the jobs that lack the ordering argument in any order, instead of failing them. Use it for a queue that mixes
    /// kinds. Requires [`Limits::order_by_arg`].
    #[must_use]
    pub fn allow_unordered(self) -> Self {
        Self { allows_unordered: true, ..self }
    }

    /// Halts an ordering key when its head fails permanently, so that its later jobs wait. Retrying the failed job runs it
    /// first, and resuming the key skips it. Requires [`Limits::order_by_arg`].
    #[must_use]
    pub fn halt_on_failure(self) -> Self {
        Self { halts_on_failure: true, ..self }
    }

    /// The limit of the whole queue.
    #[must_use]
    pub const fn queue_limit(&self) -> Limit {
        self.total
    }

    /// The limit of each group that has no override.
    #[must_use]
    pub const fn group_limit(&self) -> Limit {
        self.each_group
    }

    /// The argument that names a job's group, in the form that [`Limits::group_by_arg`] accepts. The names of a nested one are
    /// joined by U+001F.
    #[must_use]
    pub fn group_arg(&self) -> Option<&str> {
        self.group_arg.as_deref()
    }

    /// The argument that names a job's ordering key, in the same form.
    #[must_use]
    pub fn order_arg(&self) -> Option<&str> {
        self.order_arg.as_deref()
    }

    /// The names that lead to the argument that names a job's group.
    #[must_use]
    pub fn group_path(&self) -> Option<Vec<&str>> {
        self.group_arg().map(path_of)
    }

    /// The names that lead to the argument that names a job's ordering key.
    #[must_use]
    pub fn order_path(&self) -> Option<Vec<&str>> {
        self.order_arg().map(path_of)
    }

    /// Whether jobs without the ordering argument may run.
    #[must_use]
    pub const fn allows_unordered(&self) -> bool {
        self.allows_unordered
    }

    /// Whether a failed head halts its ordering key.
    #[must_use]
    pub const fn halts_on_failure(&self) -> bool {
        self.halts_on_failure
    }

    /// The names that lead to the argument that every job must have.
    #[doc(hidden)]
    #[must_use]
    pub fn required_path(&self) -> Option<Vec<&str>> {
        self.order_path().filter(|_| !self.allows_unordered)
    }

    /// Which group gets free capacity first.
    #[must_use]
    pub const fn fairness(&self) -> Fairness {
        self.fairness
    }

    /// Whether jobs have groups or ordering keys. Otherwise none overtakes another of its priority, and none is parked.
    #[must_use]
    pub const fn has_keys(&self) -> bool {
        self.group_arg.is_some() || self.order_arg.is_some()
    }

    /// Rounds the periods of rates as the database does.
    pub(super) fn into_stored(mut self) -> Self {
        for rate in self.total.rate.iter_mut().chain(&mut self.each_group.rate) {
            rate.period = Span::from(rate.period).into();
        }
        self
    }

    /// These limits, with each setting of `new` that differs from `old`.
    pub(super) fn with_changes(&self, old: &Self, new: &Self) -> Self {
        fn pick<T: PartialEq>([current, old, new]: [T; 3]) -> T {
            if old == new { current } else { new }
        }
        let all = [self, old, new];
        let limit = |all: [Limit; 3]| Limit {
            running: pick(all.map(Limit::max_running)),
            rate: pick(all.map(Limit::max_rate)),
        };
        let order_arg = pick(all.map(Self::order_arg));
        Self {
            total: limit(all.map(Self::queue_limit)),
            each_group: limit(all.map(Self::group_limit)),
            group_arg: pick(all.map(Self::group_arg)).map(Into::into),
            order_arg: order_arg.map(Into::into),
            fairness: pick(all.map(Self::fairness)),
            allows_unordered: order_arg.is_some() && pick(all.map(Self::allows_unordered)),
            halts_on_failure: order_arg.is_some() && pick(all.map(Self::halts_on_failure)),
        }
    }

    /// Checks that the limits can be stored.
    ///
    /// # Errors
    /// Nothing is set, a value is out of range, an argument's name is invalid, or groups are limited but not defined.
    pub fn check(&self) -> Result<(), UserError> {
        self.total.check()?;
        self.each_group.check()?;
        for (arg, field) in [(self.group_arg(), Field::GroupBy), (self.order_arg(), Field::OrderBy)]
        {
            arg.map_or(Ok(()), |arg| check_path(arg, field))?;
        }
        let why = if *self == Self::default() {
            "no limit, group or ordering is given: set one, or remove the queue's limits"
        } else if self.group_arg.is_none() && self.each_group != Limit::default() {
            "a limit for each group needs an argument to group by"
        } else if self.group_arg.is_none() && self.fairness != Fairness::Turn {
            "fairness between groups needs an argument to group by"
        } else if self.order_arg.is_none() && self.allows_unordered {
            "allowing unordered jobs needs an argument to order by"
        } else if self.order_arg.is_none() && self.halts_on_failure {
            "halting on a failure needs an argument to order by"
        } else {
            return Ok(());
        };
        Err(UserError::Unsupported { why })
    }
}

impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { total, each_group, fairness, .. } = *self;
        let mut separator = "";
        let mut part = |text: fmt::Arguments<'_>| {
            write!(f, "{}{text}", core::mem::replace(&mut separator, "; "))
        };
        if total != Limit::default() || !self.has_keys() {
            let scope = if self.group_arg.is_some() { " in total" } else { "" };
            part(format_args!("{total}{scope}"))?;
        }
        match self.group_arg().map(Quoted) {
            Some(arg) if each_group == Limit::default() => part(format_args!("grouped by {arg}"))?,
            Some(arg) => part(format_args!("{each_group} for each {arg}"))?,
            None => {}
        }
        if fairness != Fairness::Turn {
            part(format_args!("fair by {}", fairness.as_str()))?;
        }
        let Some(arg) = self.order_arg().map(Quoted) else { return Ok(()) };
        let exception = if self.allows_unordered { " if a job has it" } else { "" };
        let halting = if self.halts_on_failure { ", halting on a failure" } else { "" };
        part(format_args!("ordered by {arg}{exception}{halting}"))
    }
}

/// Checks the name of a group. The default group's name is empty.
///
/// # Errors
/// The name is too long or contains a NUL character.
pub fn check_group(name: &str) -> Result<(), UserError> {
    if name.is_empty() { Ok(()) } else { check_storable(name, Field::Group, NAME_BYTES_MAX) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_burst_covers_a_tenth_of_a_second() {
        let rates = [1, 5, 50, 5_000].map(Rate::per_second);
        assert_eq!(rates.map(Rate::max_burst), [1, 1, 6, 501]);
        assert_eq!(Rate::per_hour(1_000).max_burst(), 1);
        assert_eq!(Rate::new(7, Duration::from_millis(1)).max_burst(), 7);
    }
}
