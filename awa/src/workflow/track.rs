//! Enqueues tracked jobs and batches.

use std::future::IntoFuture;

use awa_driver::core::ask::TrackJobs;
use awa_driver::core::ops::WAKE_UP_LANE;
use awa_driver::core::promise::{Handle, TrackedJob, Tracking};
use awa_driver::core::{Field, LaneId, UserError, in_range, limits};
use awa_driver::{BoxFuture, Error, Executor};

use super::{Batch, Tracked};
use crate::client::{Client, OwnTransaction, has_lost_lanes};
use crate::job::links::Links;
use crate::job::{Due, Job, JobParts};

/// How long each try waits for another transaction that holds the job's unique key.
const KEY_WAIT_MS: u32 = 2_000;

/// Validated jobs that are not yet assigned to lanes.
#[derive(Clone, Debug, Default)]
pub(super) struct Request {
    /// With a follow-up last, if there is one.
    jobs: Vec<(JobParts, Option<(JobParts, bool)>)>,
    has_follow_up: bool,
    /// Everything but the jobs.
    pub(super) tracking: Tracking,
}

fn unsupported<T>(why: &'static str) -> Result<T, UserError> {
    Err(UserError::Unsupported { why })
}

impl Request {
    fn push(&mut self, client: &Client, job: Job) -> Result<(&JobParts, Vec<Handle>), UserError> {
        let (mut parts, Links { parents, mut hook }) = job.tracked_parts()?;
        client.trace(&mut parts);
        hook.iter_mut().for_each(|(hook, _)| client.trace(hook));
        self.jobs.push((parts, hook));
        Ok((&self.jobs[self.jobs.len() - 1].0, parents))
    }

    fn single(client: &Client, job: Job) -> Result<Self, UserError> {
        let mut request = Self::default();
        let (parts, parents) = request.push(client, job)?;
        if !parents.is_empty() && parts.due != Due::Now {
            return unsupported(
                "a job with parents cannot have a run time: sleep in its handler instead",
            );
        }
        request.tracking.key = parts.held_key()?.map(|(key, until)| (key, until, KEY_WAIT_MS));
        request.tracking.parents = parents;
        Ok(request)
    }

    pub(super) fn members<J: Into<Job>>(
        client: &Client,
        members: impl IntoIterator<Item = J>,
    ) -> Result<Self, UserError> {
        let mut request = Self::default();
        for member in members {
            let (parts, parents) = request.push(client, member.into())?;
            if parts.is_keyed() || !parents.is_empty() {
                return unsupported("a batch member cannot have a unique key or parents");
            }
        }
        in_range(Field::Jobs, request.jobs.len() as i64, 0, limits::ENQUEUE_ROWS_MAX as i64)?;
        Ok(request)
    }

    fn then(mut self, client: &Client, job: Job) -> Result<Self, UserError> {
        if std::mem::replace(&mut self.has_follow_up, true) {
            return unsupported("a batch has one follow-up: track further jobs with Job::after");
        }
        let (parts, parents) = self.push(client, job)?;
        if parts.is_keyed() || parts.due != Due::Now || !parents.is_empty() {
            return unsupported("a follow-up cannot have a unique key, a run time or parents");
        }
        Ok(self)
    }

    /// Assigns the jobs to lanes. Also returns the lanes to notify.
    pub(super) async fn place<E: Executor>(
        self,
        client: &Client,
        mut within: Option<&mut E>,
    ) -> Result<(Tracking, Vec<LaneId>), Error> {
        let Self { jobs, has_follow_up, mut tracking } = self;
        let (jobs, hooks): (Vec<_>, Vec<_>) = jobs.into_iter().unzip();
        let clock = client.clock_for(&jobs, within.as_deref_mut()).await?;
        for (job, hook) in jobs.into_iter().zip(hooks) {
            let (job, run_at) = client.place(job, clock, within.as_deref_mut()).await?;
            let hook = match hook {
                Some((hook, on_cancel)) => {
                    Some((client.place(hook, None, within.as_deref_mut()).await?.0, on_cancel))
                }
                None => None,
            };
            tracking.jobs.push(TrackedJob::new(job, run_at, hook));
        }
        tracking.follow_up = if has_follow_up { tracking.jobs.pop() } else { None };
        let is_due = |job: &&TrackedJob| job.run_at.is_none() && tracking.parents.is_empty();
        let mut lanes: Vec<_> =
            tracking.jobs.iter().filter(is_due).map(|job| job.job.lane).collect();
        lanes
            .extend((tracking.opens_batch || !tracking.parents.is_empty()).then_some(WAKE_UP_LANE));
        lanes.sort_unstable();
        lanes.dedup();
        Ok((tracking, lanes))
    }

    /// Returns the handle, and that of the follow-up.
    async fn send(
        self,
        client: &Client,
        transaction: Option<impl Executor>,
    ) -> Result<(Handle, Option<Handle>), Error> {
        if let Some(mut transaction) = transaction {
            let (tracking, lanes) = self.place(client, Some(&mut transaction)).await?;
            let track = TrackJobs { tracking: Box::new(tracking) };
            let tracked = client.drive_enqueue(&mut transaction, track).await??;
            if let Some(xid) = tracked.xid {
                client.wake_on_commit(xid, lanes);
            }
            return Ok((tracked.handle, tracked.follow_up));
        }
        match self.clone().send_alone(client).await {
            Err(error) if has_lost_lanes(&error) => {
                client.renew_lanes().await?;
                self.send_alone(client).await
            }
            sent => sent,
        }
    }

    async fn send_alone(self, client: &Client) -> Result<(Handle, Option<Handle>), Error> {
        let (tracking, lanes) = self.place::<OwnTransaction>(client, None).await?;
        let tracked = client.run_settled(TrackJobs { tracking: Box::new(tracking) }).await??;
        client.wake(lanes);
        Ok((tracked.handle, tracked.follow_up))
    }
}

/// Tracked jobs and batches. Their first use [activates](Client::is_activated) the installation.
impl Client {
    /// Enqueues a job whose outcome can be awaited, or that has [parents](Job::after) or a
    /// [failure hook](Job::on_failure).
    ///
    /// ```no_run
    /// # async fn invoice(client: awa::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// let job = client.track(awa::Job::new("invoice", &42)).await?;
    /// let total: u64 = job.result(std::time::Duration::from_secs(30)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// If a tracked job holds the same unique key, nothing is stored and that job is returned.
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. Also fails, storing nothing, if a parent is unknown or an
    /// untracked job holds the unique key.
    pub fn track(&self, job: impl Into<Job>) -> Track<'_> {
        Track { client: self, request: Request::single(self, job.into()), transaction: None }
    }

    /// Enqueues up to 100,000 jobs atomically as a batch, which finishes once all of them have,
    /// whatever their outcomes. Add a follow-up with [`NewBatch::then`]. Members can
    /// [add members](crate::Attempt::add_members) while they run.
    ///
    /// # Errors
    /// Same as [`Client::enqueue`]. Members cannot have unique keys or parents.
    pub fn batch<J: Into<Job>>(&self, members: impl IntoIterator<Item = J>) -> NewBatch<'_> {
        let mut request = Request::members(self, members);
        request.iter_mut().for_each(|request| request.tracking.opens_batch = true);
        NewBatch(Track { client: self, request, transaction: None })
    }
}

/// A pending [`Client::track`]. Await it, optionally after attaching your own transaction.
#[must_use = "nothing is enqueued until this is awaited"]
pub struct Track<'a, Tx = OwnTransaction> {
    client: &'a Client,
    request: Result<Request, UserError>,
    transaction: Option<Tx>,
}

impl<'a> Track<'a> {
    /// Enqueues in the caller's transaction, like [`Enqueue::tx`](crate::Enqueue::tx). The job's
    /// result cannot be read before the commit.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> Track<'a, Tx> {
        Track { client: self.client, request: self.request, transaction: Some(transaction) }
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for Track<'a, Tx> {
    type Output = Result<Tracked, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, request, transaction } = self;
        Box::pin(async move { Ok(client.tracked(request?.send(client, transaction).await?.0)) })
    }
}

/// A pending [`Client::batch`]. Await it, optionally after adding a follow-up or attaching your own
/// transaction.
#[must_use = "nothing is enqueued until this is awaited"]
pub struct NewBatch<'a, Tx = OwnTransaction>(Track<'a, Tx>);

impl<'a> NewBatch<'a> {
    /// Enqueues in the caller's transaction, like [`Enqueue::tx`](crate::Enqueue::tx).
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> NewBatch<'a, Tx> {
        NewBatch(self.0.tx(transaction))
    }
}

impl<Tx> NewBatch<'_, Tx> {
    /// Adds a job that runs once after all members have finished, whatever their outcomes. It reads
    /// those from [`Attempt::batch`](crate::Attempt::batch), and cannot have a unique key, a run
    /// time or parents.
    pub fn then(self, follow_up: impl Into<Job>) -> Self {
        let Track { client, request, transaction } = self.0;
        let request = request.and_then(|request| request.then(client, follow_up.into()));
        Self(Track { client, request, transaction })
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for NewBatch<'a, Tx> {
    type Output = Result<Batch, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Track { client, request, transaction } = self.0;
        Box::pin(async move {
            let (batch, follow_up) = request?.send(client, transaction).await?;
            Ok(Batch::new(client.tracked(batch), follow_up))
        })
    }
}
