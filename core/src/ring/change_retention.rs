//! Changes the stored retention, and makes prunes respect it (`R032-18`).
//!
//! A prune reads the retention when it begins, and can then run for minutes. A change does not wait
//! for that. Instead the prune locks the retention shortly before it truncates, reads it again, and
//! rolls back if it has grown. So once a change has committed, no prune commits on a shorter value.

use alloc::vec::Vec;
use core::time::Duration;

use crate::job::SlotLoad;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::ring::RingView;
use crate::ring::read::MeasureRings;
use crate::ring::retention::StoredRetention;
use crate::rules::Floor;
use crate::step::ask::{
    AwaitStandby, LockRetention, ReadRetention, RetainCompleted, StoreRetention,
};
use crate::time::Span;

/// How long a change waits for a prune that is truncating.
const CHANGE_WAITS_MS: u32 = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Jobs {
    Failed,
    DeadLetters,
    Completed,
}

const NONE: StoredRetention = StoredRetention { failed: None, dead_letter: None, completed: None };

/// Changes the stored retention, in whole seconds, and returns the new values.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ChangeRetention {
    to: StoredRetention,
    /// The jobs whose value is replaced. `None`: values are only raised.
    replaces: Option<Jobs>,
}

impl ChangeRetention {
    /// Stores each value of `to`, unless a longer one is stored.
    #[must_use]
    pub const fn raise(to: StoredRetention) -> Self {
        Self { to, replaces: None }
    }

    /// Replaces the retention of failed jobs; `None` removes it.
    #[must_use]
    pub const fn set_failed(failed: Option<Duration>) -> Self {
        Self { to: StoredRetention { failed, ..NONE }, replaces: Some(Jobs::Failed) }
    }

    /// Replaces the retention of dead letters; `None` removes it.
    #[must_use]
    pub const fn set_dead_letter(dead_letter: Option<Duration>) -> Self {
        Self { to: StoredRetention { dead_letter, ..NONE }, replaces: Some(Jobs::DeadLetters) }
    }

    /// Replaces the retention of completed and cancelled jobs; `None` removes it.
    #[must_use]
    pub const fn set_completed(completed: Option<Duration>) -> Self {
        Self { to: StoredRetention { completed, ..NONE }, replaces: Some(Jobs::Completed) }
    }

    /// The value to store for these jobs and whether it only raises, unless nothing changes.
    fn change(&self, jobs: Jobs, to: Option<Duration>) -> Option<(Option<Span>, bool)> {
        let span = to.map(|to| Floor::new(to.into()).span());
        let only_raises = self.replaces != Some(jobs);
        (span.is_some() || !only_raises).then_some((span, only_raises))
    }
}

impl Operation for ChangeRetention {
    type Outcome = StoredRetention;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<StoredRetention> {
        let lock = LockRetention { timeout_ms: CHANGE_WAITS_MS };
        let store = |dead_letters| {
            move |(span, only_raises)| StoreRetention { dead_letters, span, only_raises }
        };
        let changes = (
            self.change(Jobs::Failed, self.to.failed).map(store(false)),
            self.change(Jobs::DeadLetters, self.to.dead_letter).map(store(true)),
            self.change(Jobs::Completed, self.to.completed)
                .map(|(span, only_raises)| RetainCompleted { span, only_raises }),
        );
        // A repeated removal writes nothing.
        let standby = self.replaces.map(|_| AwaitStandby);
        let (_, _, _, stored) = tx.last((lock, changes, standby, ReadRetention)).await?;
        Ok(stored)
    }
}

/// Runs [`MeasureRings`] with floors that are at least the stored retention, and also returns that.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MeasureRetained(MeasureRings);

impl MeasureRetained {
    /// Measures as `own` does where no longer retention is stored.
    #[must_use]
    pub const fn new(own: MeasureRings) -> Self {
        Self(own)
    }
}

impl Operation for MeasureRetained {
    type Outcome = (StoredRetention, Vec<(RingView, Vec<SlotLoad>)>);

    async fn run<T: Transaction>(mut self, tx: &mut T) -> Ended<Self::Outcome> {
        let stored = tx.ask(ReadRetention).await?;
        for (ring, floor) in &mut self.0.rings {
            *floor = stored.floor(*ring, *floor);
        }
        match self.0.run(tx).await {
            Ok(rings) => Ok((stored, rings)),
            Err(End::With(rings)) => Err(End::With((stored, rings))),
            Err(End::Stop(stop)) => Err(End::Stop(stop)),
        }
    }
}
