//! Decides a limited claim: what it releases, which jobs it starts, and where the others wait.
//!
//! [`decide`] works on a copy of the rows that the claim has read, and its [`Plan`] lists everything to write.

mod choice;
mod group;
mod heads;
mod outlook;
mod state;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::{
    Arrival, Flow, FlowAttempt, FlowChanges, GroupRead, Limits, OrderRead, Placement, Room,
};
use crate::fault::Fault;
use crate::ids::{LaneSeq, ReceiptId};
use crate::job::Lane;
use crate::names::QueueName;
use crate::step::ask::EndHalts;
use crate::time::Instant;
use choice::{Choice, Ending};
use outlook::Outlook;
use state::QueueState;

/// What a claim has read under the queue's lock.
pub(super) struct Inputs {
    pub(super) queue: QueueName,
    /// `None` while the queue drains.
    pub(super) limits: Option<Limits>,
    pub(super) lanes: Vec<Lane>,
    /// The queue's row as it is stored.
    pub(super) stored: Flow,
    /// That row after the claim's chores, with the clock of the last read.
    pub(super) flow: Flow,
    /// The first due groups, and the groups of all attempts, jobs and keys below.
    pub(super) groups: Vec<GroupRead>,
    /// The ordering keys whose heads were searched for.
    pub(super) orders: Vec<OrderRead>,
    /// Open attempts that began before the limits applied.
    pub(super) adopted: Vec<FlowAttempt>,
    /// Attempts that have closed.
    pub(super) released: Vec<FlowAttempt>,
    /// Attempts that reached no handler, and when each was claimed.
    pub(super) unused: BTreeMap<ReceiptId, Instant>,
    /// The jobs that have no place in a line yet, oldest first.
    pub(super) arrivals: Vec<Arrival>,
    /// The position of the first job in the lanes that was not read.
    pub(super) unread_from: Option<LaneSeq>,
}

/// What a claim writes and reports.
pub(super) struct Plan {
    /// The jobs that start, in the order in which the worker must begin them. Those without a position are parked.
    pub(super) started: Vec<Placement>,
    /// Whether one of them has used up some of a rate.
    pub(super) spends_rate: bool,
    /// New jobs to park, by arrival.
    pub(super) parked: Vec<Placement>,
    /// Parked jobs that get another place. Some may then start.
    pub(super) reparked: Vec<Placement>,
    /// New jobs that stay in their lanes.
    pub(super) left: Vec<Arrival>,
    /// Groups that would have started more jobs than were read of them.
    pub(super) unread: Vec<String>,
    pub(super) outlook: Outlook,
    /// `None` if only time has passed.
    pub(super) changes: Option<FlowChanges>,
    /// `None` if no failure has halted a key, and no retry has ended a halt.
    pub(super) halts: Option<EndHalts>,
}

/// Plans a claim for a worker that has this much `room`.
pub(super) fn decide(inputs: &Inputs, room: Room) -> Result<Plan, Fault> {
    let mut state = QueueState::load(inputs);
    for attempt in &inputs.adopted {
        state.adopt(attempt)?;
    }
    for attempt in &inputs.released {
        state.release(attempt)?;
    }
    state.refund(&inputs.released, &inputs.unused)?;

    // Without groups and ordering no job overtakes another, so a backlog stays in the lanes.
    let parks = inputs.limits.as_ref().is_none_or(Limits::has_keys);
    let admits_jobs = state.admits(room);
    let mut reparked = Vec::new();
    let mut parked = Vec::new();
    let mut left = Vec::new();
    let successors = state.heads.replace_ended(&inputs.orders);
    for arrival in successors.into_iter().chain(inputs.arrivals.iter().cloned()) {
        if arrival.position.is_none() {
            reparked.push(state.place(arrival)?);
        } else if parks || admits_jobs {
            let placement = state.place(arrival)?;
            let is_behind_head = placement.priority.is_none();
            parked.extend(is_behind_head.then_some(placement));
        } else {
            // Placing it would make a claim write that starts nothing.
            left.push(arrival);
        }
    }

    let Choice { started, ending, spends_rate } = choice::choose(&mut state, room)?;
    let unread = if ending == Ending::Unread { state.groups_to_read() } else { Vec::new() };
    if parks {
        parked.extend(state.unstarted_new_jobs());
        parked.sort_by_key(|job| job.number);
    } else {
        left.extend(state.withdraw_new_jobs());
    }

    let has_backlog = !parks && (inputs.unread_from.is_some() || !left.is_empty());
    let outlook = Outlook::after(&state, ending, has_backlog);
    let halts = state.ended_halts(&inputs.queue);
    let changes = state.into_changes(inputs, &started);
    Ok(Plan { started, spends_rate, parked, reparked, left, unread, outlook, changes, halts })
}

/// Applies a change to a count, which must stay non-negative.
fn count(what: &'static str, count: &mut i64, change: i64) -> Result<(), Fault> {
    *count += change;
    if *count < 0 { Err(Fault::Negative { what, value: *count }) } else { Ok(()) }
}

fn missing(what: &'static str) -> Fault {
    Fault::Unbalanced { what, expected: 1, found: 0 }
}
