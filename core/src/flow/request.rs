//! Serves a limited claim step by step, with the planner's decisions in between.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::chores::Chores;
use super::claim::LimitedOutcome;
use crate::flow::plan::{Allotment, Plan, order_key};
use crate::flow::{
    Arrival, Arrivals, Fairness, Flow, FlowAttempt, FlowRead, GroupRead, Limits, OrderKey, PAGE,
    Served, Settings,
};
use crate::ids::{LaneSeq, ReceiptId, WorkerId};
use crate::job::{ClaimedJob, Lane};
use crate::names::QueueName;
use crate::operation::books::{balance, len, within};
use crate::operation::{End, Ended, Stop, Transaction};
use crate::reply::Refusal;
use crate::ring::Opening;
use crate::step::ask::{
    CheckAttempts, ClaimInPlace, ClearFlow, CountLines, FindWaiting, LockLanes, ParkJobs, ReadFlow,
    ReadGroups, ReadOrders, ReparkJobs, ServeJobs, StoreFlow,
};
use crate::time::{Instant, Span};
use crate::visibility::{Snapshot, Window};

/// Due groups that are read beyond those that could be served, because some turn out to be paused or empty.
const SPARE_GROUPS: i64 = 8;

/// What a limited claim asks for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LimitedRequest {
    /// The queue.
    pub queue: QueueName,
    /// The window of all its lanes.
    pub window: Window,
    /// The most jobs to start.
    pub rows: i64,
    /// How long their attempts may take.
    pub deadline: Option<Span>,
    /// The worker that runs them.
    pub worker: Option<WorkerId>,
    /// Distinct receipts that are probably closed.
    pub closed: Vec<ReceiptId>,
    /// Attempts that reached no handler, and when each was claimed.
    pub unused: BTreeMap<ReceiptId, Instant>,
    /// Whether to check all receipts even if that is not due.
    pub checks_all: bool,
    /// Whether to continue if the queue is paused.
    pub ignores_pause: bool,
}

/// What a limited claim has found and started. Most fields become those of a [`LimitedClaim`](crate::ops::LimitedClaim).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LimitedResponse {
    /// The jobs, by arrival.
    pub jobs: Vec<ClaimedJob>,
    /// The last position allocated before the transaction had an id.
    pub position: LaneSeq,
    /// The snapshot of the search; `None` if the claim ignored the lanes.
    pub seen: Option<Snapshot>,
    /// The state of the queue ring, read after that snapshot.
    pub open: Option<Opening>,
    /// The position before the first job that stays in its lane.
    pub frontier: Option<LaneSeq>,
    /// When the attempts began.
    pub attempted_at: Instant,
    /// Whether callers' requests are pending.
    pub requests: bool,
    /// Whether another claim has work at once.
    pub has_chores: bool,
    /// When a claim can next take a job.
    pub due_in: Option<Span>,
    /// Whether releases are not urgent.
    pub is_slack: bool,
    /// Whether a poll can replace the next claim.
    pub is_at_rest: bool,
    /// Whether releases can wait for the check of all receipts.
    pub is_far_below_limit: bool,
    /// Whether the server can probably decide the next claim.
    pub is_routine: bool,
    /// The path of the argument that the jobs must have.
    pub required_arg: Option<Vec<String>>,
}

/// The steps that store a claim's changes.
type Writes = (Option<ClearFlow>, Option<StoreFlow>);

/// What a claim reads under the queue's lock before it decides anything.
struct Locked {
    lanes: Vec<Lane>,
    read: FlowRead,
    settings: Settings,
    found: Arrivals,
    checked: Vec<(FlowAttempt, bool)>,
}

impl LimitedRequest {
    /// Locks the queue and starts jobs. The caller must send the returned steps before it commits.
    ///
    /// # Errors
    /// Any outcome other than a claim, or a refusal.
    pub async fn respond<T: Transaction>(
        mut self,
        tx: &mut T,
    ) -> Ended<(LimitedResponse, Writes), LimitedOutcome> {
        let Locked { lanes, read, settings, mut found, checked } = self.lock(tx).await?;
        let stored = read.flow.unwrap_or_else(|| Flow::unbuilt(read.now));
        let mut flow = stored.clone();
        (flow.clock, flow.read_at) = (flow.clock_at(read.now), read.now);
        let mut chores = Chores::find(tx, &self.queue, &settings, &mut flow, checked).await?;
        if self.checks_all || flow.is_check_due() {
            chores.check_all(tx, &self.queue, &mut flow).await?;
        } else if found.has_rejoining {
            // A head that was retried by hand is replaced only once its last attempt is released.
            let checked = tx.ask(flow.all_attempts(&self.queue)).await?;
            chores.release_closed(&mut flow, checked.unwrap_or_default())?;
        }
        // Jobs that are parked under other keys arrived first.
        let reads_lanes = settings.limits.is_some() && flow.rekey_after.is_none();
        let (arrivals, unread_from) = if reads_lanes {
            (core::mem::take(&mut found.jobs), found.left_from)
        } else {
            (core::mem::take(&mut chores.rekeyed), None)
        };

        let mut plan = self.plan(tx, (flow, &settings, lanes), chores, &arrivals).await?;
        let allotment = plan.allot(self.rows, arrivals, unread_from.is_some())?;
        let left_from = unread_from.into_iter().chain(allotment.left_from).min();
        let frontier = left_from.map(|first| LaneSeq(first.0 - 1));
        let settled = if reads_lanes { self.window.settled(&found.seen) } else { LaneSeq(0) };
        let spent_to = frontier.map_or(settled, |frontier| frontier.min(settled));
        let jobs = self.serve(tx, &mut plan, allotment, (settled, spent_to)).await?;

        let due_in = plan.next_due();
        let has_chores = (frontier.is_some() && settings.limits.as_ref().is_some_and(Limits::has_keys))
            || plan.flow.rekey_after.is_some()
            || plan.flow.review_from.is_some()
            || plan.flow.version != settings.version
            // Some lines were shorter than their counts.
            || (due_in == Some(Span::ZERO) && len(&jobs) < self.rows)
            || plan.is_drained();
        let required = settings.limits.as_ref().and_then(Limits::required_path);
        let response = LimitedResponse {
            jobs,
            position: read.position,
            seen: reads_lanes.then_some(found.seen),
            open: found.open,
            frontier,
            attempted_at: plan.flow.read_at,
            requests: read.requests,
            has_chores,
            due_in,
            is_slack: plan.is_slack(),
            is_at_rest: plan.flow.running == 0 && due_in.is_none() && !has_chores,
            is_far_below_limit: plan.is_far_below_limit() && !has_chores,
            is_routine: plan.is_routine(),
            required_arg: required.map(|path| path.into_iter().map(String::from).collect()),
        };
        if plan.is_drained() {
            let clear = ClearFlow { queue: self.queue, removed_at: Some(settings.version) };
            return Ok((response, (Some(clear), None)));
        }
        let changes = plan.into_changes(self.queue, &stored).map(Box::new);
        Ok((response, (None, changes.map(|changes| StoreFlow { changes }))))
    }

    /// Locks the queue, and reads its state, its new jobs and the reported receipts.
    async fn lock<T: Transaction>(&mut self, tx: &mut T) -> Ended<Locked, LimitedOutcome> {
        let (receipts, rows) = (core::mem::take(&mut self.closed), self.rows);
        let queue = || self.queue.clone();
        let check =
            (!receipts.is_empty()).then(|| CheckAttempts { queue: queue(), receipts, from: None });
        // The position is read before the transaction has an id (docs/internals/claim-protocol.md, section 4).
        let find = FindWaiting { queue: queue(), window: self.window.clone(), rows };
        let (lanes, read, mut found, checked) = tx
            .ask((LockLanes { queue: queue() }, ReadFlow { queue: queue() }, find, check))
            .await?;
        let mut read = *read;
        let settings = read.settings.take().ok_or(End::With(LimitedOutcome::Unlimited))?;
        if read.paused && !self.ignores_pause {
            return Err(Stop::Refused(Refusal::QueuePaused).into());
        }
        if self.window.is_of_another_history(read.position) {
            return Err(End::With(LimitedOutcome::OtherHistory));
        }
        if self.window.only().is_some_and(|only| Some(only) != found.open) {
            self.window = self.window.clone().after_rotation();
            found =
                tx.ask(FindWaiting { queue: queue(), window: self.window.clone(), rows }).await?;
        }
        let epoch = settings.limits.as_ref().map(|_| settings.epoch);
        if found.lanes != len(&lanes) || found.epoch != epoch {
            return Err(End::With(LimitedOutcome::Again));
        }
        if let Some(lane) = found.unreadable {
            return Err(End::With(LimitedOutcome::Unreadable(lane)));
        }
        Ok(Locked { lanes, read, settings, found, checked: checked.unwrap_or_default() })
    }

    /// Loads the groups and ordering keys that the chores and arrivals touch, and the first due groups, and does the chores.
    async fn plan<T: Transaction>(
        &self,
        tx: &mut T,
        (flow, settings, lanes): (Flow, &Settings, Vec<Lane>),
        chores: Chores,
        arrivals: &[Arrival],
    ) -> Result<Plan, Stop> {
        let Chores { adopted, released, reviewed, swept, is_checked, .. } = chores;
        let of_attempt = |attempt: &FlowAttempt| order_key(&attempt.group, attempt.order.as_ref());
        let keys = arrivals.iter().filter_map(|job| order_key(&job.group, job.order.as_ref()));
        let keys: BTreeSet<OrderKey> =
            keys.chain(released.iter().filter_map(of_attempt)).chain(swept).collect();
        let mut names: BTreeSet<&str> =
            adopted.iter().chain(&released).map(|of| &*of.group).collect();
        names.extend(
            arrivals.iter().map(|job| &*job.group).chain(keys.iter().map(|key| &*key.group)),
        );
        names.extend(
            reviewed.iter().map(String::as_str).chain(settings.limits.is_none().then_some("")),
        );

        let (limits, running) = (settings.limits.as_ref(), flow.running - len(&released));
        let free = limits.and_then(|limits| limits.queue_limit().max_running());
        let rows = free.map_or(self.rows, |max| (i64::from(max) - running).clamp(0, self.rows));
        // Read after the receipts: a pause that was stored with an outcome is visible to the claim that releases it.
        let (queue, names) = (|| self.queue.clone(), names.into_iter().map(String::from).collect());
        let mut read =
            ReadGroups { queue: queue(), names, due: flow.due_soon(), listed: rows + SPARE_GROUPS };
        let searches = keys.into_iter().map(|key| (key, true)).collect::<Vec<_>>();
        let orders = (!searches.is_empty()).then(|| ReadOrders { queue: queue(), keys: searches });
        let ((mut now, mut groups), orders) = tx.ask((read.clone(), orders)).await?;
        if limits.map(Limits::fairness) == Some(Fairness::Running)
            && may_hide_idler_groups(&groups, read.listed, rows)
        {
            read.listed += flow.running.min(PAGE);
            (now, groups) = tx.ask(read.clone()).await?;
        }

        let began = flow.clock;
        let state = (flow, settings.limits.clone(), lanes);
        let mut plan = Plan::new(state, (now, groups, read.listed), orders.unwrap_or_default());
        if is_checked {
            plan.flow.note_check(began);
        }
        adopted.into_iter().try_for_each(|attempt| plan.adopt(attempt))?;
        released.iter().try_for_each(|attempt| plan.release(attempt))?;
        let unused = released.iter().filter_map(|of| Some((of, *self.unused.get(&of.receipt)?)));
        plan.refund(&Vec::from_iter(unused))?;
        plan.advance_orders()?;
        Ok(plan)
    }

    /// Parks and claims the allotted jobs. The producers of all positions up to `settled` have finished, and no lane will
    /// have a waiting job up to `spent_to`.
    async fn serve<T: Transaction>(
        &self,
        tx: &mut T,
        plan: &mut Plan,
        mut allotment: Allotment,
        (settled, spent_to): (LaneSeq, LaneSeq),
    ) -> Ended<Vec<ClaimedJob>, LimitedOutcome> {
        let (queue, deadline, worker) = (|| self.queue.clone(), self.deadline, self.worker);
        let new = core::mem::take(&mut allotment.parked);
        let moved = core::mem::take(&mut allotment.reparked);
        let (expected, at, takes) = ((len(&new), len(&moved)), plan.flow.read_at, &allotment.takes);
        let park = (!new.is_empty()).then(|| ParkJobs { queue: queue(), jobs: new, spent_to });
        let repark = (!moved.is_empty()).then_some(ReparkJobs { jobs: moved });
        let jobs: Vec<_> =
            allotment.in_place.iter().filter_map(|job| job.arrival.position).collect();
        let claim =
            (!jobs.is_empty()).then_some(ClaimInPlace { jobs, settled, at, deadline, worker });
        let serve = (!takes.is_empty()).then(|| ServeJobs {
            queue: queue(),
            takes: takes.clone(),
            spent_to,
            at,
            deadline,
            worker,
        });
        let (parked, moved, claimed, served) = tx.ask((park, repark, claim, serve)).await?;
        balance("jobs parked under their lanes' locks", expected.0, parked.unwrap_or(0))?;
        if moved.unwrap_or(0) != expected.1 {
            // One was cancelled or moved, and must not become a head.
            return Err(End::With(LimitedOutcome::Again));
        }
        let served = served.unwrap_or_else(|| Served::new(Vec::new(), Vec::new()));
        // Parked heads are served through their groups, so their keys were not loaded.
        let keys = served
            .jobs
            .iter()
            .filter_map(|job| order_key(&takes.get(job.take)?.group, job.order.as_ref()));
        let keys: Vec<_> =
            keys.filter(|key| !plan.has_order(key)).map(|key| (key, false)).collect();
        let orders =
            tx.ask((!keys.is_empty()).then(|| ReadOrders { queue: queue(), keys })).await?;
        plan.add_orders(orders.unwrap_or_default());
        let met_empty_line = served.found.contains(&0);
        let jobs = plan.serve(allotment, claimed.unwrap_or_default(), served)?;
        within("jobs served beyond the limit", self.rows, len(&jobs))?;
        if met_empty_line {
            self.forget_empty_lines(tx, plan).await?;
        }
        Ok(jobs)
    }

    /// Jobs are often cancelled or moved in bulk, so one empty line is a reason to check those of a page of due groups.
    async fn forget_empty_lines<T: Transaction>(
        &self,
        tx: &mut T,
        plan: &mut Plan,
    ) -> Result<(), Stop> {
        let (queue, due) = (|| self.queue.clone(), plan.flow.due_soon());
        let (_, groups) =
            tx.ask(ReadGroups { queue: queue(), names: Vec::new(), due, listed: PAGE }).await?;
        let lines = plan.lines_with(groups);
        let found = tx.ask(CountLines { queue: queue(), lines: lines.clone() }).await?;
        balance("counts of lines", len(&lines), len(&found))?;
        let mut empty = lines.iter().zip(found).filter(|(_, jobs)| *jobs == 0);
        Ok(empty.try_for_each(|(line, _)| plan.forget_line(line))?)
    }
}

/// Whether a group with fewer running jobs than the `rows` idlest ones may be among those that were not listed.
fn may_hide_idler_groups(groups: &[GroupRead], listed: i64, rows: i64) -> bool {
    let first = || groups.iter().filter(|read| read.is_listed);
    first().count() as i64 == listed
        && (first().filter(|read| read.group.running == 0).count() as i64) < rows
}
