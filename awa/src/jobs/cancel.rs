//! Cancels selected jobs while workers keep claiming them.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::internal::Effect;
use awa_driver::core::ops::CancelOutcome;
use awa_driver::core::{JobId, JobState};

use super::id_set::IdSet;
use super::run::{Mode, Run};
use crate::client::{JOBS_AT_ONCE, READY_AT_ONCE};

/// The jobs that one pass has found.
#[derive(Default)]
struct Open {
    waiting: Vec<JobId>,
    running: Vec<JobId>,
}

impl Run<'_> {
    pub(super) async fn cancel(&mut self, grace: Duration) -> Result<(), Error> {
        let selection = &self.report.selection;
        // Jobs change their state, error and reason all the time. If these select them, a second pass would find others.
        let is_once = self.scope.is_by_id()
            || !selection.states.is_empty()
            || selection.error.is_some()
            || selection.content.reason.is_some();
        let mut taken = Vec::new();
        let mut open = self.open_jobs(&mut taken).await?;
        // Read first, because the leader passes a cancellation on at once.
        let (spread, mut missed) = (self.spread(&taken).await?, IdSet::default());
        if self.mode == Mode::Plan {
            taken.iter().for_each(|job| self.mark(Effect::Changed, *job));
            open.running.into_iter().for_each(|job| self.mark(Effect::Stopped, job));
            return self.note_spread(&taken, spread, missed).await;
        }
        loop {
            let is_last = is_once || open.waiting.is_empty() && open.running.is_empty();
            self.cancel_open(open, grace, &mut missed).await?;
            if is_last || taken.len() == self.limit() {
                let read = self.note_spread(&taken, spread, missed).await;
                return self.unless_committed(read);
            }
            open = self.open_jobs(&mut taken).await?;
        }
    }

    /// Finds the selected jobs that are not among the ascending ids of `taken`, and adds them to it.
    async fn open_jobs(&mut self, taken: &mut Vec<JobId>) -> Result<Open, Error> {
        let mut open = Open::default();
        if self.scope.is_by_id() {
            let named = self.select().await?;
            for row in self.current(&named).await? {
                if row.state == JobState::Running { &mut open.running } else { &mut open.waiting }
                    .push(row.job);
                taken.push(row.job);
            }
            return Ok(open);
        }
        let is_first = taken.is_empty();
        for &state in self.action.verb.states().0 {
            let (mut cursor, before) = (self.scope.cursor(state), taken.len());
            while self.scope.states.contains(&state)
                && taken.len() < self.limit()
                && let Some(mut page) = cursor.next(self.client).await?
            {
                page.retain(|job| taken[..before].binary_search(job).is_err());
                page.truncate(self.limit() - taken.len());
                if state == JobState::Running { &mut open.running } else { &mut open.waiting }
                    .extend(&page);
                taken.extend(page);
                if is_first {
                    (self.action.on_progress)(taken.len() as u64, None);
                }
            }
            taken.sort_unstable();
        }
        self.report.matched = taken.len() as u64;
        Ok(open)
    }

    async fn cancel_open(
        &mut self,
        Open { waiting, mut running }: Open,
        grace: Duration,
        missed: &mut IdSet,
    ) -> Result<(), Error> {
        // A job that waits in place has a running handler.
        let may_run = self.scope.is_by_id()
            || self
                .scope
                .states
                .iter()
                .any(|state| matches!(state, JobState::Running | JobState::WaitingExternal));
        let mut left = Vec::new();
        // Workers take the oldest jobs first. A cancellation that began there too could stay behind them to the end.
        for page in waiting.chunks(READY_AT_ONCE).rev() {
            let outcomes = self.client.cancel_together(page).await?;
            left.extend(page.iter().rev().filter(|job| !outcomes.contains_key(job)));
            self.note_cancelled(outcomes, missed);
        }
        left.reverse();
        for page in left.chunks(JOBS_AT_ONCE) {
            let outcomes = self.client.cancel_unless_running(page).await?.into_iter();
            let (claimed, outcomes): (BTreeMap<_, _>, _) =
                outcomes.partition(|(_, outcome)| may_run && *outcome == CancelOutcome::Running);
            running.extend(claimed.into_keys());
            self.note_cancelled(outcomes, missed);
        }
        // All handlers are asked together, so that their grace periods don't add up.
        let outcomes = self.client.cancel(&running, grace).await?;
        self.note_cancelled(outcomes, missed);
        Ok(())
    }

    fn note_cancelled(&mut self, outcomes: BTreeMap<JobId, CancelOutcome>, missed: &mut IdSet) {
        for (&job, outcome) in &outcomes {
            let effects: &[Effect] = match outcome {
                CancelOutcome::Cancelled => &[Effect::Changed],
                CancelOutcome::Stopped => &[Effect::Changed, Effect::Stopped],
                CancelOutcome::Forced => &[Effect::Changed, Effect::Forced],
                CancelOutcome::Running | CancelOutcome::KeptMoving => &[Effect::MayRun],
                CancelOutcome::NotFound => &[Effect::NotFound],
                CancelOutcome::AlreadyEnded(state) => {
                    self.mark_wrong_state(job, state.as_str());
                    &[]
                }
            };
            missed.extend(Some(job).filter(|_| !effects.contains(&Effect::Changed)));
            effects.iter().for_each(|effect| self.mark(*effect, job));
        }
        if self.mode == Mode::Collect {
            self.outcomes.cancels.extend(outcomes);
        }
        self.show_progress();
    }
}
