//! An operator's retry of the queue's failed jobs: the product's planner reads what is committed, and its page races the other actors.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use awa_core::internal::action::{
    self, Change, Coverage, Reader, Request, RetryOptions, RetryPage, Seen, Sent, Verb,
};
use awa_core::ops::Ask;
use awa_core::{JobId, JobState, UserError};

use super::judge::ONLOOKER;
use super::produce::number;
use super::{QUEUE, State};
use crate::drive::run;
use crate::ledger::{Retried, Scope, State as Shown};
use crate::world::World;

/// Answers the planner's queries at once.
struct Committed(World);

impl Reader for Committed {
    type Error = UserError;

    async fn read<A: Ask + Clone>(&mut self, query: A) -> Result<A::Answer, UserError> {
        match run(&mut self.0, ONLOOKER, query) {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(refusal)) => panic!("the planner's query was refused: {refusal}"),
            Err(failure) => panic!("the planner's query failed: {failure:?}"),
        }
    }

    fn optional<T>(&mut self, _: &str, read: Result<T, UserError>) -> Result<T, UserError> {
        read
    }
}

async fn first_page(
    db: &mut Committed,
    request: &Request,
    jobs: Vec<JobId>,
) -> Result<Option<RetryPage>, UserError> {
    let seen = &mut Seen::default();
    let jobs = action::admit(db, request, seen, jobs).await?;
    action::begin(db, request, seen, jobs.into_iter().collect()).await?;
    let Some(facts) = action::survey(db, request, seen).await? else { return Ok(None) };
    Ok(action::decide(request, &facts, seen).changes.into_iter().find_map(|change| match change {
        Change::Retry(page) => Some(page),
        _ => None,
    }))
}

impl State {
    /// Plans the retry, unless no job has failed.
    pub(super) fn plan_retry(&self) -> Option<RetryPage> {
        let request = Request {
            verb: Verb::Retry(RetryOptions::default()),
            is_by_id: false,
            states: vec![JobState::Failed],
            queue: Some(QUEUE.to_owned()),
            coverage: Coverage::Queue,
            until: Some(self.world.now),
            digest: 0,
            previewed: None,
            previewed_splits: None,
            previewed_withdrawn: Default::default(),
            wants_advice: false,
            page_size: 100,
        };
        let failed = self.in_state(Shown::Failed, None);
        let jobs = self.jobs.iter().map(|(job, _)| *job);
        let jobs = jobs.filter(|job| failed.contains(job)).collect();
        let db = &mut Committed(self.committed());
        match pin!(first_page(db, &request, jobs)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(page)) => page,
            other => panic!("the planner returned {other:?}"),
        }
    }

    /// Tells the Ledger of the page's jobs, except those that it reports as skipped.
    pub(super) fn retried(&mut self, page: &RetryPage, sent: &Sent) {
        let is_retried = |job: &&JobId| sent.notes.iter().all(|note| note.job != **job);
        for job in page.jobs().iter().filter(is_retried) {
            self.asked.remove(job);
            let report = Retried { jobs: vec![number(*job)], matched: 1, pruned_failed: None };
            self.told(|ledger| ledger.retry(Scope::One(number(*job)), &report, true));
        }
    }
}
