//! Polls a worker's lanes, in the open slot alone wherever their windows allow it (docs/internals/claim-protocol.md, section 8).

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::ids::{LaneId, LaneSeq};
use crate::operation::{Ended, Operation, Transaction};
use crate::ring::Opening;
use crate::step::ask::{PollLanes, PollOpen, ReadHistory, WaitBriefly};
use crate::visibility::{HistoryId, Sample, Window};

/// The positions between two samples. A sample costs a commit record, and a poll reads the evidence since the last one.
const SAMPLE_EVERY: i64 = 64;

/// A poll that also takes samples, so that lanes which this worker never claims get a lower bound and a single slot too.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SamplingPoll {
    lanes: Vec<(LaneId, Window)>,
    paused: BTreeSet<LaneId>,
    history: Option<HistoryId>,
    sample_every: i64,
}

/// What a [`SamplingPoll`] found. Lanes that are in none of the lists have no job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Findings {
    /// The new window of each lane, in the order of the request.
    pub windows: Vec<Window>,
    /// The lanes that have jobs to claim.
    pub holding: Vec<LaneId>,
    /// The lanes of paused and limited queues.
    pub paused: Vec<LaneId>,
    /// The lanes that must be polled again, because their shortcut no longer applied.
    pub missed: Vec<LaneId>,
}

/// Where a lane is searched.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Search {
    OpenSlot,
    AllSlots,
    Nowhere,
}

impl SamplingPoll {
    /// Polls each lane from its window.
    #[must_use]
    pub const fn new(lanes: Vec<(LaneId, Window)>) -> Self {
        Self { lanes, paused: BTreeSet::new(), history: None, sample_every: SAMPLE_EVERY }
    }

    /// Names the lanes that were paused at their last poll. Their windows cannot advance, so they would otherwise cause a search
    /// of all slots for as long as the pause lasts.
    #[must_use]
    pub fn expecting_paused(self, paused: BTreeSet<LaneId>) -> Self {
        Self { paused, ..self }
    }

    /// Verifies the history in which the windows were learned, as [`Claim::verifying`](crate::ops::Claim::verifying) does.
    #[must_use]
    pub fn verifying(self, history: Option<HistoryId>) -> Self {
        Self { history, ..self }
    }

    /// Takes a sample after every new position, for models that have only a few jobs.
    #[must_use]
    pub fn sampling_always(self) -> Self {
        Self { sample_every: 1, ..self }
    }

    fn search(&self, (lane, window): &(LaneId, Window), open: Option<Opening>) -> Search {
        if open.is_some() && window.only() == open && window.is_near() {
            Search::OpenSlot
        } else if self.paused.contains(lane) {
            Search::Nowhere
        } else {
            Search::AllSlots
        }
    }

    /// The poll of the slot that was `open` at the newest sample, and the poll of all slots if any lane needs it.
    fn steps(&self, open: Option<Opening>) -> (PollOpen, Option<PollLanes>) {
        let sample_from = |(_, window): &(LaneId, Window)| {
            let newest = window.samples.last().filter(|sample| Some(sample.open) == open);
            newest.map_or(0, |sample| sample.position.0.saturating_add(self.sample_every))
        };
        let sample_from = LaneSeq(self.lanes.iter().map(sample_from).min().unwrap_or(i64::MAX));
        let with_floor = |polled @ (lane, window): &(LaneId, Window)| {
            (*lane, (self.search(polled, open) == Search::OpenSlot).then(|| window.floor()))
        };
        let others = self.lanes.iter().filter(|lane| self.search(lane, open) == Search::AllSlots);
        let others = PollLanes { lanes: others.cloned().collect() };
        let quick =
            PollOpen { lanes: self.lanes.iter().map(with_floor).collect(), open, sample_from };
        (quick, (!others.lanes.is_empty()).then_some(others))
    }
}

impl Operation for SamplingPoll {
    /// `None` if the history has changed: the windows are invalid and may have hidden jobs.
    type Outcome = Option<Findings>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Option<Findings>> {
        let newest = self.lanes.iter().filter_map(|(_, window)| window.samples.last());
        let expected = newest.max_by_key(|sample| sample.xid).map(|sample| sample.open);
        let expected = expected.filter(Opening::is_searchable);
        let (quick, general) = self.steps(expected);
        let verify = self.history.map(|_| ReadHistory { creates: false });
        // `PollOpen` limits its own waits, and is cheapest as the only statement.
        let limit = (general.is_some() || verify.is_some()).then_some(WaitBriefly);
        let (_, (quick, position, open, xid), general, history) =
            tx.last((limit, quick, general, verify)).await?;
        if history.flatten() != self.history {
            return Ok(None);
        }

        let sample = xid.map(|xid| Sample { position, open, xid });
        let went_back = self.lanes.iter().any(|(_, window)| window.is_of_another_history(position));
        let mut findings = Findings::default();
        for polled @ (lane, window) in &self.lanes {
            let reply = match self.search(polled, expected) {
                _ if went_back => None,
                Search::OpenSlot => (Some(open) == expected).then_some(&quick),
                Search::AllSlots => general.as_ref(),
                Search::Nowhere => None,
            };
            let mut empty_in = None;
            match reply {
                _ if reply.unwrap_or(&quick).paused.contains(lane) => findings.paused.push(*lane),
                Some(reply) if reply.holding.contains(lane) => findings.holding.push(*lane),
                Some(reply) => empty_in = Some(reply.seen.clone()),
                None => findings.missed.push(*lane),
            }
            let window = if went_back { Window::default() } else { window.clone() };
            findings.windows.push(window.after_sampling_poll(open, sample, empty_in));
        }
        Ok(Some(findings))
    }
}
