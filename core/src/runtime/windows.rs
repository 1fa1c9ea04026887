//! Remembers the visibility windows of a worker's lanes between claims.
//!
//! A [`Window`] says from which position on a lane must be searched. One that skips too much loses
//! jobs for good. So it is valid only for the history in which it was learned, and a claim without
//! an answer discards it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::claim::lane::ClaimOutcome;
use crate::ids::LaneId;
use crate::reply::{Polled, Refusal};
use crate::visibility::Window;

/// The windows of a worker's lanes. An `Era` is a server's history, known by a direct connection or by an identity
/// that each claim and poll verifies. Without an era, no window is used.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Windows<Era> {
    learned: BTreeMap<LaneId, Learned<Era>>,
    /// Lanes with a claim under way, which took their window.
    claiming: BTreeSet<LaneId>,
}

/// A window, and the era in which it was learned.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Learned<Era> {
    era: Option<Era>,
    window: Window,
}

impl<Era: Copy + PartialEq> Learned<Era> {
    /// The window for a connection of `era`: the whole lane, if it was learned in another.
    #[must_use]
    pub fn in_era(self, era: Option<Era>) -> Window {
        if era.is_some() && self.era == era { self.window } else { Window::default() }
    }
}

impl<Era> Default for Learned<Era> {
    fn default() -> Self {
        Self { era: None, window: Window::default() }
    }
}

impl<Era> Default for Windows<Era> {
    fn default() -> Self {
        Self { learned: BTreeMap::new(), claiming: BTreeSet::new() }
    }
}

impl<Era: Copy + PartialEq> Windows<Era> {
    /// Takes the window for a claim of `lane`.
    pub fn begin_claim(&mut self, lane: LaneId) -> Learned<Era> {
        self.claiming.insert(lane);
        self.learned.remove(&lane).unwrap_or_default()
    }

    /// Stores the window after a claim that used `from` and got this answer in `era`. A refusal
    /// changed nothing, so that `from` stays valid.
    pub fn handle_claim(
        &mut self,
        lane: LaneId,
        era: Option<Era>,
        from: Window,
        outcome: &Result<ClaimOutcome, Refusal>,
    ) {
        let window = match outcome {
            Ok(ClaimOutcome::Claimed { window, .. } | ClaimOutcome::Rotated { window }) => {
                window.clone()
            }
            Err(
                Refusal::LockTimeout | Refusal::LaneBusy | Refusal::QueuePaused | Refusal::Conflict,
            ) => from,
        };
        self.claiming.remove(&lane);
        self.learned.insert(lane, Learned { era, window });
    }

    /// The claim got no answer. Its window is discarded: the next claim looks at every position.
    pub fn handle_claim_failed(&mut self, lane: LaneId) {
        self.claiming.remove(&lane);
    }

    /// Discards the windows after a poll's error. If a window caused it, every later poll would fail too.
    #[doc(hidden)]
    pub fn handle_poll_failed(&mut self) {
        self.learned.clear();
    }

    /// The windows for a poll of `lanes`, except those with a claim under way.
    #[must_use]
    pub fn begin_poll(&self, lanes: impl Iterator<Item = LaneId>) -> Vec<(LaneId, Learned<Era>)> {
        let idle = lanes.filter(|lane| !self.claiming.contains(lane));
        idle.map(|lane| (lane, self.learned.get(&lane).cloned().unwrap_or_default())).collect()
    }

    /// Stores windows after a poll that `asked` by these and got this answer in `era`. The window
    /// of a lane that holds nothing moves on. A lane that was claimed meanwhile has a newer window.
    /// That of a paused lane stays: its jobs were not looked for.
    pub fn handle_polled(
        &mut self,
        era: Option<Era>,
        asked: Vec<(LaneId, Window)>,
        polled: &Polled,
    ) {
        for (lane, window) in asked {
            if !polled.holding.contains(&lane) && !polled.paused.contains(&lane) {
                self.replace(era, (lane, &window), window.clone().after_poll(polled.seen.clone()));
            }
        }
    }

    /// Like [`Windows::handle_polled`], for a poll that returned the new `windows` itself.
    #[doc(hidden)]
    pub fn handle_sampled(
        &mut self,
        era: Option<Era>,
        asked: &[(LaneId, Window)],
        windows: Vec<Window>,
    ) {
        for ((lane, before), after) in asked.iter().zip(windows) {
            self.replace(era, (*lane, before), after);
        }
    }

    /// Stores a polled lane's window, unless the lane has been claimed since the poll began.
    fn replace(&mut self, era: Option<Era>, (lane, before): (LaneId, &Window), window: Window) {
        let is_same = |known: &Learned<Era>| known.era != era || known.window == *before;
        if self.learned.get(&lane).is_none_or(is_same) && !self.claiming.contains(&lane) {
            self.learned.insert(lane, Learned { era, window });
        }
    }
}
