//! Retries a job from one of its steps, or from the start.

use alloc::string::String;
use alloc::vec::Vec;

use crate::admin::retry::{KeysTaken, RetryFailedOutcome, retry_jobs};
use crate::enqueue::append::lanes_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::json;
use crate::operation::books::len;
use crate::operation::{End, Ended, Operation, Transaction};
use crate::step::ask::{ForgetSteps, ReadJournal};
use crate::workflow::promise::{Promise, PromiseKind};

/// Retries a failed or cancelled job and forgets stored steps, in one transaction. No attempt can therefore see the journal
/// change, and a job that is not retried keeps all its steps.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rewind {
    job: JobId,
    step: Option<String>,
    args: Option<String>,
}

/// The result of retrying a job from a step or from the start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Rewound {
    /// The same as for any retry. `retried` is empty if the job was neither failed nor cancelled.
    pub retry: RetryFailedOutcome,
    /// The names of the steps, waits and signals whose outcomes were forgotten, in alphabetical order.
    pub forgotten: Vec<String>,
}

impl Rewind {
    /// Forgets `step` and all that was stored after it, or everything without a `step`. `args` replace those of the job.
    ///
    /// # Errors
    /// The args are not valid `jsonb`, or are too large.
    pub fn new(job: JobId, step: Option<&str>, args: Option<String>) -> Result<Self, UserError> {
        args.as_deref().map(json::check).transpose()?;
        Ok(Self { job, step: step.map(String::from), args })
    }
}

impl Operation for Rewind {
    /// With the lanes to announce.
    type Outcome = Result<(Rewound, Vec<LaneId>), UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { job, step, args } = self;
        let taken = retry_jobs(tx, [job].into_iter(), args).await?;
        let (lanes, retry) = (lanes_of(&taken.moved), outcome(taken));
        if retry.retried.is_empty() {
            return Err(End::With(Ok((Rewound { retry, forgotten: Vec::new() }, lanes))));
        }
        let read = ReadJournal { job, name: None };
        let (_, mut before) = tx.ask(read.clone()).await?;
        before.retain(|entry| entry.kind != PromiseKind::Job);
        let is_first =
            |entry: &&Promise| step.as_ref().is_none_or(|step| step == entry.step_name());
        let from: Vec<_> = before.iter().filter(is_first).map(|entry| entry.name.clone()).collect();
        if let (Some(name), []) = (step, &from[..]) {
            return Err(End::With(Err(UserError::UnknownStep { job, name })));
        }
        let ((), (_, after)) = tx.last((ForgetSteps { job, from }, read)).await?;
        let gone = before.iter().filter(|entry| entry.outcome.is_some() && !after.contains(entry));
        let mut forgotten: Vec<String> = gone.map(|entry| entry.step_name().into()).collect();
        forgotten.dedup();
        Ok(Ok((Rewound { retry, forgotten }, lanes)))
    }
}

fn outcome(KeysTaken { moved, conflicts, lost }: KeysTaken) -> RetryFailedOutcome {
    RetryFailedOutcome {
        matched: len(&moved) + len(&conflicts) + lost,
        retried: moved.into_iter().map(|(job, _)| job).collect(),
        conflicts,
        lost,
        pruned_failed_count: None,
        pruned_failed_wrong: None,
    }
}
