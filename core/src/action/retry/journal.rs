//! Decides which entries of its journal a retried job forgets.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use super::remains::{Remains, held_by};
use super::replays;
use crate::action::{Effect, Forget, IdSet, Note, Reader};
use crate::attempt::shown_failure;
use crate::fault::UserError;
use crate::ids::JobId;
use crate::operation::{Stop, Transaction};
use crate::step::ask::{
    ForgetEntries, ForgetSteps, LoadJob, ReadFailures, ReadJournal, ReadWaits, ReviseEntry,
};
use crate::workflow::correction::{self, is_unfinished_item};
use crate::workflow::doubt;
use crate::workflow::promise::{Promise, PromiseKind};
use crate::workflow::tries::TryPart;

/// What jobs are asked to forget. See [`crate::action::RetryOptions`] for the fields.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Rule {
    pub(crate) forget: Forget,
    pub(crate) requires_names: bool,
    pub(crate) detail: Option<String>,
}

/// The entries that a job loses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Cut {
    /// The argument of [`ForgetSteps`].
    from: Option<Vec<String>>,
    /// Further entries.
    names: Vec<String>,
}

/// A change of one journal, with its effects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Edit {
    job: JobId,
    cut: Cut,
    /// The items of maps that the next attempt may correct.
    items: Vec<String>,
    /// The doubt markers that replace forgotten tries.
    doubts: Vec<String>,
    pub(crate) notes: Vec<Note>,
    /// The jobs and batches whose failures are forgotten, and which are therefore retried.
    pub(crate) awaited: IdSet,
    /// The jobs and batches that the job will wait for again, because it starts from an earlier point.
    pub(super) awaited_again: IdSet,
}

impl Rule {
    /// Reads a job's journal, and decides its edit.
    pub(crate) async fn read<R: Reader>(
        &self,
        db: &mut R,
        job: JobId,
    ) -> Result<Result<(Edit, Remains), UserError>, R::Error> {
        let jobs = alloc::vec![job];
        let reads = (ReadJournal { job, name: None }, ReadWaits { job }, ReadFailures { jobs });
        let ((_, mut entries), (_, waits), (_, failures)) = db.read(reads).await?;
        entries.retain(|entry| entry.kind != PromiseKind::Job);
        let cut = match &self.forget {
            Forget::From(None) => cut_from(&entries, &Vec::from_iter(&entries)),
            Forget::From(Some(step)) => match &entries_of(&entries, &entries, step)[..] {
                [] if is_unfinished_item(&entries, step) => Cut::default(),
                // A step whose failure ended the job has stored nothing, and runs again anyway.
                [] if mentions(&self.last_error(db, job).await?, step) => Cut::default(),
                [] => return Ok(Err(UserError::UnknownStep { job, name: step.clone() })),
                first => cut_from(&entries, first),
            },
            Forget::Failures(None) => cut_failures(&entries, &failures),
            Forget::Failures(Some(steps)) => {
                let named = |step: &String| entries_of(&failures, &entries, step);
                let is_unknown =
                    |step: &&String| named(step).is_empty() && !is_unfinished_item(&entries, step);
                if self.requires_names
                    && let Some(name) = steps.iter().find(is_unknown)
                {
                    return Ok(Err(UserError::UnknownFailure { job, name: name.clone() }));
                }
                cut_failures(&entries, steps.iter().flat_map(named))
            }
        };
        let waits = waits.into_iter().filter(|wait| wait.job != job);
        let targets = BTreeMap::from_iter(waits.map(|wait| (wait.name, wait.job)));
        let (gone, kept) = cut.divide(entries);
        let remains = Remains::new(kept, &gone, targets);
        Ok(Ok((self.edit(job, cut, &gone, &remains), remains)))
    }

    async fn last_error<R: Reader>(&self, db: &mut R, job: JobId) -> Result<String, R::Error> {
        if let Some(detail) = &self.detail {
            return Ok(detail.clone());
        }
        Ok(db.read(LoadJob { job }).await?.and_then(|row| row.last_error).unwrap_or_default())
    }

    fn edit(&self, job: JobId, cut: Cut, gone: &[Promise], remains: &Remains) -> Edit {
        let shown = gone
            .iter()
            .filter(|entry| entry.outcome.is_some())
            .filter(|entry| entry.kind == PromiseKind::Step || !entry.is_marker());
        let forgets =
            |entry: &Promise| Note::new(Effect::Forgets, job, None, Some(entry.step_name().into()));
        let mut notes = Vec::from_iter(shown.map(forgets));
        notes.extend(remains.failures().map(|entry| replays(&entry.into())));
        notes.dedup();
        let children = gone.iter().filter_map(held_by);
        notes.extend(children.map(|child| Note::caused(Effect::Abandons, child, job)));

        let targets = gone.iter().filter_map(|entry| remains.target_of(entry)).collect();
        let (named, awaited, awaited_again) = match &self.forget {
            Forget::From(step) => (step.as_slice(), IdSet::default(), targets),
            Forget::Failures(steps) => {
                (steps.as_deref().unwrap_or_default(), targets, IdSet::default())
            }
        };
        let items = named.iter().filter(|step| is_unfinished_item(&remains.entries, step));
        let doubts = doubt::markers_of_tries(gone, &remains.entries);
        Edit { job, cut, items: items.cloned().collect(), doubts, notes, awaited, awaited_again }
    }
}

impl Edit {
    /// Only for a job that this transaction has retried, so that no attempt sees the journal change.
    pub(crate) async fn apply(
        &self,
        tx: &mut impl Transaction,
        has_new_args: bool,
    ) -> Result<(), Stop> {
        let job = self.job;
        let Cut { from, names } = self.cut.clone();
        let steps = from.map(|from| ForgetSteps { job, from });
        let entries = (!names.is_empty()).then_some(ForgetEntries { job, names });
        tx.ask((steps, entries)).await?;
        for name in self.doubts.clone() {
            tx.ask(ReviseEntry { job, name, value: "true".into() }).await?;
        }
        for item in &self.items {
            let name = correction::marker(item);
            tx.ask(ReviseEntry { job, name, value: has_new_args.to_string() }).await?;
        }
        Ok(())
    }
}

impl Cut {
    /// Returns the forgotten entries and the others.
    fn divide(&self, entries: Vec<Promise>) -> (Vec<Promise>, Vec<Promise>) {
        let from = BTreeSet::from_iter(self.from.iter().flatten());
        let names = BTreeSet::from_iter(&self.names);
        let first = entries.iter().filter(|entry| from.contains(&entry.name));
        let start = first.filter_map(|entry| entry.settled_at).min();
        entries.into_iter().partition(|entry| {
            let is_later = entry.settled_at.is_none_or(|at| start.is_some_and(|start| at >= start));
            names.contains(&entry.name) || self.from.is_some() && is_later && !is_doubt(entry)
        })
    }
}

fn cut_from(entries: &[Promise], first: &[&Promise]) -> Cut {
    let from = Some(first.iter().map(|entry| entry.name.clone()).collect());
    let cut = Cut { from, names: Vec::new() };
    let (gone, kept) = cut.divide(entries.to_vec());
    Cut { names: orphaned_tries(&gone, &kept), ..cut }
}

fn cut_failures<'a>(entries: &[Promise], failures: impl IntoIterator<Item = &'a Promise>) -> Cut {
    let steps = BTreeSet::from_iter(failures.into_iter().map(Promise::step_name));
    // A step may have a value too: that of a later call, or the items of a fan-out.
    let is_value =
        |entry: &Promise| entry.kind == PromiseKind::Step && entry.name == entry.step_name();
    let gone = entries
        .iter()
        .filter(|entry| steps.contains(entry.step_name()) && !is_value(entry) && !is_doubt(entry));
    Cut { from: None, names: gone.map(|entry| entry.name.clone()).collect() }
}

/// Doubt is never forgotten, because forgetting a step does not undo its effect.
fn is_doubt(entry: &Promise) -> bool {
    doubt::cause(&entry.name).is_some()
}

/// Whether an entry only marks its step as doubtful or forgotten. Its time says nothing about the order of steps.
fn is_annotation(entry: &Promise) -> bool {
    is_doubt(entry) || entry.name == correction::marker(entry.step_name())
}

/// Whether an error names this step of its own job. What follows the name of a wait is another job's error.
fn mentions(error: &str, step: &str) -> bool {
    let own = error.split_once("wait \"").map_or(error, |(own, _)| own);
    own.contains(&format!("step {step:?}: "))
}

/// The entries of `step`, or else the stored failures of the outer steps that failed because of it.
fn entries_of<'a>(entries: &'a [Promise], journal: &[Promise], step: &str) -> Vec<&'a Promise> {
    let is_own = |entry: &&Promise| entry.step_name() == step && !is_annotation(entry);
    let own = Vec::from_iter(entries.iter().filter(is_own));
    let is_outer = |entry: &&Promise| {
        let json = shown_failure(journal, entry);
        json.is_some_and(|json| mentions(&json.replace(r#"\""#, "\"").replace(r"\\", "\\"), step))
    };
    if own.is_empty() { entries.iter().filter(is_outer).collect() } else { own }
}

/// The tries that are left of steps which have lost an entry. A start without its end would look like an interruption.
fn orphaned_tries(gone: &[Promise], kept: &[Promise]) -> Vec<String> {
    let gone = gone.iter().filter(|entry| !is_annotation(entry));
    let steps = BTreeSet::from_iter(gone.map(Promise::step_name));
    let tries = kept.iter().filter(|entry| TryPart::of(&entry.name).is_some());
    tries
        .filter(|entry| steps.contains(entry.step_name()))
        .map(|entry| entry.name.clone())
        .collect()
}
