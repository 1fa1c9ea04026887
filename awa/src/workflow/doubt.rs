//! Records which steps may have had an effect without storing a value.

use std::collections::{BTreeMap, BTreeSet};

use awa_driver::core::attempt::StoppedIn;
use awa_driver::core::doubt::{self, Unmarked};
use awa_driver::core::promise::{Entry, Promise, PromiseKind, PromiseOutcome};
use awa_driver::core::{JobId, UserError};

use super::StepError;
use super::calls::CallId;
use super::journal::State;
use super::spawn_all::Verdict;
use crate::attempt::{Attempt, StopReason};
use crate::failure::Failure;

/// The cause of doubt that a step has raised itself.
const OWN: &str = "own";
/// The cause for a step whose error operators already see.
pub(super) const REPORTED: &str = "reported";
/// The cause for a plain step that was in doubt when its failure was stored.
const CAUGHT: &str = "caught";
/// How many doubtful members of a fan-out a remark names.
const NAMED_MAX: usize = 5;

/// How far the handler's own release of its job has come.
#[derive(Clone, Copy, Debug)]
pub(super) enum Release {
    /// It may commit even if its call fails or is dropped.
    Begun,
    /// The attempt has ended, by this release or earlier.
    Ended,
}

/// A step whose body has begun. Unless its outcome becomes known, dropping this puts the step in doubt.
pub(super) struct Effect<'a> {
    attempt: &'a Attempt,
    step: &'a str,
    call: CallId,
    is_settled: bool,
}

impl Effect<'_> {
    /// The step had no effect, or something else records that it may have.
    pub(super) fn settle(mut self) {
        self.is_settled = true;
    }

    /// Stores the value of a step that has succeeded, or else puts the step in doubt.
    pub(super) async fn store(self, entry: Result<Entry, StepError>) -> Result<Promise, StepError> {
        let Self { attempt, step, .. } = self;
        let stored = match entry {
            Ok(entry) => {
                #[cfg(feature = "testing")]
                attempt.journal().trace_effect().await;
                attempt.store_step(entry).await.inspect_err(|_| {
                    // A marker would fail too, so the attempt's outcome stores the doubt.
                    attempt.journal().with(|state| state.doubted.insert(step.to_owned()));
                })
            }
            Err(unstorable) => {
                attempt.mark_doubt(step, REPORTED);
                Err(unstorable)
            }
        };
        self.settle();
        stored
    }
}

impl Drop for Effect<'_> {
    fn drop(&mut self) {
        if !self.is_settled
            && !self.attempt.journal().with(|state| state.suspended.contains(&self.call))
        {
            self.attempt.mark_doubt(self.step, OWN);
            self.attempt.note_stopped(StoppedIn::Step);
        }
        self.attempt.journal().with(|state| state.effects.remove(&self.call));
    }
}

impl Attempt {
    /// Fails once a release has begun, because that has already listed the steps in doubt.
    pub(super) fn begin_effect<'a>(
        &'a self,
        step: &'a str,
        call: CallId,
    ) -> Result<Effect<'a>, StepError> {
        let release = self.journal().with(|state| {
            if state.release.is_none() {
                state.effects.insert(call, step.to_owned());
            }
            state.release
        });
        match release {
            None => Ok(Effect { attempt: self, step, call, is_settled: false }),
            // If the release has failed, this ends the attempt without counting it either.
            Some(Release::Begun) => Err(self.journal().restart()),
            Some(Release::Ended) => Err(UserError::AttemptEnded.into()),
        }
    }

    /// Keeps further steps from beginning, and returns the doubt to store with the job's release.
    pub(crate) fn begin_release(&self, is_doubtful: bool) -> Option<Unmarked> {
        let unmarked = self.journal().with(|state| {
            state.release.get_or_insert(Release::Begun);
            state.unmarked()
        });
        let payload = self.claimed().payload();
        let keeps_doubt = is_doubtful && (payload.is_tracked() || self.journal().has_steps());
        (keeps_doubt || !unmarked.is_empty()).then(|| payload.doubt().unmarked().with(unmarked))
    }

    pub(crate) fn end_release(&self) {
        self.journal().with(|state| state.release = Some(Release::Ended));
    }

    /// Whether this failure of a step or a handler may hide an effect. One that is told to stop may give up with any error.
    pub(crate) fn leaves_doubt(&self, failure: &Failure) -> bool {
        failure.is_unknown()
            || failure.is_unclassified
            || !failure.is_snooze() && self.is_stop_requested()
            || self.stop_behind(failure).is_some()
    }

    /// Notes a call that ends unfinished, if a shutdown or a lost lease is why.
    pub(crate) fn note_stopped(&self, call: StoppedIn) {
        if matches!(self.stop_reason(), Some(StopReason::Shutdown | StopReason::LeaseLost)) {
            self.journal().with(|state| {
                if state.stopped_in != StoppedIn::Step {
                    state.stopped_in = call;
                }
            });
        }
    }

    pub(super) fn mark_doubt(&self, step: &str, cause: &str) {
        self.journal().with(|state| state.doubted.insert(step.to_owned()));
        self.record_later(doubt::marker(step, cause));
    }
}

impl State {
    fn has_doubt_marker(&self, step: &str) -> bool {
        let prefix = doubt::prefix(step);
        let next = self.stored.range(prefix.clone()..).next();
        next.is_some_and(|(name, _)| name.starts_with(&prefix))
    }

    pub(super) fn is_doubted(&self, step: &str) -> bool {
        self.doubted.contains(step)
            || self.has_doubt_marker(step)
            || self.earlier_doubt.as_ref().is_some_and(|steps| steps.includes(step))
    }

    /// The marker to store before a plain step's failure, in case `try_step` replays that after a deploy.
    pub(super) fn marker_of_failure(&self, step: &str) -> Option<Entry> {
        self.is_doubted(step).then(|| doubt::marker(step, CAUGHT))
    }

    /// Whether a plain step has stored its failure while it was in doubt. A later crash does not change that.
    pub(super) fn has_failed_in_doubt(&self, step: &str, has_tries: bool) -> bool {
        // A failure from before v063 has no marker, and the verdict of its tries stands.
        self.stored.contains_key(&doubt::marker(step, CAUGHT).name)
            || !has_tries && self.has_doubt_marker(step)
    }

    /// The steps whose doubt the attempt's outcome must store. A step on another task may still be running.
    pub(super) fn unmarked(&self) -> BTreeSet<String> {
        let running = self.effects.iter().filter(|(call, _)| !self.suspended.contains(call));
        let steps = self.doubted.iter().chain(running.map(|(_, step)| step));
        steps
            .filter(|step| !self.stored.contains_key(*step) && !self.has_doubt_marker(step))
            .cloned()
            .collect()
    }
}

/// What operators see of a doubt marker, until its step has succeeded.
pub(super) fn shown(marker: &Promise, journal: &[Promise]) -> Option<Promise> {
    let step = marker.step_name();
    if !is_own(marker) || journal.iter().any(|entry| entry.name == step) {
        return None;
    }
    let mut entry = Promise::new(marker.job, step.to_owned(), PromiseKind::Step, None);
    entry.outcome = Some(PromiseOutcome::Failed);
    entry.value = Some(r#""its outcome is unknown: it may have had its effect""#.to_owned());
    entry.settled_at = marker.settled_at;
    Some(entry)
}

pub(super) fn is_own(marker: &Promise) -> bool {
    doubt::cause(&marker.name) == Some(OWN)
}

/// See [`Workflow::doubtful_waits`](super::Workflow::doubtful_waits).
pub(super) fn doubtful_waits(journal: &[Promise]) -> BTreeMap<String, Vec<JobId>> {
    let mut waits = BTreeMap::<_, Vec<_>>::new();
    for marker in journal.iter().filter(|entry| entry.is_marker()) {
        let wait = marker.step_name();
        let value = marker.value.as_deref().unwrap_or_default();
        if marker.name == doubt::verdict(wait).name && value == "true" {
            waits.entry(wait.to_owned()).or_default();
        } else if marker.name == doubt::verdicts(wait).name
            && let Ok(verdicts) = serde_json::from_str::<Vec<Verdict>>(value)
        {
            for (id, ..) in verdicts.into_iter().filter(|(_, is_in_doubt, ..)| *is_in_doubt) {
                waits.entry(wait.to_owned()).or_default().push(JobId(id));
            }
        }
    }
    waits
}

/// What operators read about a doubtful wait.
pub(super) fn remark(members: &[JobId]) -> String {
    let named = Vec::from_iter(members.iter().take(NAMED_MAX).map(JobId::to_string)).join(", ");
    let subject = match members.len() {
        0 => "it".to_owned(),
        1 => format!("job {named}"),
        2..=NAMED_MAX => format!("each of jobs {named}"),
        all => format!("each of jobs {named} and {} more", all - NAMED_MAX),
    };
    format!("{subject} may have had its effect")
}
