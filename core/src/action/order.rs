//! Reads the jobs of ordering keys in the order in which they will run, without sorting their queue.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::survey::read_rows;
use super::{IdSet, Reader};
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::flow::plan::order_key;
use crate::flow::{Arrival, Limits, OrderKey};
use crate::ids::{JobId, LaneSeq};
use crate::names::QueueName;
use crate::step::ask::{
    FindOrdered, FindParked, FindRunning, ListInLanes, ReadDeferredKeys, ReadFlow, ReadLimits,
    ReadOrders,
};

/// The most cancelled jobs whose keys are in memory at once. Each round scans the lanes again.
const ROUND_MAX: usize = 50_000;

/// A queue that has an ordering argument.
#[derive(Clone, Debug)]
pub(super) struct Ordered {
    pub(super) queue: QueueName,
    pub(super) limits: Limits,
}

/// Unfinished jobs of one queue, whose keys are wanted.
#[derive(Debug, Default)]
pub(super) struct Sought {
    pub(super) jobs: IdSet,
    /// The first and the last position of those in lanes.
    positions: Option<(LaneSeq, LaneSeq)>,
}

/// The keys of some jobs. A job that has changed its place meanwhile may be in neither set.
#[derive(Debug, Default)]
pub(super) struct Keys {
    pub(super) keys: BTreeSet<OrderKey>,
    pub(super) with_key: IdSet,
    pub(super) without_key: IdSet,
}

/// The jobs that have a place in one key. A scheduled job has none yet.
#[derive(Debug, Default)]
pub(super) struct Chain {
    /// More than one only if they began before the queue was ordered.
    pub(super) running: Vec<JobId>,
    pub(super) waiting: Vec<JobId>,
}

type Chains = BTreeMap<OrderKey, Chain>;

pub(super) async fn ordered_queues<R: Reader>(db: &mut R) -> Result<Vec<Ordered>, R::Error> {
    let queues = db.read(ReadLimits).await?.into_iter();
    let limited = queues.filter_map(|of| Some(Ordered { queue: of.queue, limits: of.limits? }));
    Ok(limited.filter(|of| of.limits.order_arg().is_some()).collect())
}

/// The jobs that become the heads of their ordering keys when `leaving` are cancelled, each with the head that it follows.
pub(super) async fn freed_by<R: Reader>(
    db: &mut R,
    leaving: &IdSet,
) -> Result<Vec<(JobId, JobId)>, R::Error> {
    let queues = ordered_queues(db).await?;
    if queues.is_empty() {
        return Ok(Vec::new());
    }
    let mut freed = BTreeMap::new();
    let mut unread = leaving.clone();
    while !unread.is_empty() {
        let mut sought = BTreeMap::<usize, Sought>::new();
        for page in unread.pop_first(ROUND_MAX).chunks(db.page_size()) {
            for row in read_rows(db, page.to_vec()).await?.values() {
                if let Some(at) = queues.iter().position(|of| of.queue.as_str() == row.queue) {
                    sought.entry(at).or_default().add(row);
                }
            }
        }
        for (at, sought) in sought {
            let found = queues[at].keys_of(db, &sought).await?;
            let chains = queues[at].chains(db, found.keys).await?;
            freed.extend(
                chains.values().filter_map(|chain| chain.freed_by(|job| leaving.contains(job))),
            );
        }
    }
    Ok(Vec::from_iter(freed))
}

impl Sought {
    pub(super) fn add(&mut self, row: &SurveyedJob) {
        self.jobs.insert(row.job);
        if let Stored::InLane(at) = row.stored {
            let (first, last) = self.positions.unwrap_or((at, at));
            self.positions = Some((first.min(at), last.max(at)));
        }
    }
}

impl Keys {
    fn add(&mut self, job: JobId, key: Option<OrderKey>) {
        let jobs = if key.is_some() { &mut self.with_key } else { &mut self.without_key };
        jobs.insert(job);
        self.keys.extend(key);
    }
}

impl Chain {
    pub(super) fn head(&self) -> Option<JobId> {
        self.running.iter().chain(&self.waiting).next().copied()
    }

    /// The new head and the old one, if the jobs that leave make a difference.
    pub(super) fn freed_by(&self, leaves: impl Fn(JobId) -> bool) -> Option<(JobId, JobId)> {
        let head = self.head()?;
        let next = self.waiting.iter().copied().find(|job| !leaves(*job))?;
        (next != head && self.running.iter().all(|job| leaves(*job))).then_some((next, head))
    }
}

fn key_of(job: &Arrival) -> Option<OrderKey> {
    order_key(&job.group, job.order.as_ref())
}

fn append(chains: &mut Chains, job: &Arrival) {
    if let Some(chain) = key_of(job).and_then(|key| chains.get_mut(&key)) {
        chain.waiting.push(job.job);
    }
}

// Jobs advance from the lanes to being parked and then run. The reads go the same way, so that they miss none of them.
impl Ordered {
    pub(super) async fn keys_of<R: Reader>(
        &self,
        db: &mut R,
        sought: &Sought,
    ) -> Result<Keys, R::Error> {
        let mut found = Keys::default();
        let mut unread = sought.jobs.clone();
        if let Some(positions) = sought.positions {
            self.scan_lanes(db, positions, &mut |job| {
                if unread.remove(job.job) {
                    found.add(job.job, key_of(job));
                }
            })
            .await?;
        }
        while !unread.is_empty() {
            let jobs = unread.pop_first(db.page_size());
            for job in db.read(ReadDeferredKeys { jobs, keys: self.limits.clone() }).await? {
                found.add(job.job, key_of(&job));
            }
        }
        for (job, key) in self.running(db).await? {
            if sought.jobs.contains(job) {
                found.add(job, Some(key));
            }
        }
        Ok(found)
    }

    pub(super) async fn chains<R: Reader>(
        &self,
        db: &mut R,
        keys: BTreeSet<OrderKey>,
    ) -> Result<Chains, R::Error> {
        let mut chains = Chains::from_iter(keys.into_iter().map(|key| (key, Chain::default())));
        if chains.is_empty() {
            return Ok(chains);
        }
        self.scan_lanes(db, (LaneSeq(1), LaneSeq(i64::MAX)), &mut |job| append(&mut chains, job))
            .await?;
        let in_lanes = Vec::from_iter(chains.values().map(|chain| chain.waiting.len()));
        self.append_parked(db, &mut chains).await?;
        let mut listed = IdSet::default();
        for (job, key) in self.running(db).await? {
            listed.insert(job);
            chains.entry(key).and_modify(|chain| chain.running.push(job));
        }
        for (chain, in_lanes) in chains.values_mut().zip(in_lanes) {
            chain.waiting.rotate_left(in_lanes);
            chain.waiting.retain(|job| listed.insert(*job));
        }
        Ok(chains)
    }

    /// Appends each key's waiting head, wherever it is, and then its parked jobs.
    async fn append_parked<R: Reader>(
        &self,
        db: &mut R,
        chains: &mut Chains,
    ) -> Result<(), R::Error> {
        let queue = || self.queue.clone();
        let read = *db.read(ReadFlow { queue: queue() }).await?;
        let epoch = read.settings.map(|settings| settings.epoch);
        let flow = read.flow.filter(|flow| Some(flow.epoch) == epoch);
        // After a change of the arguments, claims discard the heads, and place the parked jobs again by id.
        let mut unplaced_after = flow.as_ref().map_or(Some(JobId(0)), |flow| flow.rekey_after);
        let stored =
            if flow.is_some() { Vec::from_iter(chains.keys().cloned()) } else { Vec::new() };
        for keys in stored.chunks(db.page_size()) {
            let searches = keys.iter().map(|key| (key.clone(), true)).collect();
            let orders = ReadOrders { queue: queue(), keys: searches };
            let (orders, jobs) =
                db.read((orders, FindOrdered { queue: queue(), keys: keys.to_vec() })).await?;
            let heads = BTreeSet::from_iter(
                orders.iter().map(|read| (read.order.head, Some(read.order.key.clone()))),
            );
            for read in orders.into_iter().filter(|read| !read.head_has_left) {
                chains
                    .entry(read.order.key)
                    .and_modify(|chain| chain.waiting.push(read.order.head));
            }
            for job in jobs {
                let is_placed = unplaced_after.is_none_or(|after| job.job <= after);
                if is_placed && !heads.contains(&(job.job, key_of(&job))) {
                    append(chains, &job);
                }
            }
        }
        while let Some(after) = unplaced_after {
            let page =
                db.read(FindParked { queue: queue(), keys: self.limits.clone(), after }).await?;
            page.iter().for_each(|job| append(chains, job));
            unplaced_after = page.last().map(|job| job.job);
        }
        Ok(())
    }

    /// Visits at least the unclaimed jobs between two positions, in order.
    async fn scan_lanes<R: Reader>(
        &self,
        db: &mut R,
        (first, last): (LaneSeq, LaneSeq),
        visit: &mut (dyn FnMut(&Arrival) + Send),
    ) -> Result<(), R::Error> {
        let mut after = LaneSeq(first.0 - 1);
        while after < last {
            let limit = (last.0 - after.0).min(db.page_size() as i64);
            let page = db
                .read(ListInLanes {
                    queue: self.queue.clone(),
                    keys: self.limits.clone(),
                    after,
                    limit,
                })
                .await?;
            page.iter().for_each(&mut *visit);
            let end = page.get(limit as usize - 1).and_then(|job| job.position);
            after = end.map_or(last, |at| at.lane_seq);
        }
        Ok(())
    }

    async fn running<R: Reader>(&self, db: &mut R) -> Result<Vec<(JobId, OrderKey)>, R::Error> {
        let attempts =
            db.read(FindRunning { queue: self.queue.clone(), keys: self.limits.clone() }).await?;
        Ok(attempts
            .iter()
            .filter_map(|(of, _)| Some((of.job, order_key(&of.group, of.order.as_ref())?)))
            .collect())
    }
}
