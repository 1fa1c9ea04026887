//! Enqueues jobs.

use std::collections::BTreeSet;

use awa_driver::core::ask::FindOpenLanes;
use awa_driver::core::ops::{EnqueueAll, EnqueueCopy, EnqueueOutcome, Enqueued, lane_of};
use awa_driver::core::{
    Field, Instant, JobId, Lane, LaneId, NewJob, Operation, QueueName, Shard, UserError,
};
use awa_driver::{Error, Executor, Mismatch};

use crate::client::Client;
use crate::client::group::Joined;
use crate::client::handed::Enqueue;
use crate::job::{Due, Job, JobParts};

/// Jobs split by when they are due, and the order in which to return their ids.
#[derive(Default)]
struct Split {
    now: Vec<NewJob>,
    later: Vec<(NewJob, Instant)>,
    /// Whether the job at this index is due now.
    order: Vec<bool>,
}

/// The transaction of jobs that aren't enqueued in a caller's.
pub(crate) type OwnTransaction = &'static awa_driver::tokio_postgres::Client;

/// Enqueue, alone or in a transaction of your own.
impl Client {
    /// Enqueues a job and notifies workers. `job` is a [`Job`] or any [`JobArgs`](crate::JobArgs)
    /// type. The job is committed when the future resolves. To enqueue in your own transaction, use
    /// [`Enqueue::tx`].
    ///
    /// Concurrent calls on a client and its clones share transactions, which makes them several
    /// times cheaper. Each call gets its own result, and no call is delayed to fill a batch.
    ///
    /// If another job holds the same unique key ([`Job::key`]), nothing is stored and that job's id
    /// is returned. Use [`Client::enqueue_keyed`] to distinguish the two cases.
    ///
    /// If the future is dropped early, for example by a timeout, the job may or may not be
    /// enqueued.
    ///
    /// # Errors
    /// Fails if the job is invalid or its queue is not declared. See also
    /// [`Error::is_outcome_unknown`].
    pub fn enqueue(&self, job: impl Into<Job>) -> Enqueue<'_, JobId> {
        // One job has one outcome: the operation has checked that.
        Enqueue::new(self, [job], |outcomes| match outcomes.first() {
            Some(outcome) => Ok(outcome.id()),
            None => Err(UserError::Empty { field: Field::Jobs }),
        })
    }

    /// Enqueues jobs atomically and returns their ids in input order. Jobs in the same lane are
    /// claimed in that order. A batch of up to 16 small, immediately due jobs may share a
    /// transaction with other calls. Unique keys work as in [`Client::enqueue`].
    ///
    /// # Errors
    /// See [`Client::enqueue`].
    pub fn enqueue_many<J: Into<Job>>(
        &self,
        jobs: impl IntoIterator<Item = J>,
    ) -> Enqueue<'_, Vec<JobId>> {
        let ids = |outcomes: Vec<EnqueueOutcome>| {
            Ok(outcomes.into_iter().map(EnqueueOutcome::id).collect())
        };
        Enqueue::new(self, jobs, ids)
    }

    pub(super) async fn enqueue_alone(&self, mut jobs: Vec<JobParts>) -> Result<Vec<JobId>, Error> {
        if let Some(ids) = self.schedule_alone(&mut jobs).await? {
            return Ok(ids);
        }
        let Split { now, later, order } = self.split::<OwnTransaction>(jobs, None).await?;
        let (now, _place) = if later.is_empty() {
            match self.join_others(now).await? {
                Joined::Enqueued(ids) => return Ok(ids),
                Joined::Alone(now, place) => (now, place),
            }
        } else {
            (now, None)
        };
        let mut all = EnqueueAll::new(now, later)?;
        let done = match self.settle(&all).await {
            Err(error) if has_lost_lanes(&error) => {
                let moved = self.renew_lanes().await?;
                all.move_lanes(|lane| match moved.get(&lane) {
                    Some(Ok(new)) => Ok(*new),
                    Some(Err(queue)) => {
                        Err(UserError::UnknownQueue { queue: queue.as_str().to_owned() })
                    }
                    None => Ok(lane),
                })?;
                self.settle(&all).await?
            }
            settled => settled?,
        };
        self.wake(done.ready.lanes.clone());
        Ok(in_order(&order, done.ready, done.deferred))
    }

    pub(super) async fn enqueue_within(
        &self,
        transaction: &mut impl Executor,
        mut jobs: Vec<JobParts>,
    ) -> Result<Vec<JobId>, Error> {
        if let Some(ids) = self.schedule_within(transaction, &mut jobs).await? {
            return Ok(ids);
        }
        let Split { now, later, order } = self.split(jobs, Some(&mut *transaction)).await?;
        let done = self.drive_enqueue(transaction, EnqueueAll::new(now, later)?).await?;
        if let Some(xid) = done.xid {
            self.wake_on_commit(xid, done.ready.lanes.clone());
        }
        Ok(in_order(&order, done.ready, done.deferred))
    }

    /// Runs an enqueue in a caller's transaction.
    pub(crate) async fn drive_enqueue<O: Operation>(
        &self,
        transaction: &mut impl Executor,
        enqueue: O,
    ) -> Result<O::Outcome, Error> {
        let done = self.embedded().drive(transaction, enqueue).await;
        if done.as_ref().is_err_and(has_lost_lanes) {
            // The caller's transaction is lost. The next one uses the lanes that exist now.
            if let Err(error) = self.renew_lanes().await {
                tracing::debug!(error = %format_args!("{error:#}"), "lanes can't be looked up again");
            }
        }
        done
    }

    /// Bulk-loads immediately due jobs with `COPY`. Returns the number of jobs, not their ids.
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. Also rejects jobs that have a run time or a unique key.
    pub async fn copy(&self, jobs: Vec<Job>) -> Result<u64, Error> {
        let jobs = jobs.into_iter().map(Job::parts).collect::<Result<Vec<_>, _>>()?;
        let keyed = jobs.iter().filter(|job| job.is_keyed()).count();
        if keyed > 0 {
            return Err(UserError::Keyed { jobs: keyed }.into());
        }
        // COPY can't detect that a lane in this client's cache no longer exists.
        for queue in jobs.iter().map(|job| &job.queue).collect::<BTreeSet<_>>() {
            self.find_open_lanes(queue).await?;
        }
        let Split { now, later, order: _ } = self.split::<OwnTransaction>(jobs, None).await?;
        if !later.is_empty() {
            return Err(UserError::NotDue { jobs: later.len() }.into());
        }
        let done = self.run_settled(EnqueueCopy::new(now)?).await?;
        self.wake(done.lanes);
        Ok(done.rows)
    }

    /// Assigns jobs to lanes and splits them by when they are due. Asks on the caller's transaction
    /// if there is one: behind a pooler, transactions that wait for a further connection could take
    /// the last one from each other.
    async fn split<E: Executor>(
        &self,
        jobs: Vec<JobParts>,
        mut within: Option<&mut E>,
    ) -> Result<Split, Error> {
        let clock = self.clock_for(&jobs, within.as_deref_mut()).await?;
        let mut split = Split::default();
        for job in jobs {
            let (placed, due) = self.place(job, clock, within.as_deref_mut()).await?;
            split.order.push(due.is_none());
            match due {
                Some(at) => split.later.push((placed, at)),
                None => split.now.push(placed),
            }
        }
        Ok(split)
    }

    /// The database's time, if a job needs it.
    pub(crate) async fn clock_for<E: Executor>(
        &self,
        jobs: &[JobParts],
        within: Option<&mut E>,
    ) -> Result<Option<Instant>, Error> {
        let waits = jobs.iter().any(|job| job.due != Due::Now);
        Ok(match within {
            Some(transaction) if waits => Some(self.embedded().clock(transaction).await?),
            None if waits => Some(self.database_time().await?),
            Some(_) | None => None,
        })
    }

    /// The job in its lane, and when it is due; `None`: now.
    pub(crate) async fn place<E: Executor>(
        &self,
        job: JobParts,
        clock: Option<Instant>,
        within: Option<&mut E>,
    ) -> Result<(NewJob, Option<Instant>), Error> {
        let due = match (job.due, clock) {
            (Due::At(at), Some(now)) => (at > now).then_some(at),
            (Due::After(span), Some(now)) => (!span.is_zero()).then(|| now.after(span)),
            (Due::Now | Due::At(_) | Due::After(_), _) => None,
        };
        let lane = self.lane_of(&job, within).await?;
        let payload = job.payload();
        Ok((NewJob::new(lane, job.kind, job.args, job.max_attempts.into(), payload)?, due))
    }

    async fn lane_of<E: Executor>(
        &self,
        job: &JobParts,
        within: Option<&mut E>,
    ) -> Result<LaneId, Error> {
        let lane =
            |lanes: &[Lane]| lane_of(&job.queue, lanes, job.priority.into(), Shard(job.shard));
        if let Some(known) = self.known_lanes(&job.queue)
            && let Ok(lane) = lane(&known)
        {
            return Ok(lane);
        }
        if let Some(transaction) = within {
            let find = FindOpenLanes { queue: job.queue.clone() };
            let found = self.embedded().drive(transaction, find).await?;
            if let Ok(lane) = lane(&self.remember(job.queue.clone(), found)) {
                return Ok(lane);
            }
        }
        // The lane may be newer than the cached lanes, or than the transaction's snapshot.
        Ok(lane(&self.find_open_lanes(&job.queue).await?)?)
    }

    /// Notifies workers that a queue has new jobs. Call it after committing a transaction that
    /// enqueued through the SQL functions.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn notify_workers(&self, queue: &str) -> Result<(), Error> {
        let lanes = self.lanes(&QueueName::existing(queue)?).await?;
        self.wake(lanes.iter().map(|l| l.lane).collect());
        self.flush_notifications().await;
        Ok(())
    }
}

/// Whether there was no lane or slot for the jobs: no slot is open, or the lanes that this client
/// knows no longer exist.
pub(crate) fn has_lost_lanes(error: &Error) -> bool {
    error.as_mismatch().is_some_and(Mismatch::has_no_open_slot)
}

fn in_order(order: &[bool], ready: Enqueued, deferred: Enqueued) -> Vec<JobId> {
    let (mut now, mut later) = (ready.jobs.into_iter(), deferred.jobs.into_iter());
    order.iter().filter_map(|is_now| if *is_now { now.next() } else { later.next() }).collect()
}
