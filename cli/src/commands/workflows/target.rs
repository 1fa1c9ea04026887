//! A job or a batch that is named by its handle or by its id.
//!
//! An id is resolved by reading the stored handle with the caller's own role, so it gives nothing to a role that cannot read jobs.

use awa::tokio_postgres::error::SqlState;
use awa::{Client, Handle, JobId, JobRef, PromiseKind, UserError, Workflow};

use crate::commands::absent::no_such;
use crate::output::{Failed, NOT_FOUND};

#[derive(Clone, Copy)]
pub(super) enum Target {
    Handle(Handle),
    Id(JobId),
}

impl Target {
    pub(super) fn parse(text: &str) -> Result<Self, Failed> {
        let id = || text.parse::<JobRef>().map(|job| Self::Id(job.job()));
        text.parse().map(Self::Handle).or_else(|_| id()).map_err(|_| {
            Failed::from(UserError::NotAHandle).with("An id, such as 42, is accepted too")
        })
    }

    /// The handle of a tracked job or a batch, to depend on.
    pub(super) async fn parent(self, client: &Client) -> Result<Handle, Failed> {
        let job = match self {
            Self::Handle(handle) => return Ok(handle),
            Self::Id(job) => job,
        };
        match look_up(client, job).await?.own.and_then(|own| own.handle) {
            Some(handle) => Ok(handle),
            None if client.load(job).await?.is_none() => Err(unknown(job)),
            None => Err(Failed::input(format!(
                "job {job} is not tracked, so no job can depend on it: enqueue parents with `awa track`"
            ))),
        }
    }

    pub(super) async fn batch(self, client: &Client) -> Result<Handle, Failed> {
        let job = match self {
            Self::Handle(handle) => return Ok(handle),
            Self::Id(job) => job,
        };
        let Workflow { own, batch, .. } = look_up(client, job).await?;
        match (own.as_ref().and_then(|own| own.handle), batch) {
            (Some(handle), _) if handle.kind() == PromiseKind::Batch => Ok(handle),
            _ if own.is_none() && client.load(job).await?.is_none() => {
                let why = format!("batch {job} was not found: it never existed, or has expired");
                Err(Failed::input(why).with_code(NOT_FOUND))
            }
            (_, Some((batch, _))) => Err(Failed::input(format!(
                "{job} is a job, not a batch; it belongs to or waits for batch {}",
                batch.id()
            ))),
            (_, None) => Err(Failed::input(format!("{job} is a job, not a batch"))),
        }
    }
}

/// Reads the handle and the signal tokens that belong to an id.
pub(super) async fn look_up(client: &Client, job: JobId) -> Result<Workflow, Failed> {
    client.workflow(job).await.map_err(|error| {
        if error.sqlstate() != Some(&SqlState::INSUFFICIENT_PRIVILEGE) {
            return error.into();
        }
        Failed::other(
            &format!("cannot look up id {job}"),
            "this role may not read jobs. Give the handle or token instead, or use a role with the reader grants",
        )
    })
}

pub(super) fn unknown(job: JobId) -> Failed {
    Failed::input(no_such(job)).with_code(NOT_FOUND)
}
