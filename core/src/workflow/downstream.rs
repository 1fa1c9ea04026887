//! Retries jobs together with everything that their failures stopped.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;

use crate::admin::retry::{RetryFailedOutcome, retry_jobs};
use crate::enqueue::append::lanes_of;
use crate::ids::{JobId, LaneId};
use crate::limits::RETRY_KEYED_MAX;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::step::ask::{DescribeJobs, ReadNeeds};
use crate::workflow::graph::{Bond, Need, Node, Waited};
use crate::workflow::promise::{PromiseKind, PromiseOutcome};

/// The most jobs that one statement looks up.
const LOOKUPS_MAX: usize = 1_000;

/// How far a retry affects a job or batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reach {
    /// It stays as it is, but those that need it are affected.
    Passes,
    /// It is retried if it failed or was cancelled, and so are its children or members.
    Retries,
}

fn is_cancelled(node: &Node) -> bool {
    node.outcome == Some(PromiseOutcome::Cancelled)
}

fn has_completed(node: &Node) -> bool {
    node.outcome == Some(PromiseOutcome::Completed)
}

/// How a retry of the target affects the owner. It passes through successes, so that an interrupted retry can be repeated.
/// A deliberate cancellation stops it, and so does a handler that has compensated.
fn reaches_owner(Need { owner, gates, wait, .. }: &Need) -> Option<Reach> {
    let is_waiting = matches!(wait, Some(Waited::Begun | Waited::Failed));
    if is_cancelled(owner) && !(*gates && owner.is_stopped) {
        None
    } else if owner.kind == PromiseKind::Batch {
        owner.is_strict.then_some(Reach::Passes)
    } else {
        let reach = if has_completed(owner) { Reach::Passes } else { Reach::Retries };
        (*gates || is_waiting).then_some(reach)
    }
}

/// Whether a retry of the owner includes the target, as one of its members or children.
fn reaches_target(Need { owner, target, child, wait, .. }: &Need) -> bool {
    if has_completed(target) {
        return false;
    }
    if owner.kind == PromiseKind::Batch {
        return !is_cancelled(owner);
    }
    match (child, wait) {
        (None, _) | (_, Some(Waited::Handled)) => false,
        _ if has_completed(owner) => false,
        (Some(_), Some(Waited::Failed)) => true,
        (Some(Bond::Detached), _) => false,
        // A child that was cancelled on its own may have lost a race.
        (Some(Bond::Attached), _) => {
            let with_owner =
                owner.outcome.or(owner.earlier_outcome) == Some(PromiseOutcome::Cancelled);
            !is_cancelled(target) || target.is_stopped || with_owner
        }
    }
}

/// Whether the owner spawned the target and has gone on without it.
#[must_use]
pub fn has_given_up(need: &Need) -> bool {
    need.child.is_some() && need.wait == Some(Waited::Handled)
}

/// The owners that can't be retried, because they were pruned or discarded. Their children would run for nobody.
async fn lost_owners(tx: &mut impl Transaction, needs: &[Need]) -> Result<BTreeSet<JobId>, Stop> {
    // A job whose body was kept is restored from its promise.
    let needs_row = |owner: &Node| {
        owner.kind == PromiseKind::Job
            && owner.outcome.is_some()
            && !owner.is_stopped
            && !owner.is_kept
    };
    let owners = needs.iter().filter(|need| reaches_target(need)).map(|need| need.owner);
    let mut lost: BTreeSet<JobId> = owners.filter(needs_row).map(|owner| owner.id).collect();
    for page in Vec::from_iter(lost.iter().copied()).chunks(LOOKUPS_MAX) {
        for stored in tx.ask(DescribeJobs { jobs: page.to_vec() }).await? {
            lost.remove(&stored.id);
        }
    }
    Ok(lost)
}

/// Finds those of some jobs that a workflow has continued without: as its children, or as the members or attached descendants
/// of those.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FindGivenUp {
    jobs: Vec<JobId>,
}

impl FindGivenUp {
    /// Checks these jobs.
    #[must_use]
    pub const fn new(jobs: Vec<JobId>) -> Self {
        Self { jobs }
    }
}

impl Operation for FindGivenUp {
    /// Each such job, with that workflow.
    type Outcome = BTreeMap<JobId, JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let mut given_up = BTreeMap::new();
        // The ancestors that the search has climbed to, each with the jobs below it. Spawning cannot form a cycle.
        let mut level: BTreeMap<_, _> =
            self.jobs.iter().map(|job| (*job, Vec::from([*job]))).collect();
        while !level.is_empty() {
            let below = mem::take(&mut level);
            let read =
                ReadNeeds { jobs: below.keys().copied().collect(), on_them: true, limit: i64::MAX };
            for need in tx.ask(read).await? {
                let jobs = below.get(&need.target.id).into_iter().flatten();
                if has_given_up(&need) {
                    given_up.extend(jobs.map(|job| (*job, need.owner.id)));
                } else if need.child == Some(Bond::Attached)
                    || need.owner.kind == PromiseKind::Batch
                {
                    level.entry(need.owner.id).or_default().extend(jobs);
                }
            }
        }
        Ok(given_up)
    }
}

/// A search of the graph.
#[derive(Default)]
struct Search {
    reached: BTreeSet<JobId>,
    retried: BTreeSet<JobId>,
    given_up: BTreeSet<JobId>,
    /// Those whose owners, and those whose targets, are still to be read.
    above: Vec<JobId>,
    below: Vec<JobId>,
    targets: BTreeMap<JobId, Vec<JobId>>,
}

impl Search {
    fn reach(&mut self, job: JobId, reach: Reach) {
        if self.reached.insert(job) {
            self.above.push(job);
        }
        if reach == Reach::Retries && !self.given_up.contains(&job) && self.retried.insert(job) {
            self.below.push(job);
        }
    }

    fn follow(&mut self, need: &Need, to: JobId, reach: Option<Reach>) {
        self.targets.entry(need.owner.id).or_default().push(need.target.id);
        reach.into_iter().for_each(|reach| self.reach(to, reach));
    }

    /// The jobs to retry, each after all that it needs.
    fn order(mut self) -> Vec<JobId> {
        let (mut order, mut seen) = (Vec::new(), BTreeSet::new());
        let mut path: Vec<_> = self.retried.iter().rev().map(|job| (*job, false)).collect();
        while let Some((job, is_ready)) = path.pop() {
            if is_ready {
                order.extend(self.retried.get(&job));
            } else if seen.insert(job) {
                path.push((job, true));
                let targets = self.targets.remove(&job).unwrap_or_default();
                path.extend(targets.into_iter().rev().map(|target| (target, false)));
            }
        }
        order
    }
}

/// Finds the jobs that a downstream retry of some jobs or batches covers, each after all that it needs. The list also has
/// batches and unfinished jobs, which a retry leaves alone.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FindDownstream {
    roots: Vec<JobId>,
    are_named: bool,
}

impl FindDownstream {
    /// Starts from these jobs or batches.
    #[must_use]
    pub const fn new(roots: Vec<JobId>) -> Self {
        Self { roots, are_named: true }
    }

    /// Starts from jobs that a filter has matched, except for the children whose parents have continued without them.
    #[must_use]
    pub const fn matched(roots: Vec<JobId>) -> Self {
        Self { roots, are_named: false }
    }
}

impl Operation for FindDownstream {
    type Outcome = Vec<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<JobId>> {
        let mut search = Search::default();
        let roots = BTreeSet::from_iter(self.roots);
        roots.iter().for_each(|root| search.reach(*root, Reach::Retries));
        let read = |jobs: Vec<JobId>, on_them| {
            (!jobs.is_empty()).then_some(ReadNeeds { jobs, on_them, limit: i64::MAX })
        };
        while !search.above.is_empty() || !search.below.is_empty() {
            let (above, below) = (mem::take(&mut search.above), mem::take(&mut search.below));
            let (above, below) = tx.ask((read(above, true), read(below, false))).await?;
            let (above, below) = (above.unwrap_or_default(), below.unwrap_or_default());
            // However it was reached, a child stays as it is if the job that spawned it has gone on without it.
            let given_up = above.iter().filter(|need| has_given_up(need));
            let given_up: BTreeSet<_> = given_up
                .map(|need| need.target.id)
                .filter(|id| !(self.are_named && roots.contains(id)))
                .collect();
            given_up.iter().for_each(|job| _ = search.retried.remove(job));
            search.given_up.extend(&given_up);
            for need in above.iter().filter(|need| !given_up.contains(&need.target.id)) {
                search.follow(need, need.owner.id, reaches_owner(need));
            }
            let lost = lost_owners(tx, &below).await?;
            for need in below.iter().filter(|need| !given_up.contains(&need.owner.id)) {
                let is_reached = reaches_target(need) && !lost.contains(&need.owner.id);
                search.follow(need, need.target.id, is_reached.then_some(Reach::Retries));
            }
        }
        Ok(search.order())
    }
}

/// Retries some jobs in one transaction, so that none can start before the others are pending again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RetryTogether {
    jobs: BTreeSet<JobId>,
    /// Those of them that were not named by the caller, but found by a search.
    found: Vec<JobId>,
}

impl RetryTogether {
    /// The transactions that retry these jobs, in their order. [`FindDownstream`] has found them from `roots`.
    pub fn pages(jobs: &[JobId], roots: &[JobId]) -> impl Iterator<Item = Self> {
        let roots = BTreeSet::from_iter(roots.iter().copied());
        jobs.chunks(RETRY_KEYED_MAX as usize).map(move |page| {
            let jobs: BTreeSet<_> = page.iter().copied().collect();
            Self { found: jobs.difference(&roots).copied().collect(), jobs }
        })
    }
}

impl Operation for RetryTogether {
    /// With the lanes to announce. `None` if nothing was retried, because a parent has gone on without one of the jobs since
    /// the search: search again.
    type Outcome = Option<(RetryFailedOutcome, Vec<LaneId>)>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let taken = retry_jobs(tx, self.jobs.into_iter(), None).await?;
        // A parent acts on a child's failure under the lock that the retry has taken, so one of the two sees the other.
        let read = ReadNeeds { jobs: self.found, on_them: true, limit: i64::MAX };
        let needs = tx.ask((!read.jobs.is_empty()).then_some(read)).await?;
        if needs.iter().flatten().any(has_given_up) {
            return Err(End::With(None));
        }
        let lanes = lanes_of(&taken.moved);
        Ok(Some((RetryFailedOutcome::of(taken), lanes)))
    }
}
