//! The writes of a limited claim, which are sent in one flush with COMMIT.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;

use super::{ClaimLimited, LimitedClaim, LimitedOutcome};
use crate::fault::Fault;
use crate::flow::plan::{Inputs, Plan, decide};
use crate::flow::{DUE_AHEAD_US, Limits, Placement, Room, Served};
use crate::ids::{LaneSeq, ReceiptId, Xid};
use crate::job::ClaimedJob;
use crate::operation::books::{balance, len};
use crate::operation::{Ended, Stop, Transaction};
use crate::ring::Opening;
use crate::step::ask::{
    ClaimInPlace, ClearFlow, ParkJobs, ReadGroups, ReadOwnXid, ReparkJobs, ServeJobs, StoreFlow,
};
use crate::time::Span;
use crate::visibility::{Sample, Snapshot, Window};

/// A limited claim that holds the queue's lock, and has read what it needs.
pub struct LockedClaim {
    pub(super) claim: ClaimLimited,
    pub(super) inputs: Inputs,
    pub(super) search: Search,
    /// The version of the queue's settings.
    pub(super) version: i64,
    /// Whether callers' requests are pending.
    pub(super) requests: bool,
}

/// What the search of the lanes has seen.
pub(super) struct Search {
    /// The last position that was allocated before the transaction had an id.
    pub(super) position: LaneSeq,
    /// The search's snapshot; `None` if the claim ignores the lanes.
    pub(super) seen: Option<Snapshot>,
    /// The state of the queue ring, read after that snapshot.
    pub(super) open: Option<Opening>,
}

/// The steps that move jobs, in their order.
type JobWrites = (Option<ParkJobs>, Option<ReparkJobs>, Option<ClaimInPlace>, Option<ServeJobs>);

/// What became of the jobs that a plan has started.
#[derive(Default)]
struct Started {
    jobs: Vec<ClaimedJob>,
    groups: Vec<(ReceiptId, String)>,
    vanished: Vec<ReceiptId>,
    uncharged: Vec<ReceiptId>,
}

impl LockedClaim {
    /// Starts jobs in this room, but no more than the claim was made for, and commits.
    ///
    /// # Errors
    /// Any outcome other than a claim, or a refusal.
    pub async fn serve<T: Transaction>(mut self, tx: &mut T, room: Room) -> Ended<LimitedOutcome> {
        let room = room.within(self.claim.room.rows());
        let mut plan = decide(&self.inputs, room)?;
        if !plan.unread.is_empty() {
            self.read_further(tx, plan.unread, room).await?;
            plan = decide(&self.inputs, room)?;
        }

        let left_from = plan.left.iter().filter_map(|job| Some(job.position?.lane_seq));
        let frontier = left_from.chain(self.inputs.unread_from).min().map(|at| LaneSeq(at.0 - 1));
        let job_writes = self.job_writes(&plan, frontier);
        let state_writes = (plan.halts.take(), self.state_writes(&mut plan));
        let guard = self.claim.guard.clone();
        let ((parked, _, in_place, served), _, xid) =
            guard.commit(tx, (job_writes, state_writes, ReadOwnXid)).await?;
        balance("jobs parked under their lanes' locks", len(&plan.parked), parked.unwrap_or(0))?;

        let started = self.started(&plan.started, in_place, served)?;
        let has_chores = self.has_chores(&plan, frontier, room);
        let required = self.inputs.limits.as_ref().and_then(Limits::required_path);
        let outlook = plan.outlook;
        Ok(LimitedOutcome::Claimed(LimitedClaim {
            jobs: started.jobs,
            groups: started.groups,
            vanished: started.vanished,
            uncharged: started.uncharged,
            spends_rate: plan.spends_rate,
            window: self.search.next_window(self.claim.window, frontier, xid),
            hint: self.claim.hint,
            attempted_at: self.inputs.flow.read_at,
            requests: self.requests,
            has_chores,
            due_in: outlook.due_in,
            allows_prefetching: outlook.allows_prefetching,
            is_near_limit: outlook.is_near_limit,
            is_slack: outlook.is_slack,
            is_at_rest: !outlook.has_attempts && outlook.due_in.is_none() && !has_chores,
            is_far_below_limit: outlook.is_far_below_limit && !has_chores,
            required_arg: required.map(|path| path.into_iter().map(String::from).collect()),
        }))
    }

    /// Reads more of these groups' lines. The first read had to guess each group's share.
    async fn read_further<T: Transaction>(
        &mut self,
        tx: &mut T,
        names: Vec<String>,
        room: Room,
    ) -> Result<(), Stop> {
        let rows = room.rows().max(len(&names));
        let read = ReadGroups { rows, ..ReadGroups::named(self.claim.queue.clone(), names) };
        let (now, longer) = tx.ask(read).await?;
        // The attempts must not begin before this read, or a job that it found expired would run without a charge. The list
        // of due groups bounds how far the clock may move.
        if now.since(self.inputs.flow.read_at).us() > DUE_AHEAD_US {
            return Ok(());
        }
        self.inputs.flow.advance_to(now);
        for known in &mut self.inputs.groups {
            let is_longer = |read: &&_| known.is_shorter_than(read);
            if let Some(read) = longer.iter().find(is_longer) {
                known.line_max = read.line_max;
                known.parked.clone_from(&read.parked);
                known.orders.clone_from(&read.orders);
            }
        }
        Ok(())
    }

    /// `frontier` is the position before the first job that stays in its lane.
    fn job_writes(&self, plan: &Plan, frontier: Option<LaneSeq>) -> JobWrites {
        let ClaimLimited { queue, window, deadline, worker, .. } = &self.claim;
        let at = self.inputs.flow.read_at;
        // The producers of all positions up to here have finished.
        let settled = self.search.seen.as_ref().map_or(LaneSeq(0), |seen| window.settled(seen));
        // No lane will have a waiting job up to here.
        let spent_to = frontier.map_or(settled, |frontier| frontier.min(settled));

        let park = ParkJobs { queue: queue.clone(), jobs: plan.parked.clone(), spent_to };
        let repark = ReparkJobs { jobs: plan.reparked.clone() };
        let jobs = plan.started.iter().filter_map(|job| job.arrival.position).collect();
        let claim = ClaimInPlace { jobs, settled, at, deadline: *deadline, worker: *worker };
        let serve = ServeJobs {
            queue: queue.clone(),
            jobs: plan
                .started
                .iter()
                .filter(|job| job.arrival.position.is_none())
                .cloned()
                .collect(),
            spent_to,
            at,
            deadline: *deadline,
            worker: *worker,
        };
        (
            Some(park).filter(|step| !step.jobs.is_empty()),
            Some(repark).filter(|step| !step.jobs.is_empty()),
            Some(claim).filter(|step| !step.jobs.is_empty()),
            Some(serve).filter(|step| !step.jobs.is_empty()),
        )
    }

    fn state_writes(&self, plan: &mut Plan) -> (Option<ClearFlow>, Option<StoreFlow>) {
        if plan.outlook.is_drained {
            let queue = self.claim.queue.clone();
            return (Some(ClearFlow { queue, removed_at: Some(self.version) }), None);
        }
        (None, plan.changes.take().map(|changes| StoreFlow { changes: Box::new(changes) }))
    }

    /// Merges the replies for the jobs in the lanes and for the parked jobs into the order of the plan.
    fn started(
        &self,
        planned: &[Placement],
        in_place: Option<Vec<ClaimedJob>>,
        served: Option<Vec<Served>>,
    ) -> Result<Started, Fault> {
        let mut in_place = in_place.unwrap_or_default().into_iter();
        let mut served = served.unwrap_or_default().into_iter();
        let has_groups = self.inputs.limits.as_ref().and_then(Limits::group_arg).is_some();
        let mut started = Started::default();
        for Placement { arrival, .. } in planned {
            let reply = match arrival.position {
                Some(_) => in_place.next().map(Served::Claimed),
                None => served.next(),
            };
            let receipt = match reply {
                Some(Served::Claimed(job)) => {
                    let receipt = job.receipt.id();
                    started.groups.extend(has_groups.then(|| (receipt, arrival.group.clone())));
                    started.jobs.push(job);
                    receipt
                }
                Some(Served::Vanished(receipt)) => {
                    started.vanished.push(receipt);
                    receipt
                }
                None => continue,
            };
            started.uncharged.extend(arrival.is_expired.then_some(receipt));
        }
        let replies = len(&started.jobs) + len(&started.vanished);
        let surplus = (in_place.len() + served.len()) as i64;
        balance("jobs claimed under their lanes' locks", len(planned), replies)?;
        balance("jobs claimed beyond the plan", 0, surplus)?;
        Ok(started)
    }

    fn has_chores(&self, plan: &Plan, frontier: Option<LaneSeq>, room: Room) -> bool {
        let Inputs { limits, flow, .. } = &self.inputs;
        let has_jobs_to_park = frontier.is_some() && limits.as_ref().is_some_and(Limits::has_keys);
        let is_behind_settings = flow.rekey_after.is_some()
            || flow.review_from.is_some()
            || flow.version != self.version;
        let is_short = plan.outlook.due_in == Some(Span::ZERO) && len(&plan.started) < room.places;
        has_jobs_to_park || is_behind_settings || is_short || plan.outlook.is_drained
    }
}

impl Search {
    /// The window after a claim that began with `window`, and whose transaction got the id `xid`.
    fn next_window(self, window: Window, frontier: Option<LaneSeq>, xid: Option<Xid>) -> Window {
        let Self { position, seen, open } = self;
        let follow_ring = |window: Window| match window.only() {
            Some(only) if Some(only) != open => window.after_rotation(),
            _ => window,
        };
        let window = follow_ring(window);
        let Some(seen) = seen else { return window };
        let sample = xid.zip(open).map(|(xid, open)| Sample { position, open, xid });
        follow_ring(window.after_claim(seen, frontier, sample))
    }
}
