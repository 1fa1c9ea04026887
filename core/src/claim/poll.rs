//! Finds the lanes that have jobs, for an idle worker.

use alloc::vec::Vec;

use crate::ids::LaneId;
use crate::operation::{Ended, Operation, Transaction};
use crate::reply::Polled;
use crate::step::ask::{PollLanes, PollLimited, ReadHistory, WaitBriefly};
use crate::visibility::{HistoryId, Window};

/// One poll of lanes: a read-only transaction of one flush.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LanePoll {
    lanes: Vec<(LaneId, Window)>,
    history: Option<HistoryId>,
    is_limited: bool,
}

impl LanePoll {
    /// Polls each lane from its window.
    #[must_use]
    pub const fn new(lanes: Vec<(LaneId, Window)>) -> Self {
        Self { lanes, history: None, is_limited: false }
    }

    /// Polls all lanes of some limited queues, each from its queue's window. A lane also counts as holding jobs if a claim of
    /// its queue would have anything else to do.
    #[must_use]
    pub const fn of_limited_queues(lanes: Vec<(LaneId, Window)>) -> Self {
        Self { lanes, history: None, is_limited: true }
    }

    /// Verifies the history in which the windows were learned, as [`Claim::verifying`](crate::ops::Claim::verifying) does.
    #[must_use]
    pub const fn verifying(mut self, history: Option<HistoryId>) -> Self {
        self.history = history;
        self
    }
}

impl Operation for LanePoll {
    /// `None` if the history has changed: the windows are invalid and may have hidden jobs.
    type Outcome = Option<Polled>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Option<Polled>> {
        let Self { lanes, history, is_limited } = self;
        let verify = history.map(|_| ReadHistory { creates: false });
        // The first step has the server plan the poll once per connection.
        let ((), polled, found) = if is_limited {
            tx.last((WaitBriefly, PollLimited { lanes }, verify)).await?
        } else {
            tx.last((WaitBriefly, PollLanes { lanes }, verify)).await?
        };
        Ok((found.flatten() == history).then_some(polled))
    }
}
