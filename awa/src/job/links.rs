//! A job's parents and its failure hook.

use awa_driver::core::promise::{Handle, PromiseKind};
use awa_driver::core::{Field, UserError, in_range, limits};

use super::{Due, Job, JobParts};

/// What only a tracked job can have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Links {
    pub(crate) parents: Vec<Handle>,
    pub(crate) hook: Option<Hook>,
}

/// The job to enqueue when another job fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hook {
    pub(crate) job: JobParts,
    /// Whether a cancellation runs it too.
    pub(crate) on_cancel: bool,
}

impl Job {
    /// Makes the job wait for tracked jobs or batches. Once all have finished, it runs if they all
    /// succeeded, and is cancelled otherwise. Enqueue it with [`Client::track`](crate::Client::track).
    ///
    /// A job can have 1,000 parents, and then cannot have a run time. It waits without a timeout,
    /// in the state `waiting_external`. With no parents, it runs at once.
    ///
    /// A batch with [`then`](crate::NewBatch::then) is rejected, because it completes even if its
    /// members fail. Name its follow-up instead.
    pub fn after<P: Into<Handle>>(self, parents: impl IntoIterator<Item = P>) -> Self {
        self.set(|job| {
            let all = &mut job.links.get_or_insert_default().parents;
            all.extend(parents.into_iter().map(Into::into));
            if all.iter().any(|parent| parent.kind() == PromiseKind::Signal) {
                return Err(UserError::NotAHandle);
            }
            in_range(Field::Parents, all.len() as i64, 0, limits::PARENTS_MAX as i64).map(drop)
        })
    }

    /// Enqueues `hook` exactly once, when this job first fails permanently: by an error, a panic,
    /// its deadline or the death of its worker. The hook reads the error from
    /// [`Attempt::failed_job`](crate::Attempt::failed_job). Enqueue this job with
    /// [`Client::track`](crate::Client::track), as part of a batch, or on a schedule.
    ///
    /// The hook cannot have a unique key, a run time, parents or a hook of its own, but its
    /// handler can enqueue such a job. The hook's queue is fixed now: moving jobs between queues
    /// does not affect it.
    pub fn on_failure(self, hook: impl Into<Self>) -> Self {
        self.hook(hook.into(), false)
    }

    /// Like [`Job::on_failure`], but the hook also runs if this job is cancelled.
    pub fn on_failure_or_cancel(self, hook: impl Into<Self>) -> Self {
        self.hook(hook.into(), true)
    }

    fn hook(self, hook: Self, on_cancel: bool) -> Self {
        self.set(|job| {
            let hook = hook.0?;
            if hook.is_keyed() || hook.due != Due::Now || hook.links.is_some() {
                let why = "a failure hook cannot have a unique key, a run time, parents or a hook of its own: make the hook a plain job whose handler enqueues this job";
                return Err(UserError::Unsupported { why });
            }
            match job.links.get_or_insert_default().hook.replace(Hook { job: hook, on_cancel }) {
                Some(_) => {
                    let why = "a job can have only one failure hook: enqueue further jobs from that hook's handler";
                    Err(UserError::Unsupported { why })
                }
                None => Ok(()),
            }
        })
    }

    /// The parts of a job that is enqueued without being tracked.
    pub(crate) fn parts(self) -> Result<JobParts, UserError> {
        let parts = self.0?;
        if parts.links.as_deref().is_some_and(|links| *links != Links::default()) {
            let why = "a job with parents or a failure hook must be enqueued with Client::track, which also accepts a transaction and a unique key";
            return Err(UserError::Unsupported { why });
        }
        Ok(parts)
    }

    /// The job without its parents and its hook.
    #[cfg(feature = "testing")]
    pub(crate) fn unlinked(self) -> Self {
        Self(self.tracked_parts().map(|(parts, _)| parts))
    }

    pub(crate) fn tracked_parts(self) -> Result<(JobParts, Links), UserError> {
        let mut parts = self.0?;
        let links = *parts.links.take().unwrap_or_default();
        Ok((parts, links))
    }
}
