//! Records all that an action reports, and checks that it adds up.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc;

use anyhow::{Result, ensure};
use awa::{Action, ActionReport, Effect, JobId, Note};

pub struct Report {
    pub summary: ActionReport,
    /// Sorted.
    pub notes: Vec<Note>,
    /// The new job of each job that was rerun. A plan cannot know it, so it is taken out of the notes.
    pub copies: BTreeMap<JobId, JobId>,
}

impl Report {
    pub async fn plan(action: Action<'_>) -> Result<Self> {
        Self::record(action, Action::plan).await
    }

    pub async fn perform(action: Action<'_>) -> Result<Self> {
        Self::record(action, Action::into_future).await
    }

    async fn record<'a, F: Future<Output = Result<ActionReport, awa::Error>>>(
        action: Action<'a>,
        run: impl FnOnce(Action<'a>) -> F,
    ) -> Result<Self> {
        let (noted, notes) = mpsc::channel();
        let (progressed, progress) = mpsc::channel();
        let action = action
            .on_note(move |note| noted.send(note.clone()).unwrap())
            .on_progress(move |jobs, total| progressed.send((jobs, total)).unwrap());
        let summary = Box::pin(run(action)).await?;
        let mut notes = Vec::from_iter(notes.try_iter());
        notes.sort_by_key(|note| note.job);
        check_totals(&summary, &notes)?;
        check_progress(&summary, &Vec::from_iter(progress.try_iter()))?;
        notes.sort_by_key(|note| (note.effect, note.job, note.detail.clone()));
        ensure!(notes.windows(2).all(|two| two[0] != two[1]), "a note is repeated: {notes:?}");
        let is_rerun = summary.retained_since().is_some();
        let rerun = notes.iter_mut().filter(|note| is_rerun && note.effect == Effect::Changed);
        let copies = rerun.filter_map(|note| Some((note.job, note.cause.take()?))).collect();
        Ok(Self { summary, notes, copies })
    }

    pub fn jobs(&self, effects: &[Effect]) -> BTreeSet<JobId> {
        self.notes.iter().filter(|note| effects.contains(&note.effect)).map(|it| it.job).collect()
    }

    pub fn has(&self, job: JobId, effects: &[Effect]) -> bool {
        self.jobs(effects).contains(&job)
    }

    pub fn pauses(&self) -> BTreeSet<Option<&str>> {
        let pauses = self.summary.pauses().iter();
        pauses.map(|pause| pause.queue.as_ref().map(|queue| queue.as_str())).collect()
    }

    /// Compares all but the notes about the id `except`.
    pub fn agrees_with(&self, other: &Self, except: Option<JobId>) -> Result<()> {
        let [ours, theirs] = [self, other].map(|report| {
            Vec::from_iter(report.notes.iter().filter(|note| Some(note.job) != except))
        });
        let extra = Vec::from_iter(ours.iter().filter(|note| !theirs.contains(note)));
        let missing = Vec::from_iter(theirs.iter().filter(|note| !ours.contains(note)));
        ensure!(ours == theirs, "the notes differ: extra {extra:?}, missing {missing:?}");
        ensure!(self.summary.counts().eq(other.summary.counts()), "the counts differ");
        // A selection that names a queue reports its pause even if no job changes.
        let is_void = self.summary.changed() == 0;
        ensure!(self.pauses() == other.pauses() || is_void, "the pauses differ: {}", self.summary);
        Ok(())
    }
}

fn check_totals(summary: &ActionReport, notes: &[Note]) -> Result<()> {
    ensure!(summary.gaps().is_empty(), "the report has gaps: {summary}");
    let mut by_effect = BTreeMap::<_, Vec<_>>::new();
    for note in notes {
        by_effect.entry(note.effect).or_default().push(note.clone());
    }
    ensure!(summary.effects().eq(by_effect.keys().copied()), "an effect has no notes: {summary}");
    for (&effect, notes) in &by_effect {
        ensure!(summary.count(effect) == notes.len() as u64, "{effect} is miscounted: {summary}");
        let first = &notes[..notes.len().min(ActionReport::SAMPLE_MAX)];
        ensure!(summary.sample(effect) == first, "{effect} has a wrong sample: {summary}");
    }
    let is_verdict = |note: &&Note| note.effect == Effect::Changed || note.effect.is_skip();
    let jobs = Vec::from_iter(notes.iter().filter(is_verdict).map(|note| note.job));
    ensure!(BTreeSet::from_iter(&jobs).len() == jobs.len(), "a job has two verdicts: {summary}");
    ensure!(summary.matched() == jobs.len() as u64, "the matches don't add up: {summary}");
    Ok(())
}

fn check_progress(summary: &ActionReport, calls: &[(u64, Option<u64>)]) -> Result<()> {
    let is_rising = calls.is_sorted_by_key(|(jobs, total)| (total.is_some(), *jobs));
    let is_bounded = calls.iter().all(|(jobs, total)| total.is_none_or(|total| *jobs <= total));
    let is_complete = calls.last().is_some_and(|(jobs, total)| {
        Some(*jobs) == *total && *jobs >= summary.changed() + summary.count(Effect::Revived)
    });
    ensure!(
        is_rising && is_bounded && (is_complete || summary.changed() == 0),
        "the progress is wrong: {calls:?} for {summary}"
    );
    Ok(())
}
