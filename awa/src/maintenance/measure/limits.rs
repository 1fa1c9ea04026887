//! Gauges for limited queues and their largest groups.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::flow::{GroupStatus, LimitedQueue, Limits};
use tokio::time::Instant;

use super::Gauges;
use crate::client::{Client, QueueStatus};

/// Listing groups counts all of a queue's parked jobs, so it is done less often than the other reports.
const GROUPS_EVERY: Duration = Duration::from_secs(60);
/// Groups reported for each queue.
const LARGEST: usize = 5;
/// Groups read to find them, because paused groups are listed first.
const LISTED: i64 = 1_000;
/// Smaller groups are not reported: they would use up the names.
const WAITING_MIN: i64 = 100;
/// Names for each queue. A series cannot be removed from an exporter, so later groups share [`OTHERS`].
const NAMES_MAX: usize = 100;
const OTHERS: &str = "*";

/// The group names that this process has used as labels, by queue.
#[derive(Default)]
pub(super) struct Names(BTreeMap<String, BTreeSet<String>>);

impl Names {
    /// The waiting jobs of the largest groups, by label.
    fn largest(&mut self, queue: &str, mut groups: Vec<GroupStatus>) -> BTreeMap<String, i64> {
        groups.retain(|group| group.waiting >= WAITING_MIN);
        groups.sort_by_key(|group| Reverse(group.waiting));
        let (names, mut labelled) = (self.0.entry(queue.to_owned()).or_default(), BTreeMap::new());
        for GroupStatus { name, waiting, .. } in groups.into_iter().take(LARGEST) {
            if names.len() < NAMES_MAX {
                names.insert(name.clone());
            }
            let label = if names.contains(&name) { name } else { OTHERS.to_owned() };
            *labelled.entry(label).or_default() += waiting;
        }
        labelled
    }
}

/// The gauges of one term as leader.
#[derive(Default)]
pub(super) struct LimitGauges {
    queues: Gauges,
    groups: Gauges,
    groups_read_at: Option<Instant>,
}

impl LimitGauges {
    pub(super) async fn report(
        &mut self,
        client: &Client,
        queues: &[QueueStatus],
        limited: &[LimitedQueue],
        names: &mut Names,
    ) -> Result<(), Error> {
        let limited: BTreeMap<_, _> =
            limited.iter().filter_map(|of| Some((&of.queue, of.limits.as_ref()?))).collect();
        let (mut gauges, mut backlogged) = (Gauges::of(client), Vec::new());
        for status in queues {
            let Some(limits) = limited.get(&status.queue) else { continue };
            gauges.limits(status, limits);
            let is_small = status.counts.as_ref().is_ok_and(|jobs| jobs.available < WAITING_MIN);
            if limits.group_arg().is_some() && !is_small {
                backlogged.push(status.queue.as_str());
            }
        }
        self.queues.replace(gauges);
        if self.groups_read_at.is_none_or(|at| at.elapsed() >= GROUPS_EVERY) {
            self.groups_read_at = Some(Instant::now());
            let mut gauges = BTreeMap::new();
            for queue in backlogged {
                gauges
                    .insert(queue, names.largest(queue, client.list_groups(queue, LISTED).await?));
            }
            let mut groups = Gauges::of(client);
            gauges.iter().for_each(|(queue, largest)| groups.groups(queue, largest));
            self.groups.replace(groups);
        }
        Ok(())
    }
}

impl Gauges {
    fn limits(&mut self, status: &QueueStatus, limits: &Limits) {
        let (queue, limit) = ([("queue", status.queue.as_str())], limits.queue_limit());
        self.set("awa_limited", &queue, 1.0);
        if let Some(max) = limit.max_running().map(f64::from) {
            self.set("awa_limit_running", &queue, max);
            if let Ok(counts) = &status.counts {
                self.set("awa_limit_utilization", &queue, counts.running as f64 / max);
            }
        }
        if let Some(rate) = limit.max_rate() {
            let per_second = f64::from(rate.count()) / rate.period().as_secs_f64();
            self.set("awa_limit_rate", &queue, per_second);
        }
    }

    fn groups(&mut self, queue: &str, largest: &BTreeMap<String, i64>) {
        for (group, waiting) in largest {
            self.set("awa_group_waiting", &[("queue", queue), ("group", group)], *waiting as f64);
        }
    }

    /// Adopts the gauges of a newer report. Those that it lacks go to 0.
    fn replace(&mut self, newer: Self) {
        self.0.retain(|key, _| !newer.0.contains_key(key));
        *self = newer;
    }
}

#[cfg(test)]
mod tests {
    use awa_driver::core::flow::Limit;

    use super::*;

    #[test]
    fn only_large_groups_are_reported_and_their_names_are_bounded() {
        let group =
            |n: i64, waiting| GroupStatus::new(n.to_string(), waiting, 0, Limit::default(), None);
        let mut names = Names::default();
        let first = names.largest("q", (1..=7).map(|n| group(n, n * 100)).collect());
        assert!(first.keys().eq(["3", "4", "5", "6", "7"]), "{first:?}");
        for n in 100..1_000 {
            assert_eq!(names.largest("q", vec![group(n, 100), group(-n, 99)]).len(), 1);
        }
        assert_eq!(names.0["q"].len(), NAMES_MAX);
        let late = names.largest("q", vec![group(7, 100), group(8, 200), group(9, 300)]);
        assert_eq!(late, [("*".to_owned(), 500), ("7".to_owned(), 100)].into());
    }
}
