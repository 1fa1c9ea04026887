//! Decides whether a lane is worth a claim, from what notifications, polls and claims have reported.
//!
//! | Phase | Meaning | Next phase |
//! |---|---|---|
//! | Unknown | Nothing shows that the lane has jobs, so polls search it | Ready, when jobs are reported |
//! | Ready | The lane is believed to have jobs, so polls skip it | Claiming, when the scheduler chooses it |
//! | Claiming | One claim is in flight | Ready if more jobs are expected, and otherwise Unknown |
//!
//! Rules that keep a job from waiting for the next poll, and a worker from claiming in vain:
//!
//! - **Jobs that are reported during a claim cause another claim.** The first may have searched
//!   before they were committed.
//! - **A claim that does not commit proves nothing.** After a busy lane or an error, the lane is
//!   ready again.
//! - **A pause or a change of limits withdraws what was reported.** A ready lane becomes unknown,
//!   and so does a lane whose claim in flight does not commit. While the pause lasts, reports
//!   don't make an unknown lane ready.
//! - **A notification is remembered until a later claim has committed.** If that claim finds nothing,
//!   another worker was probably faster. If a claim finds jobs without a notification, more may
//!   follow that only a poll would find.

/// A claim in flight, and what was heard since it was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct SentClaim {
    /// The most jobs that it may take.
    pub(super) rows: u16,
    /// Whether jobs were reported that it may not see.
    pub(super) is_outdated: bool,
    /// Whether its reason is gone, so that it is not retried.
    is_withdrawn: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Phase {
    #[default]
    Unknown,
    Ready,
    Claiming(SentClaim),
}

/// What a worker knows about the jobs in one lane.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LaneState {
    phase: Phase,
    is_announced: bool,
    is_paused: bool,
}

impl LaneState {
    /// Whether a poll could report anything new about the lane.
    pub(super) const fn is_unknown(&self) -> bool {
        matches!(self.phase, Phase::Unknown)
    }

    pub(super) const fn is_ready(&self) -> bool {
        matches!(self.phase, Phase::Ready)
    }

    pub(super) const fn is_claiming(&self) -> bool {
        matches!(self.phase, Phase::Claiming(_))
    }

    /// Whether the lane is believed to have jobs, even if a claim for them is in flight.
    pub(super) const fn expects_jobs(&self) -> bool {
        match self.phase {
            Phase::Unknown => false,
            Phase::Ready => true,
            Phase::Claiming(claim) => !claim.is_withdrawn,
        }
    }

    /// Whether a notification has named the lane, and no later claim has committed.
    pub(super) const fn is_announced(&self) -> bool {
        self.is_announced
    }

    /// Whether the lane's queue was paused when last heard of.
    pub(super) const fn is_paused(&self) -> bool {
        self.is_paused
    }

    /// There is a reason to expect new jobs, such as a poll's result.
    pub(super) fn handle_reported(&mut self) {
        if let Phase::Claiming(claim) = &mut self.phase {
            claim.is_outdated = true;
        } else {
            self.phase = if self.is_paused { Phase::Unknown } else { Phase::Ready };
        }
    }

    /// A notification has named the lane.
    pub(super) fn handle_announced(&mut self) {
        self.is_announced = true;
        self.handle_reported();
    }

    /// A poll or a claim has found out whether the lane's queue is paused.
    pub(super) fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
        if is_paused {
            self.withdraw();
        }
    }

    /// The queue has gained or lost its limits. A poll must find its jobs and its pause again.
    pub(super) fn handle_limits_changed(&mut self) {
        self.is_paused = false;
        self.withdraw();
    }

    /// The scheduler has chosen this ready lane for a claim of up to `rows` jobs.
    pub(super) fn begin_claim(&mut self, rows: u16) {
        self.phase = Phase::Claiming(SentClaim { rows, is_outdated: false, is_withdrawn: false });
    }

    /// Ends the claim in flight, if there is one. If it has committed, [`Self::handle_claimed`] must follow.
    pub(super) fn end_claim(&mut self) -> Option<SentClaim> {
        let Phase::Claiming(claim) = self.phase else { return None };
        self.phase = if claim.is_withdrawn { Phase::Unknown } else { Phase::Ready };
        Some(claim)
    }

    /// The claim that has just ended has committed.
    pub(super) fn handle_claimed(&mut self, claim: SentClaim, expects_more: bool) {
        self.phase = if expects_more || claim.is_outdated { Phase::Ready } else { Phase::Unknown };
        if !claim.is_outdated {
            self.is_announced = false;
        }
    }

    fn withdraw(&mut self) {
        if let Phase::Claiming(claim) = &mut self.phase {
            claim.is_withdrawn = true;
        } else {
            self.phase = Phase::Unknown;
        }
    }
}
