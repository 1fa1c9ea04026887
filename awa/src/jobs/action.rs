//! An action on selected jobs, which can be planned or run.

use std::fmt;
use std::future::IntoFuture;
use std::time::{Duration, SystemTime};

use awa_driver::core::JobState::{
    self, Available, Cancelled, Failed, Retryable, Running, Scheduled, WaitingExternal,
};
use awa_driver::core::internal::Note;
use awa_driver::{BoxFuture, Error};

use super::run::{Mode, Run};
use super::{ActionReport, Jobs};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verb {
    Retry,
    RetryDownstream,
    Discard,
    DeadLetter,
    Cancel(Duration),
    Reschedule(Option<SystemTime>),
    Move(Option<String>, Option<i64>),
}

impl Verb {
    /// The states that it applies to, and the error for any other.
    pub(super) const fn states(&self) -> (&'static [JobState], &'static str) {
        match self {
            Self::Retry | Self::RetryDownstream => {
                (&[Failed, Cancelled], "only failed and cancelled jobs can be retried")
            }
            Self::Discard => {
                (&[Failed, Cancelled], "only failed and cancelled jobs can be discarded")
            }
            Self::DeadLetter => (&[Failed], "only failed jobs can become dead letters"),
            Self::Cancel(_) => (
                &[Available, Scheduled, Retryable, Running, WaitingExternal],
                "only unfinished jobs can be cancelled",
            ),
            Self::Reschedule(_) => {
                (&[Scheduled, Retryable], "only scheduled and retryable jobs can be rescheduled")
            }
            Self::Move(..) => (
                &[Available, Scheduled, Retryable, WaitingExternal],
                "only waiting jobs can be moved",
            ),
        }
    }
}

/// A change of selected [`Jobs`]. Await it to run it, or call [`Action::plan`] to see what it would do.
///
/// It leaves out jobs that fail or are enqueued after its cutoff, which is its start or an earlier
/// [`Selection::until`](super::Selection::until). It holds the ids of its jobs in memory, and their dependencies if they have
/// any.
///
/// It spans many transactions. If it fails or is
/// dropped, the jobs already processed stay changed; run it again for the rest.
#[must_use = "nothing is changed until this is awaited"]
pub struct Action<'a> {
    pub(super) jobs: Jobs<'a>,
    pub(super) verb: Verb,
    pub(super) limit: Option<u64>,
    pub(super) on_progress: Box<dyn FnMut(u64, Option<u64>) + Send + 'a>,
    pub(super) on_note: Box<dyn FnMut(&Note) + Send + 'a>,
}

impl<'a> Action<'a> {
    pub(super) fn new(jobs: &Jobs<'a>, verb: Verb) -> Self {
        Self {
            jobs: jobs.clone(),
            verb,
            limit: None,
            on_progress: Box::new(|_, _| ()),
            on_note: Box::new(|_| ()),
        }
    }

    /// Takes at most `limit` of the selected jobs, lowest ids first. A cancellation takes waiting jobs before running jobs.
    pub fn limit(self, limit: impl Into<Option<u64>>) -> Self {
        Self { limit: limit.into(), ..self }
    }

    /// Calls `listener` after each page: first with the number of jobs found so far and `None`, and then with the number
    /// processed and the total.
    pub fn on_progress(self, listener: impl FnMut(u64, Option<u64>) + Send + 'a) -> Self {
        Self { on_progress: Box::new(listener), ..self }
    }

    /// Calls `listener` with every note, of which the report keeps only a sample. The move of a whole queue or of ordering
    /// keys counts its jobs without notes.
    pub fn on_note(self, listener: impl FnMut(&Note) + Send + 'a) -> Self {
        Self { on_note: Box::new(listener), ..self }
    }

    /// Reports what the action would do now, and changes nothing. To confirm it, run it on [`ActionReport::selection`].
    ///
    /// # Errors
    /// Fails if the selection has free text or a state to which the action does not apply. See also [`Jobs`].
    pub async fn plan(self) -> Result<ActionReport, Error> {
        Ok(Run::start(self, Mode::Plan).await?.finish().await?.report)
    }
}

impl<'a> IntoFuture for Action<'a> {
    type Output = Result<ActionReport, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async { Ok(Run::start(self, Mode::Report).await?.finish().await?.report) })
    }
}

impl fmt::Debug for Action<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Action")
            .field("verb", &self.verb)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}
