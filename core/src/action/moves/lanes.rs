//! Moves the jobs of a lane in the order of their positions.

use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::string::String;
use core::cmp::Reverse;

use crate::action::IdSet;
use crate::action::survey::Rows;
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::ids::{JobId, LaneSeq};

/// The selected jobs of a lane. It stores their rows compactly, because a second survey would cost as much as their move.
#[derive(Debug)]
pub(super) struct Backlog {
    /// The other rows differ only in their ids, kinds and positions.
    first: SurveyedJob,
    kinds: BTreeMap<String, IdSet>,
    /// The jobs whose ids are their positions.
    unmoved: IdSet,
    moved: BinaryHeap<Reverse<(LaneSeq, JobId)>>,
}

impl Backlog {
    pub(super) fn like(row: &SurveyedJob) -> Self {
        Self {
            first: row.clone(),
            kinds: BTreeMap::new(),
            unmoved: IdSet::default(),
            moved: BinaryHeap::new(),
        }
    }

    pub(super) fn push(&mut self, position: LaneSeq, row: SurveyedJob) {
        self.kinds.entry(row.kind).or_default().insert(row.job);
        if position.0 == row.job.0 {
            self.unmoved.insert(row.job);
        } else {
            self.moved.push(Reverse((position, row.job)));
        }
    }

    /// Removes and returns the first `count` jobs.
    pub(super) fn pop(&mut self, count: usize) -> Rows {
        let mut rows = Rows::new();
        while rows.len() < count
            && let Some((position, job)) = self.pop_next()
        {
            let kind = self.kinds.iter().find(|(_, jobs)| jobs.contains(job));
            let kind = kind.map(|(kind, _)| kind.clone()).unwrap_or_default();
            rows.insert(
                job,
                SurveyedJob { job, kind, stored: Stored::InLane(position), ..self.first.clone() },
            );
        }
        rows
    }

    fn pop_next(&mut self) -> Option<(LaneSeq, JobId)> {
        let unmoved = self.unmoved.iter().next().map(|job| (LaneSeq(job.0), job));
        let (position, job) =
            unmoved.into_iter().chain(self.moved.peek().map(|next| next.0)).min()?;
        if !self.unmoved.remove(job) {
            self.moved.pop();
        }
        Some((position, job))
    }
}
