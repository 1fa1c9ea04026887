//! Moves ordered jobs to another queue without breaking their order (docs/internals/limits.md).

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::chores::paged;
use super::{Arrival, Flow, FlowChanges, FlowRead, Limits, Order, OrderKey, OrderRead, PAGE};
use crate::ids::{JobId, LaneId};
use crate::names::QueueName;
use crate::operation::books::len;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::step::ask::{
    ChangeDeferred, FindOrdered, ListOrders, LockLanes, MoveParked, ReadFlow, ReadOrders, StoreFlow,
};

/// The ordering keys that one transaction moves.
pub(crate) const KEYS: i64 = 250;

/// Moves a page of ordering keys, each with all its parked jobs, between two queues that are ordered by the same argument.
/// Run [sorting claims](crate::ops::ClaimLimited::sorting) on both first.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MoveOrdered {
    from: QueueName,
    to: QueueName,
    lanes: BTreeMap<LaneId, LaneId>,
    group: Option<String>,
    first: OrderKey,
}

/// The result of [`MoveOrdered`].
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct OrderedMove {
    /// How many jobs were moved.
    pub moved: u64,
    /// The jobs of the keys that stay, because their heads are running or could not keep their places.
    pub left: Vec<JobId>,
    /// The move of the next page.
    pub next: Option<MoveOrdered>,
}

/// The states of two locked queues.
pub(crate) struct Queues {
    source: Flow,
    target: Flow,
    has_same_groups: bool,
}

impl MoveOrdered {
    /// Moves the first keys of a queue, or of one of its groups. `lanes` gives the destination of each of its lanes.
    #[must_use]
    pub fn new(
        (from, to): (QueueName, QueueName),
        lanes: BTreeMap<LaneId, LaneId>,
        group: Option<String>,
    ) -> Self {
        let first = OrderKey::new(group.clone().unwrap_or_default(), String::new());
        Self { from, to, lanes, group, first }
    }

    fn destination(&self, job: &Arrival) -> Option<(JobId, LaneId)> {
        Some((job.job, *self.lanes.get(&job.lane)?))
    }

    /// Moves those of `jobs` that are parked, in their order.
    async fn move_parked<T: Transaction>(
        &self,
        tx: &mut T,
        jobs: impl Iterator<Item = &Arrival>,
    ) -> Result<BTreeSet<JobId>, Stop> {
        let jobs: Vec<_> = jobs.filter_map(|job| self.destination(job)).collect();
        let mut moved = BTreeSet::new();
        for page in jobs.chunks(PAGE as usize) {
            let page = tx.ask(MoveParked { jobs: page.to_vec() }).await?;
            moved.extend(page.into_iter().map(|(job, _)| job));
        }
        Ok(moved)
    }

    /// Moves heads that wait for a time, as in backoff. Each becomes the head of its key in the new queue, unless that has one.
    async fn move_deferred_heads<T: Transaction>(
        &self,
        tx: &mut T,
        heads: Vec<(&OrderKey, &Arrival)>,
        target: Flow,
    ) -> Result<Vec<JobId>, Stop> {
        let keys = Some(heads.iter().map(|(key, _)| (*key).clone()).collect());
        let held = tx.ask(ReadOrders { queue: self.to.clone(), keys }).await?;
        let (mut orders, mut change) = (Vec::new(), 0);
        for (key, head) in heads {
            let held = held.iter().find(|read| read.order.key == *key);
            let is_free = held.is_none_or(|read| {
                has_no_head(read) && read.successor.is_none() && !read.is_halted()
            });
            let Some((job, to)) = self.destination(head).filter(|_| is_free) else { continue };
            if !tx.ask(ChangeDeferred { job, run_at: None, to: Some(to) }).await?.is_empty() {
                orders.push(Order::new(key.clone(), job, 0, target.counter));
                change += i64::from(held.is_none());
            }
        }
        let moved = orders.iter().map(|order| order.head).collect();
        tx.ask(store(&self.to, target, (orders, Vec::new()), change)).await?;
        Ok(moved)
    }

    /// Locks both queues. Returns `None` unless they are sorted, and ordered by the same argument.
    pub(crate) async fn lock<T: Transaction>(&self, tx: &mut T) -> Result<Option<Queues>, Stop> {
        let from = || self.from.clone();
        let to = || self.to.clone();
        let locks = (LockLanes { queue: from().min(to()) }, LockLanes { queue: from().max(to()) });
        let (_, source, target) =
            tx.ask((locks, ReadFlow { queue: from() }, ReadFlow { queue: to() })).await?;
        let Some(((old, source), (new, target))) = sorted(*source).zip(sorted(*target)) else {
            return Ok(None);
        };
        let queues = Queues { source, target, has_same_groups: old.group_arg() == new.group_arg() };
        Ok((old.order_arg() == new.order_arg()).then_some(queues))
    }

    /// Moves the keys that are not halted, and in which every job `may_move`. Returns their moved jobs, and their jobs that stay.
    pub(crate) async fn move_keys<T: Transaction>(
        &self,
        tx: &mut T,
        Queues { source, target, has_same_groups }: Queues,
        keys: Vec<OrderKey>,
        may_move: impl Fn(JobId) -> bool,
    ) -> Result<(BTreeSet<JobId>, Vec<JobId>), Stop> {
        let (mut orders, mut jobs) = tx
            .ask((
                ReadOrders { queue: self.from.clone(), keys: Some(keys.clone()) },
                FindOrdered { queue: self.from.clone(), keys },
            ))
            .await?;
        let mut barred = BTreeSet::from_iter(
            jobs.iter().filter(|job| !may_move(job.job)).filter_map(Arrival::order_key),
        );
        // A halt belongs to its queue, so the key's jobs would start in the new one.
        barred.extend(
            orders.iter().filter(|read| read.is_halted()).map(|read| read.order.key.clone()),
        );
        orders.retain(|read| !barred.contains(&read.order.key));
        jobs.retain(|job| job.order_key().is_some_and(|key| !barred.contains(&key)));

        let by_head: BTreeMap<_, _> =
            orders.iter().map(|of| (of.order.head, &of.order.key)).collect();
        let (mut heads, successors): (Vec<_>, Vec<_>) =
            jobs.into_iter().partition(|job| by_head.contains_key(&job.job));
        // A head may be deferred before its attempt is released, which needs its key's row.
        let unreleased = orders.iter().filter(|read| read.order.running > 0);
        let unreleased = BTreeSet::from_iter(unreleased.map(|read| read.order.head));
        heads.retain(|head| !unreleased.contains(&head.job));
        let mut moved = self.move_parked(tx, heads.iter()).await?;
        let deferred = heads.iter().filter(|head| !moved.contains(&head.job));
        let deferred: Vec<_> = deferred.map(|head| (by_head[&head.job], head)).collect();
        if !deferred.is_empty() && has_same_groups {
            moved.extend(self.move_deferred_heads(tx, deferred, target).await?);
        }
        let ended =
            orders.iter().filter(|read| has_no_head(read) || moved.contains(&read.order.head));
        let ended: BTreeSet<_> = ended.map(|read| read.order.key.clone()).collect();
        let follows = |job: &&Arrival| job.order_key().is_some_and(|key| ended.contains(&key));
        let followers = Vec::from_iter(successors.iter().filter(follows));
        moved.extend(self.move_parked(tx, followers.into_iter()).await?);

        let all = by_head.keys().copied().chain(successors.iter().map(|job| job.job));
        let left = all.filter(|job| !moved.contains(job)).collect();
        let ended = Vec::from_iter(ended);
        let change = -len(&ended);
        tx.ask(store(&self.from, source, (Vec::new(), ended), change)).await?;
        Ok((moved, left))
    }
}

impl Operation for MoveOrdered {
    /// `None` if the limits of either queue have changed since it was sorted.
    type Outcome = Option<OrderedMove>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Option<OrderedMove>> {
        let queues = self.lock(tx).await?.ok_or(End::With(None))?;
        let list =
            ListOrders { queue: self.from.clone(), from: self.first.clone(), limit: KEYS + 1 };
        let mut keys = tx.ask(list).await?;
        keys.retain(|key| self.group.as_ref().is_none_or(|group| key.group == *group));
        let (keys, next) = paged(keys, KEYS);
        let (moved, left) = self.move_keys(tx, queues, keys, |_| true).await?;
        let next = next.map(|first| Self { first, ..self.clone() });
        Ok(Some(OrderedMove { moved: moved.len() as u64, left, next }))
    }
}

/// A queue's limits and state, if all its parked jobs have their current keys.
fn sorted(read: FlowRead) -> Option<(Limits, Flow)> {
    let (settings, flow) = (read.settings?, read.flow?);
    let is_sorted = flow.epoch == settings.epoch && flow.rekey_after.is_none();
    Some((settings.limits.filter(|_| is_sorted)?, flow))
}

const fn has_no_head(read: &OrderRead) -> bool {
    read.head_has_left && read.order.running == 0
}

/// Stores new ordering keys and deletes ended ones, which changes their number by `change`.
fn store(
    queue: &QueueName,
    mut flow: Flow,
    (orders, ended): (Vec<Order>, Vec<OrderKey>),
    change: i64,
) -> Option<StoreFlow> {
    if orders.is_empty() && ended.is_empty() {
        return None;
    }
    flow.revision += 1;
    flow.heads += change;
    let (groups, idle, attempts, released) = Default::default();
    let changes =
        FlowChanges::new(queue.clone(), flow, groups, idle, orders, ended, attempts, released);
    Some(StoreFlow { changes: Box::new(changes) })
}
