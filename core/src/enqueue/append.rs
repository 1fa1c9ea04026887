//! Enqueues jobs. Producers never wait for one another: they take no lock (law 1), and workers are
//! notified by [`Wake`](crate::step::ask::Wake), which is sent after the COMMIT. PostgreSQL
//! serialises the commits of transactions that notify, so a NOTIFY among these steps would make
//! every producer wait for the flush of the one before (H44, H61).

use alloc::vec::Vec;

use crate::enqueue::due::DueTime;
use crate::fault::{Field, UserError};
use crate::ids::{JobId, LaneId, Xid};
use crate::job::{NewJob, in_range};
use crate::limits::ENQUEUE_ROWS_MAX;
use crate::operation::books::{balance, len};
use crate::operation::{Ended, Operation, Transaction};
use crate::step::ask::{
    CopyReady, EnqueueDeferred, EnqueueReady, EnqueueScheduled, ReadCursor, Wake,
};
use crate::time::Instant;

/// The result of an enqueue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Enqueued {
    /// The jobs' ids, in the order in which the jobs were given.
    pub jobs: Vec<JobId>,
    /// The lanes that have new jobs, ascending: the input of [`Wake`]. Empty if the jobs wait for a
    /// time first.
    pub lanes: Vec<LaneId>,
}

/// The result of a bulk copy, which gives no ids.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Copied {
    /// How many jobs were appended.
    pub rows: u64,
    /// The lanes that have new jobs, ascending.
    pub lanes: Vec<LaneId>,
}

/// Appends jobs to their lanes by COPY, for many at a time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueueCopy {
    jobs: Vec<NewJob>,
}

impl EnqueueCopy {
    /// These jobs, in this order in each lane.
    ///
    /// # Errors
    /// More than [`ENQUEUE_ROWS_MAX`] jobs.
    pub fn new(jobs: Vec<NewJob>) -> Result<Self, UserError> {
        within_bounds(&jobs)?;
        Ok(Self { jobs })
    }
}

impl Operation for EnqueueCopy {
    type Outcome = Copied;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Copied> {
        let (count, lanes) = (len(&self.jobs), lanes_with(&self.jobs));
        if count == 0 {
            return Ok(Copied { rows: 0, lanes });
        }
        // The segment may be sealed or pruned before the rows are written: claims find them there.
        let to = tx.ask(ReadCursor).await?;
        let rows = tx.last(CopyReady { to, jobs: self.jobs }).await?;
        balance("copied jobs", count, i64::try_from(rows).unwrap_or(i64::MAX))?;
        Ok(Copied { rows, lanes })
    }
}

/// Enqueues jobs that are due and jobs that wait, in one transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueueAll {
    ready: Vec<NewJob>,
    deferred: Vec<(NewJob, Instant)>,
}

/// The result of [`EnqueueAll`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueuedAll {
    /// The jobs that wait in their lanes.
    pub ready: Enqueued,
    /// The jobs that wait for a time.
    pub deferred: Enqueued,
    /// The transaction that they belong to; `None`: there are none.
    pub xid: Option<Xid>,
}

impl EnqueueAll {
    /// `ready` jobs in this order in each lane, and `deferred` ones each with its `run_at` on the
    /// database's clock. One that lies in the past is promoted by the next [`Promote`](crate::ops::Promote).
    ///
    /// # Errors
    /// More than [`ENQUEUE_ROWS_MAX`] jobs of a kind.
    pub fn new(ready: Vec<NewJob>, deferred: Vec<(NewJob, Instant)>) -> Result<Self, UserError> {
        within_bounds(&ready)?;
        within_bounds(&deferred)?;
        Ok(Self { ready, deferred })
    }

    /// Replaces each job's lane by the one that `moved` gives: queues were declared anew since
    /// lanes were looked up.
    ///
    /// # Errors
    /// The first error of `moved`; some jobs are in their new lanes then.
    pub fn move_lanes<E>(&mut self, moved: impl Fn(LaneId) -> Result<LaneId, E>) -> Result<(), E> {
        let deferred = self.deferred.iter_mut().map(|(job, _)| job);
        for job in self.ready.iter_mut().chain(deferred) {
            job.lane = moved(job.lane)?;
        }
        Ok(())
    }
}

impl Operation for EnqueueAll {
    type Outcome = EnqueuedAll;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<EnqueuedAll> {
        let Self { ready, deferred } = self;
        let (now, later, lanes) = (len(&ready), len(&deferred), lanes_with(&ready));
        let ready = (now > 0).then_some(EnqueueReady { jobs: ready });
        let deferred = (later > 0).then_some(EnqueueDeferred { jobs: deferred });
        let (ready, deferred) = tx.last((ready, deferred)).await?;
        let ((ready, xid), (deferred, same)) =
            (ready.unwrap_or_default(), deferred.unwrap_or_default());
        balance("ids of enqueued jobs", now, len(&ready))?;
        balance("ids of deferred jobs", later, len(&deferred))?;
        Ok(EnqueuedAll {
            ready: Enqueued { jobs: ready, lanes },
            deferred: Enqueued { jobs: deferred, lanes: Vec::new() },
            xid: xid.or(same),
        })
    }
}

/// Schedules jobs in one statement, without reading the database's clock first.
///
/// The outcome is the jobs' ids in order, or `None` if a job is already due. Nothing is stored then:
/// a due job belongs in its lane, so read the clock and use [`EnqueueAll`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueueLater {
    jobs: Vec<(NewJob, DueTime)>,
}

impl EnqueueLater {
    /// These jobs, each with its run time.
    ///
    /// # Errors
    /// No job, or more than [`ENQUEUE_ROWS_MAX`].
    pub fn new(jobs: Vec<(NewJob, DueTime)>) -> Result<Self, UserError> {
        in_range(Field::Jobs, len(&jobs), 1, ENQUEUE_ROWS_MAX as i64)?;
        Ok(Self { jobs })
    }
}

impl Operation for EnqueueLater {
    type Outcome = Option<Vec<JobId>>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let count = len(&self.jobs);
        let (ids, _) = tx.last(EnqueueScheduled { jobs: self.jobs }).await?;
        if ids.is_empty() {
            return Ok(None);
        }
        balance("ids of scheduled jobs", count, len(&ids))?;
        Ok(Some(ids))
    }
}

impl Wake {
    /// Has all workers look at all their lanes, because a queue was resumed.
    pub const ALL: Self = Self { lanes: Vec::new() };

    /// Notifies sleeping workers that these lanes have jobs, in a transaction of its own, after the
    /// one that enqueued, promoted or retried. `None` if there are no lanes: a wake without any is
    /// about all lanes ([`Wake::ALL`]).
    #[must_use]
    pub fn lanes(lanes: Vec<LaneId>) -> Option<Self> {
        let lanes = distinct(lanes);
        (!lanes.is_empty()).then_some(Self { lanes })
    }
}

/// The lanes of jobs that a step moved, ascending: the input of
/// [`Wake::lanes`](crate::step::ask::Wake::lanes).
#[must_use]
pub fn lanes_of(moved: &[(JobId, LaneId)]) -> Vec<LaneId> {
    distinct(moved.iter().map(|(_, lane)| *lane).collect())
}

fn lanes_with(jobs: &[NewJob]) -> Vec<LaneId> {
    distinct(jobs.iter().map(|job| job.lane).collect())
}

pub(crate) fn within_bounds<T>(jobs: &[T]) -> Result<(), UserError> {
    in_range(Field::Jobs, len(jobs), 0, ENQUEUE_ROWS_MAX as i64).map(drop)
}

pub(crate) fn distinct(mut lanes: Vec<LaneId>) -> Vec<LaneId> {
    lanes.sort_unstable();
    lanes.dedup();
    lanes
}
