//! Replays operations one flush at a time.

use alloc::vec::{IntoIter, Vec};
use core::future::{Future, pending};
use core::pin::pin;
use core::task::{Context, Poll, Waker};

use crate::fault::Fault;
use crate::operation::{End, Ended, Lost, Operation, Stop, Transaction};
use crate::reply::{Refusal, Reply};
use crate::step::Step;

/// An operation between two flushes. It is run again from its first line with all replies that it
/// has had, so it can be cloned, compared and hashed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Replay<O> {
    operation: O,
    heard: Vec<Vec<Reply>>,
}

/// The next request of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Turn<O> {
    /// Run these in order, in one flush; resume with a reply for each up to the first refusal.
    Ask(Vec<Step>),
    /// Run these with COMMIT in the flush. Resume once it is confirmed, or with the refusal that
    /// undid it.
    Last(Vec<Step>),
    /// Commit, unless `Last` has done so. This is the outcome.
    Commit(O),
    /// Roll back, unless a refusal has done so. This is the outcome.
    Rollback(O),
    /// A count or a reply is wrong: roll back and report.
    Bug(Fault),
}

impl<O: Operation + Clone> Replay<O> {
    /// `operation` before its first step.
    #[must_use]
    pub const fn new(operation: O) -> Self {
        Self { operation, heard: Vec::new() }
    }

    /// The operation's next request.
    #[must_use]
    pub fn turn(&self) -> Turn<Result<O::Outcome, Refusal>> {
        let mut past = Past { heard: self.heard.clone().into_iter(), asked: None };
        let polled = {
            let running = pin!(self.operation.clone().run(&mut past));
            running.poll(&mut Context::from_waker(Waker::noop()))
        };
        match (polled, past.asked) {
            (Poll::Ready(ended), _) => ended.into(),
            (Poll::Pending, Some((steps, false))) => Turn::Ask(steps),
            (Poll::Pending, Some((steps, true))) => Turn::Last(steps),
            (Poll::Pending, None) => unreachable!("an operation awaits nothing but replies"),
        }
    }

    /// The operation's next request after these replies to its last steps.
    #[must_use]
    pub fn resume(&mut self, replies: Vec<Reply>) -> Turn<Result<O::Outcome, Refusal>> {
        self.heard.push(replies);
        self.turn()
    }
}

impl<O> From<Ended<O>> for Turn<Result<O, Refusal>> {
    fn from(ended: Ended<O>) -> Self {
        match ended {
            Ok(outcome) => Self::Commit(Ok(outcome)),
            Err(End::With(outcome)) => Self::Rollback(Ok(outcome)),
            Err(End::Stop(Stop::Refused(refusal))) => Self::Rollback(Err(refusal)),
            Err(End::Stop(Stop::Fault(fault))) => Self::Bug(fault),
            Err(End::Stop(Stop::Lost)) => unreachable!("replies that were had are not lost"),
        }
    }
}

/// Replies that an operation has had, and then its next question.
struct Past {
    heard: IntoIter<Vec<Reply>>,
    asked: Option<(Vec<Step>, bool)>,
}

impl Transaction for Past {
    async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        match self.heard.next() {
            Some(replies) => Ok(replies),
            None => {
                self.asked = Some((steps, commits));
                pending().await
            }
        }
    }
}
