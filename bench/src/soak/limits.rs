//! The limits of the features queue, and their audit from the committed changes.
//!
//! Limited claims of a queue are serial, and free capacity only after seeing a closure, so the order
//! of commits decides both checks. The limits never change: that order would not show which
//! settings a claim has read.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use anyhow::Result;
use awa::{Client, Job, Limit, Limits};
use serde::{Deserialize, Serialize};

use crate::soak::FEATURES_QUEUE;
use crate::soak::auditor::{Commit, Violation, Wrong};
use crate::soak::change::Change;

const QUEUE_LIMIT: u32 = 20;
const GROUP_LIMIT: u32 = 7;
/// A tenant with a limit of its own, and that limit.
const OVERRIDE: (u64, u32) = (0, 4);
const TENANTS: u64 = 4;
/// Ordering keys of each tenant.
const TOPICS: u64 = 3;

/// A job's group, and its ordering key if it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Keys {
    tenant: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    topic: Option<u64>,
}

/// The args of a job of the features queue.
#[derive(Serialize, Deserialize)]
pub(crate) struct Keyed<T> {
    pub(crate) task: T,
    #[serde(flatten)]
    keys: Keys,
}

/// A job of the features queue. Equal tasks get equal keys, as repeated uses of a token require.
pub(crate) fn job(kind: &str, task: impl Hash + Serialize, is_ordered: bool) -> Job {
    let mut hasher = DefaultHasher::new();
    task.hash(&mut hasher);
    let hash = hasher.finish();
    let topic = is_ordered.then_some(hash / TENANTS % TOPICS);
    let keys = Keys { tenant: hash % TENANTS, topic };
    Job::new(kind, &Keyed { task, keys }).queue(FEATURES_QUEUE)
}

pub(crate) async fn install(client: &Client) -> Result<()> {
    let limits = Limits::new()
        .running(QUEUE_LIMIT)
        .group_by_arg("tenant")
        .order_by_arg("topic")
        .allow_unordered();
    client.set_limits(FEATURES_QUEUE, limits.each_group(Limit::running(GROUP_LIMIT))).await?;
    let (tenant, limit) = (OVERRIDE.0.to_string(), Limit::running(OVERRIDE.1));
    Ok(client.set_group_limit(FEATURES_QUEUE, &tenant, limit).await?)
}

#[derive(Default)]
pub(crate) struct Audit {
    /// The lanes of the limited queue.
    lanes: BTreeSet<i64>,
    /// Its unfinished jobs that have been in a lane, with their keys.
    jobs: HashMap<i64, Option<Keys>>,
    /// The unfinished jobs of each ordering key, in the order in which claims first parked or took them.
    lines: HashMap<Keys, VecDeque<i64>>,
    /// The position of each job that waits in a lane, and the number of the transaction that put it there.
    arriving: HashMap<i64, (i64, u64)>,
    commits: u64,
    /// The tenant of each open attempt, by receipt.
    open: HashMap<i64, u64>,
    served: usize,
    /// Attempts that took the last place of their queue or group.
    filling: usize,
    /// Attempts for which another job of their key had to wait.
    awaited: usize,
}

impl Audit {
    /// Judges the next transaction.
    pub(crate) fn commit(&mut self, commit: &Commit) -> Vec<Violation> {
        self.commits += 1;
        let (mut withdrawn, mut placed) = (HashMap::new(), Vec::new());
        for change in &commit.changes {
            if let Change::Lane { lane, queue } = change {
                self.lanes.extend((queue == FEATURES_QUEUE).then_some(*lane));
            } else if let Change::Ready { job, lane, seq, .. } = change
                && self.lanes.contains(lane)
            {
                self.jobs.entry(*job).or_default();
                self.arriving.entry(*job).or_insert((*seq, self.commits));
            } else if let Change::Keyed { job, keys } = change {
                self.jobs.entry(*job).and_modify(|own| *own = Some(*keys));
            } else if let Change::Withdrawn { job, seq, .. } = change {
                withdrawn.insert(*job, *seq);
            } else if let Change::Parked { job } = change {
                placed.push((None, *job));
            } else if let Change::Claimed { job, seq, .. } = change {
                placed.push((Some(*seq), *job));
            } else if let Change::Closed { receipt } = change {
                self.open.remove(receipt);
            }
        }
        // One claim places its jobs by position, whatever their lanes, and whether it parks them or takes them where they are.
        placed.sort_by_key(|(claimed_at, job)| withdrawn.get(job).copied().or(*claimed_at));
        let mut violations = Vec::new();
        for (_, job) in placed {
            let wrong = self.place(job).map(Wrong::Limits);
            violations.extend(wrong.map(|wrong| Violation { job: Some(job), wrong }));
        }
        self.arriving.retain(|job, _| !withdrawn.contains_key(job));
        for change in &commit.changes {
            if let Change::Claimed { job, receipt, .. } = change {
                let wrong = self.claim(*job, *receipt).map(Wrong::Limits);
                violations.extend(wrong.map(|wrong| Violation { job: Some(*job), wrong }));
            } else if let Change::Ended { job, .. } = change
                && self.jobs.remove(job).is_some()
            {
                self.lines.values_mut().for_each(|line| line.retain(|other| other != job));
            }
        }
        violations
    }

    /// Adds a job to its key's line, and reports an earlier job of that key which is still in a lane.
    fn place(&mut self, job: i64) -> Option<String> {
        let arrived = self.arriving.remove(&job);
        let keys = (*self.jobs.get(&job)?).filter(|keys| keys.topic.is_some())?;
        let line = self.lines.entry(keys).or_default();
        // A retry and a successor that becomes head are placed again, and keep their places.
        if line.contains(&job) {
            return None;
        }
        line.push_back(job);
        let (seq, commit) = arrived?;
        let is_passed = |(other, at): &(&i64, &(i64, u64))| {
            at.0 < seq
                && at.1 <= commit
                && self.jobs.get(other) == Some(&Some(keys))
                && !line.contains(other)
        };
        let (passed, _) = self.arriving.iter().find(is_passed)?;
        Some(format!(
            "was placed before job {passed} of its ordering key, which was enqueued first"
        ))
    }

    /// Counts an attempt, and returns what is wrong with it.
    fn claim(&mut self, job: i64, receipt: i64) -> Option<String> {
        let Some(keys) = *self.jobs.get(&job)? else {
            return Some(
                "was claimed from the limited queue, but its args have no keys".to_owned(),
            );
        };
        self.open.insert(receipt, keys.tenant);
        self.served += 1;
        let in_group = self.open.values().filter(|tenant| **tenant == keys.tenant).count();
        let group_limit = if keys.tenant == OVERRIDE.0 { OVERRIDE.1 } else { GROUP_LIMIT };
        let counts = [
            ("queue", self.open.len(), QUEUE_LIMIT as usize),
            ("group", in_group, group_limit as usize),
        ];
        self.filling += usize::from(counts.iter().any(|(_, open, limit)| open == limit));
        if let Some((what, open, limit)) = counts.iter().find(|(_, open, limit)| open > limit) {
            return Some(format!("is open attempt {open} of a {what} with a limit of {limit}"));
        }
        let line = self.lines.get(&keys)?;
        self.awaited += usize::from(line.len() > 1);
        let first = line.front().filter(|first| **first != job)?;
        Some(format!("started before job {first} of its ordering key had finished"))
    }

    /// Returns a violation if the load never tested the order, and what was put to the test.
    pub(crate) fn finish(&self, had_load: bool) -> (Option<Violation>, String) {
        let Self { served, filling, awaited, .. } = *self;
        let untested = had_load && self.lines.is_empty();
        let coverage = format!(
            "{served} attempts, {filling} of them at a limit, {awaited} with a successor waiting"
        );
        (untested.then_some(Violation { job: None, wrong: Wrong::Untested }), coverage)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::soak::change::End;
    use crate::soak::clock::At;

    fn enqueue(
        jobs: std::ops::RangeInclusive<i64>,
        tenant: u64,
        topic: Option<u64>,
    ) -> Vec<Change> {
        let rows = |job| {
            let (slot, seq, kind) = (0, job, String::new());
            [
                Change::Ready { job, lane: 1, slot, seq, moved: false, kind },
                Change::Keyed { job, keys: Keys { tenant, topic } },
            ]
        };
        jobs.flat_map(rows).collect()
    }

    /// Enqueues and parks jobs, whose rows come in reverse order.
    fn park(jobs: std::ops::RangeInclusive<i64>, tenant: u64, topic: Option<u64>) -> Vec<Change> {
        let rows = |job| [Change::Withdrawn { job, slot: 0, seq: job }, Change::Parked { job }];
        enqueue(jobs.clone(), tenant, topic).into_iter().chain(jobs.rev().flat_map(rows)).collect()
    }

    fn claim(jobs: impl IntoIterator<Item = i64>) -> Vec<Change> {
        let (slot, claim_slot, attempt, deadline, worker) = (0, 0, 1, None, None);
        let claimed = |job| {
            let (seq, receipt) = (job, job);
            Change::Claimed { job, seq, slot, receipt, claim_slot, attempt, deadline, worker }
        };
        jobs.into_iter().map(claimed).collect()
    }

    fn close(job: i64) -> Vec<Change> {
        vec![Change::Closed { receipt: job }]
    }

    fn end(job: i64) -> Vec<Change> {
        let (end, at, error) = (End::Completed, At(0), None);
        vec![Change::Ended { job, slot: 0, seq: job, end, at, attempt: 1, in_batch: true, error }]
    }

    /// The jobs that are reported in these transactions.
    fn reported<const N: usize>(commits: [Vec<Change>; N]) -> Vec<i64> {
        let mut audit = Audit::default();
        let lane = vec![Change::Lane { lane: 1, queue: FEATURES_QUEUE.to_owned() }];
        let commits = [lane].into_iter().chain(commits);
        let violations = commits.flat_map(|changes| audit.commit(&Commit { at: At(0), changes }));
        violations.filter_map(|violation| violation.job).collect()
    }

    #[test]
    fn an_attempt_beyond_a_limit_is_reported() {
        assert_eq!(reported([park(1..=6, 0, None), claim(1..=4), close(1), claim(5..=6)]), [6]);
        assert_eq!(reported([park(1..=8, 1, None), claim(1..=8)]), [8]);
        let [a, b, c] = [1, 2, 3].map(|n| park(7 * n - 6..=7 * n, n.cast_unsigned(), None));
        assert_eq!(reported([a, b, c, claim(1..=21)]), [21]);
    }

    #[test]
    fn a_key_keeps_its_order_across_a_retry() {
        let park = |jobs| park(jobs, 1, Some(0));
        let retried = |next| [park(1..=2), claim([1]), close(1), park(1..=1), claim([next])];
        assert!(reported(retried(1)).is_empty());
        assert_eq!(reported(retried(2)), [2]);
        assert!(reported([park(1..=2), claim([1]), end(1), claim([2])]).is_empty());
    }

    #[test]
    fn jobs_that_are_claimed_in_place_obey_limits_and_order() {
        assert_eq!(reported([enqueue(1..=5, 0, None), claim(1..=5)]), [5]);
        let (enqueue, park) = (|jobs| enqueue(jobs, 1, Some(0)), |jobs| park(jobs, 1, Some(0)));
        assert_eq!(reported([enqueue(1..=2), claim(1..=2)]), [2]);
        assert_eq!(reported([enqueue(1..=2), claim([2])]), [2]);
        assert_eq!(reported([park(1..=1), enqueue(2..=2), claim([2])]), [2]);
        assert_eq!(reported([enqueue(2..=2), [claim([2]), park(1..=1)].concat()]), [2]);
        assert!(
            reported([enqueue(1..=1), [park(2..=2), claim([1])].concat(), end(1), claim([2])])
                .is_empty()
        );
    }
}
