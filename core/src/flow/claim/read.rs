//! The reads of a limited claim.
//!
//! The first flush reads all that most claims need: its later steps read the groups and ordering keys of what its earlier
//! steps have found. Chores take further flushes, after which those rows are read again.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;

use super::write::{LockedClaim, Search};
use super::{ClaimLimited, LimitedOutcome, ReadHint};
use crate::flow::chores::Chores;
use crate::flow::plan::Inputs;
use crate::flow::{
    Arrival, Arrivals, Fairness, Flow, FlowAttempt, FlowRead, GroupRead, Limits, OrderKey,
    OrderRead, PAGE, Settings,
};
use crate::job::Lane;
use crate::names::QueueName;
use crate::operation::books::len;
use crate::operation::{End, Ended, Stop, Transaction};
use crate::reply::Refusal;
use crate::step::ask::{CheckAttempts, FindWaiting, LockLanes, ReadFlow, ReadGroups, ReadOrders};
use crate::time::Instant;

/// Due groups that are read beyond those that could be served, because some turn out to be paused or empty.
const SPARE_GROUPS: i64 = 8;

/// The replies to the first flush.
struct FirstRead {
    lanes: Vec<Lane>,
    queue: FlowRead,
    settings: Settings,
    waiting: Arrivals,
    checked: Vec<(FlowAttempt, bool)>,
    /// `None` if they don't cover `waiting` and `checked`.
    keyed: Option<KeyedRows>,
}

/// The rows of groups and ordering keys, and the time of their read.
struct KeyedRows {
    now: Instant,
    groups: Vec<GroupRead>,
    orders: Vec<OrderRead>,
}

impl ReadGroups {
    /// Reads these groups, and none of their jobs.
    #[must_use]
    pub const fn named(queue: QueueName, names: Vec<String>) -> Self {
        Self { queue, names: Some(names), listed: 0, rows: 0 }
    }
}

impl ClaimLimited {
    /// Locks the queue, and reads enough to start as many jobs as the claim was made for. The caller can then
    /// [serve](LockedClaim::serve) the room that it has by that time.
    ///
    /// # Errors
    /// Any outcome other than a claim, or a refusal.
    pub async fn lock<T: Transaction>(mut self, tx: &mut T) -> Ended<LockedClaim, LimitedOutcome> {
        let FirstRead { lanes, queue, settings, mut waiting, checked, keyed } =
            self.read_first(tx).await?;
        let stored = queue.flow.unwrap_or_else(|| Flow::unbuilt(queue.now));
        let mut flow = stored.clone();
        flow.advance_to(queue.now);
        let began = flow.clock;

        let mut chores = Chores::find(tx, &self.queue, &settings, &mut flow, checked).await?;
        if self.checks_all || is_check_due(&flow, &settings, &waiting) {
            chores.check_all(tx, &self.queue, &mut flow).await?;
        } else if waiting.has_rejoining {
            // A head that was retried by hand is replaced only once its last attempt is released.
            chores.check_attempts(tx, &self.queue, &mut flow).await?;
        }
        // Jobs that are parked under other keys arrived first.
        let reads_lanes = settings.limits.is_some() && flow.rekey_after.is_none();
        let arrivals = mem::take(if reads_lanes { &mut waiting.jobs } else { &mut chores.rekeyed });
        let unread_from = waiting.left_from.filter(|_| reads_lanes);

        let limits = settings.limits.as_ref();
        let rows = self.rows_within(limits, flow.running - len(&chores.released));
        let mut listed = rows + SPARE_GROUPS + self.hint.more_groups;
        let read_again = |listed| self.keyed_reads(&chores, &arrivals, limits, (listed, rows));
        let mut keyed = match keyed.filter(|_| !chores.has_read && limits.is_some()) {
            Some(keyed) => keyed,
            None => read_keyed(tx, read_again(listed)).await?,
        };
        if let Some(more) = more_groups(&keyed.groups, limits, rows, flow.running)
            && self.hint.more_groups < PAGE
        {
            listed += more;
            keyed = read_keyed(tx, read_again(listed)).await?;
        }
        flow.advance_to(keyed.now);
        if chores.is_checked {
            flow.note_check(began);
        }

        self.hint = hint(&keyed.groups, &arrivals, limits);
        let search = Search {
            position: queue.position,
            seen: reads_lanes.then_some(waiting.seen),
            open: waiting.open,
        };
        let inputs = Inputs {
            queue: self.queue.clone(),
            limits: settings.limits,
            lanes,
            stored,
            flow,
            groups: keyed.groups,
            orders: keyed.orders,
            adopted: chores.adopted,
            released: chores.released,
            unused: mem::take(&mut self.unused),
            arrivals,
            unread_from,
        };
        let requests = queue.requests;
        Ok(LockedClaim { claim: self, inputs, search, version: settings.version, requests })
    }

    async fn read_first<T: Transaction>(&mut self, tx: &mut T) -> Ended<FirstRead, LimitedOutcome> {
        let receipts = mem::take(&mut self.closed);
        let rows = self.room.rows();
        let name = || self.queue.clone();
        // The position is read before the transaction has an id (docs/internals/claim-protocol.md, section 4).
        let lock = (LockLanes { queue: name() }, ReadFlow { queue: name() });
        let find = self.find_waiting();
        let check =
            (!receipts.is_empty()).then(|| CheckAttempts { queue: name(), receipts, from: None });
        // These follow the check, so they see the retry or the pause that was stored with a closure.
        let orders = (!self.hint.skips_orders).then(|| ReadOrders { queue: name(), keys: None });
        let listed = rows + SPARE_GROUPS + self.hint.more_groups;
        let groups = ReadGroups { queue: name(), names: None, listed, rows };
        let ((lanes, mut queue), mut waiting, checked, (orders, (now, groups))) =
            tx.ask((lock, find, check, (orders, groups))).await?;

        let settings = queue.settings.take().ok_or(End::With(LimitedOutcome::Unlimited))?;
        if queue.paused && !self.ignores_pause {
            return Err(Stop::Refused(Refusal::QueuePaused).into());
        }
        if self.window.is_of_another_history(queue.position) {
            return Err(End::With(LimitedOutcome::OtherHistory));
        }
        let orders = orders.or_else(|| (!is_ordered(settings.limits.as_ref())).then(Vec::new));
        let mut keyed = orders.map(|orders| KeyedRows { now, groups, orders });
        if self.window.only().is_some_and(|only| Some(only) != waiting.open) {
            self.window = self.window.clone().after_rotation();
            waiting = tx.ask(self.find_waiting()).await?;
            keyed = None;
        }
        let epoch = settings.limits.as_ref().map(|_| settings.epoch);
        if waiting.lanes != len(&lanes) || waiting.epoch != epoch {
            return Err(End::With(LimitedOutcome::Again));
        }
        if let Some(lane) = waiting.unreadable {
            return Err(End::With(LimitedOutcome::Unreadable(lane)));
        }
        let checked = checked.unwrap_or_default();
        Ok(FirstRead { lanes, queue: *queue, settings, waiting, checked, keyed })
    }

    fn find_waiting(&self) -> FindWaiting {
        FindWaiting {
            queue: self.queue.clone(),
            window: self.window.clone(),
            rows: self.room.rows(),
            past_burst: self.hint.reads_past_burst,
        }
    }

    /// The most jobs that the claim can start while so many are `running`. `ReadGroups` applies the same bounds to the first flush.
    fn rows_within(&self, limits: Option<&Limits>, running: i64) -> i64 {
        let limit = limits.map(Limits::queue_limit).unwrap_or_default();
        let free = limit.max_running().map(|max| (i64::from(max) - running).max(0));
        let burst = limit.max_rate().map(|rate| rate.max_burst().into());
        free.into_iter().chain(burst).fold(self.room.rows(), i64::min)
    }

    /// Reads the due groups, and the groups and ordering keys that the chores and the arrivals concern.
    fn keyed_reads(
        &self,
        chores: &Chores,
        arrivals: &[Arrival],
        limits: Option<&Limits>,
        (listed, rows): (i64, i64),
    ) -> (Option<ReadOrders>, ReadGroups) {
        let mut keys: BTreeSet<OrderKey> = BTreeSet::new();
        keys.extend(arrivals.iter().filter_map(Arrival::order_key));
        keys.extend(chores.released.iter().filter_map(FlowAttempt::order_key));
        keys.extend(chores.swept.iter().cloned());
        let mut names: BTreeSet<&str> = BTreeSet::new();
        names.extend(chores.adopted.iter().chain(&chores.released).map(|of| &*of.group));
        names.extend(arrivals.iter().map(|job| &*job.group));
        names.extend(keys.iter().map(|key| &*key.group));
        names.extend(chores.reviewed.iter().map(String::as_str));
        // The removal of the limits is complete once this group is empty.
        names.extend(limits.is_none().then_some(""));

        let names = Some(names.into_iter().map(String::from).collect());
        let keys = Vec::from_iter(keys);
        let orders =
            (!keys.is_empty()).then(|| ReadOrders { queue: self.queue.clone(), keys: Some(keys) });
        (orders, ReadGroups { queue: self.queue.clone(), names, listed, rows })
    }
}

async fn read_keyed<T: Transaction>(
    tx: &mut T,
    reads: (Option<ReadOrders>, ReadGroups),
) -> Result<KeyedRows, Stop> {
    let (orders, (now, groups)) = tx.ask(reads).await?;
    Ok(KeyedRows { now, groups, orders: orders.unwrap_or_default() })
}

fn is_ordered(limits: Option<&Limits>) -> bool {
    limits.is_some_and(|limits| limits.order_arg().is_some())
}

fn is_fair_by_running(limits: Option<&Limits>) -> bool {
    limits.is_some_and(|limits| limits.fairness() == Fairness::Running)
}

/// The check would find nothing in an idle queue without keys, so it does not delay the job that arrives there.
fn is_check_due(flow: &Flow, settings: &Settings, waiting: &Arrivals) -> bool {
    let has_keys = settings.limits.as_ref().is_none_or(Limits::has_keys);
    flow.is_check_due() && (has_keys || flow.running > 0 || waiting.jobs.is_empty())
}

/// How many more due groups must be listed, if those beyond the list matter.
fn more_groups(
    groups: &[GroupRead],
    limits: Option<&Limits>,
    rows: i64,
    running: i64,
) -> Option<i64> {
    if !groups.iter().any(|read| read.ends_list) {
        return None;
    }
    // Jobs are often cancelled or moved in bulk, so one empty line is a reason to check those of a page of groups.
    if groups.iter().any(GroupRead::has_emptied_line) {
        return Some(PAGE);
    }
    let idle = groups.iter().filter(|read| read.is_listed && read.group.running == 0).count();
    let may_hide_idler_groups = is_fair_by_running(limits) && (idle as i64) < rows;
    may_hide_idler_groups.then(|| running.min(PAGE))
}

fn hint(groups: &[GroupRead], arrivals: &[Arrival], limits: Option<&Limits>) -> ReadHint {
    let busy = groups.iter().filter(|read| read.is_listed && read.group.running > 0).count();
    let more_groups = if is_fair_by_running(limits) { (2 * busy as i64).min(PAGE) } else { 0 };
    let reads_past_burst = arrivals.iter().any(|job| job.is_expired);
    ReadHint { skips_orders: !is_ordered(limits), more_groups, reads_past_burst }
}
