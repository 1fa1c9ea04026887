//! Decides which ordering keys move whole, stay or are split.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::route::Route;
use super::{Memory, PAGE_MAX};
use crate::action::order::{Chain, Ordered, Sought};
use crate::action::{Coverage, Effect, IdSet, Note, Reader, Request, Sent, Verb};
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::flow::OrderKey;
use crate::flow::moves::{KEYS, MoveOrdered};
use crate::ids::{JobId, LaneSeq};
use crate::operation::{Ended, Operation, Transaction};
use crate::step::ask::SurveyJobs;

/// Moves whole ordering keys in one transaction. Their queue must be sorted first.
#[derive(Clone, Debug)]
pub struct KeyPage {
    /// Where they go.
    pub route: Arc<Route>,
    /// Whether the new queue must be sorted too, so that its heads are current.
    pub sorts_target: bool,
    /// The last position that must be sorted, unless that is all of them.
    pub sorts_to: Option<LaneSeq>,
    pub(super) keys: Vec<OrderKey>,
    pub(super) jobs: Vec<JobId>,
    /// Whether a key that has gained a job takes it along. Otherwise that key stays.
    pub(super) takes_new_jobs: bool,
}

/// What a move means for the jobs that leave ordered queues.
#[derive(Debug, Default)]
pub(super) struct Verdicts {
    /// Keys with deferred heads. They move first, before jobs of other queues can take the heads' places.
    early_pages: VecDeque<KeyPage>,
    pages: VecDeque<KeyPage>,
    /// Jobs that have no key, or whose key moves or is split.
    cleared: IdSet,
    /// Jobs that have a key, but no place in it while they are deferred.
    unplaced: IdSet,
    pub(super) losing_order: IdSet,
    /// For each head that leaves its key, the next head.
    pub(super) freed: BTreeMap<JobId, JobId>,
}

impl Verdicts {
    pub(super) fn next_page(&mut self) -> Option<KeyPage> {
        self.early_pages.pop_front().or_else(|| self.pages.pop_front())
    }

    /// Whether a job must not go to a queue with the same order.
    pub(super) fn stays(&self, row: &SurveyedJob) -> bool {
        let has_no_place = self.unplaced.contains(row.job) && row.stored == Stored::Deferred;
        !has_no_place && !self.cleared.contains(row.job)
    }
}

/// Judges the keys of one queue's selected jobs. `new_heads` has the keys that deferred heads of other queues will take.
pub(super) async fn judge<R: Reader>(
    db: &mut R,
    request: &Request,
    route: &Arc<Route>,
    sought: &Sought,
    new_heads: &mut BTreeSet<OrderKey>,
    memory: &mut Memory,
) -> Result<(), R::Error> {
    let Some(source) = &route.source else { return Ok(()) };
    let found = source.keys_of(db, sought).await?;
    let Some(target) = &route.target else {
        memory.verdicts.losing_order.extend(found.with_key.iter());
        let leaving = IdSet::from_iter(sought.jobs.iter().filter(|job| request.may_change(*job)));
        let heads = source.next_heads(db, found.keys, &leaving).await?;
        memory.verdicts.freed.extend(heads.into_iter().map(|(next, head)| (head, next)));
        return Ok(());
    };
    let chains = source.chains(db, found.keys).await?;
    memory.verdicts.cleared.extend(found.without_key.iter());
    memory.verdicts.unplaced.extend(found.with_key.iter());
    let deferred = chains.iter().filter(|(_, chain)| memory.has_deferred_head(chain));
    let deferred = deferred.map(|(key, _)| key.clone()).collect();
    let vacant = vacant_keys(db, source, target, deferred).await?;

    let mut chains = Vec::from_iter(chains);
    chains.retain(|(_, chain)| chain.waiting.iter().any(|job| sought.jobs.contains(*job)));
    chains.sort_unstable_by_key(|(_, chain)| chain.head());
    for (key, chain) in chains {
        chain.waiting.iter().for_each(|job| _ = memory.verdicts.unplaced.remove(*job));
        // If the whole queue or group is selected, any other job has only just arrived.
        let is_selected = request.coverage != Coverage::Part
            || chain.waiting.iter().all(|job| sought.jobs.contains(*job));
        let moves_whole = is_selected
            && chain.running.is_empty()
            && !chain.is_halted
            && chain.waiting.iter().all(|job| request.may_change(*job))
            && (!memory.has_deferred_head(&chain)
                || vacant.contains(&key) && new_heads.insert(key.clone()));
        if moves_whole {
            memory.move_whole(request, route, key, chain);
        } else if !is_selected || matches!(request.verb, Verb::Move { splits_keys: true, .. }) {
            let leaves = |job| sought.jobs.contains(job) && request.may_split_off(job);
            memory.note_next_head(request, &chain, leaves);
            chain
                .waiting
                .into_iter()
                .filter(|job| leaves(*job))
                .for_each(|job| memory.split_off(job));
        }
    }
    Ok(())
}

/// Those of the keys in which a deferred head would also be the head in the new queue.
async fn vacant_keys<R: Reader>(
    db: &mut R,
    source: &Ordered,
    target: &Ordered,
    keys: BTreeSet<OrderKey>,
) -> Result<BTreeSet<OrderKey>, R::Error> {
    if source.limits.group_arg() != target.limits.group_arg() {
        return Ok(BTreeSet::new());
    }
    let mut chains = target.chains(db, keys).await?;
    chains.retain(|_, chain| chain.head().is_none() && !chain.is_halted);
    Ok(chains.into_keys().collect())
}

impl Memory {
    fn has_deferred_head(&self, chain: &Chain) -> bool {
        chain.head().is_some_and(|head| self.loose.contains(head))
    }

    fn note_next_head(&mut self, request: &Request, chain: &Chain, leaves: impl Fn(JobId) -> bool) {
        if let Some((next, head)) = chain.freed_by(leaves).filter(|_| request.wants_advice) {
            self.verdicts.freed.insert(head, next);
        }
    }

    fn split_off(&mut self, job: JobId) {
        self.verdicts.cleared.insert(job);
        self.verdicts.losing_order.insert(job);
        if self.parked.remove(job) {
            self.split.push_back(job);
        }
    }

    fn move_whole(&mut self, request: &Request, route: &Arc<Route>, key: OrderKey, chain: Chain) {
        let is_early = self.has_deferred_head(&chain);
        for &job in &chain.waiting {
            self.verdicts.cleared.insert(job);
            self.loose.remove(job);
            self.parked.remove(job);
        }
        let pages =
            if is_early { &mut self.verdicts.early_pages } else { &mut self.verdicts.pages };
        let sorts_target = is_early || pages.is_empty();
        match pages.back_mut() {
            Some(page) if page.route.from == route.from && page.has_room() => {
                page.keys.push(key);
                page.jobs.extend(chain.waiting);
            }
            _ => pages.push_back(KeyPage {
                route: Arc::clone(route),
                sorts_target,
                sorts_to: None,
                keys: Vec::from([key]),
                jobs: chain.waiting,
                takes_new_jobs: request.coverage != Coverage::Part && request.previewed.is_none(),
            }),
        }
    }
}

impl KeyPage {
    const fn has_room(&self) -> bool {
        self.keys.len() < KEYS as usize && self.jobs.len() < 10 * PAGE_MAX
    }
}

impl Operation for KeyPage {
    /// `None` if the limits of either queue have changed since it was sorted.
    type Outcome = Option<Sent>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Option<Sent>> {
        let Route { from, to, lanes, .. } = &*self.route;
        let between =
            MoveOrdered::new((from.clone(), to.clone()), lanes.iter().copied().collect(), None);
        let Some(queues) = between.lock(tx).await? else { return Ok(None) };
        let planned = IdSet::from_iter(self.jobs);
        let may_move = |job| self.takes_new_jobs || planned.contains(job);
        let (moved, _) = between.move_keys(tx, queues, self.keys, may_move).await?;

        let mut sent = Sent::default();
        let left = planned.iter().filter(|job| !moved.contains(job));
        sent.notes.extend(left.map(|job| Note::of(Effect::LeftBehind, job)));
        let jobs = Vec::from_iter(moved.into_iter().filter(|job| !planned.contains(*job)));
        for row in
            tx.ask((!jobs.is_empty()).then_some(SurveyJobs { jobs })).await?.unwrap_or_default()
        {
            sent.notes.push(Note::of(Effect::Changed, row.job));
            sent.jobs.push(SurveyedJob { queue: from.as_str().into(), ..row });
        }
        Ok(Some(sent))
    }
}
