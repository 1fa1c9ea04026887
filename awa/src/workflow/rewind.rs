//! Retries a job from one of its steps, or from the start.

use std::future::IntoFuture;

use awa_driver::core::ops::{self, Rewound};
use awa_driver::core::{Field, JobId, UserError};
use awa_driver::{BoxFuture, Error};
use serde::Serialize;

use crate::client::Client;

/// # Repairing workflows
impl Client {
    /// Retries a failed or cancelled job from one of its [steps](crate::Attempt::step), waits or signals.
    ///
    /// This forgets that entry, including its stored failures, and everything that was stored or received after it. Those
    /// steps run again, with all their effects, and waits start over. A forgotten signal keeps its token and must be
    /// sent again. Jobs that a forgotten step enqueued are not cancelled.
    ///
    /// # Errors
    /// Fails, changing nothing, if the job has stored nothing under this name.
    pub fn retry_from_step<'a>(&'a self, job: JobId, step: &'a str) -> Rewind<'a> {
        Rewind { client: self, job, step: Some(step), args: Ok(None), is_downstream: false }
    }

    /// Like [`Client::retry_from_step`], but forgets all the job's steps, waits and signals.
    pub fn retry_fresh(&self, job: JobId) -> Rewind<'_> {
        Rewind { client: self, job, step: None, args: Ok(None), is_downstream: false }
    }
}

/// A pending [`Client::retry_from_step`] or [`Client::retry_fresh`]. Await it, optionally after giving new args.
#[derive(Debug)]
#[must_use = "nothing is retried until this is awaited"]
pub struct Rewind<'a> {
    client: &'a Client,
    job: JobId,
    step: Option<&'a str>,
    args: Result<Option<String>, UserError>,
    is_downstream: bool,
}

impl Rewind<'_> {
    /// Also replaces the job's args, as [`Client::retry_with`] does.
    pub fn args<A: Serialize + ?Sized>(self, args: &A) -> Self {
        let args = serde_json::to_string(args)
            .map_err(|error| UserError::NotJson { field: Field::Args, why: error.to_string() });
        Self { args: args.map(Some), ..self }
    }

    /// Also retries what [`Client::retry_downstream`] would, in the same transaction, so that the job cannot see a child's
    /// old failure again.
    pub fn downstream(self) -> Self {
        Self { is_downstream: true, ..self }
    }
}

impl<'a> IntoFuture for Rewind<'a> {
    type Output = Result<Rewound, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, job, step, args, is_downstream } = self;
        Box::pin(async move {
            let rewind = ops::Rewind::new(job, step, args?)?;
            let rewind = if is_downstream { rewind.downstream() } else { rewind };
            let (rewound, lanes) = client.run_settled(rewind).await??;
            client.wake(lanes);
            Ok(rewound)
        })
    }
}
