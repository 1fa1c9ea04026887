//! Applies the settings that a command names to the stored limits.

use awa::{Fairness, Limit, Limits, Rate};

use crate::options::limits::{FairBy, Parts, Set, Setting};

pub(super) fn limits(stored: Option<&Limits>, set: &Set) -> Result<Limits, String> {
    let stored = stored.filter(|_| !set.replace).cloned().unwrap_or_default();
    let keeps = |setting| !set.unset.contains(&setting);
    let kept = |limit: Limit, [running, rate, burst]: [Setting; 3]| {
        let stored_rate = limit.max_rate().filter(|_| keeps(rate));
        let rate = stored_rate.map(|rate| if keeps(burst) { rate } else { default_burst(rate) });
        Limit::new(limit.max_running().filter(|_| keeps(running)), rate)
    };
    let total = kept(stored.queue_limit(), [Setting::Running, Setting::Rate, Setting::Burst]);
    let each = kept(
        if keeps(Setting::GroupBy) { stored.group_limit() } else { Limit::default() },
        [Setting::GroupRunning, Setting::GroupRate, Setting::GroupBurst],
    );
    let of_group =
        Parts { running: set.group_running, rate: set.group_rate, burst: set.group_burst };
    let mut limits = Limits::new()
        .total(apply(total, set.total, "--")?)
        .each_group(apply(each, of_group, "--group-")?);
    let group_arg = stored.group_arg().filter(|_| keeps(Setting::GroupBy));
    if let Some(arg) = set.group_by.as_deref().or(group_arg) {
        limits = limits.group_by_arg(arg);
    }
    let order_arg = stored.order_arg().filter(|_| keeps(Setting::OrderBy));
    if let Some(arg) = set.order_by.as_deref().or(order_arg) {
        limits = limits.order_by_arg(arg);
    }
    if let Some(path) = &set.group_by_path {
        limits = limits.group_by_path(&Vec::from_iter(path.split('.')));
    }
    if let Some(path) = &set.order_by_path {
        limits = limits.order_by_path(&Vec::from_iter(path.split('.')));
    }
    let was_allowed =
        stored.allows_unordered() && keeps(Setting::AllowUnordered) && keeps(Setting::OrderBy);
    if set.allow_unordered || was_allowed {
        limits = limits.allow_unordered();
    }
    let was_halting =
        stored.halts_on_failure() && keeps(Setting::HaltOnFailure) && keeps(Setting::OrderBy);
    if set.halt_on_failure || was_halting {
        limits = limits.halt_on_failure();
    }
    Ok(limits.fair_by(match set.fair_by {
        Some(FairBy::Running) => Fairness::Running,
        None if keeps(Setting::FairBy) && keeps(Setting::GroupBy) => stored.fairness(),
        Some(FairBy::Turn) | None => Fairness::Turn,
    }))
}

/// A group's override. A burst is part of a rate, so a burst alone copies the inherited rate.
pub(super) fn own_limit(stored: Limit, inherited: Limit, parts: Parts) -> Result<Limit, String> {
    let copied = Limit::new(None, parts.burst.and(inherited.max_rate()));
    apply(stored.or(copied), parts, "--")
}

fn apply(stored: Limit, parts: Parts, prefix: &str) -> Result<Limit, String> {
    let custom = stored.max_rate().filter(|rate| *rate != default_burst(*rate));
    let rate = match (parts.rate.or(stored.max_rate()), parts.burst.or(custom.map(Rate::max_burst)))
    {
        (Some(rate), Some(burst)) => Some(rate.burst(burst)),
        (None, Some(_)) => return Err(format!("{prefix}burst needs a rate: add {prefix}rate")),
        (rate, None) => rate,
    };
    Ok(Limit::new(parts.running.or(stored.max_running()), rate))
}

fn default_burst(rate: Rate) -> Rate {
    Rate::new(rate.count(), rate.period())
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::options::limits::Action;
    use crate::options::{Command, Options};

    #[test]
    fn only_the_named_settings_change() {
        let mut stored = None;
        for (flags, expected) in [
            ("--running 9 --rate 50/s", "at most 9 running, 50/s (burst 6)"),
            ("--rate 100/s", "at most 9 running, 100/s (burst 11)"),
            ("--burst 3", "at most 9 running, 100/s (burst 3)"),
            ("--rate 20/s --unset running", "at most 20/s (burst 3)"),
            ("--burst 7", "at most 20/s (burst 7)"),
            ("--rate 30/s", "at most 30/s (burst 7)"),
            ("--unset burst --order-by k", r#"at most 30/s (burst 4); ordered by "k""#),
            ("--replace --group-by t --group-running 2", r#"at most 2 running for each "t""#),
            ("--group-by u --group-rate 1/h", r#"at most 2 running, 1/h (burst 1) for each "u""#),
            ("--unset group-running,group-rate", r#"grouped by "u""#),
            (
                "--group-running 4 --running 8",
                r#"at most 8 running in total; at most 4 running for each "u""#,
            ),
            (
                "--group-by-path a.b --fair-by running",
                r#"at most 8 running in total; at most 4 running for each "a"."b"; fair by running"#,
            ),
            (
                "--running 7",
                r#"at most 7 running in total; at most 4 running for each "a"."b"; fair by running"#,
            ),
            ("--unset group-by --running 8", "at most 8 running"),
        ] {
            let words = ["awa", "limit", "set", "q"].into_iter().chain(flags.split(' '));
            let Command::Limit(Action::Set(set)) = Options::parse_from(words).command else {
                unreachable!()
            };
            let merged = limits(stored.as_ref(), &set).unwrap();
            assert_eq!((merged.to_string().as_str(), merged.check()), (expected, Ok(())));
            stored = Some(merged);
        }
    }
}
