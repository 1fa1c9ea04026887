//! What a limited claim tells its worker about the next one.

use super::choice::Ending;
use super::state::QueueState;
use crate::flow::Limit;
use crate::time::Span;

pub(in crate::flow) struct Outlook {
    /// When a claim can next start a job; `None` if that needs a release or a new job.
    pub(in crate::flow) due_in: Option<Span>,
    /// Whether a worker without a free place can expect to get that job.
    pub(in crate::flow) allows_prefetching: bool,
    /// Whether only the queue's concurrency limit prevents that, which the next releases may change.
    pub(in crate::flow) is_near_limit: bool,
    /// Whether no worker is likely to wait for the release of an attempt.
    pub(in crate::flow) is_slack: bool,
    /// Whether no job can be waiting for a release.
    pub(in crate::flow) is_far_below_limit: bool,
    /// Whether any attempt counts against the limits.
    pub(in crate::flow) has_attempts: bool,
    /// Whether the limits are removed and no parked job remains.
    pub(in crate::flow) is_drained: bool,
}

impl Outlook {
    /// `has_backlog`: jobs stay in the lanes until there is room for them.
    pub(super) fn after(state: &QueueState<'_>, ending: Ending, has_backlog: bool) -> Self {
        let due_in = due_in(state, has_backlog);
        let never_parks = state.limits.is_some_and(|limits| !limits.has_keys());
        let limit = state.queue_limit();
        let uses_a_quarter = uses_at_most(4, limit, state.flow.running);
        Self {
            due_in,
            allows_prefetching: state.allows_prefetching() && ending != Ending::NeedsPlace,
            is_near_limit: limit.max_rate().is_none() && !state.allows_prefetching(),
            is_slack: ending == Ending::Full || uses_half_of_each_limit(state),
            is_far_below_limit: never_parks && uses_a_quarter && due_in.is_none(),
            has_attempts: state.flow.running > 0,
            is_drained: is_drained(state),
        }
    }
}

fn due_in(state: &QueueState<'_>, has_backlog: bool) -> Option<Span> {
    let limit = state.queue_limit();
    let clock = state.flow.clock;
    if limit.is_reached(state.flow.running) {
        return None;
    }
    let of_groups = state.groups.iter().filter_map(|group| group.row.due);
    let of_unread_groups = state.horizon.map(|(due, _)| due);
    let first = of_groups.chain(of_unread_groups).chain(has_backlog.then_some(clock)).min()?;
    let due = first.max(state.flow.bucket.opens_at(limit.max_rate())).max(clock);
    Some(Span::from_us((due - clock) as u64))
}

/// Whether `running` jobs are at most one in `parts` of a concurrency limit.
fn uses_at_most(parts: i64, limit: Limit, running: i64) -> bool {
    limit.max_running().is_none_or(|max| parts * running <= max.into())
}

/// An ordering key is a limit of one, which every running job reaches.
fn uses_half_of_each_limit(state: &QueueState<'_>) -> bool {
    state.limits.is_some_and(|limits| limits.order_arg().is_none())
        && uses_at_most(2, state.queue_limit(), state.flow.running)
        && state.groups.iter().all(|group| uses_at_most(2, group.limit, group.row.running))
}

/// Without limits, all parked jobs are moved to the group with the empty name.
fn is_drained(state: &QueueState<'_>) -> bool {
    let is_empty = state.find_group("").is_ok_and(|at| state.groups[at].row.waiting() == 0);
    state.limits.is_none() && state.flow.rekey_after.is_none() && is_empty
}
