//! Options of `awa limit`.

use std::time::Duration;

use awa::Rate;
use clap::{ArgGroup, Args, Subcommand, ValueEnum};

const SET_HELP: &str = "\
A rate is COUNT/PERIOD, such as 50/s, 1000/h or 100/5m. The period is any duration.
A new rate keeps a custom burst; a default burst follows the rate.

  awa limit set hooks --running 200 --group-by tenant --fair-by running
  awa limit set hooks --rate 50/s --unset running";

#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Show the limits of all queues, or one queue's limits and largest groups.
    Show {
        /// Queue name.
        queue: Option<String>,
    },
    /// Set or change a queue's limits. Settings that you don't name stay as they are.
    #[command(after_help = SET_HELP)]
    Set(Set),
    /// Remove a queue's limits, groups and ordering.
    ///
    /// Exits with 3 if the queue has no limits. Without --yes, it also exits with 3 if groups have
    /// pauses or overrides, and lists those groups.
    Remove {
        /// Queue name.
        queue: String,
        /// Remove the limits even if that ends pauses or overrides of groups.
        #[arg(long)]
        yes: bool,
    },
    /// List a queue's groups: paused groups first, then those with the most waiting jobs.
    Groups {
        /// Queue name.
        queue: String,
        /// Number of groups to list, 1 to 100000.
        #[arg(long, value_name = "N", default_value_t = 20)]
        #[arg(value_parser = clap::value_parser!(i64).range(1..=100_000))]
        limit: i64,
    },
    /// Give one group its own limits. Settings that you don't name stay as they are.
    Override(Override),
    /// Remove a group's override. Exits with 3 if it has none.
    Reset(Group),
    /// Pause a group or an ordering key.
    ///
    /// Running and prefetched jobs continue, and so do the retries of a key's head. A longer existing pause stays.
    Pause {
        #[command(flatten)]
        target: Target,
        /// Resume the group after this long, such as 90s, 30m, 2h or 7d. Default: never.
        #[arg(long = "for", value_name = "DURATION", value_parser = super::times::duration)]
        #[arg(conflicts_with = "key")]
        duration: Option<Duration>,
    },
    /// End a group's pause, or resume a paused or halted ordering key.
    ///
    /// Resuming a key skips its failed head; `awa retry` runs it first instead. Exits with 3 if
    /// there is nothing to resume.
    Resume(Target),
    /// List a queue's ordering keys that are halted by a failure, and then the paused ones.
    Halted {
        /// Queue name.
        queue: String,
        /// Number of keys to list, 1 to 100000.
        #[arg(long, value_name = "N", default_value_t = 20)]
        #[arg(value_parser = clap::value_parser!(i64).range(1..=100_000))]
        limit: i64,
    },
}

/// A group, or an ordering key.
#[derive(Debug, Args)]
pub(crate) struct Target {
    /// Queue name.
    pub(crate) queue: String,
    /// Value of the argument that the queue is grouped by; '' for jobs without it.
    #[arg(allow_negative_numbers = true, required_unless_present = "key")]
    pub(crate) group: Option<String>,
    /// Value of the argument that the queue is ordered by. If the queue has groups, name the
    /// key's group too.
    #[arg(long, allow_negative_numbers = true)]
    pub(crate) key: Option<String>,
}

impl Target {
    /// The group, which is required without a key.
    pub(crate) fn into_group(self) -> Group {
        Group { queue: self.queue, group: self.group.unwrap_or_default() }
    }
}

#[derive(Debug, Args)]
pub(crate) struct Group {
    /// Queue name.
    pub(crate) queue: String,
    /// Value of the argument that the queue is grouped by; '' for jobs without it.
    #[arg(allow_negative_numbers = true)]
    pub(crate) group: String,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("changes").required(true).multiple(true))]
pub(crate) struct Set {
    /// Queue name.
    pub(crate) queue: String,
    #[command(flatten)]
    pub(crate) total: Parts,
    /// Group jobs by this top-level argument, and serve the groups round robin.
    #[arg(long, value_name = "ARG", group = "changes")]
    pub(crate) group_by: Option<String>,
    /// Group jobs by a nested argument, such as account.id.
    #[arg(long, value_name = "PATH", value_parser = path, group = "changes", conflicts_with = "group_by")]
    pub(crate) group_by_path: Option<String>,
    /// Change the grouping even if that ends pauses or overrides of groups.
    #[arg(long)]
    pub(crate) yes: bool,
    /// Which group gets free capacity first.
    #[arg(long, value_name = "WHAT", value_enum, group = "changes")]
    pub(crate) fair_by: Option<FairBy>,
    /// Maximum running jobs in each group.
    #[arg(long, value_name = "JOBS", group = "changes")]
    pub(crate) group_running: Option<u32>,
    /// Maximum rate at which each group's jobs start.
    #[arg(long, value_name = "RATE", value_parser = rate, group = "changes")]
    pub(crate) group_rate: Option<Rate>,
    /// Burst of each group's rate.
    #[arg(long, value_name = "JOBS", group = "changes")]
    pub(crate) group_burst: Option<u32>,
    /// Run jobs with the same value of this top-level argument one at a time, in order.
    #[arg(long, value_name = "ARG", group = "changes")]
    pub(crate) order_by: Option<String>,
    /// Order jobs by a nested argument, such as account.id.
    #[arg(long, value_name = "PATH", value_parser = path, group = "changes", conflicts_with = "order_by")]
    pub(crate) order_by_path: Option<String>,
    /// Run jobs without the ordering argument in any order, instead of failing them.
    #[arg(long, group = "changes")]
    pub(crate) allow_unordered: bool,
    /// Make an ordering key's later jobs wait when its head fails permanently.
    #[arg(long, group = "changes")]
    pub(crate) halt_on_failure: bool,
    /// Settings to clear before the others apply, separated by commas. Clearing group-by also
    /// clears the limits of each group and fair-by, and clearing order-by clears allow-unordered
    /// and halt-on-failure.
    #[arg(long, value_name = "SETTING", value_enum, value_delimiter = ',', group = "changes")]
    pub(crate) unset: Vec<Setting>,
    /// Clear all settings that you don't name, as `Client::set_limits` does.
    #[arg(long)]
    pub(crate) replace: bool,
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("changes").required(true).multiple(true))]
pub(crate) struct Override {
    #[command(flatten)]
    pub(crate) group: Group,
    #[command(flatten)]
    pub(crate) parts: Parts,
}

/// The parts of a limit that a command changes.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Parts {
    /// Maximum running jobs, across all workers.
    #[arg(long, value_name = "JOBS", group = "changes")]
    pub(crate) running: Option<u32>,
    /// Maximum rate at which jobs start, across all workers, such as 50/s or 100/5m.
    #[arg(long, value_name = "RATE", value_parser = rate, group = "changes")]
    pub(crate) rate: Option<Rate>,
    /// Jobs that may start at once after an idle period. Default: one, plus a tenth of a second's
    /// share of the rate.
    #[arg(long, value_name = "JOBS", group = "changes")]
    pub(crate) burst: Option<u32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Setting {
    Running,
    Rate,
    Burst,
    GroupBy,
    GroupRunning,
    GroupRate,
    GroupBurst,
    OrderBy,
    FairBy,
    AllowUnordered,
    HaltOnFailure,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum FairBy {
    /// The one that has waited longest (default).
    Turn,
    /// The one with the fewest running jobs, so that slow jobs cannot fill the queue.
    Running,
}

/// Rejects the syntax of other path languages, which would silently match nothing.
fn path(text: &str) -> Result<String, &'static str> {
    let is_name = |name: &str| !name.is_empty() && name != "$" && !name.contains(['[', '"']);
    let expected = "expected the names of object members joined by dots, such as account.id";
    if text.split('.').all(is_name) { Ok(text.to_owned()) } else { Err(expected) }
}

/// Parses `COUNT/PERIOD`. The library checks the ranges.
pub(super) fn rate(text: &str) -> Result<Rate, String> {
    let expected = "expected a whole number per period, such as 50/s or 100/5m";
    let (count, period) = text.split_once('/').ok_or(expected)?;
    let count = count.trim().parse().map_err(|_| expected)?;
    let period = period.trim();
    let one = if period.starts_with(|c: char| c.is_ascii_digit()) { "" } else { "1" };
    let period = awa::parse::duration(&format!("{one}{period}"));
    Ok(Rate::new(count, period.map_err(|error| format!("{expected}; {error}"))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_names_joined_by_dots() {
        assert_eq!(path("account.id").as_deref(), Ok("account.id"));
        for text in ["", "a..b", ".a", "$.account.id", "items[0].id", r#""account"."id""#] {
            assert!(path(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_rate_is_a_count_per_period() {
        for (text, count, ms) in
            [("50/s", 50, 1_000), ("100/5m", 100, 300_000), ("7/min", 7, 60_000), ("1/20ms", 1, 20)]
        {
            assert_eq!(rate(text), Ok(Rate::new(count, Duration::from_millis(ms))));
        }
        for text in ["50", "50/", "/s", "50/5", "0.5/s", "-1/s", "5/é", "1/9999999999999999d"] {
            assert!(rate(text).is_err(), "{text}");
        }
    }
}
