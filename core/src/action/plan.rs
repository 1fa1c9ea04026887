//! The plan of one page, and how its execution can differ.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::{
    Cancellation, Effect, IdSet, KeyPage, MovePage, Note, RerunPage, ReschedulePage, RetryPage,
};
use crate::admin::surveyed::SurveyedJob;
use crate::ids::JobId;
use crate::step::ask::{CloseRetries, DropHooks, ScrubRemains};
use crate::time::Instant;

/// What happens to a page of jobs.
#[derive(Clone, Debug, Default)]
pub struct PagePlan {
    /// The changes to send, in order.
    pub changes: Vec<Change>,
    /// Their effects, and why other jobs are skipped.
    pub notes: Vec<Note>,
    /// The changed jobs, as they were before.
    pub jobs: Vec<SurveyedJob>,
}

/// A write. It checks its jobs again under its locks.
#[derive(Clone, Debug)]
pub enum Change {
    /// Retries jobs.
    Retry(RetryPage),
    /// Records that a downstream retry is complete.
    CloseRetries(CloseRetries),
    /// Deletes failed or cancelled jobs.
    Discard {
        /// The jobs.
        jobs: Vec<JobId>,
        /// Jobs that have ended again since are left alone.
        until: Option<Instant>,
    },
    /// Moves failed jobs to the dead letters.
    DeadLetter(Vec<JobId>),
    /// Cancels batches, and then jobs.
    Cancel(Cancellation),
    /// Deletes failure hooks, so that they don't run.
    DropHooks(DropHooks),
    /// Cancels jobs, and then deletes them.
    Erase {
        /// Cancels the unfinished jobs.
        cancellation: Cancellation,
        /// All the jobs.
        jobs: Vec<JobId>,
    },
    /// Removes what is left of jobs that are not stored.
    Scrub(ScrubRemains),
    /// Gives deferred jobs a new run time.
    Reschedule(ReschedulePage),
    /// Moves jobs to other lanes.
    Move(MovePage),
    /// Moves whole ordering keys to another queue.
    MoveKeys(KeyPage),
    /// Enqueues copies of completed jobs.
    Rerun(RerunPage),
}

/// How a page's changes turned out, as far as that differs from the plan or adds to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Sent {
    /// A note that a job is changed or skipped replaces the planned notes of that job.
    pub notes: Vec<Note>,
    /// The new job of each job that was rerun.
    pub copies: BTreeMap<JobId, JobId>,
    /// Changed jobs that the plan does not have.
    pub(super) jobs: Vec<SurveyedJob>,
    /// Whether nothing was changed, so that the jobs without a note must be planned again.
    pub(super) is_rolled_back: bool,
    /// Jobs that these workflows have just continued without.
    pub(super) given_up: BTreeMap<JobId, JobId>,
    /// Jobs whose requests were no longer pending.
    pub(super) too_late: IdSet,
}

impl Sent {
    /// Records which of the planned jobs no longer had a request to withdraw.
    pub fn compare_withdrawn(&mut self, planned: &[JobId], withdrawn: Vec<JobId>) {
        let withdrawn = IdSet::from_iter(withdrawn);
        self.too_late.extend(planned.iter().copied().filter(|job| !withdrawn.contains(*job)));
    }

    /// Notes a race for each of the `planned` jobs that is not among the `changed` ones.
    pub fn compare(&mut self, planned: &[JobId], changed: impl IntoIterator<Item = JobId>) {
        let changed = IdSet::from_iter(changed);
        let missed = planned.iter().filter(|job| !changed.contains(**job));
        self.notes.extend(missed.map(|job| Note::of(Effect::Raced, *job)));
    }
}

impl PagePlan {
    /// Notes that a selected job is changed.
    pub(super) fn take(&mut self, row: &SurveyedJob) {
        self.take_as(Effect::Changed, row);
    }

    pub(super) fn take_as(&mut self, effect: Effect, row: &SurveyedJob) {
        self.notes.push(Note::of(effect, row.job));
        self.jobs.push(row.clone());
    }

    /// Adds one change for all the jobs that were taken, unless there is nothing to do.
    pub(super) fn with_change(mut self, change: impl FnOnce(Vec<JobId>) -> Change) -> Self {
        if !self.jobs.is_empty() {
            self.changes.push(change(self.jobs.iter().map(|row| row.job).collect()));
        }
        self
    }

    pub(super) fn corrected(mut self, sent: Sent) -> Self {
        let jobs_with = |is_wanted: fn(Effect) -> bool| {
            let notes = sent.notes.iter().filter(|note| is_wanted(note.effect));
            IdSet::from_iter(notes.map(|note| note.job))
        };
        let replaced = jobs_with(Effect::is_verdict);
        let missed = jobs_with(Effect::is_skip);
        self.notes.retain(|note| {
            let has_lost_cause = note.cause.is_some_and(|cause| missed.contains(cause));
            !replaced.contains(note.job) && (note.effect.is_verdict() || !has_lost_cause)
        });
        let withdraws =
            |note: &Note| matches!(note.effect, Effect::Spared | Effect::RetryWithdrawn);
        self.notes.retain(|note| !(withdraws(note) && sent.too_late.contains(note.job)));
        for note in self.notes.iter_mut().filter(|note| note.effect == Effect::Changed) {
            note.cause = sent.copies.get(&note.job).copied().or(note.cause);
        }
        self.notes.extend(sent.notes);
        self.jobs.extend(sent.jobs);
        self.jobs.retain(|row| !missed.contains(row.job));
        self
    }
}
