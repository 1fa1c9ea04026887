//! Reads of counts and loads, whose answers are checked.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::gates::WholeRing;
use crate::admin::pause::Pause;
use crate::admin::queue::ListedQueue;
use crate::damage::WrongCounts;
use crate::fault::Fault;
use crate::job::{QueueCounts, SlotLoad};
use crate::names::QueueName;
use crate::operation::{Ended, Operation, Transaction};
use crate::ring::{Ring, RingView};
use crate::rules::Floor;
use crate::step::ask::{
    ListQueues, ObserveLoads, ReadCounts, ReadManyCounts, ReadPauses, ReadTimes,
};
use crate::time::Span;
use crate::times::KindTimes;

/// The exact counts of a queue; `None` if it was never declared (`R026-23`, `R032-08`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct CountQueue {
    /// The queue.
    pub queue: QueueName,
}

impl Operation for CountQueue {
    type Outcome = Option<QueueCounts>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Option<QueueCounts>> {
        let counts = tx.last(ReadCounts { queue: self.queue }).await?;
        // A count below zero is a fault of the books, and shown as one beside the others (law 12).
        match counts.and_then(WrongCounts::find) {
            Some(wrong) => Err(Fault::CountsBelowZero(wrong).into()),
            None => Ok(counts),
        }
    }
}

/// Lists all queues with their pauses and the times of their latest jobs, and counts up to [`SurveyQueues::COUNTED`] of them in the same transaction: a process that
/// does so each few seconds should hardly be noticed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SurveyQueues {
    /// A worker without a heartbeat for so long is left out.
    pub silent_after: Span,
    /// Queues that need not be counted.
    pub known: Vec<QueueName>,
}

impl SurveyQueues {
    /// Queues that are counted in the survey's transaction. It locks tables that a prune needs, so
    /// a caller counts any others afterwards, with `ReadManyCounts`.
    pub const COUNTED: usize = 8;
    /// How far back times of jobs are read.
    pub const TIMES_WITHIN: Span = Span::from_secs(300);

    /// How many queues to count in the next transaction, given the counts of the last. Batches grow
    /// while queues are short, so that none holds its locks for long.
    #[must_use]
    pub fn next_batch(last: &[(QueueName, QueueCounts)]) -> usize {
        const JOBS: u64 = 100_000;
        const QUEUES: u64 = 1_024;
        let waiting =
            last.iter().map(|(_, c)| c.available + c.scheduled + c.retryable).sum::<i64>();
        let fitting = last.len() as u64 * JOBS / waiting.unsigned_abs().max(1);
        (fitting.min(QUEUES) as usize).min(8 * last.len()).max(Self::COUNTED)
    }
}

impl Operation for SurveyQueues {
    type Outcome =
        (Vec<ListedQueue>, Vec<Pause>, Vec<KindTimes>, Vec<(QueueName, Option<QueueCounts>)>);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let list = ListQueues { silent_after: self.silent_after };
        let times = ReadTimes { within: Self::TIMES_WITHIN };
        // First: if somebody has locked the reports, this waits before it holds locks that a prune needs.
        let (times, queues, pauses) = tx.ask((times, list, ReadPauses)).await?;
        let names = queues.iter().map(|listed| listed.queue.clone());
        let names = names.filter(|queue| !self.known.contains(queue));
        let names: Vec<QueueName> = names.take(Self::COUNTED).collect();
        if names.is_empty() {
            return Ok((queues, pauses, times, Vec::new()));
        }
        let counts = tx.last(ReadManyCounts { queues: names.clone() }).await?;
        let counts: BTreeMap<_, _> = counts.into_iter().collect();
        let with_counts = |queue| {
            let found = counts.get(&queue).copied();
            (queue, found)
        };
        Ok((queues, pauses, times, names.into_iter().map(with_counts).collect()))
    }
}

/// Reads a ring and the loads of its slots, for the ring's policy (law 15).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MeasureRing {
    ring: Ring,
    floor: Floor,
}

impl MeasureRing {
    /// Counts failures inside `floor` as not droppable.
    #[must_use]
    pub const fn new(ring: Ring, floor: Floor) -> Self {
        Self { ring, floor }
    }
}

impl Operation for MeasureRing {
    type Outcome = (RingView, Vec<SlotLoad>);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let ring = self.ring;
        let view = tx.ask(WholeRing(ring)).await?;
        let loads = tx.last(ObserveLoads { ring, cutoff: self.floor.cutoff(view.now) }).await?;
        Ok((view, loads))
    }
}

/// Reads several rings as [`MeasureRing`] does one, in one transaction: an idle leader should hardly be noticed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MeasureRings {
    /// The rings; failures inside a ring's floor count as not droppable. The outcome has the same order.
    pub rings: Vec<(Ring, Floor)>,
}

impl Operation for MeasureRings {
    type Outcome = Vec<(RingView, Vec<SlotLoad>)>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let rings = self.rings;
        let views =
            tx.ask(rings.iter().map(|(ring, _)| WholeRing(*ring)).collect::<Vec<_>>()).await?;
        let load = |((ring, floor), view): (&(Ring, Floor), &RingView)| ObserveLoads {
            ring: *ring,
            cutoff: floor.cutoff(view.now),
        };
        let loads = tx.last(rings.iter().zip(&views).map(load).collect::<Vec<_>>()).await?;
        Ok(views.into_iter().zip(loads).collect())
    }
}
