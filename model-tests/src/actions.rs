//! The transactions of `Client::jobs`, for models and tests that run them one at a time.

use std::slice;
use std::sync::Arc;

use awa_core::action::{
    self, Change, Coverage, MoveSurveyed, Note, Reader, Request, RetryOptions, RetryPage, Seen,
    Sent, Verb,
};
use awa_core::ask::{MatchTerminal, ReadPrunedFailed};
use awa_core::ops::{Ask, Ended, Stop};
use awa_core::{JobId, LaneId, Operation, SurveyedJob, TerminalFilter, Transaction, UserError};

/// Plans the move of one surveyed job. Returns `None` if the job does not wait, or is in the lane `to` already.
#[must_use]
pub fn plan_move(row: &SurveyedJob, to: LaneId) -> Option<MoveSurveyed> {
    MoveSurveyed::plan(slice::from_ref(row), |from| (from != to).then_some(to)).pop()
}

/// Finds the jobs for a page of a retry and, if the filter names a queue, its count of pruned failures.
#[must_use]
pub fn find_to_retry(filter: TerminalFilter) -> (MatchTerminal, Option<ReadPrunedFailed>) {
    let queue = filter.conditions().and_then(|jobs| jobs.queue.clone());
    let find = MatchTerminal { filter, after: None, limit: awa_core::limits::MOVE_ROWS_MAX };
    (find, queue.map(|queue| ReadPrunedFailed { queue }))
}

/// The jobs of a committed page, except those that it reports as skipped.
#[must_use]
pub fn retried_by(page: &RetryPage, sent: &Sent) -> Vec<JobId> {
    let is_retried = |job: &JobId| sent.notes.iter().all(|note| note.job != *job);
    page.jobs().iter().copied().filter(is_retried).collect()
}

/// Runs the planner for the retry of one named job or batch. This only reads.
#[derive(Clone, Debug)]
pub struct PlanRetry {
    job: JobId,
    options: RetryOptions,
}

/// The first page of a retry, which has up to [`RETRY_KEYED_MAX`](awa_core::limits::RETRY_KEYED_MAX) jobs.
#[derive(Clone, Debug, Default)]
pub struct PlannedRetry {
    /// The transaction to send, unless there is nothing to do.
    pub page: Option<RetryPage>,
    /// Its effects, and why other jobs are skipped.
    pub notes: Vec<Note>,
}

impl PlanRetry {
    /// Adds the options that follow from naming a single job.
    #[must_use]
    pub fn new(job: JobId, options: RetryOptions) -> Self {
        let options = RetryOptions { includes_abandoned: true, requires_names: true, ..options };
        Self { job, options }
    }
}

impl Operation for PlanRetry {
    type Outcome = Result<PlannedRetry, UserError>;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let request = retry_by_id(self.options);
        match plan_retry(&mut Reads(tx), &request, vec![self.job]).await {
            Ok(planned) => Ok(Ok(planned)),
            Err(Halt::Rejected(error)) => Ok(Err(error)),
            Err(Halt::Stopped(stop)) => Err(stop.into()),
        }
    }
}

pub(crate) fn retry_by_id(options: RetryOptions) -> Request {
    Request {
        verb: Verb::Retry(options),
        is_by_id: true,
        states: Verb::UNSUCCESSFUL.to_vec(),
        queue: None,
        coverage: Coverage::Part,
        until: None,
        digest: 0,
        previewed: None,
        previewed_splits: None,
        previewed_withdrawn: Arc::default(),
        wants_advice: false,
        page_size: awa_core::limits::MOVE_ROWS_MAX as usize,
    }
}

pub(crate) async fn plan_retry<R: Reader<Error: From<UserError>>>(
    db: &mut R,
    request: &Request,
    jobs: Vec<JobId>,
) -> Result<PlannedRetry, R::Error> {
    let seen = &mut Seen::default();
    let jobs = action::admit(db, request, seen, jobs).await?;
    action::begin(db, request, seen, jobs.into_iter().collect()).await?;
    let Some(facts) = action::survey(db, request, seen).await? else {
        return Ok(PlannedRetry::default());
    };
    let plan = action::decide(request, &facts, seen);
    let page = plan.changes.into_iter().find_map(|change| match change {
        Change::Retry(page) => Some(page),
        _ => None,
    });
    Ok(PlannedRetry { page, notes: plan.notes })
}

/// Answers the planner's queries in a transaction.
struct Reads<'a, T>(&'a mut T);

/// Why the planner has no plan.
enum Halt {
    Rejected(UserError),
    Stopped(Stop),
}

impl From<UserError> for Halt {
    fn from(error: UserError) -> Self {
        Self::Rejected(error)
    }
}

impl<T: Transaction> Reader for Reads<'_, T> {
    type Error = Halt;

    async fn read<A: Ask + Clone>(&mut self, query: A) -> Result<A::Answer, Halt> {
        self.0.ask(query).await.map_err(Halt::Stopped)
    }

    fn optional<V>(&mut self, _: &'static str, read: Result<V, Halt>) -> Result<V, Halt> {
        read
    }
}
