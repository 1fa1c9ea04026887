//! Retries a job from one of its steps, from the start, or without its stored failures.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::action::{Effect, Forget, IdSet, Note, RetryPage, RewindPage, Sent};
use crate::admin::retry::{KeysTaken, RetryFailedOutcome};
use crate::attempt::shown_failure;
use crate::enqueue::append::lanes_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::json;
use crate::operation::{Ended, Operation, Stop, Transaction};
use crate::step::ask::{
    ForgetEntries, ForgetSteps, LoadJob, ReadFailures, ReadJournal, ReadWaits, ReviseEntry,
};
use crate::workflow::correction::{self, is_unfinished_item};
use crate::workflow::doubt;
use crate::workflow::promise::{Handle, Promise, PromiseKind};
use crate::workflow::tries::TryPart;

/// Retries a failed or cancelled job and forgets stored steps, in one transaction. No attempt can therefore see the journal
/// change, and a job that is not retried keeps all its steps.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rewind {
    job: JobId,
    forget: Forget,
    args: Option<String>,
    is_downstream: bool,
    detail: Option<String>,
}

/// The result of retrying a job from a step or from the start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Rewound {
    /// The same as for any retry. `retried` is empty if the job was neither failed nor cancelled.
    pub retry: RetryFailedOutcome,
    /// The names of the steps, waits and signals whose outcomes were forgotten, in alphabetical order.
    pub forgotten: Vec<String>,
    /// The jobs and batches whose handles the forgotten steps held, such as their children. They are not cancelled.
    pub abandoned: Vec<JobId>,
}

impl Rewind {
    /// Forgets `step` and all that was stored after it, or everything without a `step`. `args` replace those of the job.
    ///
    /// # Errors
    /// The args are not valid `jsonb`, or are too large.
    pub fn new(job: JobId, step: Option<&str>, args: Option<String>) -> Result<Self, UserError> {
        args.as_deref().map(json::check).transpose()?;
        let forget = Forget::From(step.map(String::from));
        Ok(Self { job, forget, args, is_downstream: false, detail: None })
    }

    /// Forgets only the stored failures of `steps`, or all stored failures. If a forgotten wait had copied a job's failure, that
    /// job is retried too, with everything downstream of it.
    ///
    /// # Errors
    /// See [`Rewind::new`].
    pub fn failures(
        job: JobId,
        steps: Option<Vec<String>>,
        args: Option<String>,
    ) -> Result<Self, UserError> {
        Ok(Self { forget: Forget::Failures(steps), ..Self::new(job, None, args)? })
    }

    /// Also retries everything downstream of the job, in the same transaction.
    #[must_use]
    pub fn downstream(self) -> Self {
        Self { is_downstream: true, ..self }
    }

    /// Supplies the detail of the job's last error, which names steps that have stored nothing.
    #[doc(hidden)]
    #[must_use]
    pub fn with_detail(self, detail: Option<String>) -> Self {
        Self { detail, ..self }
    }
}

impl Operation for Rewind {
    /// With the lanes to announce.
    type Outcome = Result<(Rewound, Vec<LaneId>), UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { job, forget, args, is_downstream, detail } = self;
        let args = args.map(|args| (job, args));
        let page = RetryPage { jobs: alloc::vec![job], args, ..RetryPage::default() };
        let rewind = RewindPage {
            page,
            forget,
            is_downstream,
            requires_names: true,
            matched: Arc::default(),
            settled: IdSet::default(),
            previewed: None,
            detail,
        };
        let outcome = |done: Result<(Sent, KeysTaken), UserError>| {
            let (sent, taken) = done?;
            let lanes = lanes_of(&taken.moved);
            Ok((Rewound::new(RetryFailedOutcome::of(taken), &sent.notes), lanes))
        };
        rewind.rewind(tx).await.map(outcome).map_err(|end| end.map(outcome))
    }
}

impl Rewound {
    #[doc(hidden)]
    #[must_use]
    pub fn new(retry: RetryFailedOutcome, notes: &[Note]) -> Self {
        let with = |effect| notes.iter().filter(move |note| note.effect == effect);
        Self {
            retry,
            forgotten: with(Effect::Forgets).filter_map(|note| note.detail.clone()).collect(),
            abandoned: with(Effect::Abandons).map(|note| note.job).collect(),
        }
    }
}

/// What a job has forgotten.
pub(crate) struct Forgotten {
    pub(crate) steps: Vec<String>,
    /// The jobs and batches whose handles those steps held.
    pub(crate) children: Vec<JobId>,
    /// The jobs and batches whose failures it had seen.
    pub(crate) awaited: Vec<JobId>,
    /// The jobs and batches that it will wait for again, because it starts from an earlier point.
    pub(crate) awaited_again: Vec<JobId>,
}

/// Edits the journal of a job that this transaction has retried.
pub(crate) async fn forget(
    tx: &mut impl Transaction,
    job: JobId,
    rewind: &RewindPage,
) -> Result<Result<Forgotten, UserError>, Stop> {
    let read = ReadJournal { job, name: None };
    let (_, mut before) = tx.ask(read.clone()).await?;
    before.retain(|entry| entry.kind != PromiseKind::Job);
    let may_forget_waits = matches!(rewind.forget, Forget::From(_))
        && before.iter().any(|entry| entry.kind == PromiseKind::Wait);
    let (_, mut waits) =
        tx.ask(may_forget_waits.then_some(ReadWaits { job })).await?.unwrap_or_default();
    let awaited = match rewind.forget.clone() {
        Forget::From(step) => {
            forget_from(tx, job, &before, step, rewind.detail.clone()).await?.map(|()| Vec::new())
        }
        Forget::Failures(steps) => {
            forget_failures(tx, job, &before, steps, rewind.requires_names).await?
        }
    };
    let awaited = match awaited {
        Ok(awaited) => awaited,
        Err(error) => return Ok(Err(error)),
    };
    let (_, after) = tx.ask(read).await?;
    mark_items(tx, job, &after, rewind).await?;
    let gone = before.iter().filter(|entry| entry.outcome.is_some() && !after.contains(entry));
    let steps = gone.clone().filter(|entry| entry.kind == PromiseKind::Step);
    let handles =
        steps.filter_map(|step| step.value.as_ref()?.trim_matches('"').parse::<Handle>().ok());
    let children = handles.filter(|it| it.kind() != PromiseKind::Signal).map(Handle::id).collect();
    let mut steps: Vec<String> = gone
        .filter(|entry| entry.kind == PromiseKind::Step || !entry.is_marker())
        .map(|entry| entry.step_name().into())
        .collect();
    steps.dedup();
    waits.retain(|wait| after.iter().all(|kept| kept.name != wait.name));
    let awaited_again = waits.iter().map(|wait| wait.job).collect();
    Ok(Ok(Forgotten { steps, children, awaited, awaited_again }))
}

/// Lets the next attempt correct the items of maps that the retry names.
async fn mark_items(
    tx: &mut impl Transaction,
    job: JobId,
    journal: &[Promise],
    rewind: &RewindPage,
) -> Result<(), Stop> {
    let named = match &rewind.forget {
        Forget::From(step) => step.as_slice(),
        Forget::Failures(steps) => steps.as_deref().unwrap_or_default(),
    };
    let has_new_args = rewind.page.args.as_ref().is_some_and(|(owner, _)| *owner == job);
    for item in named.iter().filter(|step| is_unfinished_item(journal, step)) {
        let name = correction::marker(item);
        tx.ask(ReviseEntry { job, name, value: has_new_args.to_string() }).await?;
    }
    Ok(())
}

/// Whether an entry only marks its step as doubtful or forgotten. Its time says nothing about the order of steps.
fn is_annotation(entry: &Promise) -> bool {
    doubt::cause(&entry.name).is_some() || entry.name == correction::marker(entry.step_name())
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

async fn forget_from(
    tx: &mut impl Transaction,
    job: JobId,
    entries: &[Promise],
    step: Option<String>,
    detail: Option<String>,
) -> Result<Result<(), UserError>, Stop> {
    let first = step
        .as_ref()
        .map_or_else(|| entries.iter().collect(), |step| entries_of(entries, entries, step));
    let from = Vec::from_iter(first.into_iter().map(|entry| entry.name.clone()));
    let (Some(name), []) = (step, &from[..]) else {
        let ((), (_, kept)) =
            tx.ask((ForgetSteps { job, from }, ReadJournal { job, name: None })).await?;
        let names = orphaned_tries(entries, &kept);
        tx.ask((!names.is_empty()).then_some(ForgetEntries { job, names })).await?;
        return Ok(Ok(()));
    };
    if is_unfinished_item(entries, &name) {
        return Ok(Ok(()));
    }
    // A step whose failure ended the job has stored nothing, and runs again anyway.
    let error = tx.ask(LoadJob { job }).await?.and_then(|row| row.last_error);
    let has_failed = detail.or(error).is_some_and(|error| mentions(&error, &name));
    Ok(if has_failed { Ok(()) } else { Err(UserError::UnknownStep { job, name }) })
}

/// The tries that are left of steps which have lost an entry. A start without its end would look like an interruption.
fn orphaned_tries(before: &[Promise], kept: &[Promise]) -> Vec<String> {
    let names = BTreeSet::from_iter(kept.iter().map(|entry| &entry.name));
    let gone = before.iter().filter(|entry| !names.contains(&entry.name) && !is_annotation(entry));
    let steps = BTreeSet::from_iter(gone.map(Promise::step_name));
    let tries = kept.iter().filter(|entry| TryPart::of(&entry.name).is_some());
    tries
        .filter(|entry| steps.contains(entry.step_name()))
        .map(|entry| entry.name.clone())
        .collect()
}

/// Returns the jobs and batches whose failures were forgotten.
async fn forget_failures(
    tx: &mut impl Transaction,
    job: JobId,
    entries: &[Promise],
    steps: Option<Vec<String>>,
    requires_names: bool,
) -> Result<Result<Vec<JobId>, UserError>, Stop> {
    let (_, mut failures) = tx.ask(ReadFailures { jobs: alloc::vec![job] }).await?;
    if let Some(steps) = steps {
        let is_unknown = |step: &&String| {
            entries_of(&failures, entries, step).is_empty() && !is_unfinished_item(entries, step)
        };
        if requires_names && let Some(name) = steps.iter().find(is_unknown) {
            return Ok(Err(UserError::UnknownFailure { job, name: name.clone() }));
        }
        failures =
            steps.iter().flat_map(|step| entries_of(&failures, entries, step)).cloned().collect();
    }
    // A step may have a value too: that of a later call, or the items of a fan-out.
    let is_value =
        |entry: &Promise| entry.kind == PromiseKind::Step && entry.name == entry.step_name();
    let has_failed =
        |entry: &Promise| failures.iter().any(|it| it.step_name() == entry.step_name());
    let names = entries.iter().filter(|entry| has_failed(entry) && !is_value(entry));
    let names = names.filter(|entry| doubt::cause(&entry.name).is_none());
    let names = names.map(|entry| entry.name.clone()).collect();
    tx.ask(ForgetEntries { job, names }).await.map(Ok)
}
