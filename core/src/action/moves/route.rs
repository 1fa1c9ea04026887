//! Where the jobs of one queue go.

use alloc::vec::Vec;

use crate::action::order::Ordered;
use crate::action::{Reader, Verb};
use crate::fault::UserError;
use crate::ids::{LaneId, Shard};
use crate::names::QueueName;
use crate::ops::lane_of;
use crate::step::ask::FindLanes;

/// The destinations of a queue's lanes.
#[derive(Clone, Debug)]
pub struct Route {
    /// The old queue.
    pub from: QueueName,
    /// The new queue, which may be the same.
    pub to: QueueName,
    /// The lanes whose jobs move, by priority and shard, each with its destination.
    pub lanes: Vec<(LaneId, LaneId)>,
    /// The old queue, if it is ordered.
    pub(super) source: Option<Ordered>,
    /// The new queue, if it is ordered by the same argument.
    pub(super) target: Option<Ordered>,
}

impl Route {
    pub(super) async fn read<R: Reader<Error: From<UserError>>>(
        db: &mut R,
        verb: &Verb,
        from: &str,
        ordered: &[Ordered],
    ) -> Result<Self, R::Error> {
        let (to, priority) = match verb {
            Verb::Move { queue, priority, .. } => (queue.as_deref(), *priority),
            _ => (None, None),
        };
        let to = QueueName::existing(to.unwrap_or(from))?;
        let from = QueueName::existing(from)?;
        let (old, new) =
            db.read((FindLanes { queue: from.clone() }, FindLanes { queue: to.clone() })).await?;
        let shards = new.iter().map(|lane| lane.shard.0 + 1).max().unwrap_or(1);
        let mut lanes = Vec::new();
        for lane in old {
            let priority = priority.unwrap_or(lane.priority.0.into());
            lanes.push((lane.lane, lane_of(&to, &new, priority, Shard(lane.shard.0 % shards))?));
        }
        lanes.retain(|(from, to)| from != to);
        let source = ordered.iter().find(|of| of.queue == from).cloned();
        let order = source.as_ref().and_then(|of| of.limits.order_arg());
        let target =
            ordered.iter().find(|of| of.queue == to && of.limits.order_arg() == order).cloned();
        Ok(Self { from, to, lanes, source, target })
    }

    /// `None` if the lane's jobs are already there.
    #[must_use]
    pub fn destination(&self, lane: LaneId) -> Option<LaneId> {
        self.rank(lane).map(|rank| self.lanes[rank].1)
    }

    /// Whether available jobs must be parked before they move. They then keep their places in their keys, whereas new positions
    /// would reorder them.
    #[must_use]
    pub const fn keeps_order(&self) -> bool {
        self.target.is_some()
    }

    /// Whether ordering keys can move whole.
    #[must_use]
    pub fn moves_keys(&self) -> bool {
        self.keeps_order() && self.leaves_ordered_queue()
    }

    pub(super) fn leaves_ordered_queue(&self) -> bool {
        self.source.is_some() && self.from != self.to
    }

    pub(super) fn rank(&self, lane: LaneId) -> Option<usize> {
        self.lanes.iter().position(|(from, _)| *from == lane)
    }
}
