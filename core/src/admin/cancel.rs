//! Cancels jobs that wait.
//!
//! One job is located without a lock; then the lane's lock is taken, which claims take too (law
//! 10), and the job is located again (H13). A job that moves meanwhile is followed a few times.
//!
//! Many jobs of a lane are cancelled in one transaction, or workers would run most of them meanwhile.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use crate::fault::Fault;
use crate::ids::{JobId, LaneId, LaneSeq};
use crate::job::{Location, ReadyRef};
use crate::operation::books::{balance, len, within};
use crate::operation::{End, Ended, Operation, Transaction};
use crate::ring::Slot;
use crate::state::JobState;
use crate::step::ask::{
    AwaitStandby, CancelDeferred, LocateJob, LockLane, TombstoneReady, TryLane,
};

/// How many times one cancel locates its job. Deferred, promoted, claimed and deferred again is
/// three moves, and each of them takes other transactions to commit between two of our statements.
const LOOKS_MAX: u8 = 4;

/// Cancels one job that waits in its lane or for a time.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Cancel {
    job: JobId,
}

/// The result of cancelling a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CancelOutcome {
    /// The job was waiting and is now cancelled.
    Cancelled,
    /// The job was running, and its worker ended the attempt as cancelled.
    Stopped,
    /// The job was running and was force-cancelled, because its worker did not stop it in time.
    Forced,
    /// The job is running and was not cancelled.
    Running,
    /// The job had already finished in this state.
    AlreadyEnded(JobState),
    /// No stored job has this id.
    NotFound,
    /// The job kept changing concurrently, so nothing was done. Retry the call.
    KeptMoving,
}

impl Cancel {
    /// Cancels `job`.
    #[must_use]
    pub const fn new(job: JobId) -> Self {
        Self { job }
    }

    /// The outcome for a job in this place, unless it waits there.
    #[must_use]
    pub fn leaves_alone(at: Option<Location>) -> Option<CancelOutcome> {
        match at {
            None => Some(CancelOutcome::NotFound),
            Some(Location::Ready(_) | Location::Deferred { .. }) => None,
            Some(Location::Running(_)) => Some(CancelOutcome::Running),
            Some(ended @ (Location::Compact(_) | Location::Terminal { .. })) => {
                Some(CancelOutcome::AlreadyEnded(ended.state()))
            }
        }
    }

    fn check(&self, moved: &[(JobId, LaneId)]) -> Result<(), Fault> {
        let others = moved.iter().filter(|(job, _)| *job != self.job).count();
        balance("other jobs that a cancel took", 0, others as i64)
    }
}

impl Operation for Cancel {
    type Outcome = CancelOutcome;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<CancelOutcome> {
        let job = self.job;
        let mut locked = None;
        let mut found = tx.ask(LocateJob { job }).await?;
        for looks in 1..=LOOKS_MAX {
            let may_look = looks < LOOKS_MAX;
            found = match found.ok_or(End::With(CancelOutcome::NotFound))? {
                Location::Ready(at) if locked == Some(at.lane) => {
                    let (slot, lane, positions) = (at.slot, at.lane, vec![at.lane_seq]);
                    let moved = tx.last(TombstoneReady { slot, lane, positions }).await?;
                    self.check(&moved)?;
                    // Nobody else can have spent the position without the lock that this transaction holds.
                    balance("positions spent under their lane's lock", 1, len(&moved))?;
                    return Ok(CancelOutcome::Cancelled);
                }
                // Two lane locks in one transaction would be taken in no fixed order.
                Location::Ready(at) if locked.is_none() && may_look => {
                    locked = Some(at.lane);
                    tx.ask((LockLane { lane: at.lane }, LocateJob { job })).await?.1
                }
                Location::Ready(_) => break,
                Location::Deferred { .. } => {
                    let moved = tx.ask(CancelDeferred { job }).await?;
                    self.check(&moved)?;
                    if !moved.is_empty() {
                        return Ok(CancelOutcome::Cancelled);
                    }
                    if !may_look {
                        break;
                    }
                    tx.ask(LocateJob { job }).await?
                }
                Location::Running(_) => return Err(End::With(CancelOutcome::Running)),
                ended @ (Location::Compact(_) | Location::Terminal { .. }) => {
                    let outcome = CancelOutcome::AlreadyEnded(ended.state());
                    if ended.state() != JobState::Cancelled {
                        return Err(End::With(outcome));
                    }
                    // This may repeat a cancellation whose outcome was unknown, and which a failover could still undo.
                    tx.last(AwaitStandby).await?;
                    return Ok(outcome);
                }
            };
        }
        Err(End::With(CancelOutcome::KeptMoving))
    }
}

/// Cancels jobs that wait in one lane. The outcome names those that are cancelled; the others were claimed or moved
/// since they were located, or their args were too large for one transaction: locate them again.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CancelReady {
    lane: LaneId,
    at: Vec<ReadyRef>,
    waits: bool,
}

impl CancelReady {
    /// Cancels those of the located jobs that wait in lanes: an operation for each lane, because two lane locks in one
    /// transaction would be taken in no fixed order.
    #[must_use]
    pub fn in_each_lane(found: impl IntoIterator<Item = Location>) -> Vec<Self> {
        let mut lanes = BTreeMap::<LaneId, Vec<ReadyRef>>::new();
        for location in found {
            match location {
                Location::Ready(at) => lanes.entry(at.lane).or_default().push(at),
                Location::Deferred { .. }
                | Location::Running(_)
                | Location::Compact(_)
                | Location::Terminal { .. } => {}
            }
        }
        lanes.into_iter().map(|(lane, at)| Self { lane, at, waits: true }).collect()
    }

    /// Cancels nothing if others have the lane, and doesn't wait for it.
    #[must_use]
    pub(crate) fn unless_busy(self) -> Self {
        Self { waits: false, ..self }
    }
}

impl Operation for CancelReady {
    type Outcome = Vec<JobId>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Vec<JobId>> {
        let Self { lane, at, waits } = self;
        if !waits && !tx.ask(TryLane { lane }).await? {
            return Err(End::With(Vec::new()));
        }
        // They need not be located again: a position is the job's until evidence covers it, and that is what each step asks.
        let mut slots = BTreeMap::<Slot, Vec<LaneSeq>>::new();
        at.iter().for_each(|at| slots.entry(at.slot).or_default().push(at.lane_seq));
        let tombstone = |(slot, positions)| TombstoneReady { slot, lane, positions };
        let lock = waits.then_some(LockLane { lane });
        let (_, moved) =
            tx.last((lock, slots.into_iter().map(tombstone).collect::<Vec<_>>())).await?;
        let cancelled: Vec<JobId> = moved.into_iter().flatten().map(|(job, _)| job).collect();
        within("jobs cancelled beyond those asked for", len(&at), len(&cancelled))?;
        Ok(cancelled)
    }
}
