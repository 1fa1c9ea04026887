//! Describes a slot to the planner without a database.

use alloc::vec;
use alloc::vec::Vec;

use super::needs::{EndRecord, Related};
use super::survey::{DeadLetters, SlotFacts};
use crate::ids::{JobId, LaneId};
use crate::job::{TerminalSurvey, WaitingJobs};
use crate::ring::RingView;
use crate::workflow::graph::Node;
use crate::workflow::promise::PromiseKind;

/// The jobs of a sealed slot in which none is running, for [`PrunePlan::for_slot`](super::PrunePlan::for_slot).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SlotContents(pub(super) SlotFacts);

impl SlotContents {
    /// A slot with these finished jobs.
    #[must_use]
    pub fn new(survey: TerminalSurvey) -> Self {
        Self(SlotFacts { survey, ..SlotFacts::default() })
    }

    /// Sets the jobs that no worker has claimed.
    #[must_use]
    pub fn with_waiting(mut self, waiting: Option<WaitingJobs>) -> Self {
        self.0.waiting = waiting;
        self
    }

    /// Sets the dead-letter ring, and the lanes whose queues keep dead letters. Each lane comes with its share of the
    /// survey's `carried` failures.
    #[must_use]
    pub fn with_dead_letters(mut self, ring: RingView, lanes: Vec<(LaneId, i64)>) -> Self {
        self.0.dead_letters = Some(DeadLetters { ring, lanes });
        self
    }

    /// Declares that the unfinished job `owner` needs `failure`, which is one of the survey's `failed` jobs. Name each
    /// failure only once.
    #[must_use]
    pub fn with_need(mut self, owner: JobId, failure: JobId) -> Self {
        let job =
            |id, ending, owners| Related { node: Node::new(id, PromiseKind::Job), ending, owners };
        self.0.related.push(job(owner, EndRecord::None, Vec::new()));
        self.0.related.push(job(failure, EndRecord::Expired { rows: 1 }, vec![owner]));
        self
    }
}

#[doc(hidden)]
impl From<SlotContents> for SlotFacts {
    fn from(contents: SlotContents) -> Self {
        contents.0
    }
}
