//! Claims jobs of a limited queue (docs/internals/limits.md).

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::chores::Chores;
use crate::attempt::identity::AttemptId;
use crate::fault::{Field, UserError};
use crate::flow::plan::{Allotment, Plan, order_key};
use crate::flow::{
    Arrival, Arrivals, Fairness, Flow, FlowAttempt, FlowChanges, FlowRead, GroupRead, Limits,
    OrderKey, PAGE, Served, Settings,
};
use crate::ids::{LaneId, LaneSeq, ReceiptId, WorkerId, Xid};
use crate::job::{ClaimedJob, Lane, in_range};
use crate::limits::CLAIM_ROWS_MAX;
use crate::names::QueueName;
use crate::operation::books::{balance, len, within};
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::reply::Refusal;
use crate::step::ask::{
    Activate, CheckAttempts, ClaimInPlace, ClearFlow, CountLines, FindWaiting, LockLanes, ParkJobs,
    ReadFlow, ReadGroups, ReadHistory, ReadOrders, ReadOwnXid, ReparkJobs, ServeJobs, StoreFlow,
};
use crate::time::{Instant, Span};
use crate::visibility::{HistoryId, Sample, Window};

/// Due groups that are read beyond those that could be served, because some turn out to be paused or empty.
const SPARE_GROUPS: i64 = 8;

/// One claim of a limited queue. It releases closed attempts, starts the jobs of due groups, and parks those that must wait.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClaimLimited {
    queue: QueueName,
    window: Window,
    rows: i64,
    deadline: Option<Span>,
    worker: Option<WorkerId>,
    closed: Vec<ReceiptId>,
    unused: BTreeMap<ReceiptId, Instant>,
    checks_all: bool,
    ignores_pause: bool,
    history: Option<HistoryId>,
}

/// The result of a limited claim. Only `Claimed` has committed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum LimitedOutcome {
    /// The claim is committed.
    Claimed(LimitedClaim),
    /// The queue has no limits: use plain claims.
    Unlimited,
    /// The settings, the lanes or a parked job changed during the claim. Claim again.
    Again,
    /// The server's history is not the one that the claim was to verify. Discard the window.
    OtherHistory,
    /// This lane holds a job that no claim can take: run [`FailUnclaimable`](crate::ops::FailUnclaimable) first.
    Unreadable(LaneId),
}

/// A committed claim of a limited queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct LimitedClaim {
    /// The jobs, by arrival.
    pub jobs: Vec<ClaimedJob>,
    /// The window for the queue's next claim, which covers all its lanes.
    pub window: Window,
    /// When the attempts began, on the database's clock.
    pub attempted_at: Instant,
    /// Whether some of the jobs may have been cancelled by pending requests, as for a plain claim.
    pub requests: bool,
    /// Whether another claim has work at once.
    pub has_chores: bool,
    /// When a claim can next take a job; `None` if that needs a release or a new job.
    pub due_in: Option<Span>,
    /// Whether the queue has so much room that releasing an attempt is not urgent.
    pub is_slack: bool,
    /// Whether no job runs or is about to be due, so that [a poll](crate::ops::LanePoll::of_limited_queues) can replace the
    /// next claim.
    pub is_at_rest: bool,
    /// Whether releases can wait for the check of all receipts.
    pub(crate) is_far_below_limit: bool,
}

impl ClaimLimited {
    /// Claims up to `rows` jobs; with 0 it only releases and parks. `window` and `deadline` are as for a plain
    /// [`Claim`](crate::ops::Claim).
    ///
    /// # Errors
    /// `rows` is outside 0 to [`CLAIM_ROWS_MAX`].
    pub fn new(
        queue: QueueName,
        window: Window,
        rows: i64,
        deadline: Option<Span>,
    ) -> Result<Self, UserError> {
        let rows = in_range(Field::Limit, rows, 0, CLAIM_ROWS_MAX.into())?;
        Ok(Self {
            rows,
            deadline,
            checks_all: false,
            ignores_pause: false,
            ..Self::sorting(queue, window)
        })
    }

    /// A claim that starts no job, and also runs while the queue is paused. It checks all receipts and parks new jobs.
    #[must_use]
    pub fn sorting(queue: QueueName, window: Window) -> Self {
        let (deadline, worker, closed, unused, history) = Default::default();
        let (rows, checks_all, ignores_pause) = (0, true, true);
        Self {
            queue,
            window,
            rows,
            deadline,
            worker,
            closed,
            unused,
            checks_all,
            ignores_pause,
            history,
        }
    }

    /// Names the worker that runs the jobs.
    #[must_use]
    pub fn by(self, worker: WorkerId) -> Self {
        Self { worker: Some(worker), ..self }
    }

    /// Names receipts that are probably closed. All others are checked only once a second.
    #[must_use]
    pub fn releasing(self, mut closed: Vec<ReceiptId>) -> Self {
        closed.sort_unstable();
        closed.dedup();
        Self { closed, ..self }
    }

    /// Names attempts that reached no handler. The rate that one spent is returned if this claim releases it.
    #[must_use]
    pub fn refunding(self, unused: &[AttemptId]) -> Self {
        let unused = unused.iter().map(|id| (id.receipt.id(), id.claimed_at)).collect();
        Self { unused, ..self }
    }

    /// Checks all receipts and a page of heads, however recently that was done.
    #[must_use]
    pub fn checking_all(self) -> Self {
        Self { checks_all: true, ..self }
    }

    /// Commits only in this history, like [`Claim::verifying`](crate::ops::Claim::verifying).
    #[must_use]
    pub fn verifying(self, history: Option<HistoryId>) -> Self {
        Self { history, ..self }
    }
}

/// What a claim reads under the queue's lock before it decides anything.
struct Locked {
    lanes: Vec<Lane>,
    read: FlowRead,
    settings: Settings,
    found: Arrivals,
    checked: Vec<(FlowAttempt, bool)>,
}

impl Operation for ClaimLimited {
    /// A claim of a paused queue is refused as [`Refusal::QueuePaused`].
    type Outcome = LimitedOutcome;

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<LimitedOutcome> {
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

        let (attempted_at, due_in, is_slack) =
            (plan.flow.read_at, plan.next_due(), plan.is_slack());
        let has_chores = (frontier.is_some() && settings.limits.as_ref().is_some_and(Limits::has_keys))
            || plan.flow.rekey_after.is_some()
            || plan.flow.review_from.is_some()
            || plan.flow.version != settings.version
            // Some lines were shorter than their counts.
            || (due_in == Some(Span::ZERO) && len(&jobs) < self.rows)
            || plan.is_drained();
        let is_at_rest = plan.flow.running == 0 && due_in.is_none() && !has_chores;
        let is_far_below_limit = plan.is_far_below_limit() && !has_chores;
        let queue = self.queue.clone();
        let (clear, changes) = if plan.is_drained() {
            (Some(ClearFlow { queue, removed_at: Some(settings.version) }), None)
        } else {
            (None, plan.into_changes(queue, &stored))
        };
        let xid = self.commit(tx, clear, changes).await?;
        let (position, requests, mut window) = (read.position, read.requests, self.window);
        if reads_lanes {
            let sample = xid.zip(found.open).map(|(xid, open)| Sample { position, open, xid });
            window = window.after_claim(found.seen, frontier, sample);
        }
        if window.only().is_some_and(|only| Some(only) != found.open) {
            window = window.after_rotation();
        }
        Ok(LimitedOutcome::Claimed(LimitedClaim {
            jobs,
            window,
            attempted_at,
            requests,
            has_chores,
            due_in,
            is_slack,
            is_at_rest,
            is_far_below_limit,
        }))
    }
}

impl ClaimLimited {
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
        // A parked job blocks deactivation, which may have followed the removal of the limits since they were read.
        let park =
            (!new.is_empty()).then(|| (Activate, ParkJobs { queue: queue(), jobs: new, spent_to }));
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
        let parked = parked.map_or(0, |((), jobs)| jobs);
        balance("jobs parked under their lanes' locks", expected.0, parked)?;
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

    /// Stores the changes, and returns the transaction's id if it has one.
    async fn commit<T: Transaction>(
        &self,
        tx: &mut T,
        clear: Option<ClearFlow>,
        changes: Option<FlowChanges>,
    ) -> Ended<Option<Xid>, LimitedOutcome> {
        let steps =
            (clear, changes.map(|changes| StoreFlow { changes: Box::new(changes) }), ReadOwnXid);
        if self.history.is_none() {
            return Ok(tx.last(steps).await?.2);
        }
        let ((.., xid), found) = tx.ask((steps, ReadHistory { creates: false })).await?;
        if found == self.history { Ok(xid) } else { Err(End::With(LimitedOutcome::OtherHistory)) }
    }
}

/// Whether a group with fewer running jobs than the `rows` idlest ones may be among those that were not listed.
fn may_hide_idler_groups(groups: &[GroupRead], listed: i64, rows: i64) -> bool {
    let first = || groups.iter().filter(|read| read.is_listed);
    first().count() as i64 == listed
        && (first().filter(|read| read.group.running == 0).count() as i64) < rows
}
