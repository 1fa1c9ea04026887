//! Assigns a request's jobs to lanes, stores them with the cheapest statement that fits, and notifies
//! workers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa_driver::core::ask::{FindOpenLanes, TrackJobs};
use awa_driver::core::ops::{
    EnqueueAll, EnqueueCopy, EnqueueKeyed, EnqueueLater, EnqueueOutcome, Successors, WAKE_UP_LANE,
    lane_of,
};
use awa_driver::core::promise::{Tracked, TrackedJob, Tracking};
use awa_driver::core::runtime::enqueue_groups::CallSize;
use awa_driver::core::{
    DueTime, Field, Instant, JobId, KeyedNewJob, Lane, LaneId, NewJob, Operation, QueueName,
    Refusal, Shard, UserError, Xid, check_name, limits,
};
use awa_driver::{Error, Executor, Mismatch};

use super::own_key::successors;
use super::request::{Member, TrackRequest, Untracked};
use crate::client::coalesce::{Joined, KeyedCall};
use crate::client::{Client, OwnTransaction, TRIES};
use crate::job::digest::{jobs_digest, token_digest};
use crate::job::links::Hook;
use crate::job::{Due, JobParts};

/// How long an enqueue waits for others that enqueue the same keys.
const WAIT: Duration = Duration::from_secs(10);
/// The same for one key, in a caller's transaction.
const WAIT_WITHIN_MS: u32 = 5_000;
/// Milliseconds for which one try waits for a key and keeps its connection.
const WAIT_CONNECTED_MS: u32 = 50;

/// Sends one request, in the caller's transaction if there is one.
pub(crate) struct Sender<'a, Tx = OwnTransaction> {
    client: &'a Client,
    transaction: Option<Tx>,
    /// What each lane was chosen for, so that it can be chosen again if it no longer exists.
    chosen: BTreeMap<LaneId, Destination>,
}

/// Where a job asks to go.
struct Destination {
    queue: QueueName,
    priority: i16,
    shard: Shard,
}

impl<'a, Tx> Sender<'a, Tx> {
    pub(crate) const fn new(client: &'a Client, transaction: Option<Tx>) -> Self {
        Self { client, transaction, chosen: BTreeMap::new() }
    }
}

impl<'a> Sender<'a> {
    pub(crate) const fn alone(client: &'a Client) -> Self {
        Self::new(client, None)
    }

    pub(super) async fn copy(mut self, Untracked { jobs, .. }: Untracked) -> Result<u64, Error> {
        let keyed = jobs.iter().filter(|job| job.is_keyed()).count();
        if keyed > 0 {
            return Err(UserError::Keyed { jobs: keyed }.into());
        }
        // COPY can't detect that a lane in this client's cache no longer exists.
        for queue in jobs.iter().map(|job| &job.queue).collect::<BTreeSet<_>>() {
            self.client.find_open_lanes(queue).await?;
        }
        let (jobs, due) = self.place_all(jobs).await?;
        let later = self.run_times(&due).await?.iter().flatten().count();
        if later > 0 {
            return Err(UserError::NotDue { jobs: later }.into());
        }
        let copied = self.store(jobs, None, EnqueueCopy::new).await?;
        self.notify(None, copied.lanes);
        Ok(copied.rows)
    }
}

impl<Tx: Executor> Sender<'_, Tx> {
    pub(super) async fn enqueue(
        mut self,
        request: Untracked,
    ) -> Result<Vec<EnqueueOutcome>, Error> {
        if request.is_keyed {
            let successors = successors(&request.jobs);
            // A lone duplicate stores nothing, and only the caller can roll its transaction back.
            let may_store_more = request.jobs.len() > 1 || request.token.is_some();
            let before_commit =
                successors.clone().filter(|_| may_store_more && self.transaction.is_none());
            let outcomes = self.keyed(request, before_commit).await?;
            if let Some(successors) = successors {
                successors.check(&outcomes)?;
            }
            return Ok(outcomes);
        }
        Ok(self.plain(request.jobs).await?.into_iter().map(EnqueueOutcome::New).collect())
    }

    async fn plain(&mut self, jobs: Vec<JobParts>) -> Result<Vec<JobId>, Error> {
        let (mut jobs, mut due) = self.place_all(jobs).await?;
        // If all jobs are for later, the insert computes their run times, which saves a round trip.
        let times: Option<Vec<_>> = due.iter().map(|due| due_time(*due)).collect();
        if let Some(times) = times.filter(|times| !times.is_empty()) {
            let later = |jobs: Vec<_>| {
                EnqueueLater::new(jobs.into_iter().zip(times.iter().copied()).collect())
            };
            match (self.store(jobs.clone(), None, later).await?, due.as_mut_slice()) {
                (Some(ids), _) => return Ok(ids),
                // Nothing was stored because a job is due. Among several, only the clock tells which.
                (None, [only]) => *only = Due::Now,
                (None, _) => {}
            }
        }
        let run_at = self.run_times(&due).await?;
        let mut _place = None;
        if self.transaction.is_none() && run_at.iter().all(Option::is_none) {
            let size = CallSize::shared(&jobs);
            (jobs, _place) = match self.client.join_others(jobs, size).await? {
                Joined::Enqueued(ids) => return Ok(ids),
                Joined::Alone(jobs, place) => (jobs, place),
            };
        }
        let split = |jobs: Vec<_>| {
            let (mut now, mut later) = (Vec::new(), Vec::new());
            for (job, run_at) in jobs.into_iter().zip(&run_at) {
                match run_at {
                    Some(at) => later.push((job, *at)),
                    None => now.push(job),
                }
            }
            EnqueueAll::new(now, later)
        };
        let done = self.store(jobs, None, split).await?;
        self.notify(done.xid, done.ready.lanes);
        let (mut now, mut later) = (done.ready.jobs.into_iter(), done.deferred.jobs.into_iter());
        Ok(run_at
            .iter()
            .filter_map(|at| if at.is_some() { later.next() } else { now.next() })
            .collect())
    }

    async fn keyed(
        &mut self,
        Untracked { jobs, token, .. }: Untracked,
        successors: Option<Successors>,
    ) -> Result<Vec<EnqueueOutcome>, Error> {
        let names = named(token.as_deref(), &jobs);
        let token = match token {
            Some(token) => {
                check_name(&token, Field::Token, limits::KEY_BYTES_MAX)?;
                Some((token_digest(&token), jobs_digest(&jobs)?))
            }
            None => None,
        };
        let keys = jobs.iter().map(JobParts::held_key).collect::<Result<Vec<_>, _>>()?;
        let (jobs, due) = self.place_all(jobs).await?;
        let run_at = self.run_times(&due).await?;
        let (wait_ms, is_alone) = (self.key_wait_ms(), self.transaction.is_none());
        let keyed = |jobs: Vec<_>| {
            let jobs = jobs.into_iter().zip(&run_at).zip(&keys);
            jobs.map(|((job, &run_at), &key)| KeyedNewJob { job, run_at, key }).collect()
        };
        let call = is_alone.then(|| KeyedCall::begin(self.client, &keys));
        if let (Some(call), None, Some(size)) = (&call, token, CallSize::shared(&jobs))
            && successors.is_none()
            && let Some(outcomes) = call.try_with_others(|| keyed(jobs.clone()), size).await?
        {
            return Ok(outcomes);
        }
        let operation = |jobs| {
            let enqueue = EnqueueKeyed::new(keyed(jobs), wait_ms)?.checking(successors.clone());
            let enqueue = if is_alone { enqueue.alone() } else { enqueue };
            match token {
                Some((token, digest)) => enqueue.once(token, digest),
                None => Ok(enqueue),
            }
        };
        let done = self.store(jobs, Some(&names), operation).await??;
        self.notify(done.xid, done.lanes);
        Ok(done.jobs)
    }

    pub(crate) async fn track(mut self, request: TrackRequest) -> Result<Tracked, Error> {
        let names = match request.members.as_slice() {
            [Member { job, .. }] if job.is_keyed() => Some(named(None, std::slice::from_ref(job))),
            _ => None,
        };
        let successors = successors(request.members.first().map(|member| &member.job));
        let (tracking, mut lanes) = (self.place_tracked(request).await?, Vec::new());
        let operation = |tracking| {
            lanes = woken_lanes(&tracking);
            Ok(TrackJobs { tracking: Box::new(tracking) })
        };
        let tracked = self.store(tracking, names.as_deref(), operation).await??;
        self.notify(tracked.xid, lanes);
        if let (Some(successors), None) = (successors, tracked.xid) {
            successors.check(&[EnqueueOutcome::Exists(tracked.handle.id())])?;
        }
        Ok(tracked)
    }

    pub(crate) async fn place_tracked(&mut self, request: TrackRequest) -> Result<Tracking, Error> {
        let TrackRequest { members, has_follow_up, mut tracking, .. } = request;
        if let [Member { job, .. }] = members.as_slice() {
            tracking.key = job.held_key()?.map(|(key, until)| (key, until, self.key_wait_ms()));
        }
        let due: Vec<_> = members.iter().map(|member| member.job.due).collect();
        for (Member { job, hook }, run_at) in members.into_iter().zip(self.run_times(&due).await?) {
            let job = self.place(job).await?;
            let hook = match hook {
                Some(Hook { job, on_cancel }) => Some((self.place(job).await?, on_cancel)),
                None => None,
            };
            tracking.jobs.push(TrackedJob::new(job, run_at, hook));
        }
        tracking.follow_up = if has_follow_up { tracking.jobs.pop() } else { None };
        Ok(tracking)
    }

    async fn place_all(&mut self, jobs: Vec<JobParts>) -> Result<(Vec<NewJob>, Vec<Due>), Error> {
        let (mut placed, due) =
            (Vec::with_capacity(jobs.len()), jobs.iter().map(|job| job.due).collect());
        for job in jobs {
            placed.push(self.place(job).await?);
        }
        Ok((placed, due))
    }

    async fn place(&mut self, job: JobParts) -> Result<NewJob, Error> {
        let payload = job.payload();
        let to = Destination { queue: job.queue, priority: job.priority, shard: Shard(job.shard) };
        let lane = self.lane(&to).await?;
        self.chosen.entry(lane).or_insert(to);
        Ok(NewJob::new(lane, job.kind, job.args, job.max_attempts.into(), payload)?)
    }

    /// Prefers the caller's transaction: behind a pooler, transactions that wait for a further
    /// connection could take the last one from each other.
    async fn lane(&mut self, to: &Destination) -> Result<LaneId, Error> {
        let (client, queue) = (self.client, &to.queue);
        let lane = |lanes: &[Lane]| lane_of(queue, lanes, to.priority.into(), to.shard);
        if let Some(Ok(lane)) = client.known_lanes(queue).map(|known| lane(&known)) {
            return Ok(lane);
        }
        if let Some(transaction) = &mut self.transaction {
            let found = client
                .embedded()
                .drive(transaction, FindOpenLanes { queue: queue.clone() })
                .await?;
            if let Ok(lane) = lane(&client.remember(queue.clone(), found)) {
                return Ok(lane);
            }
        }
        // The lane may be newer than the cached lanes, or than the transaction's snapshot.
        Ok(lane(&client.find_open_lanes(queue).await?)?)
    }

    /// When each job is due on the database's clock; `None` means now.
    async fn run_times(&mut self, due: &[Due]) -> Result<Vec<Option<Instant>>, Error> {
        if due.iter().all(|due| *due == Due::Now) {
            return Ok(vec![None; due.len()]);
        }
        let now = match &mut self.transaction {
            Some(transaction) => self.client.embedded().clock(transaction).await?,
            None => self.client.database_time().await?,
        };
        let run_at = |due: &Due| match *due {
            Due::Now => now,
            Due::At(at) => at,
            Due::After(delay) => now.after(delay),
        };
        Ok(due.iter().map(run_at).map(|at| (at > now).then_some(at)).collect())
    }

    const fn key_wait_ms(&self) -> u32 {
        if self.transaction.is_some() { WAIT_WITHIN_MS } else { WAIT_CONNECTED_MS }
    }

    /// Runs the operation that stores `jobs`. `keys` names the unique keys that it may wait for.
    async fn store<J: Placed, O: Operation>(
        &mut self,
        mut jobs: J,
        keys: Option<&str>,
        mut operation: impl FnMut(J) -> Result<O, UserError>,
    ) -> Result<O::Outcome, Error> {
        let client = self.client;
        if let Some(transaction) = &mut self.transaction {
            let stored = client.embedded().drive(transaction, operation(jobs)?).await;
            // The caller's transaction is lost. The next one uses the lanes that exist now.
            if stored.as_ref().is_err_and(has_lost_lanes)
                && let Err(error) = client.renew_lanes().await
            {
                tracing::debug!(error = %format_args!("{error:#}"), "lanes can't be looked up again");
            }
            return stored.map_err(|error| match keys.zip(error.as_refusal()) {
                Some((keys, refusal)) => {
                    busy(keys, refusal, "roll your transaction back, and try again")
                }
                None => error,
            });
        }
        let (began, mut tries, mut is_renewed) = (tokio::time::Instant::now(), 1, false);
        loop {
            match (client.run(operation(jobs.clone())?).await, keys) {
                (Ok(Ok(outcome)), _) => return Ok(outcome),
                (Ok(Err(refusal)), Some(keys)) if began.elapsed() >= WAIT => {
                    return Err(busy(keys, refusal, "try again once it has ended"));
                }
                // The connection is free meanwhile, because the key's producer may need one.
                (Ok(Err(_)), Some(_)) => {
                    tokio::time::sleep(Duration::from_millis(WAIT_CONNECTED_MS.into())).await
                }
                (Ok(Err(refusal)), None) if tries == TRIES => {
                    return Err(Error::refused(format!("gave up after {TRIES} tries"), refusal));
                }
                (Ok(Err(_)), None) => tries += 1,
                (Err(error), _) if has_lost_lanes(&error) && !is_renewed => {
                    self.place_again(&mut jobs).await?;
                    is_renewed = true;
                }
                (Err(error), _) => return Err(error),
            }
        }
    }

    /// Assigns the jobs to the lanes that exist now.
    async fn place_again(&mut self, jobs: &mut impl Placed) -> Result<(), Error> {
        self.client.renew_lanes().await?;
        let (chosen, mut renewed) = (std::mem::take(&mut self.chosen), BTreeMap::new());
        for (lane, to) in &chosen {
            renewed.insert(*lane, self.lane(to).await?);
        }
        // A scheduled job that became due meanwhile is stored again, from its first assignment.
        self.chosen = chosen;
        for job in jobs.each() {
            job.lane = renewed[&job.lane];
        }
        Ok(())
    }

    /// Wakes the lanes' workers once the jobs are committed. Without an `xid`, nothing was stored.
    fn notify(&self, xid: Option<Xid>, lanes: Vec<LaneId>) {
        match (&self.transaction, xid) {
            (None, _) => self.client.wake(lanes),
            (Some(_), Some(xid)) => self.client.wake_on_commit(xid, lanes),
            (Some(_), None) => {}
        }
    }
}

/// Jobs that are assigned to lanes.
trait Placed: Clone {
    fn each(&mut self) -> impl Iterator<Item = &mut NewJob>;
}

impl Placed for Vec<NewJob> {
    fn each(&mut self) -> impl Iterator<Item = &mut NewJob> {
        self.iter_mut()
    }
}

impl Placed for Tracking {
    fn each(&mut self) -> impl Iterator<Item = &mut NewJob> {
        let all = self.jobs.iter_mut().chain(&mut self.follow_up);
        all.flat_map(|one| one.hook.iter_mut().map(|(hook, _)| hook).chain([&mut one.job]))
    }
}

/// The lanes to notify after storing tracked jobs.
pub(crate) fn woken_lanes(tracking: &Tracking) -> Vec<LaneId> {
    let has_parents = !tracking.parents.is_empty();
    let due = tracking.jobs.iter().filter(|job| job.run_at.is_none() && !has_parents);
    let wake_up = (tracking.opens_batch || has_parents).then_some(WAKE_UP_LANE);
    Vec::from_iter(due.map(|job| job.job.lane).chain(wake_up).collect::<BTreeSet<_>>())
}

fn due_time(due: Due) -> Option<DueTime> {
    match due {
        Due::Now => None,
        Due::After(delay) => (!delay.is_zero()).then(|| DueTime::after(delay)),
        Due::At(at) => Some(DueTime::at(at)),
    }
}

/// Whether no slot is open, or the lanes that this client knows no longer exist.
pub(crate) fn has_lost_lanes(error: &Error) -> bool {
    error.as_mismatch().is_some_and(Mismatch::has_no_open_slot)
}

/// Names jobs in the error text of an enqueue that waited for too long: by the unique key and the kind, if there is only one.
fn named(token: Option<&str>, jobs: &[JobParts]) -> String {
    let mut names = Vec::from_iter(token.map(|token| format!("the token {token:?}")));
    let mut keys = jobs.iter().filter_map(JobParts::key_and_kind);
    if let Some((key, kind)) = keys.next() {
        names.push(if keys.any(|other| other != (key, kind)) {
            "several unique keys".to_owned()
        } else {
            format!("the unique key {key:?} of kind {kind:?}")
        });
    }
    names.join(" and ")
}

/// The error of an enqueue that waited for too long, or had to give way. `then`: how to go on.
fn busy(names: &str, refusal: Refusal, then: &str) -> Error {
    let why = match refusal {
        Refusal::Conflict => "it conflicted with another transaction",
        Refusal::LockTimeout | Refusal::LaneBusy | Refusal::QueuePaused => {
            "another transaction, perhaps your own, has enqueued the same and is still open"
        }
    };
    let doing = match names {
        "" => "enqueue jobs".to_owned(),
        _ => format!("enqueue jobs with {names} ({why}; {then})"),
    };
    Error::refused(doing, refusal)
}
