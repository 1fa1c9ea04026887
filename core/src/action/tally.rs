//! Adds up the plans of pages.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::{Effect, Note};
use crate::admin::surveyed::SurveyedJob;
use crate::ids::JobId;
use crate::state::JobState;

/// Totals, which only grow.
#[derive(Clone, Debug, Default)]
pub struct Tally {
    effects: BTreeMap<Effect, (u64, Vec<Note>)>,
    jobs: BTreeMap<(String, String, JobState), u64>,
    first_jobs: BTreeMap<JobId, JobState>,
}

/// How many jobs of one kind, queue and state an action changes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct JobCount {
    /// Their kind.
    pub kind: String,
    /// Their queue before the action.
    pub queue: String,
    /// Their state before the action.
    pub state: JobState,
    /// Their number.
    pub jobs: u64,
}

impl Tally {
    /// The most notes that it keeps of each effect.
    pub const SAMPLE_MAX: usize = 10;

    /// Counts an effect. The sample has the lowest ids, so that it does not depend on the order of the pages.
    pub fn add_note(&mut self, note: Note) {
        let (count, sample) = self.effects.entry(note.effect).or_default();
        *count += 1;
        sample.insert(sample.partition_point(|other| other.job <= note.job), note);
        sample.truncate(Self::SAMPLE_MAX);
    }

    /// Counts a changed job.
    pub fn add_job(&mut self, job: SurveyedJob) {
        *self.jobs.entry((job.kind, job.queue, job.state)).or_default() += 1;
        self.first_jobs.insert(job.job, job.state);
        if self.first_jobs.len() > Self::SAMPLE_MAX {
            self.first_jobs.pop_last();
        }
    }

    /// The changed jobs with the lowest ids, and their states.
    #[must_use]
    pub const fn first_jobs(&self) -> &BTreeMap<JobId, JobState> {
        &self.first_jobs
    }

    /// The number of jobs that are selected and changed, or skipped.
    #[must_use]
    pub fn matched(&self) -> u64 {
        let skips = self.effects().filter(|effect| effect.is_skip());
        skips.chain([Effect::Changed]).map(|effect| self.count(effect)).sum()
    }

    /// The number of notes with this effect.
    #[must_use]
    pub fn count(&self, effect: Effect) -> u64 {
        self.effects.get(&effect).map_or(0, |(count, _)| *count)
    }

    /// Some of those notes.
    #[must_use]
    pub fn sample(&self, effect: Effect) -> &[Note] {
        self.effects.get(&effect).map_or(&[], |(_, sample)| sample)
    }

    /// The effects that occur.
    pub fn effects(&self) -> impl Iterator<Item = Effect> {
        self.effects.keys().copied()
    }

    /// The changed jobs, ordered by kind, queue and state.
    pub fn counts(&self) -> impl Iterator<Item = JobCount> {
        self.jobs.iter().map(|((kind, queue, state), jobs)| JobCount {
            kind: kind.clone(),
            queue: queue.clone(),
            state: *state,
            jobs: *jobs,
        })
    }
}
