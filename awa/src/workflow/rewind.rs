//! Retries a job from one of its steps, from the start, or without its stored failures.

use std::future::IntoFuture;

use awa_driver::core::action::Forget;
use awa_driver::core::ask::ReadFailures;
use awa_driver::core::ops::Rewound;
use awa_driver::core::promise::StoredFailure;
use awa_driver::core::{JobId, UserError, limits};
use awa_driver::{BoxFuture, Error};
use serde::Serialize;

use crate::client::Client;
use crate::jobs::{Action, Outcomes, Selection, args_text};

/// # Repairing workflows
impl Client {
    /// Retries a failed or cancelled job from one of its [steps](crate::Attempt::step), waits or signals.
    ///
    /// This forgets that entry, including its stored failures, and everything that was stored or received after it. Those
    /// steps run again, with all their effects, and waits start over. A forgotten signal keeps its token and must be
    /// sent again. Jobs that a forgotten step enqueued are not cancelled.
    ///
    /// An item of a [map](crate::Attempt::map), such as `mail/40`, is taken from the handler's new list, so [`Rewind::args`] can correct it.
    /// The rest of the list must be unchanged, or the job fails again without running an item.
    ///
    /// # Errors
    /// Fails, changing nothing, if the name is not that of a stored entry, of a step in the job's last error, or of a map's item.
    pub fn retry_from_step<'a>(&'a self, job: JobId, step: &'a str) -> Rewind<'a> {
        Rewind::new(self, job, Forget::From(Some(step.into())))
    }

    /// Like [`Client::retry_from_step`], but forgets all the job's steps, waits and signals.
    pub fn retry_fresh(&self, job: JobId) -> Rewind<'_> {
        Rewind::new(self, job, Forget::From(None))
    }

    /// Retries a failed or cancelled job, and forgets only the [stored failures](Client::stored_failures) of these steps or
    /// waits. The steps run again, and a job whose failure a wait had seen is [retried](crate::admin::Jobs::retry) too, unless somebody cancelled it.
    ///
    /// This does not undo a compensation: if the handler has refunded an order, the order may now ship as well.
    ///
    /// Unfinished items of a map can be named too, and are corrected as by [`Client::retry_from_step`].
    ///
    /// # Errors
    /// Fails, changing nothing, if a name is neither that of a stored failure nor that of such an item.
    pub fn retry_forgetting(
        &self,
        job: JobId,
        steps: impl IntoIterator<Item: Into<String>>,
    ) -> Rewind<'_> {
        Rewind::new(self, job, Forget::Failures(Some(steps.into_iter().map(Into::into).collect())))
    }

    /// Like [`Client::retry_forgetting`], for all of the job's stored failures.
    pub fn retry_forgetting_failures(&self, job: JobId) -> Rewind<'_> {
        Rewind::new(self, job, Forget::Failures(None))
    }

    /// The failures that these jobs get again in every run, because their handlers went on after them. This needs `reader`
    /// privileges.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn stored_failures(&self, jobs: &[JobId]) -> Result<Vec<StoredFailure>, Error> {
        let mut failures = Vec::new();
        for page in jobs.chunks(limits::MOVE_ROWS_MAX as usize) {
            let (_, found) = self.run_settled(ReadFailures { jobs: page.to_vec() }).await?;
            failures.extend(found.iter().map(StoredFailure::from));
        }
        failures.dedup();
        Ok(failures)
    }
}

/// A pending retry that forgets something, such as [`Client::retry_from_step`]. Await it, optionally after giving new args.
///
/// It also retries [what the job's failure has stopped](crate::admin::Jobs::retry), in the same transaction, so that the job cannot see a child's
/// old failure again.
#[derive(Debug)]
#[must_use = "nothing is retried until this is awaited"]
pub struct Rewind<'a> {
    client: &'a Client,
    job: JobId,
    forget: Forget,
    args: Option<Result<String, UserError>>,
    is_downstream: bool,
}

impl<'a> Rewind<'a> {
    const fn new(client: &'a Client, job: JobId, forget: Forget) -> Self {
        Self { client, job, forget, args: None, is_downstream: false }
    }

    fn action(self) -> Action<'a> {
        let job = self.client.jobs(Selection::ids([self.job]));
        let retry = if self.is_downstream { job.retry_downstream() } else { job.retry() };
        self.args.into_iter().fold(retry.forget(self.forget), Action::with_args)
    }
}

impl Rewind<'_> {
    /// Also replaces the job's args.
    pub fn args<A: Serialize + ?Sized>(self, args: &A) -> Self {
        Self { args: Some(args_text(args)), ..self }
    }

    /// Also revives the stopped jobs that ended before the upgrade to schema v064, as [`Jobs::retry_downstream`](crate::admin::Jobs::retry_downstream) does.
    pub fn downstream(self) -> Self {
        Self { is_downstream: true, ..self }
    }

    /// Returns what the retry would forget and retry now. This only reads.
    ///
    /// # Errors
    /// Those of the retry.
    pub async fn plan(self) -> Result<Rewound, Error> {
        let all = Outcomes::planned(self.action()).await?;
        Ok(Rewound::new(all.retry(), &all.notes))
    }
}

impl<'a> IntoFuture for Rewind<'a> {
    type Output = Result<Rewound, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    #[inline]
    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let all = Outcomes::of(self.action()).await?;
            Ok(Rewound::new(all.retry(), &all.notes))
        })
    }
}
