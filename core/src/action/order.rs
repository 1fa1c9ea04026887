//! Reads the jobs of ordering keys in the order in which they will run, without sorting their queue.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::survey::read_rows;
use super::{IdSet, Reader};
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::flow::{Arrival, Limits, OrderKey};
use crate::ids::{JobId, LaneSeq};
use crate::names::QueueName;
use crate::step::ask::{
    FindOrdered, FindParked, FindRunning, ListInLanes, ReadDeferredKeys, ReadFlow, ReadLimits,
    ReadOrders,
};

/// The most cancelled jobs whose keys are in memory at once. Each round scans the lanes again.
const ROUND_MAX: usize = 50_000;

/// The most unselected jobs in lanes that are read only to report which jobs start.
const ADVICE_SCAN_MAX: usize = 10_000;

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
    /// The positions of those in lanes, which come from the same sequence as ids.
    positions: IdSet,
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
    pub(super) is_halted: bool,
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
            freed.extend(queues[at].next_heads(db, found.keys, leaving).await?);
        }
    }
    Ok(Vec::from_iter(freed))
}

impl Sought {
    pub(super) fn add(&mut self, row: &SurveyedJob) {
        self.jobs.insert(row.job);
        if let Stored::InLane(at) = row.stored {
            self.positions.insert(JobId(at.0));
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
        (next != head && !self.is_halted && self.running.iter().all(|job| leaves(*job)))
            .then_some((next, head))
    }
}

fn append(chains: &mut Chains, job: &Arrival) {
    if let Some(chain) = job.order_key().and_then(|key| chains.get_mut(&key)) {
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
        let last = sought.positions.iter().next_back().map_or(0, |at| at.0);
        let mut reached = 0;
        for JobId(position) in sought.positions.iter() {
            if position <= reached {
                continue;
            }
            let limit = db.page_size().min((last - position + 1) as usize);
            let (page, end) = self.list(db, LaneSeq(position - 1), limit).await?;
            for job in page {
                if unread.remove(job.job) {
                    found.add(job.job, job.order_key());
                }
            }
            reached = end.map_or(last, |end| end.0);
        }
        while !unread.is_empty() {
            let jobs = unread.pop_first(db.page_size());
            for job in db.read(ReadDeferredKeys { jobs, keys: self.limits.clone() }).await? {
                found.add(job.job, job.order_key());
            }
        }
        for (job, key) in self.running(db).await? {
            if sought.jobs.contains(job) {
                found.add(job, Some(key));
            }
        }
        Ok(found)
    }

    /// The new and the old head of each key whose head is among `leaving`. This is advice, so it gives up on a long backlog.
    pub(super) async fn next_heads<R: Reader>(
        &self,
        db: &mut R,
        keys: BTreeSet<OrderKey>,
        leaving: &IdSet,
    ) -> Result<Vec<(JobId, JobId)>, R::Error> {
        let (chains, is_complete) =
            self.chain_fronts(db, keys, ADVICE_SCAN_MAX + leaving.len()).await?;
        let leaves = |job| leaving.contains(job);
        let is_undecided =
            |chain: &Chain| chain.running.iter().chain(&chain.waiting).copied().all(leaves);
        if !is_complete && chains.values().any(is_undecided) {
            db.give_up("the next jobs of ordering keys", "the queue's backlog is too long");
        }
        Ok(chains.values().filter_map(|chain| chain.freed_by(leaves)).collect())
    }

    pub(super) async fn chains<R: Reader>(
        &self,
        db: &mut R,
        keys: BTreeSet<OrderKey>,
    ) -> Result<Chains, R::Error> {
        Ok(self.chain_fronts(db, keys, usize::MAX).await?.0)
    }

    /// Reads at most `budget` jobs of the lanes. Also returns whether that was enough.
    async fn chain_fronts<R: Reader>(
        &self,
        db: &mut R,
        keys: BTreeSet<OrderKey>,
        mut budget: usize,
    ) -> Result<(Chains, bool), R::Error> {
        let mut chains = Chains::from_iter(keys.into_iter().map(|key| (key, Chain::default())));
        if chains.is_empty() {
            return Ok((chains, true));
        }
        let mut unread_after = Some(LaneSeq(0));
        while let Some(after) = unread_after
            && budget > 0
        {
            let limit = budget.min(db.page_size());
            let (page, end) = self.list(db, after, limit).await?;
            page.iter().for_each(|job| append(&mut chains, job));
            budget -= page.len();
            unread_after = end;
        }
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
        Ok((chains, unread_after.is_none()))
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
            let orders = ReadOrders { queue: queue(), keys: Some(keys.to_vec()) };
            let (orders, jobs) =
                db.read((orders, FindOrdered { queue: queue(), keys: keys.to_vec() })).await?;
            let heads = BTreeSet::from_iter(
                orders.iter().map(|read| (read.order.head, Some(read.order.key.clone()))),
            );
            for read in orders {
                let Some(chain) = chains.get_mut(&read.order.key) else { continue };
                chain.is_halted = read.is_halted();
                if !read.head_has_left {
                    chain.waiting.push(read.order.head);
                }
            }
            for job in jobs {
                let is_placed = unplaced_after.is_none_or(|after| job.job <= after);
                if is_placed && !heads.contains(&(job.job, job.order_key())) {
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

    /// Returns a page of the lanes' jobs, and its last position if it is full.
    async fn list<R: Reader>(
        &self,
        db: &mut R,
        after: LaneSeq,
        limit: usize,
    ) -> Result<(Vec<Arrival>, Option<LaneSeq>), R::Error> {
        let Self { queue, limits: keys } = self.clone();
        let page = db.read(ListInLanes { queue, keys, after, limit: limit as i64 }).await?;
        let end = page.get(limit - 1).and_then(|job| job.position).map(|at| at.lane_seq);
        Ok((page, end))
    }

    async fn running<R: Reader>(&self, db: &mut R) -> Result<Vec<(JobId, OrderKey)>, R::Error> {
        let attempts =
            db.read(FindRunning { queue: self.queue.clone(), keys: self.limits.clone() }).await?;
        Ok(attempts.iter().filter_map(|(of, _)| Some((of.job, of.order_key()?))).collect())
    }
}
