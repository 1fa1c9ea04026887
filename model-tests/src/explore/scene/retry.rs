//! An operator's retry of the queue's failed jobs: the product's planner reads what is committed, and its page races the other actors.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use awa_core::action::{Coverage, Reader, Request, RetryOptions, RetryPage, Sent};
use awa_core::ops::Ask;
use awa_core::{JobState, UserError};

use super::judge::ONLOOKER;
use super::produce::number;
use super::{QUEUE, State};
use crate::actions::{plan_retry, retried_by, retry_by_id};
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

impl State {
    /// Plans the retry, unless no job has failed.
    pub(super) fn plan_retry(&self) -> Option<RetryPage> {
        let request = Request {
            is_by_id: false,
            states: vec![JobState::Failed],
            queue: Some(QUEUE.to_owned()),
            coverage: Coverage::Queue,
            until: Some(self.world.now),
            ..retry_by_id(RetryOptions::default())
        };
        let failed = self.in_state(Shown::Failed, None);
        let jobs = self.jobs.iter().map(|(job, _)| *job);
        let jobs = jobs.filter(|job| failed.contains(job)).collect();
        let db = &mut Committed(self.committed());
        match pin!(plan_retry(db, &request, jobs)).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(Ok(planned)) => planned.page,
            other => panic!("the planner returned {other:?}"),
        }
    }

    /// Tells the Ledger of the page's jobs, except those that it reports as skipped.
    pub(super) fn retried(&mut self, page: &RetryPage, sent: &Sent) {
        for job in retried_by(page, sent) {
            self.asked.remove(&job);
            let report = Retried { jobs: vec![number(job)], matched: 1, pruned_failed: None };
            self.told(|ledger| ledger.retry(Scope::One(number(job)), &report, true));
        }
    }
}
