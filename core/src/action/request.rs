//! What an operator has asked for.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::{Effect, IdSet, Note, RerunToken};
use crate::admin::surveyed::{Stored, SurveyedJob};
use crate::ids::JobId;
use crate::state::JobState::{
    self, Available, Cancelled, Completed, Failed, Retryable, Running, Scheduled, WaitingExternal,
};
use crate::time::Instant;

/// An action, and what the planner needs to know about its selection.
#[derive(Clone, Debug)]
pub struct Request {
    /// The action.
    pub verb: Verb,
    /// Whether the jobs are named, so that they may be in any state or missing.
    pub is_by_id: bool,
    /// The selected states.
    pub states: Vec<JobState>,
    /// The selected queue.
    pub queue: Option<String>,
    /// How much of that queue is selected.
    pub coverage: Coverage,
    /// Jobs that end later are left alone, so that none is retried twice.
    pub until: Option<Instant>,
    /// Identifies the selection when the action is repeated.
    pub digest: i64,
    /// For a confirmation, the only jobs that may change.
    pub previewed: Option<Arc<IdSet>>,
    /// For a confirmation, the only jobs that may be split off their ordering keys.
    pub previewed_splits: Option<Arc<IdSet>>,
    /// For a confirmation, the jobs that had pending requests. Those may be withdrawn, or undone if it is too late for that.
    pub previewed_withdrawn: Arc<IdSet>,
    /// Whether to read facts that only add to the report.
    pub wants_advice: bool,
    /// The most jobs in a page.
    pub page_size: usize,
}

/// What a selection's terms cover. That tells a move how to treat jobs that arrive meanwhile, and makes no other difference.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Coverage {
    /// Any set of jobs.
    #[default]
    Part,
    /// A whole group.
    Group,
    /// A whole queue.
    Queue,
}

/// An action with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Retries failed or cancelled jobs.
    Retry(RetryOptions),
    /// Deletes them.
    Discard,
    /// Moves failed jobs to the dead letters.
    DeadLetter,
    /// Cancels unfinished jobs.
    Cancel {
        /// The time that running handlers get.
        grace: Duration,
        /// The descendants that are selected too.
        tree: Option<Tree>,
        /// Whether a tree's strict batches are cancelled too. Otherwise they fail with their members, and can still be repaired.
        closes_strict_batches: bool,
    },
    /// Cancels and deletes jobs in any state, with their attached descendants and their data.
    Erase {
        /// The time that running handlers get.
        grace: Duration,
    },
    /// Runs deferred jobs at this time, or now.
    Reschedule(Option<Instant>),
    /// Moves waiting jobs. `None` keeps a job's value.
    Move {
        /// The new queue.
        queue: Option<String>,
        /// The new priority.
        priority: Option<i64>,
        /// Whether jobs leave an ordering key that cannot move whole, instead of staying with it.
        splits_keys: bool,
    },
    /// Enqueues a copy of each completed job, at most once for a token.
    Rerun(Option<RerunToken>),
}

/// The options of a retry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RetryOptions {
    /// Which other jobs it retries.
    pub revives: Revives,
    /// Whether it also revives what is downstream of selected jobs that it cannot retry.
    pub starts_anywhere: bool,
    /// Also retries selected children that their workflows have abandoned.
    pub includes_abandoned: bool,
    /// What the selected jobs forget.
    pub forget: Option<Forget>,
    /// Whether a job must have stored every failure that it is to forget, because it is the only one named.
    pub requires_names: bool,
    /// The last error of a job that is retried from a step. It names steps that have stored nothing.
    pub detail: Option<String>,
    /// New args for the only selected job, as JSON text.
    pub args: Option<String>,
}

/// The unselected jobs that a retry revives. They never include a job that is known to have been cancelled deliberately, or to have
/// run its failure hook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Revives {
    /// None, unless a selected job forgets their failure.
    Nothing,
    /// What the failures have stopped, up to any job whose failure hook may have run.
    #[default]
    Stopped,
    /// Also the jobs that ended before v064, and so have no record of either.
    AlsoUnrecorded,
}

/// The part of its journal that a retried job forgets.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Forget {
    /// This step and all that was stored after it; `None` for everything.
    From(Option<String>),
    /// The failures of these steps and waits; `None` for all.
    Failures(Option<Vec<String>>),
}

/// The descendants of a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tree {
    /// All but detached children and their descendants.
    Attached,
    /// All.
    WithDetached,
}

impl Verb {
    /// The states that a retry or a discard applies to.
    pub const UNSUCCESSFUL: &[JobState] = &[Failed, Cancelled];
    /// The states that a cancellation applies to.
    pub const CANCELLABLE: &[JobState] =
        &[Available, Scheduled, Retryable, Running, WaitingExternal];
    /// The states in which a job can be rescheduled.
    pub const DEFERRED: &[JobState] = &[Scheduled, Retryable];
    /// The states that a move applies to.
    pub const MOVABLE: &[JobState] = &[Available, Scheduled, Retryable, WaitingExternal];

    /// The states that it applies to.
    #[must_use]
    pub const fn states(&self) -> &'static [JobState] {
        match self {
            Self::Retry(_) | Self::Discard => Self::UNSUCCESSFUL,
            Self::DeadLetter => &[Failed],
            Self::Cancel { .. } => Self::CANCELLABLE,
            Self::Erase { .. } => &JobState::ALL,
            Self::Reschedule(_) => Self::DEFERRED,
            Self::Move { .. } => Self::MOVABLE,
            Self::Rerun(_) => &[Completed],
        }
    }
}

impl Request {
    /// Returns the row of a selected job if the action applies to it, or else the reason to skip it.
    pub(super) fn check<'a>(
        &self,
        job: JobId,
        row: Option<&'a SurveyedJob>,
    ) -> Result<&'a SurveyedJob, Note> {
        self.check_state(job, row).and_then(|row| self.check_previewed(row))
    }

    /// This comes last, so that a confirmation gives the same reasons to skip jobs as its plan.
    pub(super) fn check_previewed<'a>(
        &self,
        row: &'a SurveyedJob,
    ) -> Result<&'a SurveyedJob, Note> {
        if self.may_change(row.job) { Ok(row) } else { Err(Note::of(Effect::Raced, row.job)) }
    }

    pub(super) fn check_state<'a>(
        &self,
        job: JobId,
        row: Option<&'a SurveyedJob>,
    ) -> Result<&'a SurveyedJob, Note> {
        // Jobs finish all the time during a cancellation, which reports how they did.
        let names_state = self.is_by_id || matches!(self.verb, Verb::Cancel { .. });
        // A cancellation restores no pruned job, but keeps a later retry from doing so.
        let sees_pruned = matches!(self.verb, Verb::Retry(_) | Verb::Discard | Verb::Cancel { .. });
        match row.filter(|row| sees_pruned || row.stored != Stored::KeptBody) {
            Some(row) if self.verb.states().contains(&row.state) => {
                let has_ended_again = self.until.is_some() && row.ended_at > self.until;
                if has_ended_again {
                    return Err(Note::of(Effect::Raced, job));
                }
                Ok(row)
            }
            _ if !names_state => Err(Note::of(Effect::Raced, job)),
            Some(row) => Err(Note::wrong_state(job, row.state)),
            None => Err(Note::of(Effect::NotFound, job)),
        }
    }

    /// The cutoff that a discard checks under its locks. A named job may have to be restored, which gives it a later time.
    pub(super) fn cutoff(&self) -> Option<Instant> {
        self.until.filter(|_| !self.is_by_id)
    }

    pub(super) fn may_change(&self, job: JobId) -> bool {
        self.previewed.as_ref().is_none_or(|jobs| jobs.contains(job))
            || self.previewed_withdrawn.contains(job)
    }

    pub(super) fn may_split_off(&self, job: JobId) -> bool {
        self.may_change(job) && self.previewed_splits.as_ref().is_none_or(|jobs| jobs.contains(job))
    }
}
