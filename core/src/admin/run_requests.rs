//! Runs requests that callers made in their own transactions.
//!
//! A request is removed by the transaction that does what it asks for. So it takes effect once, whatever
//! happens to the process that runs it, and however many look. Each run finds only the first request for a job: they
//! are run in their order. Retries also keep their order across jobs, because a parent fails again if it resumes before its child.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;

use super::cancel_running::{NEVER_BEGUN, close_cancelled};
use super::retry::{KeysTaken, retry_keeping_requests};
use crate::action::IdSet;
use crate::action::retry::requested::{find_batches, revive};
use crate::action::retry::together::Retried;
use crate::admin::cancel::CancelReady;
use crate::admin::cancel_running::RequestCancels;
use crate::admin::request::{Asked, Request, RequestOutcome};
use crate::admin::withdraw::requests_for;
use crate::enqueue::append::lanes_of;
use crate::fault::{Field, UserError};
use crate::ids::{JobId, LaneId, RequestId};
use crate::job::{Location, Receipt, in_range};
use crate::limits::REQUESTS_AT_ONCE;
use crate::operation::books::{len, within};
use crate::operation::part::within_another;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::reply::Refusal;
use crate::state::JobState;
use crate::step::ask::{
    CancelDeferred, FindCancels, FindDeliberate, FindRequests, LocateJob, SettleRequests,
    WaitBriefly,
};
use crate::time::Span;

/// Runs requests that wait, oldest first, in one transaction.
///
/// It is the only operation that has several lanes' locks. It takes them only where they are free, and no fence beside them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RunRequests {
    after: RequestId,
    limit: i64,
}

/// The result of running requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct RequestsRun {
    /// The request after which the next run continues. `None`: no more wait.
    pub last: Option<RequestId>,
    /// Those that are done. The others have to be looked at again: a lane was busy, the job moved meanwhile, or jobs that run came first.
    pub done: Vec<(Request, RequestOutcome)>,
    /// The other jobs that the retries have revived.
    pub revived: Vec<JobId>,
    /// The lanes that have jobs again, because these were retried.
    pub lanes: Vec<LaneId>,
}

impl RunRequests {
    /// Runs up to `limit` requests beyond `after`.
    ///
    /// # Errors
    /// `limit` lies outside 1 to [`REQUESTS_AT_ONCE`].
    pub fn new(after: RequestId, limit: i64) -> Result<Self, UserError> {
        Ok(Self { after, limit: in_range(Field::Limit, limit, 1, REQUESTS_AT_ONCE)? })
    }
}

impl Operation for RunRequests {
    type Outcome = RequestsRun;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<RequestsRun> {
        let Self { after, limit } = self;
        let find = FindRequests { of: Vec::new(), after, limit };
        let ((), mut found) = tx.ask((WaitBriefly, find)).await?;
        within("requests beyond the limit", limit, len(&found))?;
        let end = first_waiting_for_cancel(tx, &found).await?;
        let is_in_turn = |id: RequestId| end.is_none_or(|end| id <= end);
        let last = found.iter().map(|request| request.id).rfind(|id| is_in_turn(*id));
        let is_held_back = |it: &Request| it.asked == Asked::Retry && !is_in_turn(it.id);
        found.truncate(found.iter().position(is_held_back).unwrap_or(found.len()));
        let nothing = RequestsRun { last, ..RequestsRun::default() };
        // Jobs are locked in this order by all.
        found.sort_by_key(|request| request.job);
        let (mut retries, mut cancels) = (Vec::new(), Vec::new());
        for request in found {
            match request.asked {
                Asked::Retry => retries.push(request),
                Asked::Cancel { grace } => cancels.push((request, grace)),
            }
        }
        let mut outcomes = Outcomes::default();
        let mut moved = retry(tx, retries, &mut outcomes).await?;
        let Retried { taken, withdrawn } = retry_related(tx, &moved, &mut outcomes).await?;
        let revived = taken.moved.iter().map(|(job, _)| *job).collect();
        moved.extend(taken.moved);
        cancels.retain(|(request, _)| !withdrawn.contains(&request.job));
        cancel(tx, cancels, &mut outcomes).await?;
        let Outcomes { changed, mut unchanged } = outcomes;
        // An earlier request that still waits may revive a failed job, which its cancellation must then find.
        let finds_failed = |(_, outcome): &(Request, RequestOutcome)| {
            *outcome == RequestOutcome::Left(JobState::Failed)
        };
        if unchanged.iter().any(finds_failed) {
            let done = changed.iter().chain(&unchanged).map(|(request, _)| request.id).collect();
            let waiting = oldest_besides(tx, done).await?;
            let is_next =
                |id: RequestId| is_in_turn(id) && waiting.is_none_or(|oldest| id < oldest);
            unchanged.retain(|it| !finds_failed(it) || is_next(it.0.id));
        }
        let settle = |done: &[(Request, RequestOutcome)]| SettleRequests {
            outcomes: done.iter().map(|(request, outcome)| (request.id, *outcome)).collect(),
        };
        if changed.is_empty() && unchanged.is_empty() {
            return Err(End::With(nothing));
        }
        // Settling records a cancellation, and so waits for any retry that is reviving its job.
        let cancelled = unchanged.iter().filter_map(cancelled_earlier);
        let look = Vec::from_iter(cancelled.map(|job| LocateJob { job }));
        let (settled, _, located) = tx.ask((settle(&changed), settle(&unchanged), look)).await?;
        if located.into_iter().flatten().any(|at| !at.state().is_terminal()) {
            return Err(Stop::Refused(Refusal::Conflict).into());
        }
        // The cancellation that others wait for may be among those left. Only a run that achieves nothing moves past it.
        let last = if end.is_some() { Some(after) } else { last };
        if settled < len(&changed) {
            // Another process has run some of them.
            return Err(End::With(RequestsRun { last, ..nothing }));
        }
        Ok(RequestsRun {
            last,
            done: [changed, unchanged].concat(),
            revived,
            lanes: lanes_of(&moved),
        })
    }
}

/// The oldest pending request that is not among these, nor behind one of them.
async fn oldest_besides<T: Transaction>(
    tx: &mut T,
    done: BTreeSet<RequestId>,
) -> Result<Option<RequestId>, Stop> {
    let limit = done.len() as i64 + 1;
    let oldest = tx.ask(FindRequests { of: Vec::new(), after: RequestId(0), limit }).await?;
    Ok(oldest.into_iter().map(|request| request.id).find(|id| !done.contains(id)))
}

/// The job of a cancellation that found it cancelled already, or pruned.
fn cancelled_earlier((request, outcome): &(Request, RequestOutcome)) -> Option<JobId> {
    let has_ended =
        matches!(outcome, RequestOutcome::Left(JobState::Cancelled) | RequestOutcome::NotFound);
    (has_ended && request.asked != Asked::Retry).then_some(request.job)
}

/// If a job is to be cancelled and then retried, that takes more than one run. Returns the request after which retries must wait
/// for the next run. That keeps them in order, and lets the cancellation see the retries of the job's children.
async fn first_waiting_for_cancel<T: Transaction>(
    tx: &mut T,
    found: &[Request],
) -> Result<Option<RequestId>, Stop> {
    let [first, _, ..] = found else { return Ok(None) };
    let jobs = found.iter().map(|request| request.job).collect();
    let mut all = tx.ask(requests_for(jobs)).await?.unwrap_or_default();
    all.sort_by_key(|request| (request.job, request.id));
    let is_revived =
        |pair: &[Request]| pair[0].asked != Asked::Retry && pair[1].asked == Asked::Retry;
    let of_jobs = all.chunk_by(|a, b| a.job == b.job);
    let revived = of_jobs.filter(|of_job| of_job.windows(2).any(is_revived));
    // A leading retry holds nothing back.
    let ends = revived.map(|of_job| of_job[usize::from(of_job[0].asked == Asked::Retry)].id);
    // A lower id may have committed since the first read. Waiting for it would leave this run with nothing to do.
    Ok(ends.min().map(|id| id.max(first.id)))
}

/// Requests with what became of them.
#[derive(Default)]
struct Outcomes {
    /// This transaction has changed the job.
    changed: Vec<(Request, RequestOutcome)>,
    /// There was nothing to do. Others may have settled the request meanwhile.
    unchanged: Vec<(Request, RequestOutcome)>,
}

impl Outcomes {
    fn left(&mut self, request: Request, at: Option<Location>) {
        let state = |at: Location| RequestOutcome::Left(at.state());
        self.unchanged.push((request, at.map_or(RequestOutcome::NotFound, state)));
    }
}

/// Retries jobs, and returns them with their lanes. Those that can't be retried are located, to say why.
async fn retry<T: Transaction>(
    tx: &mut T,
    retries: Vec<Request>,
    outcomes: &mut Outcomes,
) -> Result<Vec<(JobId, LaneId)>, Stop> {
    // A cancellation that overlapped the repair of a batch has not stopped it from requesting a retry.
    let automatic = Vec::from_iter(retries.iter().filter(|it| it.is_automatic).map(|it| it.job));
    let find = (!automatic.is_empty()).then_some(FindDeliberate { jobs: automatic });
    let deliberate = tx.ask(find).await?.unwrap_or_default();
    let (spared, retries) =
        retries.into_iter().partition::<Vec<_>, _>(|it| deliberate.contains(&it.job));
    let stays_cancelled = |request| (request, RequestOutcome::Left(JobState::Cancelled));
    outcomes.unchanged.extend(spared.into_iter().map(stays_cancelled));

    let jobs = retries.iter().map(|request| request.job).collect();
    let KeysTaken { moved, conflicts } = retry_keeping_requests(tx, jobs, None, None).await?;
    let conflict = |of: &Request| conflicts.iter().find(|conflict| conflict.job == of.job);
    let (taken, retries) = retries.into_iter().partition::<Vec<_>, _>(|r| conflict(r).is_some());
    // While it isn't decided who has the key, the request waits.
    let is_held = |of: &Request| conflict(of).is_some_and(|conflict| conflict.holder.is_some());
    let taken = taken.into_iter().filter(is_held);
    outcomes.unchanged.extend(taken.map(|request| (request, RequestOutcome::KeyTaken)));
    let retried: BTreeSet<JobId> = moved.iter().map(|(job, _)| *job).collect();
    let (done, left) = retries.into_iter().partition::<Vec<_>, _>(|r| retried.contains(&r.job));
    outcomes.changed.extend(done.into_iter().map(|request| (request, RequestOutcome::Retried)));
    let located = tx.ask(left.iter().map(|r| LocateJob { job: r.job }).collect::<Vec<_>>()).await?;
    left.into_iter().zip(located).for_each(|(request, at)| outcomes.left(request, at));
    Ok(moved)
}

/// Retries what the failures of the `moved` jobs have stopped. A retry that has found no job may name a batch, which stands for
/// its members.
async fn retry_related<T: Transaction>(
    tx: &mut T,
    moved: &[(JobId, LaneId)],
    outcomes: &mut Outcomes,
) -> Result<Retried, Stop> {
    let mut missing = IdSet::default();
    for (request, outcome) in &outcomes.unchanged {
        if *outcome == RequestOutcome::NotFound && !request.is_automatic {
            missing.insert(request.job);
        }
    }
    let batches = find_batches(tx, missing).await?;
    let mut chosen = IdSet::from_iter(moved.iter().map(|(job, _)| *job));
    chosen.extend(batches.keys().copied());
    let retried = revive(tx, chosen).await?;

    for (request, outcome) in mem::take(&mut outcomes.unchanged) {
        let Some(batch) = batches.get(&request.job) else {
            outcomes.unchanged.push((request, outcome));
            continue;
        };
        if retried.taken.moved.iter().any(|(job, _)| batch.failed_members.contains(*job)) {
            outcomes.changed.push((request, RequestOutcome::Retried));
        } else {
            outcomes.unchanged.push((request, RequestOutcome::Left(batch.state)));
        }
    }
    Ok(retried)
}

/// Cancels jobs wherever they are. Those that moved meanwhile have no outcome, and are looked at again. While there are jobs that run, the
/// others have to wait: so no transaction has locks of lanes and fences.
async fn cancel<T: Transaction>(
    tx: &mut T,
    cancels: Vec<(Request, Span)>,
    outcomes: &mut Outcomes,
) -> Result<(), Stop> {
    let look: Vec<_> = cancels.iter().map(|(request, _)| LocateJob { job: request.job }).collect();
    let (mut ready, mut deferred, mut running) = (Vec::new(), Vec::new(), Vec::new());
    for ((request, grace), at) in cancels.iter().zip(tx.ask(look).await?) {
        match at {
            Some(at @ Location::Ready(_)) => ready.push(at),
            Some(Location::Deferred { .. }) => deferred.push(CancelDeferred { job: request.job }),
            Some(Location::Running(_)) => running.push((request.job, *grace)),
            None | Some(Location::Compact(_) | Location::Terminal { .. }) => {
                outcomes.left(*request, at);
            }
        }
    }
    let mut ends = BTreeMap::new();
    if let Some((_, grace)) = running.first().copied() {
        let alike = running.iter().filter(|(_, other)| *other == grace);
        let request = RequestCancels { jobs: alike.map(|(job, _)| *job).collect(), grace };
        let asked = within_another(tx, request).await?;
        ends.extend(asked.iter().map(|asked| (asked.receipt.job, RequestOutcome::Stopping)));
    } else {
        let cancelled = RequestOutcome::Left(JobState::Cancelled);
        for lane in CancelReady::in_each_lane(ready) {
            let jobs = within_another(tx, lane.unless_busy()).await?;
            ends.extend(jobs.into_iter().map(|job| (job, cancelled)));
        }
        let moved = tx.ask(deferred).await?;
        ends.extend(moved.into_iter().flatten().map(|(job, _)| (job, cancelled)));
    }
    let ended = |(request, _): (Request, Span)| Some((request, *ends.get(&request.job)?));
    outcomes.changed.extend(cancels.into_iter().filter_map(ended));
    Ok(())
}

/// Ends those of a worker's new attempts whose jobs are to be cancelled, before their handlers begin. For a claim that found
/// requests waiting. The outcome has these attempts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CancelClaimed {
    /// The attempts of the claim.
    pub receipts: Vec<Receipt>,
}

impl Operation for CancelClaimed {
    type Outcome = Vec<Receipt>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<Receipt>> {
        let Self { receipts } = self;
        let of = receipts.iter().map(|receipt| receipt.job).collect();
        let find = FindRequests { of, after: RequestId(0), limit: i64::MAX };
        // In this order: the leader makes a request to cancel an attempt of one that waits, in one transaction. One that is no
        // longer found by the first step is found by the second.
        let find = (WaitBriefly, find, FindCancels { receipts: receipts.clone() });
        let ((), waiting, requested) = tx.ask(find).await?;
        let cancels = waiting.iter().filter(|request| request.asked != Asked::Retry);
        let asked = requested.iter().map(|request| request.receipt.job);
        let jobs: BTreeSet<JobId> = cancels.map(|request| request.job).chain(asked).collect();
        let cancelled: Vec<Receipt> =
            receipts.into_iter().filter(|receipt| jobs.contains(&receipt.job)).collect();
        if cancelled.is_empty() {
            return Err(End::With(cancelled));
        }
        let ((), _, closed, _) = tx.ask(close_cancelled(&cancelled, NEVER_BEGUN)).await?;
        within("attempts ended beyond those named", len(&cancelled), len(&closed))?;
        // An attempt that others have ended may be followed by another, which the request must still prevent.
        let of = |request: &Request| {
            cancelled.iter().any(|at| at.job == request.job && closed.contains(&at.id()))
        };
        let waiting = waiting.into_iter().filter(of).collect();
        let outcomes = up_to_cancel(waiting);
        let found = len(&outcomes);
        if tx.ask(SettleRequests { outcomes }).await? < found {
            // A request has been withdrawn, or the leader has run it. The next try can tell which.
            return Err(Stop::Refused(Refusal::Conflict).into());
        }
        Ok(cancelled)
    }
}

/// The outcomes of the requests for jobs that are cancelled now: of each job its first cancel, and the retries before, which
/// found nothing to do. Later ones are run as usual.
fn up_to_cancel(waiting: Vec<Request>) -> Vec<(RequestId, RequestOutcome)> {
    let mut first = BTreeMap::new();
    for request in waiting.iter().filter(|request| request.asked != Asked::Retry) {
        first.entry(request.job).or_insert(request.id);
    }
    let outcome = |request: Request| {
        let cancel = *first.get(&request.job)?;
        let state = if request.id == cancel { JobState::Cancelled } else { JobState::Running };
        (request.id <= cancel).then_some((request.id, RequestOutcome::Left(state)))
    };
    waiting.into_iter().filter_map(outcome).collect()
}
