//! Retries a job from one of its steps, or from the start.

use alloc::string::String;
use alloc::vec::Vec;

use crate::admin::retry::{RetryFailedOutcome, retry_jobs};
use crate::enqueue::append::lanes_of;
use crate::fault::UserError;
use crate::ids::{JobId, LaneId};
use crate::json;
use crate::operation::part::within_another;
use crate::operation::{End, Ended, Operation, Stop, Transaction};
use crate::reply::Refusal;
use crate::step::ask::{ForgetSteps, ReadJournal};
use crate::workflow::downstream::{FindDownstream, RetryTogether};
use crate::workflow::promise::{Handle, Promise, PromiseKind};

/// Retries a failed or cancelled job and forgets stored steps, in one transaction. No attempt can therefore see the journal
/// change, and a job that is not retried keeps all its steps.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Rewind {
    job: JobId,
    step: Option<String>,
    args: Option<String>,
    is_downstream: bool,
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
        Ok(Self { job, step: step.map(String::from), args, is_downstream: false })
    }

    /// Also retries everything downstream of the job, in the same transaction.
    #[must_use]
    pub fn downstream(self) -> Self {
        Self { is_downstream: true, ..self }
    }
}

impl Operation for Rewind {
    /// With the lanes to announce.
    type Outcome = Result<(Rewound, Vec<LaneId>), UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let Self { job, step, args, is_downstream } = self;
        let taken = retry_jobs(tx, [job].into_iter(), args).await?;
        let (mut lanes, mut retry) = (lanes_of(&taken.moved), RetryFailedOutcome::of(taken));
        if retry.retried.is_empty() {
            return Err(End::With(Ok((
                Rewound { retry, forgotten: Vec::new(), abandoned: Vec::new() },
                lanes,
            ))));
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
        let ((), (_, after)) = tx.ask((ForgetSteps { job, from }, read)).await?;
        if is_downstream {
            let found = within_another(tx, FindDownstream::new(alloc::vec![job])).await?;
            for page in RetryTogether::pages(&found, &[job]) {
                let done = within_another(tx, page).await?;
                let (done, woken) = done.ok_or(Stop::Refused(Refusal::Conflict))?;
                (retry.matched, retry.lost) =
                    (retry.matched + done.matched, retry.lost + done.lost);
                retry.retried.extend(done.retried);
                retry.conflicts.extend(done.conflicts);
                lanes.extend(woken);
            }
        }
        let gone = before.iter().filter(|entry| entry.outcome.is_some() && !after.contains(entry));
        let steps = gone.clone().filter(|entry| entry.kind == PromiseKind::Step);
        let handles =
            steps.filter_map(|step| step.value.as_ref()?.trim_matches('"').parse::<Handle>().ok());
        let abandoned =
            handles.filter(|it| it.kind() != PromiseKind::Signal).map(Handle::id).collect();
        let mut forgotten: Vec<String> = gone.map(|entry| entry.step_name().into()).collect();
        forgotten.dedup();
        Ok(Ok((Rewound { retry, forgotten, abandoned }, lanes)))
    }
}
