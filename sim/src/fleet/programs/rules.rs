//! The documented rules that only the order and the times of events can show. Handlers report the events.
//!
//! After a crash, Awa may not have stored what a handler saw. Rules that depend on that are checked until the
//! first fault other than a deploy.

mod races;
mod steps;
mod verdicts;

use std::collections::BTreeMap;

use awa::Failure;
pub(super) use races::Winner;
pub(super) use steps::{Caller, Context};
use tokio::time::Instant;
pub(super) use verdicts::Verdict;

use super::Ledger;
use super::courier::leaves_doubt;
use super::syntax::Id;
use crate::fleet::faults::Fault;
use crate::fleet::oracle::Oracle;

/// The error says what the job has done wrong.
pub(super) type Ruling = Result<(), String>;

/// Returns the formatted error unless the condition holds.
macro_rules! require {
    ($holds:expr, $($wrong:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($wrong)+));
        }
    };
}
pub(super) use require;

/// What handlers and users have reported.
#[derive(Default)]
pub(super) struct Observations {
    attempts: BTreeMap<Id, Attempts>,
    steps: BTreeMap<Id, steps::Runs>,
    races: BTreeMap<Id, races::Race>,
    /// By step, child or batch.
    pub(super) verdicts: BTreeMap<Id, Verdict>,
    /// The children and batches for which a wait has begun, and whether the last outcome seen was a success.
    pub(super) waits: BTreeMap<Id, Option<bool>>,
    /// When each process began to shut down.
    shutdowns: BTreeMap<u32, Instant>,
}

/// What has happened to a job's attempts so far.
#[derive(Clone, Copy, Default)]
pub(super) struct Attempts {
    /// The highest number that the next attempt may have.
    next_max: Option<i16>,
    pub(super) was_stopped: bool,
    has_panicked: bool,
    has_reported_doubt: bool,
    /// Whether the operator may have ended one of its sleeps.
    pub(super) was_hurried: bool,
}

impl Attempts {
    const fn is_doubtful(self) -> bool {
        self.was_stopped || self.has_panicked || self.has_reported_doubt
    }
}

/// How a handler has ended.
pub(super) enum Ending<'a> {
    Returned(Option<&'a Failure>),
    /// It was asked to stop, or dropped.
    Stopped,
    Panicked,
}

impl Ledger {
    pub(super) fn attempts(&mut self, job: Id) -> &mut Attempts {
        self.seen.attempts.entry(job).or_default()
    }

    pub(in crate::fleet) fn shuts_down(&mut self, process: u32) {
        self.seen.shutdowns.insert(process, Instant::now());
    }

    pub(super) fn is_shutting_down(&self, process: u32) -> bool {
        self.seen.shutdowns.contains_key(&process)
    }
}

impl Oracle {
    /// Whether the only faults so far are graceful deploys.
    pub(super) fn is_orderly(&self) -> bool {
        self.faults.keys().all(|fault| *fault == Fault::Deploy)
    }

    /// Whether the job's sleeps have lasted for as long as it asked.
    fn keeps_time(&mut self, job: Id) -> bool {
        !self.faults.contains_key(&Fault::ClockStep) && !self.programs.attempts(job).was_hurried
    }

    pub(super) fn handler_begins(&mut self, job: Id, number: i16) -> Ruling {
        let most = self.programs.attempts(job).next_max.take().unwrap_or(number);
        require!(number <= most || !self.is_orderly(), "is in attempt {number} instead of {most}");
        Ok(())
    }

    /// A suspension uses no attempt, and an attempt that stores a new step counts as the first.
    pub(super) fn handler_ends(&mut self, context: &Context, ending: &Ending<'_>) -> Ruling {
        let attempts = self.programs.attempts(context.job);
        match ending {
            Ending::Returned(None) => {}
            Ending::Returned(Some(failure)) => {
                attempts.has_reported_doubt |= leaves_doubt(failure);
                if failure.is_snooze() {
                    attempts.next_max = Some(context.attempt);
                } else if context.has_new_step && !failure.is_unsupported() {
                    attempts.next_max = Some(2);
                }
            }
            Ending::Stopped => attempts.was_stopped = true,
            Ending::Panicked => {
                require!(context.has_panicked, "is ended by the panic of a try, or of Awa itself");
            }
        }
        Ok(())
    }
}
