//! The transactions that move jobs without their ordering keys.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::action::IdSet;
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::enqueue::append::lanes_of;
use crate::ids::{JobId, LaneId, LaneSeq};
use crate::operation::{Ended, Operation, Transaction};
use crate::step::ask::{ChangeDeferred, LockLane, MoveParked, MovePositions, WaitBriefly};

/// Moves those of its jobs that are still where a survey has found them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MoveSurveyed {
    /// Jobs outside the lanes, each with its destination.
    OutsideLanes {
        /// The jobs that wait for a time or a promise.
        deferred: Vec<(JobId, LaneId)>,
        /// The jobs that limits hold back.
        parked: Vec<(JobId, LaneId)>,
        /// Whether a lock may time out. A single job can wait for its lock, because it holds up no other job.
        waits_briefly: bool,
    },
    /// Jobs of one lane.
    InLane {
        /// That lane.
        from: LaneId,
        /// Their destination.
        to: LaneId,
        /// The jobs by position.
        jobs: BTreeMap<LaneSeq, JobId>,
    },
}

impl MoveSurveyed {
    /// The transactions for those of the jobs that wait and whose lanes have a `destination`, in the order in which they must run.
    #[must_use]
    pub fn plan(rows: &[SurveyedJob], destination: impl Fn(LaneId) -> Option<LaneId>) -> Vec<Self> {
        let mut deferred = Vec::new();
        let mut parked = Vec::new();
        let mut lanes = BTreeMap::<(LaneId, LaneId), BTreeMap<LaneSeq, JobId>>::new();
        for row in rows {
            let Some(to) = destination(row.lane) else { continue };
            match row.stored {
                Stored::Deferred => deferred.push((row.job, to)),
                Stored::Parked => parked.push((row.job, to)),
                Stored::InLane(position) => {
                    lanes.entry((row.lane, to)).or_default().insert(position, row.job);
                }
                _ => {}
            }
        }
        let mut moves = Vec::new();
        if !deferred.is_empty() || !parked.is_empty() {
            moves.push(Self::OutsideLanes { deferred, parked, waits_briefly: rows.len() > 1 });
        }
        moves.extend(lanes.into_iter().map(|((from, to), jobs)| Self::InLane { from, to, jobs }));
        moves
    }

    /// The transaction that continues this one, because a lane's statement stops early if its jobs are large.
    #[inline]
    pub(super) fn after(self, moved: &IdSet) -> Option<Self> {
        let Self::InLane { from, to, mut jobs } = self else { return None };
        jobs.retain(|_, job| !moved.contains(*job));
        (!moved.is_empty() && !jobs.is_empty()).then_some(Self::InLane { from, to, jobs })
    }
}

impl Operation for MoveSurveyed {
    /// The moved jobs, and the lanes to announce.
    type Outcome = (IdSet, Vec<LaneId>);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        match self {
            Self::OutsideLanes { deferred, parked, waits_briefly } => {
                let timeout = waits_briefly.then_some(WaitBriefly);
                let deferred =
                    Vec::from_iter(deferred.into_iter().map(|(job, to)| ChangeDeferred {
                        job,
                        run_at: None,
                        to: Some(to),
                    }));
                let parked = (!parked.is_empty()).then_some(MoveParked { jobs: parked });
                let (_, deferred, parked) = tx.last((timeout, deferred, parked)).await?;
                let parked = parked.unwrap_or_default();
                let moved = deferred.iter().flatten().chain(&parked).map(|(job, _)| *job);
                Ok((IdSet::from_iter(moved), lanes_of(&parked)))
            }
            Self::InLane { from, to, jobs } => {
                let step = MovePositions { from, to, positions: jobs.into_keys().collect() };
                let ((), moved) = tx.last((LockLane { lane: from }, step)).await?;
                Ok((IdSet::from_iter(moved.iter().map(|(job, _)| *job)), lanes_of(&moved)))
            }
        }
    }
}
