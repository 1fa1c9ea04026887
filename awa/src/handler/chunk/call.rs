//! Calls a chunk's handler, and sends each attempt its outcome.
//!
//! The call has a task of its own, so that it is part of no single job's span or log. It is dropped as soon as any of its
//! attempts is aborted, because it could otherwise overlap that job's next attempt.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use awa_driver::core::JobId;
use awa_driver::core::attempt::StoppedIn;
use tokio::sync::oneshot;
use tracing::{Instrument as _, Span};

use super::Called;
use crate::attempt::Attempt;
use crate::catch_panic::{caught, handler_panicked};
use crate::failure::Failure;
use crate::failure::classify::Classifiers;
use crate::worker::blocking;

type Handle = dyn Fn(Vec<Attempt>) -> Result<Called, Failure> + Send + Sync;

/// A chunk handler, without its types.
pub(super) struct Callee {
    pub(super) kind: &'static str,
    pub(super) handle: Box<Handle>,
    pub(super) backoff: fn(u32) -> Option<Duration>,
}

/// One job of a chunk.
pub(super) struct Member {
    span: Span,
    classifiers: Classifiers,
    recipient: Recipient,
}

/// An attempt that waits for its outcome.
struct Recipient {
    attempt: Attempt,
    /// Closed once the attempt's handler is dropped.
    reply: oneshot::Sender<Result<(), Failure>>,
}

/// How a call ended.
enum End {
    /// With one outcome for each job.
    Returned(Vec<Result<(), Failure>>),
    Failed(Failure),
    /// With the attempt of this job.
    Aborted(JobId),
}

impl Member {
    /// Must be called in the attempt's handler, whose span and classifiers it keeps.
    pub(super) fn new(attempt: Attempt) -> (Self, oneshot::Receiver<Result<(), Failure>>) {
        let (reply, outcome) = oneshot::channel();
        let recipient = Recipient { attempt, reply };
        let classifiers = Classifiers::current();
        (Self { span: Span::current(), classifiers, recipient }, outcome)
    }

    fn has_left(&self) -> bool {
        self.recipient.reply.is_closed() || self.recipient.attempt.is_stop_requested()
    }
}

impl Callee {
    pub(super) fn start(self: &Arc<Self>, members: Vec<Member>) {
        let Some(first) = members.first() else { return };
        let process = Arc::clone(first.recipient.attempt.client().process());
        process.spawn(Arc::clone(self).run(members));
    }

    async fn run(self: Arc<Self>, mut members: Vec<Member>) {
        for Member { recipient, .. } in members.extract_if(.., |member| member.has_left()) {
            let failure = withdrawn(&recipient.attempt);
            self.send(recipient, Err(failure));
        }
        let Some(first) = members.first() else { return };
        let classifiers = first.classifiers.clone();
        let first = first.recipient.attempt.clone();
        let span = tracing::info_span!("chunk", kind = self.kind, jobs = members.len());
        let mut jobs = Vec::with_capacity(members.len());
        let mut recipients = Vec::with_capacity(members.len());
        for member in members {
            span.follows_from(&member.span);
            jobs.push(member.recipient.attempt.clone());
            recipients.push(member.recipient);
        }
        let call = classifiers.around(self.call(&first, jobs)).instrument(span);
        let end = tokio::select! {
            biased;
            job = first_aborted(&mut recipients) => End::Aborted(job),
            end = call => end,
        };
        self.send_all(recipients, end);
    }

    /// If the handler blocks its thread, the warning names the job of `first`.
    async fn call(&self, first: &Attempt, jobs: Vec<Attempt>) -> End {
        let count = jobs.len();
        let mut called = pin!(caught(Box::pin(async { (self.handle)(jobs)?.await })));
        let called = poll_fn(|context| {
            let poll = || called.as_mut().poll(context);
            blocking::published(first.worker().id(), first.claimed(), poll)
        });
        match called.await {
            Ok(Ok(outcomes)) if outcomes.len() == count => End::Returned(outcomes),
            Ok(Ok(outcomes)) => End::Failed(Failure::unknown(format!(
                "a chunk handler must return one outcome for each job, but returned {} for {count}",
                outcomes.len()
            ))),
            Ok(Err(failure)) => End::Failed(failure),
            Err(said) => End::Failed(handler_panicked(&said)),
        }
    }

    fn send_all(&self, recipients: Vec<Recipient>, end: End) {
        let outcomes = match end {
            End::Returned(outcomes) => outcomes,
            End::Failed(failure) => vec![Err(failure); recipients.len()],
            End::Aborted(job) => {
                recipients.iter().map(|other| Err(aborted(&other.attempt, job))).collect()
            }
        };
        for (recipient, outcome) in recipients.into_iter().zip(outcomes) {
            self.send(recipient, outcome);
        }
    }

    fn send(&self, Recipient { attempt, reply }: Recipient, outcome: Result<(), Failure>) {
        let backoff = || (self.backoff)(attempt.failed_attempts());
        // An aborted attempt has its outcome already.
        drop(reply.send(outcome.map_err(|failure| failure.or_after(backoff()))));
    }
}

/// Resolves when the handler of an attempt is dropped, with its job.
async fn first_aborted(recipients: &mut [Recipient]) -> JobId {
    poll_fn(|context| {
        for Recipient { attempt, reply } in recipients.iter_mut() {
            if reply.poll_closed(context).is_ready() {
                return Poll::Ready(attempt.job());
            }
        }
        Poll::Pending
    })
    .await
}

/// The outcome of an attempt that was stopped before its call. No work was cut off, so even a job with one attempt can be released.
pub(super) fn withdrawn(attempt: &Attempt) -> Failure {
    attempt.note_stopped(StoppedIn::Wait);
    Failure::stopped()
}

/// The outcome of an attempt whose call was dropped with the attempt of `job`.
fn aborted(attempt: &Attempt, job: JobId) -> Failure {
    if attempt.is_stop_requested() {
        return Failure::stopped();
    }
    Failure::unknown(format!("the call was aborted, because job {job} of its chunk was stopped"))
}
