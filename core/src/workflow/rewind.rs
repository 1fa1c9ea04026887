//! Retries a job from one of its steps, from the start, or without its stored failures.

use alloc::string::String;
use alloc::vec::Vec;

use crate::action::retry::downstream::{Roots, search};
use crate::action::retry::has_ended;
use crate::action::retry::journal::Rule;
use crate::action::survey::{Within, read_rows};
use crate::action::{Effect, Forget, Note, RetryPage};
use crate::admin::retry::{KeysTaken, RetryFailedOutcome, retry_jobs};
use crate::admin::withdraw::withdraw_cancels;
use crate::enqueue::append::lanes_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::json;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::reply::Refusal;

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
        let has_new_args = args.is_some();
        let mut taken = retry_jobs(tx, alloc::vec![job], None, args).await?;
        if taken.moved.is_empty() {
            let nothing = Rewound::new(RetryFailedOutcome::of(taken), &[]);
            return Err(End::With(Ok((nothing, Vec::new()))));
        }
        let rule = Rule { forget, requires_names: true, detail };
        let read = rule.read(&mut Within(tx), job).await?;
        let (edit, _) = read.map_err(|error| End::With(Err(error)))?;
        edit.apply(tx, has_new_args).await?;
        let chosen = edit.awaited.iter().chain(is_downstream.then_some(job)).collect();
        let roots = Roots { chosen, implied: edit.awaited.clone(), ..Roots::default() };
        taken.add(revive(tx, roots).await?);
        let lanes = lanes_of(&taken.moved);
        Ok(Ok((Rewound::new(RetryFailedOutcome::of(taken), &edit.notes), lanes)))
    }
}

/// Retries these jobs and batches, and everything downstream of them.
async fn revive(tx: &mut impl Transaction, roots: Roots) -> Result<KeysTaken, Stop> {
    let chosen = roots.chosen.clone();
    let mut found = search(&mut Within(tx), roots).await?;
    let reached = Vec::from_iter(&mut found);
    let spared = reached.iter().copied().filter(|job| found.to_spare.contains(*job)).collect();
    withdraw_cancels(tx, spared).await?;
    let rows = read_rows(&mut Within(tx), reached).await?;
    if rows.values().any(|row| has_ended(row) && found.to_spare.contains(row.job)) {
        // The cancellation has descended since the search.
        return Err(Stop::Refused(Refusal::Conflict));
    }
    let jobs = Vec::from_iter(rows.into_values().filter(has_ended).map(|row| row.job));
    let unless_given_up = jobs.iter().copied().filter(|job| !chosen.contains(*job)).collect();
    let page = RetryPage { jobs, unless_given_up, ..RetryPage::default() };
    let retried = page.retry(tx).await?.map_err(|_| Stop::Refused(Refusal::Conflict))?;
    Ok(retried.taken)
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
