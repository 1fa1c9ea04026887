//! Declares, counts, pauses and removes queues.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use awa_driver::Error;
use awa_driver::core::ask::{
    AwaitStandby, CountRestores, DeclareQueue, FindLanes, FindOpenLanes, KeepDeadLetters,
    MarkRemoved, ReadManyCounts, ReadPauses, ReadRemovals, ReopenQueue,
};
use awa_driver::core::ops::{
    Ask, CountQueue, End, Ended, PauseOutcome, RemoveQueue, SurveyQueues, Transaction,
};
use awa_driver::core::{
    JobId, JobTimes, Lane, Operation, Pause, QueueCounts, QueueName, UserError, WrongCounts, map_of,
};
use tokio::time::Instant;

use super::Client;
use super::pause::OnQueue;

/// Waiting jobs for which counts are kept for a second: counting them takes about a twentieth of that.
const KEPT_A_SECOND: i64 = 100_000;

/// A query and then an operation, in one transaction.
#[derive(Clone)]
struct Then<Q, O>(Q, O);

impl<Q: Ask, O: Operation> Operation for Then<Q, O> {
    type Outcome = (Q::Answer, O::Outcome);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let answer = tx.ask(self.0).await?;
        match self.1.run(tx).await {
            Ok(outcome) => Ok((answer, outcome)),
            Err(End::With(outcome)) => Err(End::With((answer, outcome))),
            Err(End::Stop(stop)) => Err(stop.into()),
        }
    }
}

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
    /// The number of [restored jobs](Client::restored_counts), which the counts include twice.
    pub restored: i64,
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

/// Counts of queues with many waiting jobs, with the time and the number of restored jobs when they were taken.
#[derive(Debug, Default)]
pub(super) struct LargeCounts(Mutex<BTreeMap<QueueName, (Instant, QueueCounts, i64)>>);

impl LargeCounts {
    /// The counts that are not too old, with their age.
    fn known(&self) -> BTreeMap<QueueName, (Duration, QueueCounts, i64)> {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let aged = kept.iter().map(|(queue, (at, counts, restored))| {
            (queue.clone(), (at.elapsed(), *counts, *restored))
        });
        map_of(aged.filter(|(_, (age, counts, _))| *age < keep_for(counts)))
    }

    fn keep(&self, queue: &QueueName, counts: QueueCounts, restored: i64) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if keep_for(&counts).is_zero() {
            kept.remove(queue);
        } else {
            kept.insert(queue.clone(), (Instant::now(), counts, restored));
        }
    }
}

/// How long counts may be used again. The time that counting takes grows with the jobs that wait.
fn keep_for(counts: &QueueCounts) -> Duration {
    let waiting = counts.available + counts.scheduled + counts.retryable;
    Duration::from_secs((waiting / KEPT_A_SECOND).unsigned_abs())
}

/// # Managing queues
impl Client {
    /// Creates a queue with `shards` lanes per priority, or adds shards to an existing queue.
    /// Idempotent; shards are never removed. Returns the queue's shard count. It also restores a
    /// [removed](Client::remove_queue) queue.
    ///
    /// Jobs of one priority are claimed in order within a shard, but not across shards. Claim order
    /// is not completion order: concurrency and retries reorder jobs. Running workers discover a
    /// new lane at its first notification, or otherwise within minutes.
    ///
    /// # Errors
    /// Fails if the name or shard count is out of range. A name with control characters is accepted
    /// only if that queue already exists.
    pub async fn declare_queue(&self, name: &str, shards: i64) -> Result<i64, Error> {
        let queue = QueueName::existing(name)?;
        if let Err(refused) = QueueName::new(name) {
            let lanes = self.run_settled(FindLanes { queue: queue.clone() }).await?;
            if lanes.is_empty() {
                return Err(refused.into());
            }
        }
        let find = FindOpenLanes { queue: queue.clone() };
        let (lanes, open, ()) = self
            .run_settled((DeclareQueue::new(queue.clone(), shards)?, find, AwaitStandby))
            .await?;
        // A queue without open lanes is marked as removed.
        if open.is_empty() {
            self.run_settled(MarkRemoved { queue: queue.clone(), finished: None }).await?;
        }
        let lanes = self.remember(queue, lanes);
        Ok(lanes.iter().map(|lane| i64::from(lane.shard.0) + 1).max().unwrap_or(0))
    }

    /// Removes an unused queue. It disappears from [`Client::queues`], and new producers treat it
    /// as undeclared. Its settings and [counts](Client::counts) are kept. Idempotent.
    ///
    /// The queue reappears when it is declared again or receives a job. A job can still come from
    /// an open transaction or a client that has already used the queue, so removal never loses a job.
    ///
    /// # Errors
    /// Fails with [`UserError::QueueInUse`] while the queue has live jobs, retained failures or a
    /// schedule's job or failure hook, and if it was never declared.
    pub async fn remove_queue(&self, name: &str) -> Result<(), Error> {
        let queue = QueueName::existing(name)?;
        self.run_settled(RemoveQueue::new(queue.clone())).await??;
        self.shared.lanes.lock().unwrap_or_else(PoisonError::into_inner).remove(&queue);
        Ok(())
    }

    /// Like [`Client::find_lanes`], but rejects a removed queue.
    pub(crate) async fn find_open_lanes(&self, queue: &QueueName) -> Result<Arc<[Lane]>, Error> {
        let open = self.run_settled(FindOpenLanes { queue: queue.clone() }).await?;
        if !open.is_empty() {
            return Ok(self.remember(queue.clone(), open));
        }
        let all = self.run_settled(FindLanes { queue: queue.clone() }).await?;
        if all.is_empty() {
            return Err(UserError::UnknownQueue { queue: queue.as_str().to_owned() }.into());
        }
        if !self.run_settled(ReopenQueue { queue: queue.clone() }).await? {
            return Err(Error::removed_queue(queue.as_str()));
        }
        Ok(self.remember(queue.clone(), all))
    }

    /// Returns a queue's exact job counts, from a single snapshot.
    ///
    /// # Errors
    /// Fails if the queue is not declared. If a count is negative, [`Error::as_fault`] returns
    /// [`Fault::CountsBelowZero`](awa_driver::core::Fault::CountsBelowZero), which contains the
    /// other counts.
    pub async fn counts(&self, queue: &str) -> Result<QueueCounts, Error> {
        let queue = QueueName::existing(queue)?;
        let counts = self.run_settled(CountQueue { queue: queue.clone() }).await?;
        counts.ok_or_else(|| UserError::UnknownQueue { queue: queue.as_str().to_owned() }.into())
    }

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
        Ok(self.queues_with(None::<ReadRemovals>).await?.0)
    }

    /// Like [`Client::queues`], and also answers `other` in the first transaction.
    pub(crate) async fn queues_with<Q: Ask + Clone>(
        &self,
        other: Q,
    ) -> Result<(Vec<QueueStatus>, Q::Answer), Error> {
        let large = &self.shared.large_counts;
        let mut counted = large.known();
        let known = counted.keys().cloned().collect();
        let survey = SurveyQueues { silent_after: self.heartbeats().silent_after, known };
        let ((removed, restores, answer), (listed, pauses, reported, counts)) =
            self.run_settled(Then((ReadRemovals, CountRestores, other), survey)).await?;
        let removed = map_of(removed);
        let restores = map_of(restores);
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
            let restored = restores.get(&queue).copied().unwrap_or(0);
            large.keep(&queue, counts, restored);
            counted.insert(queue, (Duration::ZERO, counts, restored));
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
            let (counts_age, counts, restored) = counted.remove(&listed.queue)?;
            if removed.get(&listed.queue).is_some_and(|mark| RemoveQueue::holds(*mark, &counts)) {
                return None;
            }
            let pauses = [None, Some(&listed.queue)].map(|queue| pauses_of.get(&queue));
            Some(QueueStatus {
                counts: WrongCounts::find(counts).map_or(Ok(counts), Err),
                counts_age,
                restored,
                oldest_waiting: listed.oldest.map(|oldest| oldest.waits.into()),
                oldest_job: listed.oldest.map(|oldest| oldest.job),
                pauses: pauses.into_iter().flatten().flatten().copied().cloned().collect(),
                workers: listed.workers.unsigned_abs(),
                times: times.remove(listed.queue.as_str()).unwrap_or_default(),
                queue: listed.queue,
            })
        });
        Ok((status.collect(), answer))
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
        let counted = map_of(counted);
        let of = |queue: &QueueName| match counted.get(queue) {
            Some(&counts) => Ok(WrongCounts::find(counts).map_or(Ok(counts), Err)),
            None => Err(UserError::UnknownQueue { queue: queue.as_str().to_owned() }.into()),
        };
        queues.iter().map(of).collect()
    }

    /// Returns how many pruned jobs were restored for a retry or a discard, by queue name. Queues without restores are omitted.
    ///
    /// A downstream retry, for example, restores pruned dependants. The pruned counts never decrease, so subtract this number
    /// from [`QueueCounts::total`] to count each job once. Restores before the upgrade to v060 are not included.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn restored_counts(&self) -> Result<BTreeMap<String, i64>, Error> {
        let restores = self.run_settled(CountRestores).await?.into_iter();
        Ok(restores.map(|(queue, jobs)| (queue.as_str().to_owned(), jobs)).collect())
    }

    /// Pauses a queue, or all queues if `queue` is `None`, until `until` or until it is resumed.
    /// `by` and `reason` are shown to operators.
    ///
    /// Workers honour the pause at their next claim. Running jobs continue, and prefetched jobs
    /// start or are released within a second. Jobs can still be enqueued and become due, but do not
    /// start.
    ///
    /// Returns the pause in effect. An existing pause that lasts at least as long is kept instead
    /// ([`PauseOutcome::Longer`]). The pause of all queues is independent: a queue is paused while
    /// either applies. For a named queue, the call waits up to a second for claims in progress.
    /// When pausing all queues, such claims may still take jobs just after the call returns.
    ///
    /// A pause does not stop pruning: maintenance moves the waiting jobs out of the slots that the
    /// ring needs.
    ///
    /// # Errors
    /// Fails if:
    /// - the queue is not declared;
    /// - `until` is in the past, by the database clock, or after the year 9999;
    /// - `by` or `reason` is empty, too long, or contains a control character;
    /// - another transaction that pauses or resumes the same queue ([`OnQueue::tx`]) stays open for
    ///   several seconds.
    #[inline]
    pub fn pause<'a>(
        &'a self,
        queue: Option<&'a str>,
        by: &'a str,
        reason: &'a str,
        until: Option<SystemTime>,
    ) -> OnQueue<'a, PauseOutcome> {
        let alone = Box::pin(self.pause_alone(queue, by, reason, until));
        OnQueue { client: self, queue, pause: Some((by, reason, until)), alone }
    }

    /// Resumes a queue, or lifts the pause of all queues if `queue` is `None`, and notifies
    /// workers. Returns the pause that was lifted, if any. A queue stays paused while the other
    /// kind of pause applies.
    ///
    /// # Errors
    /// Fails if the queue is not declared, or if another transaction that pauses or resumes the
    /// same queue stays open for several seconds.
    #[inline]
    pub fn resume<'a>(&'a self, queue: Option<&'a str>) -> OnQueue<'a, Option<Pause>> {
        let alone = Box::pin(self.resume_alone(queue));
        OnQueue { client: self, queue, pause: None, alone }
    }

    /// Lists the pauses currently in effect.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn pauses(&self) -> Result<Vec<Pause>, Error> {
        self.run_settled(ReadPauses).await
    }

    /// Turns dead-letter storage on or off for `queue`.
    ///
    /// When it is on, permanently failed jobs are stored outside the job ring for
    /// [`Maintenance::dead_letter_retention`](crate::Maintenance::dead_letter_retention). They are
    /// still ordinary `failed` jobs for counting, listing, retrying and discarding.
    ///
    /// Use this for queues with many failures, which would otherwise be copied each time their slot
    /// is pruned. Existing failures move to dead-letter storage when their slot is pruned.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn keep_dead_letters(&self, queue: &str, on: bool) -> Result<(), Error> {
        self.keep(queue, on, false).await
    }

    /// Turns long-term retention of completed jobs on or off for `queue`, for audits or for looking
    /// up old jobs.
    ///
    /// When it is on, completed jobs and their args are retained as long as dead letters, instead
    /// of for about [`Maintenance::completed_retention`](crate::Maintenance::completed_retention).
    /// They are counted, listed, loaded and deleted as usual. Turning this on also turns on dead
    /// letters; turning it off leaves dead letters on.
    ///
    /// Each job is copied once, about a day after it completes. Excluding args, that costs about 10
    /// µs of server time, 320 bytes of WAL and 200 bytes of disk per job. At 100 jobs per second,
    /// 14 days hold 120 million jobs; for much higher rates, have handlers write to your own table
    /// ([`Attempt::begin`](crate::Attempt::begin)).
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn keep_completed(&self, queue: &str, on: bool) -> Result<(), Error> {
        self.keep(queue, on, true).await
    }

    async fn keep(&self, queue: &str, on: bool, completed: bool) -> Result<(), Error> {
        let queue = QueueName::existing(queue)?;
        self.lanes(&queue).await?;
        self.run_settled((KeepDeadLetters { queue, on, completed }, AwaitStandby)).await.map(drop)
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
        large.keep(&queue, of(99_999), 0);
        assert!(large.known().is_empty());
        large.keep(&queue, of(100_000_000), 0);
        assert_eq!(large.known()[&queue].1, of(100_000_000));
        large.keep(&queue, of(7), 0);
        assert!(large.known().is_empty());
    }
}
