//! Claims jobs of a limited queue (docs/internals/limits.md).

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use crate::fault::{Field, UserError};
use crate::flow::plan::{Plan, order_key};
use crate::flow::{Arrival, Arrivals, Flow, FlowAttempt, FlowChanges, OrderKey, PAGE, Settings};
use crate::ids::{Generation, JobId, LaneId, LaneSeq, ReceiptId, WorkerId, Xid};
use crate::job::{ClaimedJob, Lane, in_range};
use crate::limits::CLAIM_ROWS_MAX;
use crate::names::QueueName;
use crate::operation::books::{balance, len, within};
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::reply::Refusal;
use crate::ring::{Opening, Segment, Slot};
use crate::step::ask::{
    Activate, CheckAttempts, ClearFlow, FindArrivals, FindParked, FindRunning, ListGroups,
    ListIdleGroups, ListOrders, LockLanes, ParkJobs, ReadFlow, ReadGroups, ReadHistory, ReadOrders,
    ReadOwnXid, ReparkJobs, ServeJobs, StoreFlow,
};
use crate::time::{Instant, Span};
use crate::visibility::{HistoryId, Sample, Window};

/// How often all attempts are checked, and a page of heads.
const CHECK_EVERY_US: i64 = 1_000_000;
/// How far ahead a claim looks for due groups. Workers claim at least this often.
const DUE_AHEAD_US: i64 = 1_000_000;
/// Due groups that are read beyond those that could be served, because some turn out to be paused or empty.
const SPARE_GROUPS: i64 = 8;
/// Limited claims search every slot, so their samples need no state of the ring.
const ANY_OPENING: Opening =
    Opening { segment: Segment { slot: Slot(0), generation: Generation(0) }, strays: 0 };

/// One claim of a limited queue. It releases closed attempts, parks new jobs, and serves due groups.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClaimLimited {
    queue: QueueName,
    window: Window,
    rows: i64,
    deadline: Option<Span>,
    worker: Option<WorkerId>,
    closed: Vec<ReceiptId>,
    checks_all: bool,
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
        let (worker, closed, checks_all, history) = (None, Vec::new(), false, None);
        Ok(Self { queue, window, rows, deadline, worker, closed, checks_all, history })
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

/// What a claim has found to do before it serves.
#[derive(Default)]
struct Chores {
    adopted: Vec<FlowAttempt>,
    released: Vec<FlowAttempt>,
    arrivals: Vec<Arrival>,
    reviewed: Vec<String>,
    swept: Vec<OrderKey>,
    is_checked: bool,
}

/// Splits a page that was read with one extra row, where the next page begins.
fn paged<T>(mut rows: Vec<T>) -> (Vec<T>, Option<T>) {
    let next = if len(&rows) > PAGE { rows.pop() } else { None };
    (rows, next)
}

impl Operation for ClaimLimited {
    /// A claim of a paused queue is refused as [`Refusal::QueuePaused`].
    type Outcome = LimitedOutcome;

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<LimitedOutcome> {
        let receipts = core::mem::take(&mut self.closed);
        let queue = || self.queue.clone();
        let check =
            (!receipts.is_empty()).then(|| CheckAttempts { queue: queue(), receipts, from: None });
        // The position is read before the transaction has an id (docs/internals/claim-protocol.md, section 4).
        let find = FindArrivals { queue: queue(), window: self.window.clone() };
        let (lanes, read, mut arrivals, checked) = tx
            .ask((LockLanes { queue: queue() }, ReadFlow { queue: queue() }, find, check))
            .await?;
        let read = *read;
        let settings = read.settings.ok_or(End::With(LimitedOutcome::Unlimited))?;
        if read.paused {
            return Err(Stop::Refused(Refusal::QueuePaused).into());
        }
        if self.window.is_of_another_history(read.position) {
            return Err(End::With(LimitedOutcome::OtherHistory));
        }
        let epoch = settings.limits.as_ref().map(|_| settings.epoch);
        if arrivals.lanes != len(&lanes) || arrivals.epoch != epoch {
            return Err(End::With(LimitedOutcome::Again));
        }
        if let Some(lane) = arrivals.unreadable {
            return Err(End::With(LimitedOutcome::Unreadable(lane)));
        }
        let stored = read.flow.unwrap_or_else(|| Flow::unbuilt(read.now));
        let mut flow = stored.clone();
        (flow.clock, flow.read_at) = (flow.clock_at(read.now), read.now);
        let mut chores =
            self.find_chores(tx, &settings, &mut flow, checked.unwrap_or_default()).await?;
        // Jobs that are parked under other keys arrived first.
        let parks = epoch.is_some() && flow.rekey_after.is_none();
        if parks {
            chores.arrivals = core::mem::take(&mut arrivals.jobs);
        }
        let frontier = chores
            .arrivals
            .last()
            .and_then(|job| Some(job.position?.lane_seq))
            .filter(|_| arrivals.bounded);
        let spent_to = if parks { self.spent_to(&arrivals, frontier) } else { LaneSeq(0) };

        let mut plan = self.plan(tx, (flow, &settings, lanes), chores).await?;
        let jobs = self.serve(tx, &mut plan, spent_to).await?;
        let (attempted_at, due_in) = (plan.flow.read_at, plan.next_due());
        let has_chores = frontier.is_some()
            || plan.flow.rekey_after.is_some()
            || plan.flow.review_from.is_some()
            || plan.flow.version != settings.version
            // Some lines were shorter than their counts.
            || (due_in == Some(Span::ZERO) && len(&jobs) < self.rows)
            || plan.is_drained();
        let (clear, changes) = if plan.is_drained() {
            (Some(ClearFlow { queue: queue(), removed_at: Some(settings.version) }), None)
        } else {
            (None, plan.into_changes(queue(), &stored))
        };
        let xid = self.commit(tx, clear, changes).await?;
        let sample = xid.map(|xid| Sample { position: read.position, open: ANY_OPENING, xid });
        let window = if parks {
            self.window.after_claim(arrivals.seen, frontier, sample)
        } else {
            self.window
        };
        let requests = read.requests;
        Ok(LimitedOutcome::Claimed(LimitedClaim {
            jobs,
            window,
            attempted_at,
            requests,
            has_chores,
            due_in,
        }))
    }
}

impl ClaimLimited {
    /// The position up to which no lane will ever have a waiting job, once the arrivals are parked.
    fn spent_to(&self, arrivals: &Arrivals, frontier: Option<LaneSeq>) -> LaneSeq {
        let settled = self.window.settled(&arrivals.seen);
        frontier.map_or(settled, |frontier| frontier.min(settled))
    }

    /// Catches up with changed settings and with time. Most claims send nothing here.
    async fn find_chores<T: Transaction>(
        &self,
        tx: &mut T,
        settings: &Settings,
        flow: &mut Flow,
        mut checked: Vec<(FlowAttempt, bool)>,
    ) -> Result<Chores, Stop> {
        let (queue, mut chores) = (|| self.queue.clone(), Chores::default());
        let keys = settings.limits.clone().unwrap_or_default();
        let is_ordered = keys.order_arg().is_some();
        if flow.epoch != settings.epoch {
            let clear = ClearFlow { queue: queue(), removed_at: None };
            let ((), running) =
                tx.ask((clear, FindRunning { queue: queue(), keys: keys.clone() })).await?;
            chores.adopted = running.into_iter().map(|(attempt, _)| attempt).collect();
            checked.clear();
            (flow.epoch, flow.version, flow.running) = (settings.epoch, settings.version, 0);
            (flow.rekey_after, flow.review_from) = (Some(JobId(0)), None);
        }
        // A review in progress ends first, or frequent changes would keep it from ever reaching the last groups.
        if flow.version != settings.version && flow.review_from.is_none() {
            (flow.version, flow.review_from) = (settings.version, Some(String::new()));
        }
        let review = flow.review_from.clone().map(|from| ListGroups {
            queue: queue(),
            from,
            limit: PAGE + 1,
        });
        let rekey = flow.rekey_after.map(|after| FindParked { queue: queue(), keys, after });
        let (reviewed, rekeyed) = tx.ask((review, rekey)).await?;
        (chores.reviewed, flow.review_from) = paged(reviewed.unwrap_or_default());
        chores.arrivals = rekeyed.unwrap_or_default();
        flow.rekey_after = chores.arrivals.last().map(|arrival| arrival.job);
        if self.checks_all || flow.clock - flow.checked_at >= CHECK_EVERY_US {
            checked = self.check_all(tx, flow, is_ordered, &mut chores).await?;
        }
        chores.released = checked
            .into_iter()
            .filter(|(_, is_open)| !is_open)
            .map(|(attempt, _)| attempt)
            .collect();
        Ok(chores)
    }

    /// Checks all attempts, and finds a page of heads and of expired groups.
    async fn check_all<T: Transaction>(
        &self,
        tx: &mut T,
        flow: &mut Flow,
        is_ordered: bool,
        chores: &mut Chores,
    ) -> Result<Vec<(FlowAttempt, bool)>, Stop> {
        let (queue, from, limit) = (|| self.queue.clone(), Some(flow.attempts_from), PAGE + 1);
        let check = (flow.running > 0).then(|| CheckAttempts {
            queue: queue(),
            receipts: Vec::new(),
            from,
        });
        let sweep =
            is_ordered.then(|| ListOrders { queue: queue(), from: flow.sweep_from.clone(), limit });
        let expire =
            ListIdleGroups { queue: queue(), from: flow.expires_from, to: flow.clock, limit };
        let (checked, swept, expired) = tx.ask((check, sweep, expire)).await?;
        let checked = checked.unwrap_or_default();
        balance("attempts of a limited queue", flow.running, len(&checked))?;
        let open =
            checked.iter().filter(|(_, is_open)| *is_open).map(|(attempt, _)| attempt.receipt);
        flow.attempts_from = open.min().unwrap_or(ReceiptId(i64::MAX));
        let (swept, next) = paged(swept.unwrap_or_default());
        (chores.swept, flow.sweep_from) = (swept, next.unwrap_or_default());
        // If more groups have expired than a page, the next claim checks again.
        chores.is_checked = len(&expired) < limit;
        if chores.is_checked {
            flow.expires_from = flow.clock;
        }
        chores.reviewed.extend(expired);
        Ok(checked)
    }

    /// Loads the groups and ordering keys that the chores touch, and the first due groups, and does the chores.
    async fn plan<T: Transaction>(
        &self,
        tx: &mut T,
        (flow, settings, lanes): (Flow, &Settings, Vec<Lane>),
        chores: Chores,
    ) -> Result<Plan, Stop> {
        let Chores { adopted, released, arrivals, reviewed, swept, is_checked } = chores;
        let attempts = || adopted.iter().chain(&released);
        let keys = arrivals.iter().filter_map(|job| order_key(&job.group, job.order.as_ref()));
        let mut keys: BTreeMap<OrderKey, bool> = keys.map(|key| (key, false)).collect();
        let ended =
            released.iter().filter_map(|attempt| order_key(&attempt.group, attempt.order.as_ref()));
        keys.extend(ended.chain(swept).map(|key| (key, true)));
        let mut names: BTreeSet<&str> = attempts().map(|attempt| &*attempt.group).collect();
        names.extend(
            arrivals.iter().map(|job| &*job.group).chain(keys.keys().map(|key| &*key.group)),
        );
        names.extend(
            reviewed.iter().map(String::as_str).chain(settings.limits.is_none().then_some("")),
        );

        let free = settings.limits.as_ref().and_then(|limits| limits.queue_limit().max_running());
        let free =
            free.map_or(self.rows, |max| (i64::from(max) - flow.running + len(&released)).max(0));
        let (queue, listed) = (|| self.queue.clone(), self.rows.min(free) + SPARE_GROUPS);
        // Read after the receipts: a pause that was stored with an outcome is visible to the claim that releases it.
        let names = names.into_iter().map(String::from).collect();
        let groups = ReadGroups {
            queue: queue(),
            names,
            due: (flow.due_from, flow.clock + DUE_AHEAD_US),
            listed,
        };
        let orders = (!keys.is_empty())
            .then(|| ReadOrders { queue: queue(), keys: keys.into_iter().collect() });
        let ((now, groups), orders) = tx.ask((groups, orders)).await?;

        let began = flow.clock;
        let state = (flow, settings.limits.clone(), lanes);
        let mut plan = Plan::new(state, (now, groups, listed), orders.unwrap_or_default());
        if is_checked {
            // Checks read dead rows under a pinned snapshot. The slower they are, the rarer they become.
            plan.flow.checked_at =
                plan.flow.clock + 4 * (plan.flow.clock - began).min(CHECK_EVERY_US);
        }
        adopted.into_iter().try_for_each(|attempt| plan.adopt(attempt))?;
        released.iter().try_for_each(|attempt| plan.release(attempt))?;
        plan.advance_orders()?;
        arrivals.into_iter().try_for_each(|arrival| plan.place(arrival))?;
        Ok(plan)
    }

    /// Parks the plan's jobs, and claims those of the due groups.
    async fn serve<T: Transaction>(
        &self,
        tx: &mut T,
        plan: &mut Plan,
        spent_to: LaneSeq,
    ) -> Ended<Vec<ClaimedJob>, LimitedOutcome> {
        let (queue, deadline, worker) = (|| self.queue.clone(), self.deadline, self.worker);
        let (takes, (new, moved)) = (plan.allot(self.rows), plan.take_placements());
        let expected = (len(&new), len(&moved));
        // A parked job blocks deactivation, which may have followed the removal of the limits since they were read.
        let park =
            (!new.is_empty()).then(|| (Activate, ParkJobs { queue: queue(), jobs: new, spent_to }));
        let repark = (!moved.is_empty()).then_some(ReparkJobs { jobs: moved });
        let at = plan.flow.read_at;
        let serve = (!takes.is_empty()).then(|| ServeJobs {
            queue: queue(),
            takes: takes.clone(),
            spent_to,
            at,
            deadline,
            worker,
        });
        let (parked, moved, served) = tx.ask((park, repark, serve)).await?;
        balance(
            "jobs parked under their lanes' locks",
            expected.0,
            parked.map_or(0, |((), jobs)| jobs),
        )?;
        if moved.unwrap_or(0) != expected.1 {
            // One was cancelled or moved, and must not become a head.
            return Err(End::With(LimitedOutcome::Again));
        }
        let Some(served) = served else { return Ok(Vec::new()) };
        within("jobs served beyond the limit", self.rows, len(&served.jobs))?;
        // Heads are served through their groups, so their keys were not loaded.
        let keys = served
            .jobs
            .iter()
            .filter_map(|job| order_key(&takes.get(job.take)?.group, job.order.as_ref()));
        let keys: Vec<_> =
            keys.filter(|key| !plan.has_order(key)).map(|key| (key, false)).collect();
        let orders =
            tx.ask((!keys.is_empty()).then(|| ReadOrders { queue: queue(), keys })).await?;
        plan.add_orders(orders.unwrap_or_default());
        Ok(plan.serve(&takes, served)?)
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
