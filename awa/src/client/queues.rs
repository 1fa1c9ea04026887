//! Lists queues.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{ReadManyCounts, ReadRemovals};
use awa_driver::core::ops::{RemoveQueue, SurveyQueues};
use awa_driver::core::{JobId, JobTimes, Pause, QueueCounts, QueueName, UserError, WrongCounts};
use tokio::time::Instant;

use crate::client::Client;

/// Waiting jobs for which counts are kept for a second: counting them takes about a twentieth of that.
const KEPT_A_SECOND: i64 = 100_000;

/// A queue's status, from [`Client::queues`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueStatus {
    /// The queue name.
    pub queue: QueueName,
    /// Exact job counts, or an error if counters were edited manually and some are negative.
    pub counts: Result<QueueCounts, WrongCounts>,
    /// The age of the counts. Zero unless an earlier [`Client::queues`] call found at least 100,000
    /// available jobs, in which case counts are cached.
    pub counts_age: Duration,
    /// How long the oldest available job has been due, if there is one.
    pub oldest_waiting: Option<Duration>,
    /// The id of the oldest available job.
    pub oldest_job: Option<JobId>,
    /// The pauses that apply: the queue's own pause and the pause of all queues.
    pub pauses: Vec<Pause>,
    /// The number of worker processes serving the queue. A dead worker is counted for a few more
    /// seconds.
    pub workers: u64,
    /// Run and wait times by job kind, as reported by workers in the last five minutes.
    ///
    /// Workers report at most once per minute, and up to 100 kinds each; the rest are grouped under
    /// `*`. A killed worker's last minute is not reported.
    pub times: BTreeMap<String, JobTimes>,
}

impl QueueStatus {
    /// Merges [`QueueStatus::times`] across kinds. For example,
    /// `status.all_times().run.percentile(99)` is the p99 run time.
    #[must_use]
    pub fn all_times(&self) -> JobTimes {
        let mut all = JobTimes::default();
        self.times.values().for_each(|times| all.merge(times));
        all
    }
}

/// Counts of queues with many waiting jobs, and when they were taken.
#[derive(Debug, Default)]
pub(super) struct LargeCounts(Mutex<BTreeMap<QueueName, (Instant, QueueCounts)>>);

impl LargeCounts {
    /// The counts that are not too old, with their age.
    fn known(&self) -> BTreeMap<QueueName, (Duration, QueueCounts)> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let aged =
            kept.iter().map(|(queue, (at, counts))| (queue.clone(), (at.elapsed(), *counts)));
        aged.filter(|(_, (age, counts))| *age < keep_for(counts)).collect()
    }

    fn keep(&self, queue: &QueueName, counts: QueueCounts) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if keep_for(&counts).is_zero() {
            kept.remove(queue);
        } else {
            kept.insert(queue.clone(), (Instant::now(), counts));
        }
    }
}

/// How long counts may be used again. The time that counting takes grows with the jobs that wait.
fn keep_for(counts: &QueueCounts) -> Duration {
    let waiting = counts.available + counts.scheduled + counts.retryable;
    Duration::from_secs((waiting / KEPT_A_SECOND).unsigned_abs())
}

impl Client {
    /// Lists all queues by name, with their counts, oldest available job, pauses, workers, and
    /// recent run and wait times. [Removed](Client::remove_queue) queues are omitted.
    ///
    /// It counts up to 1,024 short queues per query, and with hundreds of queues
    /// it is cheap enough to call every second. Counts are exact, but for a queue with a million
    /// available jobs they may be 10 s old ([`QueueStatus::counts_age`]). Different queues may be
    /// counted at slightly different times.
    ///
    /// In each lane, the next job to be claimed is treated as the oldest. A scheduled or retried
    /// job's wait is measured from when it became due, not from when it was enqueued.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn queues(&self) -> Result<Vec<QueueStatus>, Error> {
        let removed: BTreeMap<_, _> = self.run_settled(ReadRemovals).await?.into_iter().collect();
        let large = &self.shared.large_counts;
        let mut counted = large.known();
        let known = counted.keys().cloned().collect();
        let survey = SurveyQueues { silent_after: self.heartbeats().silent_after, known };
        let (listed, pauses, reported, counts) = self.run_settled(survey).await?;
        let mut counts: Vec<_> =
            counts.into_iter().filter_map(|(queue, counts)| Some((queue, counts?))).collect();
        let others = listed.iter().map(|listed| &listed.queue);
        let others = others.filter(|queue| !counted.contains_key(*queue));
        let mut others =
            others.skip(SurveyQueues::COUNTED).cloned().collect::<Vec<_>>().into_iter();
        let mut batch = SurveyQueues::next_batch(&counts);
        while others.len() > 0 {
            let queues = others.by_ref().take(batch).collect();
            let more = self.run_settled(ReadManyCounts { queues }).await?;
            batch = SurveyQueues::next_batch(&more);
            counts.extend(more);
        }
        for (queue, counts) in counts {
            large.keep(&queue, counts);
            counted.insert(queue, (Duration::ZERO, counts));
        }
        let mut times: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for of in reported {
            times.entry(of.queue).or_default().insert(of.kind, of.times);
        }
        let mut pauses_of: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for pause in &pauses {
            pauses_of.entry(pause.queue.as_ref()).or_default().push(pause);
        }
        let status = listed.into_iter().filter_map(|listed| {
            // A queue that was deleted meanwhile has no counts.
            let (counts_age, counts) = counted.remove(&listed.queue)?;
            if removed.get(&listed.queue).is_some_and(|mark| RemoveQueue::holds(*mark, &counts)) {
                return None;
            }
            let pauses = [None, Some(&listed.queue)].map(|queue| pauses_of.get(&queue));
            Some(QueueStatus {
                counts: WrongCounts::find(counts).map_or(Ok(counts), Err),
                counts_age,
                oldest_waiting: listed.oldest.map(|oldest| oldest.waits.into()),
                oldest_job: listed.oldest.map(|oldest| oldest.job),
                pauses: pauses.into_iter().flatten().flatten().copied().cloned().collect(),
                workers: listed.workers.unsigned_abs(),
                times: times.remove(listed.queue.as_str()).unwrap_or_default(),
                queue: listed.queue,
            })
        });
        Ok(status.collect())
    }

    /// Returns the exact job counts of several queues, in the order given, from a single query and
    /// snapshot. A queue's entry is an error if its counters were edited manually and some are
    /// negative.
    ///
    /// # Errors
    /// Fails if a queue is not declared.
    pub async fn counts_many(
        &self,
        queues: impl IntoIterator<Item: AsRef<str>>,
    ) -> Result<Vec<Result<QueueCounts, WrongCounts>>, Error> {
        let names = queues.into_iter().map(|queue| QueueName::existing(queue.as_ref()));
        let queues: Vec<_> = names.collect::<Result<_, _>>()?;
        let counted = self.run_settled(ReadManyCounts { queues: queues.clone() }).await?;
        let counted: BTreeMap<_, _> = counted.into_iter().collect();
        let of = |queue: &QueueName| match counted.get(queue) {
            Some(&counts) => Ok(WrongCounts::find(counts).map_or(Ok(counts), Err)),
            None => Err(UserError::UnknownQueue { queue: queue.as_str().to_owned() }.into()),
        };
        queues.iter().map(of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_grow_only_while_queues_are_short() {
        let next = |queues, available| {
            let counts = QueueCounts { available, ..QueueCounts::default() };
            SurveyQueues::next_batch(&vec![(QueueName::new("q").unwrap(), counts); queues])
        };
        assert_eq!([next(0, 0), next(8, 0), next(64, 10), next(512, 10)], [8, 64, 512, 1_024]);
        assert_eq!([next(8, 15_000), next(512, 1_000), next(512, 1_000_000)], [8, 100, 8]);
    }

    /// Counts that took long are used again, and no others. Once the backlog is gone, they are forgotten.
    #[test]
    fn only_large_counts_are_kept() {
        let (large, queue) = (LargeCounts::default(), QueueName::new("q").unwrap());
        let of = |available| QueueCounts { available, ..QueueCounts::default() };
        large.keep(&queue, of(99_999));
        assert!(large.known().is_empty());
        large.keep(&queue, of(100_000_000));
        assert_eq!(large.known()[&queue].1, of(100_000_000));
        large.keep(&queue, of(7));
        assert!(large.known().is_empty());
    }
}
