//! The validated jobs of one call, with the caller's trace context.

use awa_driver::core::promise::{Handle, Tracking};
use awa_driver::core::{Field, UserError, in_range, limits};

use crate::client::Client;
use crate::job::links::{Hook, Links};
use crate::job::{Due, Job, JobParts};

fn traced(client: &Client, mut job: JobParts) -> JobParts {
    client.trace(&mut job);
    job
}

/// Jobs without a handle.
#[derive(Debug)]
pub(super) struct Untracked {
    pub(super) jobs: Vec<JobParts>,
    /// Whether the call has a unique key or a token, or reports on keys.
    pub(super) is_keyed: bool,
    pub(super) token: Option<String>,
}

impl Untracked {
    pub(super) fn new<J: Into<Job>>(
        client: &Client,
        jobs: impl IntoIterator<Item = J>,
    ) -> Result<Self, UserError> {
        let jobs = jobs.into_iter().map(|job| Ok(traced(client, job.into().parts()?)));
        let jobs = jobs.collect::<Result<Vec<_>, UserError>>()?;
        Ok(Self { is_keyed: jobs.iter().any(JobParts::is_keyed), jobs, token: None })
    }

    /// Rejects jobs that are too large for one statement. Only `COPY` can send those.
    pub(super) fn for_one_statement(self) -> Result<Self, UserError> {
        check_bytes(self.jobs.iter().map(JobParts::bytes).sum())?;
        Ok(self)
    }
}

const fn check_bytes(bytes: usize) -> Result<(), UserError> {
    let max = limits::ENQUEUE_BYTES_MAX;
    if bytes > max { Err(UserError::TooLong { field: Field::Jobs, bytes, max }) } else { Ok(()) }
}

/// A tracked job, a new batch, or members for an open batch.
#[derive(Debug, Default)]
pub(crate) struct TrackRequest {
    /// With the follow-up last, if there is one.
    pub(super) members: Vec<Member>,
    pub(super) has_follow_up: bool,
    /// The size of the members and their hooks.
    bytes: usize,
    /// Everything but the jobs and the key.
    pub(crate) tracking: Tracking,
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) job: JobParts,
    pub(super) hook: Option<Hook>,
}

fn unsupported<T>(why: &'static str) -> Result<T, UserError> {
    Err(UserError::Unsupported { why })
}

impl TrackRequest {
    fn push(&mut self, client: &Client, job: Job) -> Result<(&JobParts, Vec<Handle>), UserError> {
        let (job, Links { parents, hook }) = job.tracked_parts()?;
        let job = traced(client, job);
        let hook = hook.map(|hook| Hook { job: traced(client, hook.job), ..hook });
        self.bytes += job.bytes() + hook.as_ref().map_or(0, |hook| hook.job.bytes());
        check_bytes(self.bytes)?;
        self.members.push(Member { job, hook });
        Ok((&self.members[self.members.len() - 1].job, parents))
    }

    pub(crate) fn single(client: &Client, job: Job) -> Result<Self, UserError> {
        let mut request = Self::default();
        let (parts, parents) = request.push(client, job)?;
        if !parents.is_empty() && parts.due != Due::Now {
            return unsupported(
                "a job with parents cannot have a run time: sleep in its handler instead",
            );
        }
        request.tracking.parents = parents;
        Ok(request)
    }

    pub(crate) fn members<J: Into<Job>>(
        client: &Client,
        members: impl IntoIterator<Item = J>,
    ) -> Result<Self, UserError> {
        let mut request = Self::default();
        for member in members {
            let (parts, parents) = request.push(client, member.into())?;
            if parts.is_keyed() || !parents.is_empty() {
                return unsupported(
                    "a batch member cannot have a unique key or parents: enqueue each such job with Client::track, or with Attempt::spawn in a workflow",
                );
            }
        }
        in_range(Field::Jobs, request.members.len() as i64, 0, limits::ENQUEUE_ROWS_MAX as i64)?;
        Ok(request)
    }

    pub(crate) fn then(mut self, client: &Client, job: Job) -> Result<Self, UserError> {
        if std::mem::replace(&mut self.has_follow_up, true) {
            return unsupported("a batch has one follow-up: track further jobs with Job::after");
        }
        let (parts, parents) = self.push(client, job)?;
        if parts.is_keyed() || parts.due != Due::Now || !parents.is_empty() {
            return unsupported(
                "a follow-up cannot have a unique key, a run time or parents: follow the batch with a plain job whose handler enqueues this job",
            );
        }
        Ok(self)
    }
}
