//! Records which steps may have had an effect without storing a value.

use awa_driver::core::internal::doubt;
use awa_driver::core::promise::{Promise, PromiseKind, PromiseOutcome};

use super::calls::CallId;
use super::journal::State;
use crate::attempt::Attempt;
use crate::failure::Failure;

/// The cause of doubt that a step has raised itself.
const OWN: &str = "own";
/// The cause for a step whose error operators already see. Any other cause identifies a doubtful attempt.
pub(super) const REPORTED: &str = "reported";

/// A step whose body has begun. Unless its outcome becomes known, dropping this puts the step in doubt.
pub(super) struct Effect<'a> {
    attempt: &'a Attempt,
    step: Option<&'a str>,
    call: CallId,
}

impl Effect<'_> {
    pub(super) fn settle(mut self) {
        self.step = None;
    }
}

impl Drop for Effect<'_> {
    fn drop(&mut self) {
        if let Some(step) = self.step
            && !self.attempt.journal().with(|state| state.suspended.contains(&self.call))
        {
            self.attempt.mark_doubt(step, OWN);
        }
    }
}

impl Attempt {
    pub(super) const fn begin_effect<'a>(&'a self, step: &'a str, call: CallId) -> Effect<'a> {
        Effect { attempt: self, step: Some(step), call }
    }

    /// Whether this failure of a step or a handler may hide an effect. One that is told to stop may give up with any error.
    pub(crate) fn leaves_doubt(&self, failure: &Failure) -> bool {
        failure.is_unknown() || !failure.is_snooze() && self.is_stopping()
    }

    /// A plain step stores nothing when it begins, so a crash leaves no trace of it. The steps that were running are those that the
    /// job reaches next, and they inherit the attempt's doubt.
    pub(super) fn inherit_doubt(&self, step: &str) {
        // One marker per run is enough for steps that are already in doubt.
        let is_marked = |state: &State| !state.doubted.is_empty() && state.is_doubted(step);
        if self.journal().with(|state| state.has_new_step || is_marked(state)) {
            return;
        }
        let Some(cause) = self.claimed().payload().last_doubt() else { return };
        // Only the entries of earlier runs have a time.
        let is_heir = |entry: &Promise| {
            entry.settled_at.is_some() && doubt::cause(&entry.name) == Some(&cause)
        };
        if !self.journal().with(|state| state.stored.values().any(is_heir)) {
            self.mark_doubt(step, &cause);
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
        self.doubted.contains(step) || self.has_doubt_marker(step)
    }

    pub(super) fn has_unstored_doubt(&self) -> bool {
        let is_stored =
            |step: &String| self.stored.contains_key(step) || self.has_doubt_marker(step);
        !self.doubted.iter().all(is_stored)
    }
}

/// What operators see of a doubt marker, until its step has succeeded.
pub(super) fn shown(marker: &Promise, journal: &[Promise]) -> Option<Promise> {
    let step = marker.step_name();
    if doubt::cause(&marker.name) != Some(OWN) || journal.iter().any(|entry| entry.name == step) {
        return None;
    }
    let mut entry = Promise::new(marker.job, step.to_owned(), PromiseKind::Step, None);
    entry.outcome = Some(PromiseOutcome::Failed);
    entry.value = Some(r#""its outcome is unknown: it may have had its effect""#.to_owned());
    entry.settled_at = marker.settled_at;
    Some(entry)
}
