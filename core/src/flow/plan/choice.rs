//! Chooses the jobs that a limited claim starts: one at a time, from the due groups in turn.
//!
//! Jobs beyond the worker's free places are prefetched. A job that may not be prefetched ends the claim, so that it keeps
//! its turn until a place is free. If the others went past it, they would never leave one free.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::group::{KnownGroup, LineOrder};
use super::state::QueueState;
use crate::fault::Fault;
use crate::flow::{Fairness, Limits, Placement, Room};
use crate::limits::CLAIM_BYTES_MAX;
use crate::operation::books::len;

/// How long claims may pass over a due group. Its running jobs may be long ones, which free none of its limit.
const SKIPPED_FOR_US: i64 = 1_000_000;

pub(super) struct Choice {
    /// The jobs for the free places, by arrival, and then the prefetched jobs in their turns.
    pub(super) started: Vec<Placement>,
    pub(super) ending: Ending,
    pub(super) spends_rate: bool,
}

/// Why no further job was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    /// No due group has a job that the limits admit.
    NoJob,
    /// The worker has no more room, or the claim has its maximum size.
    Full,
    /// The next job may only start in a free place.
    NeedsPlace,
    /// The next job is parked, and was not read.
    Unread,
}

/// A due group.
struct Contender {
    /// Its index in the state.
    group: usize,
    lines: LineOrder,
    is_served: bool,
}

/// What becomes of a group's next job once the free places are taken.
enum Prefetch {
    Allowed,
    /// The group is near its concurrency limit, and has running jobs. It can wait a moment for one of them to end.
    Skipped,
    Forbidden,
}

pub(super) fn choose(state: &mut QueueState<'_>, room: Room) -> Result<Choice, Fault> {
    state.schedule_groups();
    let mut contenders = contenders(state);
    let mut choice = take_turns(state, &mut contenders, room)?;
    for contender in contenders.iter().filter(|contender| contender.is_served) {
        state.groups[contender.group].end_serving(&mut state.flow);
    }
    let in_places = len(&choice.started).min(room.places) as usize;
    choice.started[..in_places].sort_by_key(|job| job.number);
    Ok(choice)
}

/// The groups that can start a job now, in their turns.
fn contenders(state: &QueueState<'_>) -> Vec<Contender> {
    let now = (state.flow.clock, i64::MAX);
    let last = state.horizon.map_or(now, |horizon| horizon.min(now));
    let mut due = Vec::new();
    for (at, group) in state.groups.iter().enumerate() {
        let Some(turn) = group.row.due.map(|due| (due, group.row.turn)) else { continue };
        if turn <= last && group.wants_to_start(state.flow.clock) {
            due.push((turn, at));
        }
    }
    due.sort_unstable();
    let contender = |group: usize| Contender {
        group,
        lines: state.groups[group].line_order(),
        is_served: false,
    };
    due.into_iter().map(|(_, group)| contender(group)).collect()
}

/// Serves the group with the least load until it has more than another. The load is the number of jobs that the group has
/// got in this claim, plus its running jobs if the queue is fair by those.
fn take_turns(
    state: &mut QueueState<'_>,
    contenders: &mut [Contender],
    room: Room,
) -> Result<Choice, Fault> {
    let counts_running = state.limits.map(Limits::fairness) == Some(Fairness::Running);
    let mut by_load = BinaryHeap::new();
    for (turn, contender) in contenders.iter().enumerate() {
        let load = if counts_running { state.groups[contender.group].row.running } else { 0 };
        by_load.push(Reverse((load, turn)));
    }

    let mut choice = Choice { started: Vec::new(), ending: Ending::NoJob, spends_rate: false };
    let mut bytes = 0;
    while let Some(Reverse((load, turn))) = by_load.pop().filter(|_| state.is_below_limit()) {
        let Contender { group, lines, is_served } = &mut contenders[turn];
        let taken = len(&choice.started);
        if taken >= room.places {
            match prefetch(state, &state.groups[*group], *lines) {
                Prefetch::Allowed => {}
                Prefetch::Skipped => {
                    choice.ending = Ending::NeedsPlace;
                    continue;
                }
                Prefetch::Forbidden => return Ok(Choice { ending: Ending::NeedsPlace, ..choice }),
            }
        }
        bytes += state.groups[*group].next_job(*lines).map_or(0, |job| job.arrival.bytes);
        if taken == room.rows() || (taken > 0 && bytes > CLAIM_BYTES_MAX) {
            return Ok(Choice { ending: Ending::Full, ..choice });
        }
        let Some(job) = state.groups[*group].take_next_job(*lines) else {
            return Ok(Choice { ending: Ending::Unread, ..choice });
        };

        state.start(*group, &job.arrival)?;
        choice.started.push(job);
        *is_served = true;
        let group = &state.groups[*group];
        choice.spends_rate |= state.queue_limit().max_rate().or(group.limit.max_rate()).is_some();
        if group.wants_to_start(state.flow.clock) {
            by_load.push(Reverse((load + 1, turn)));
        }
    }
    Ok(choice)
}

/// Prefetched jobs may start together, which would exceed a rate. And the worker's death would fail a job on its last
/// attempt, although it never started.
fn prefetch(state: &QueueState<'_>, group: &KnownGroup<'_>, lines: LineOrder) -> Prefetch {
    let is_last_attempt = group.next_job(lines).is_some_and(|job| job.arrival.is_last_attempt);
    let is_overdue = group.row.due.is_some_and(|due| state.flow.clock - due >= SKIPPED_FOR_US);
    if !state.allows_prefetching() || group.limit.max_rate().is_some() || is_last_attempt {
        Prefetch::Forbidden
    } else if group.limit.has_spare_capacity(group.row.running) {
        Prefetch::Allowed
    } else if group.row.running > 0 && !is_overdue {
        Prefetch::Skipped
    } else {
        Prefetch::Forbidden
    }
}
