//! Converts a retry's notes to a `RetryFailedOutcome`, which lists every job.

use awa_driver::Error;
use awa_driver::core::action::{Effect, Note};
use awa_driver::core::ops::{KeyConflict, RetryFailedOutcome};
use awa_driver::core::promise::StoredFailure;
use awa_driver::core::{BelowZero, JobId};

use super::Action;

pub(crate) struct Outcomes {
    pub(crate) notes: Vec<Note>,
    pruned_failed: Option<i64>,
}

impl Outcomes {
    /// Runs the action without reading related jobs.
    pub(crate) async fn of(action: Action<'_>) -> Result<Self, Error> {
        let mut notes = Vec::new();
        let action = Action { wants_advice: false, ..action };
        let report = action.on_note(|note| notes.push(note.clone())).await?;
        let left_out = [Effect::KeptCancelled, Effect::HookHasRun, Effect::EndedBeforeUpgrade];
        for effect in report.effects().filter(|effect| left_out.contains(effect)) {
            tracing::warn!("{}", report.line(effect));
        }
        report.gaps().iter().for_each(|gap| tracing::warn!("{gap}"));
        Ok(Self { notes, pruned_failed: report.pruned_failed })
    }

    pub(crate) async fn planned(action: Action<'_>) -> Result<Self, Error> {
        let mut notes = Vec::new();
        let action = Action { wants_advice: false, ..action };
        action.on_note(|note| notes.push(note.clone())).plan().await?;
        Ok(Self { notes, pruned_failed: None })
    }

    fn with(&self, effects: &[Effect]) -> impl Iterator<Item = &Note> {
        self.notes.iter().filter(|note| effects.contains(&note.effect))
    }

    fn changed(&self) -> Vec<JobId> {
        self.with(&[Effect::Changed, Effect::Revived]).map(|note| note.job).collect()
    }

    /// Named jobs count only if the action applies to them.
    fn matched(&self) -> i64 {
        use Effect::{ArgsMissing, Changed, KeyHeld, Raced, Revived};
        self.with(&[Changed, Revived, KeyHeld, ArgsMissing, Raced]).count() as i64
    }

    pub(crate) fn retry(&self) -> RetryFailedOutcome {
        let conflict = |note: &Note| KeyConflict { job: note.job, holder: note.cause };
        let failure = |note: &Note| Some(StoredFailure::new(note.job, note.detail.clone()?));
        let mut done = RetryFailedOutcome::default();
        done.retried = self.changed();
        done.matched = self.matched();
        done.conflicts = self.with(&[Effect::KeyHeld]).map(conflict).collect();
        done.lost = self.with(&[Effect::ArgsMissing]).count() as i64;
        done.replayed = self.with(&[Effect::Replays]).filter_map(failure).collect();
        done.pruned_failed_count = self.pruned_failed.filter(|count| *count >= 0);
        done.pruned_failed_wrong = self.pruned_failed.filter(|count| *count < 0).map(BelowZero);
        done
    }
}
