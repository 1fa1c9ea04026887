//! The reference for a job's durable steps and waits.

use std::collections::BTreeMap;

use awa::StepError;
use awa::workflow::Tracked;

use super::Run;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::window::Window;

#[derive(Default)]
pub(super) struct Journal {
    pub(super) steps: BTreeMap<&'static str, u64>,
    pub(super) waits: BTreeMap<&'static str, Wait>,
    /// The wait that has suspended the latest attempt.
    pub(super) suspended_by: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    Time,
    Signal,
    Job,
}

/// What can end a wait before its timeout.
#[derive(Clone)]
pub(super) enum Source {
    Nothing,
    Token(String),
    Job(Probe, Tracked),
}

#[derive(Clone)]
pub(super) struct Wait {
    pub(super) awaited: Awaited,
    pub(super) source: Source,
    /// When it times out, once it has begun.
    pub(super) timeout: Option<Window>,
    /// The value that has arrived in time.
    pub(super) value: Option<u64>,
}

/// Why a step or a wait may not begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    Suspended,
    NameTaken,
}

impl Run<'_> {
    /// Whether the attempt may use a name for a step, or for such a wait.
    pub(super) fn refusal(&self, name: &str, awaited: Option<Awaited>) -> Option<Refusal> {
        let journal = &self.life.journal;
        let is_other_kind = match journal.waits.get(name) {
            Some(wait) => Some(wait.awaited) != awaited,
            None => awaited.is_some() && journal.steps.contains_key(name),
        };
        if self.conduct.suspension.is_some() {
            return Some(Refusal::Suspended);
        }
        (self.conduct.has_reused_name || is_other_kind || self.used.contains(name))
            .then_some(Refusal::NameTaken)
    }

    pub(super) fn check_refusal(&mut self, error: Option<StepError>, expected: Refusal) -> Checked {
        self.conduct.has_reused_name |= expected == Refusal::NameTaken;
        let found = error.as_ref().map(StepError::failure).and_then(|failure| {
            let suspended = failure.is_snooze().then_some(Refusal::Suspended);
            suspended.or(failure.is_permanent().then_some(Refusal::NameTaken))
        });
        self.probe.same("refused step or wait", found, Some(expected))
    }

    /// Mostly one of `usual`, and sometimes a name that other kinds of entry use too.
    pub(super) fn name(&self, usual: &[&'static str]) -> &'static str {
        if self.random().percent(15) { "shared" } else { self.random().pick(usual) }
    }
}
