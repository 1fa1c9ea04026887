//! Witnesses: events that must happen in some run of a scene, so that a pass proves something.

use awa_core::ask::ObserveRing;
use awa_core::{ClaimedJob, JobId, Location, Reply, Ring, RingView, Slot, SlotState, Step};

use super::judge::ONLOOKER;
use super::{Doing, LANES, RunningOperation, State};
use crate::drive::run;
use crate::explore::Witness;
use crate::ledger;
use crate::world::{Applied, World};

/// A position is claimed after a later one of its lane: it became visible late.
pub const LATE: Witness<State> = ("a job is claimed after a later one", |before, after| {
    new_in_hand(before, after).any(|new| {
        let own = lane(after, new);
        before.hand.iter().any(|old| old.receipt.job > new.receipt.job && lane(after, old) == own)
    })
});

/// A claim stops at its limit.
pub const LIMITED: Witness<State> = ("a claim stops at its limit", |_, after| {
    let mut known = after.actors.iter().flat_map(|actor| actor.known(&LANES));
    known.any(|(_, window)| window.frontier.is_some())
});

/// A claimer's window has a low bound: it need not look back to the first position.
pub const KNOWS: Witness<State> = ("a window has a bound", |_, after| {
    let mut known = after.actors.iter().flat_map(|actor| actor.known(&LANES));
    known.any(|(_, window)| window.seen.as_ref().is_some_and(|seen| window.low(seen).0 > 0))
});

/// A producer aborts after it drew a position.
pub const ABORTED: Witness<State> = ("a producer aborts with a row inserted", |before, after| {
    both(before, after).any(|(was, is)| {
        matches!(was, Doing::Producing(progress) if !progress.put.is_empty())
            && *is == Doing::Nothing
            && before.jobs == after.jobs
    })
});

/// A claimer waits for a lane that another one has locked.
pub const LANE_BUSY: Witness<State> = ("a claimer waits for the lane", |_, after| {
    after.actors.iter().any(|actor| match &actor.doing {
        Doing::Running(running, _) => matches!(running.next_step(), Some(Step::LockLane { .. })),
        Doing::Nothing | Doing::Producing(_) | Doing::Unconfirmed(..) => false,
    })
});

/// A claimer leaves a lane to another one that has it.
pub const LANE_LEFT: Witness<State> = ("a claimer leaves the lane to another", |before, after| {
    let left = |was: &Doing, is: &Doing| match (was, is) {
        (Doing::Running(RunningOperation::Claim(claim), _), Doing::Nothing) => {
            claim.next_step().is_none() && before.hand == after.hand
        }
        _ => false,
    };
    both(before, after).any(|(was, is)| left(was, is)) && before.jobs.len() > before.hand.len()
});

/// A claimer finds its queue paused, and leaves the jobs there.
pub const PAUSED: Witness<State> = ("a claimer finds its queue paused", |before, after| {
    let paused = Reply::PausesRead(Vec::new()) != read(before, &Step::ReadPauses);
    paused
        && ended(before, after, |running| matches!(running, RunningOperation::Claim(_)))
        && !after.available(1).is_empty()
});

/// A poll that found nothing moves its window.
pub const POLL_MOVES: Witness<State> = ("a poll moves a window", |before, after| {
    before.actors.iter().zip(&after.actors).any(|(was, is)| {
        matches!(was.doing, Doing::Running(RunningOperation::Poll(_), _))
            && was.windows != is.windows
    })
});

/// A poll searches the open slot above a position that it learned.
pub const POLL_SHORTCUT: Witness<State> = ("a poll skips positions and slots", |before, after| {
    before.actors.iter().zip(&after.actors).any(|(was, is)| {
        let is_bounded = |(_, window): &(_, awa_core::Window)| {
            window.only().is_some()
                && window.seen.as_ref().is_some_and(|seen| window.settled(seen).0 > 0)
        };
        matches!(is.doing, Doing::Running(RunningOperation::SamplingPoll(_), _))
            && was.known(&[1]).iter().any(is_bounded)
    })
});

/// A backend dies with a claim that was not committed.
pub const CLAIM_CRASHES: Witness<State> = ("a claim dies before its COMMIT", |before, after| {
    let crashed = before.crashes_left > after.crashes_left && before.hand == after.hand;
    crashed && ended(before, after, |running| matches!(running, RunningOperation::Claim(_)))
});

/// A claim's COMMIT succeeds, and its process doesn't hear of it.
pub const UNHEARD: Witness<State> = ("a claim is committed unheard", |before, after| {
    before.crashes_left > after.crashes_left && before.hand.len() < after.hand.len()
});

/// The transaction that stores a worker's ends gets no answer, and the worker stores them again.
pub const SENT_AGAIN: Witness<State> = ("ends are sent again", |before, after| {
    let again = |doing: &Doing| matches!(doing, Doing::Running(RunningOperation::Close(_), _));
    before.crashes_left > after.crashes_left
        && both(before, after).any(|(was, is)| was != is && again(is))
});

/// A prune dies while it has locked everyone out.
pub const PRUNE_CRASHES: Witness<State> = ("a prune dies before its COMMIT", |before, after| {
    let crashed = before.crashes_left > after.crashes_left;
    let late = before.actors.iter().any(|actor| match &actor.doing {
        Doing::Running(running, _) => matches!(running.next_step(), Some(Step::MarkPruned { .. })),
        Doing::Nothing | Doing::Producing(_) | Doing::Unconfirmed(..) => false,
    });
    crashed && late && ended(before, after, |running| matches!(running, RunningOperation::Prune(_)))
});

/// A prune empties a slot.
pub const PRUNED: Witness<State> = ("a prune empties a slot", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Prune(_)))
        && pruned(after).len() > pruned(before).len()
});

/// A prune leaves its slot alone.
pub const PRUNE_REFUSED: Witness<State> = ("a prune leaves its slot alone", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Prune(_)))
        && before.crashes_left == after.crashes_left
        && pruned(after).len() == pruned(before).len()
});

/// A slot of the claim ring is emptied.
pub const CLAIMS_PRUNED: Witness<State> = ("a prune empties a slot of claims", |before, after| {
    let pruned = |state| ring(state, Ring::Claim).pruned_count();
    ended(before, after, |running| matches!(running, RunningOperation::Prune(_)))
        && pruned(after) > pruned(before)
});

/// A slot of dead letters is emptied.
pub const DEAD_LETTERS_PRUNED: Witness<State> = ("a prune drops a dead letter", |before, after| {
    let pruned = |state| ring(state, Ring::DeadLetter).pruned_count();
    pruned(after) > pruned(before)
        && before.in_state(ledger::State::Failed, None)
            != after.in_state(ledger::State::Failed, None)
});

/// A slot of jobs is emptied, and its completed job is kept.
pub const COMPLETED_KEPT: Witness<State> =
    ("a completed job outlives its slot", |before, after| {
        let completed = |state: &State| state.in_state(ledger::State::Completed, None);
        pruned(after).len() > pruned(before).len()
            && !completed(after).is_empty()
            && completed(before) == completed(after)
    });

/// A producer with an old cursor commits a row in a slot that was pruned meanwhile.
pub const STALE_ROW: Witness<State> = ("a row comes to lie in a pruned slot", |before, after| {
    let new = after.jobs.iter().filter(|job| !before.jobs.contains(job));
    let pruned = pruned(after);
    new.into_iter().any(|(job, _)| slot_of(after, *job).is_some_and(|slot| pruned.contains(&slot)))
});

/// A producer read the cursor before a rotation, and inserts into the old segment.
pub const STRAY: Witness<State> = ("a row goes to a segment that is not open", |before, after| {
    let (before, after) = (before.world.opening(), after.world.opening());
    before.segment == after.segment && before.strays < after.strays
});

/// A prune carries a failure.
pub const CARRIED: Witness<State> = ("a failure survives a prune", |before, after| {
    (PRUNED.1)(before, after) && !after.in_state(ledger::State::Failed, None).is_empty()
});

/// A prune takes a waiting job along.
pub const MOVED: Witness<State> = ("a waiting job survives a prune", |before, after| {
    let emptied = pruned(before);
    let emptied = pruned(after).into_iter().find(|slot| !emptied.contains(slot));
    (PRUNED.1)(before, after)
        && before.jobs.iter().any(|(job, _)| {
            let was = slot_of(before, *job);
            was.is_some()
                && was == emptied
                && slot_of(after, *job).is_some_and(|is| Some(is) != was)
        })
});

/// An operator moves a job to another lane.
pub const CHANGED_LANE: Witness<State> = ("a job goes to another lane", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Move(_)))
        && before.jobs != after.jobs
});

/// An operator's move of a job comes too late.
pub const MOVE_REFUSED: Witness<State> = ("a move finds its job claimed", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Move(_)))
        && before.crashes_left == after.crashes_left
        && before.jobs == after.jobs
        && !after.hand.is_empty()
});

/// A failed job is retried.
pub const RETRIED: Witness<State> = ("a failed job is retried", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Retry(_)))
        && before.in_state(ledger::State::Failed, None)
            != after.in_state(ledger::State::Failed, None)
});

/// A job is claimed for the second time.
pub const CLAIMED_AGAIN: Witness<State> =
    ("a job is claimed again", |_, after| after.hand.iter().any(|job| job.receipt.run_lease.0 > 1));

/// A deferred job is promoted.
pub const PROMOTED: Witness<State> = ("a deferred job is promoted", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Promote(_)))
        && before.available(1) != after.available(1)
});

/// A job succeeds.
pub const COMPLETED: Witness<State> =
    ("a job is completed", |_, after| !after.in_state(ledger::State::Completed, None).is_empty());

/// A handler's transaction comes too late, and is undone with its own rows.
pub const COMMIT_REFUSED: Witness<State> = ("a handler's commit is refused", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Commit(_)))
        && before.crashes_left == after.crashes_left
        && before.jobs.len() == after.jobs.len()
});

/// A job fails for good.
pub const FAILED: Witness<State> =
    ("a job fails", |_, after| !after.in_state(ledger::State::Failed, None).is_empty());

/// A job is to be tried again.
pub const RETRYABLE: Witness<State> = ("a job waits for its next attempt", |_, after| {
    !after.in_state(ledger::State::Retryable, None).is_empty()
});

/// A job is cancelled.
pub const CANCELLED: Witness<State> =
    ("a job is cancelled", |_, after| !after.in_state(ledger::State::Cancelled, None).is_empty());

/// A cancel comes too late.
pub const CANCEL_REFUSED: Witness<State> = ("a cancel finds its job claimed", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Cancel(_)))
        && after.in_state(ledger::State::Cancelled, None).is_empty()
        && !after.hand.is_empty()
});

/// An attempt is cancelled by force.
pub const FORCED: Witness<State> = ("an attempt is cancelled by force", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::ForceCancel(_)))
        && before.in_state(ledger::State::Cancelled, None)
            != after.in_state(ledger::State::Cancelled, None)
});

/// A failover takes a commit back.
pub const FORGOTTEN: Witness<State> = ("a failover takes a commit back", |before, after| {
    after.jobs.len() < before.jobs.len() || after.hand.is_empty() && !before.hand.is_empty()
});

/// A rescue takes nothing from a worker that sent a heartbeat in time.
pub const SPARED: Witness<State> = ("a worker keeps its jobs", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::RescueSilent(_)))
        && before.crashes_left == after.crashes_left
        && !after.in_state(ledger::State::Running, None).is_empty()
});

/// A producer waits for another one that has locked its key.
pub const KEY_AWAITED: Witness<State> = ("a producer waits for a key", |before, after| {
    both(before, after).any(|(was, is)| match is {
        Doing::Running(running, _) => {
            was == is && matches!(running.next_step(), Some(Step::EnqueueUnique { .. }))
        }
        Doing::Nothing | Doing::Producing(_) | Doing::Unconfirmed(..) => false,
    })
});

/// A process waits for another one that enqueues a schedule's job.
pub const SCHEDULE_AWAITED: Witness<State> = ("a process waits for a schedule", |before, after| {
    both(before, after).any(|(was, is)| match is {
        Doing::Running(running, _) => {
            was == is && matches!(running.next_step(), Some(Step::StoreSchedule { .. }))
        }
        Doing::Nothing | Doing::Producing(_) | Doing::Unconfirmed(..) => false,
    })
});

/// A producer learns which job has its key, and enqueues none.
pub const KEY_HELD: Witness<State> = ("a producer finds its key held", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::EnqueueKeyed(_)))
        && before.crashes_left == after.crashes_left
        && before.jobs == after.jobs
});

/// A key has its second job.
pub const KEY_FREED: Witness<State> = ("a key gets another job", |_, after| after.jobs.len() > 1);

/// Two jobs of a key are waiting for their first claim.
pub const SPARE_STORED: Witness<State> = ("a producer stores a spare", |_, after| {
    after.in_state(ledger::State::Available, None).len() > 1
});

/// An attempt must not run: another one of its key does, or its job is replaced.
pub const TURN_REFUSED: Witness<State> = ("an attempt is not let run", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::TakeTurn(_)))
        && before.crashes_left == after.crashes_left
        && before.turns == after.turns
});

/// A job starts while a producer is open, and leaves a successor.
pub const SUCCESSOR_STORED: Witness<State> = ("a job starts with a successor", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Start(_)))
        && before.jobs != after.jobs
});

/// A job does not start, because a producer is open or another job of its key runs.
pub const START_REFUSED: Witness<State> = ("a job may not start", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Start(_)))
        && before.crashes_left == after.crashes_left
        && before.turns == after.turns
});

/// The deltas of a slot are folded.
pub const ROLLED_UP: Witness<State> = ("a slot's deltas are folded", |before, after| {
    ended(before, after, |running| matches!(running, RunningOperation::Rollup(_)))
        && with_deltas(before).len() > with_deltas(after).len()
});

fn both<'a>(before: &'a State, after: &'a State) -> impl Iterator<Item = (&'a Doing, &'a Doing)> {
    before.actors.iter().zip(&after.actors).map(|(was, is)| (&was.doing, &is.doing))
}

/// Whether a machine of this kind ended or died.
fn ended(before: &State, after: &State, kind: fn(&RunningOperation) -> bool) -> bool {
    both(before, after)
        .any(|(was, is)| matches!(was, Doing::Running(e, _) if kind(e)) && *is == Doing::Nothing)
}

fn new_in_hand<'a>(
    before: &'a State,
    after: &'a State,
) -> impl Iterator<Item = &'a ClaimedJob> + 'a {
    after.hand.iter().filter(|job| !before.hand.contains(job))
}

fn lane(state: &State, job: &ClaimedJob) -> Option<awa_core::LaneId> {
    state.jobs.iter().find(|(id, _)| *id == job.receipt.job).map(|(_, lane)| *lane)
}

fn ring(state: &State, ring: Ring) -> RingView {
    match run(&mut state.committed(), ONLOOKER, ObserveRing { ring }) {
        Ok(Ok(view)) => view,
        other => panic!("the {ring} ring is observed as {other:?}"),
    }
}

fn pruned(state: &State) -> Vec<Slot> {
    let slots = ring(state, Ring::Queue).slots;
    slots.into_iter().filter(|s| s.state == SlotState::Pruned).map(|s| s.slot).collect()
}

fn read(state: &State, step: &Step) -> Reply {
    let mut world: World = state.committed();
    world.begin(ONLOOKER);
    match world.apply(ONLOOKER, step) {
        Applied::Reply(reply) => reply,
        other => panic!("«{step}» is answered with {other:?}"),
    }
}

fn slot_of(state: &State, job: JobId) -> Option<Slot> {
    match read(state, &Step::LocateJob { job }) {
        Reply::Located(Some(Location::Ready(at))) => Some(at.slot),
        _ => None,
    }
}

fn with_deltas(state: &State) -> Vec<Slot> {
    match read(state, &Step::FindDeltas) {
        Reply::SlotsFound(slots) => slots,
        other => panic!("deltas are found as {other:?}"),
    }
}

/// A worker moves its timer.
pub const EXTENDED: Witness<State> =
    ("an attempt is extended", |before, after| before.timers != after.timers);

/// An extension commits, and its worker keeps the old deadline because it hears nothing.
pub const EXTENDED_UNHEARD: Witness<State> = ("an extension commits unheard", |before, after| {
    before.crashes_left > after.crashes_left
        && ended(before, after, |running| matches!(running, RunningOperation::Extend(_)))
        && before.committed().dump() != after.committed().dump()
});

/// An operator moves a failed job to the dead letters.
pub const DEAD_LETTERED: Witness<State> =
    ("a failure is moved to the dead letters", |before, after| {
        let apart =
            |state: &State| state.world.job_rows(|_| true).iter().any(|row| row.is_kept_apart);
        ended(before, after, |running| matches!(running, RunningOperation::DeadLetter(_)))
            && !apart(before)
            && apart(after)
    });

fn carried(state: &State) -> Vec<Slot> {
    state.world.carried_slots()
}

/// A prune carries an open receipt out of its batch.
pub const RECEIPT_CARRIED: Witness<State> = ("a receipt is carried", |before, after| {
    carried(before).is_empty() && !carried(after).is_empty()
});

/// A prune carries a receipt that was carried before.
pub const RECEIPT_CARRIED_AGAIN: Witness<State> =
    ("a receipt is carried again", |before, after| {
        let (was, is) = (carried(before), carried(after));
        !was.is_empty() && was.len() == is.len() && was != is
    });

/// The attempt of a carried receipt ends.
pub const CARRIED_RECEIPT_CLOSED: Witness<State> =
    ("a carried receipt is closed", |before, after| carried(after).len() < carried(before).len());
