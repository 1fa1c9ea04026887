//! One attempt: the handler's future, watched for panics, the deadline and the drain.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use awa_driver::core::ops::{AWAITS_PRODUCERS, Finished, OUT_OF_TURN};
use awa_driver::core::runtime::overdue::may_begin;
use awa_driver::core::runtime::scheduler::QueueNo;
use awa_driver::core::{ClaimedJob, Ending, QueueName, Span};
use serde::Deserialize;
use tokio::sync::{mpsc, watch};
use tracing::Instrument as _;

use crate::attempt::stopping::{StopOnDrop, StopReason, StopSignal};
use crate::attempt::{OwnEnd, ProgressStore, Shared};
use crate::catch_panic::{attempted, caught};
use crate::client::Client;
use crate::failure::{Again, By, Failure};
use crate::handler::{Attempt, Handlers};
use crate::job::held::HeldJob;
use crate::job::turn::Turn;
use crate::worker::WorkerStats;
use crate::worker::cancels::Cancels;
use crate::worker::claims::PlaceFreed;
use crate::worker::completions::Ends;
use crate::worker::deadlines::Deadlines;
use crate::worker::holdings::Holdings;
use crate::worker::observer::Ran;
use crate::worker::restarts::Restarts;
use crate::worker::suspects::Isolation;
use crate::worker::times::Times;
use crate::worker::{blocking, measure, suspects, turns};
use crate::workflow::relations::{self, Mark};

/// Time that a handler has to return after its deadline, or after a shutdown's limit for handlers,
/// if the event that it waited for came in time. A command may have ended, or an answer come,
/// without the handler having been polled since: the worker was frozen, or the timer fired before
/// the event had passed from task to task.
const RETURN_WITHIN: Duration = Duration::from_millis(500);

/// Upper bound on the kinds that are logged at `warn` because this worker can't run them. Kinds
/// come from outside, so their number must be bounded.
const UNSUPPORTED_KINDS_MAX: usize = 1_000;

/// Settings and channels that all attempts of a worker share.
pub(crate) struct Runner {
    pub(crate) client: Client,
    pub(crate) progress: Arc<ProgressStore>,
    pub(crate) handlers: Arc<Handlers>,
    pub(crate) ends: Ends,
    pub(crate) events: mpsc::UnboundedSender<PlaceFreed>,
    pub(crate) deadlines: Arc<Deadlines>,
    /// How long jobs that nobody can run are put off.
    pub(crate) unsupported_limit: Span,
    /// Names of the queues, by number.
    pub(crate) queues: Arc<[QueueName]>,
    pub(crate) stats: Arc<watch::Sender<WorkerStats>>,
    /// Kinds that this worker can't run and that were logged at `warn`.
    pub(crate) unsupported: Arc<Mutex<BTreeSet<String>>>,
    pub(crate) restarts: Arc<Restarts>,
    pub(crate) cancels: Cancels,
    pub(crate) holdings: Holdings,
    pub(crate) times: Arc<Times>,
    pub(crate) shares_places: bool,
}

impl Runner {
    /// Runs one claimed job to its end and reports it. `stop` holds a reason when handlers must stop; if
    /// it has one at the start, or the deadline long past, the job is released without running.
    pub(crate) async fn run(
        self: Arc<Self>,
        queue: QueueNo,
        job: Arc<HeldJob>,
        claimed_at: tokio::time::Instant,
        stop: StopSignal,
    ) {
        let is_over = stop.borrow().is_some() || self.cancels.has(job.attempt_id());
        let turn = Turn::of(&job);
        // Few jobs need admission, and the future of each attempt would have room for it.
        let is_gated = turn.is_some() || Mark::of(&job) == Some(Mark::Dependent);
        let _isolation = if !is_over && (is_gated || suspects::is_suspect(&job)) {
            let ControlFlow::Continue(isolation) = Box::pin(self.admit(queue, &job, turn)).await
            else {
                return;
            };
            isolation
        } else {
            None
        };
        let now = tokio::time::Instant::now();
        let of_claim = self.deadlines.of_claims().and_then(|span| claimed_at.checked_add(span));
        let late = of_claim.map_or(Duration::ZERO, |at| now.saturating_duration_since(at));
        let deadline = self.deadlines.end(&job, claimed_at, now);
        let may_begin = stop.borrow().is_none()
            && may_begin(late.into())
            && !self.cancels.has(job.attempt_id());
        let tried_at = may_begin.then_some(now);
        let over = || PlaceFreed { queue, ran: tried_at.map(|at| at.elapsed()) };
        let attempt = self.attempt(&job, deadline, self.shared().stopped_by(stop.clone()));
        // `None`: the job is handed back.
        let mut handled = match tried_at {
            Some(began) => {
                let span = self.span(queue, &attempt);
                let handled = self.watched(&attempt, stop).instrument(span).await;
                self.time(queue, &job.kind, began.elapsed(), handled.as_ref());
                let handled = attempt.journal().suspension().map(Err).or(handled);
                handled.or_else(|| self.restarts.handle_stopped(&attempt).map(Err))
            }
            None => None,
        };
        let progress = attempt.end_progress();
        if self.has_ended_itself(&attempt, &mut handled) {
            if progress.is_some() {
                self.progress.forget(job.attempt_id());
            }
            self.holdings.settle([job.attempt_id()]);
            let is_completed = attempt.shared().own_end() == OwnEnd::Committed;
            let stored = if is_completed {
                Finished::completed(&job)
            } else {
                Finished::handed_back(&job, "")
            };
            // Whatever the handler did afterwards, the stored outcome stands.
            self.report(queue, &attempt, &stored, Some((Some(&Ok(())), now.elapsed())));
            let _ = self.events.send(over());
            return;
        }
        let finished = match &handled {
            handled if self.cancels.has(job.attempt_id()) => cancelled(&job, handled.as_ref()),
            Some(handled) => finished(&job, handled, self.unsupported_limit),
            None => Finished::handed_back(&job, "its worker stopped before the handler finished"),
        };
        self.report(
            queue,
            &attempt,
            &finished,
            tried_at.map(|at| (handled.as_ref(), at.elapsed())),
        );
        if let Some(Err(failure)) = &handled {
            self.tell(queue, &job, failure, &finished.ending);
            self.progress.promises.add_pause(job.attempt_id(), failure, &finished);
        }
        self.progress.promises.add(&attempt, &finished);
        self.hand_over(Finished { progress, ..finished }, &job, over).await;
    }

    /// Passes an outcome to the flushers and frees its place. While they are full, keeping the place stops further claims.
    /// Other installations need a shared place, so their worker stops claiming by itself.
    async fn hand_over(&self, end: Finished, job: &HeldJob, freed: impl FnOnce() -> PlaceFreed) {
        if self.shares_places {
            let _ = self.events.send(freed());
            self.ends.send(end, job.claimed_at).await;
        } else if self.ends.send(end, job.claimed_at).await {
            let _ = self.events.send(freed());
        }
    }

    /// Consults the job's parents and unique key, and isolates a suspect. Ends the attempt if the job may not start.
    async fn admit(
        &self,
        queue: QueueNo,
        job: &Arc<HeldJob>,
        turn: Option<Turn>,
    ) -> ControlFlow<(), Option<Box<Isolation>>> {
        if Mark::of(job) == Some(Mark::Dependent)
            && let Some((finished, watch)) = relations::refused(&self.client, job).await
        {
            if let Some(watch) = watch {
                self.progress.promises.add_watch(job.attempt_id(), watch);
            }
            self.skip(queue, job, finished).await;
            return ControlFlow::Break(());
        }
        if let Some(turn) = turn
            && let Some(finished) = turns::refused(&self.client, job, turn).await
        {
            self.skip(queue, job, finished).await;
            return ControlFlow::Break(());
        }
        if !suspects::is_suspect(job) {
            return ControlFlow::Continue(None);
        }
        match suspects::isolate(self, job).await {
            Ok(isolation) => ControlFlow::Continue(Some(Box::new(isolation))),
            Err(snooze) => {
                self.skip(queue, job, *snooze).await;
                ControlFlow::Break(())
            }
        }
    }

    /// Ends the attempt of a job whose handler must not be called.
    async fn skip(&self, queue: QueueNo, job: &Arc<HeldJob>, finished: Finished) {
        let attempt = self.attempt(job, None, self.shared());
        self.observe(queue, &attempt, &finished, None);
        self.progress.promises.add(&attempt, &finished);
        self.hand_over(finished, job, || PlaceFreed { queue, ran: None }).await;
    }

    fn shared(&self) -> Shared {
        Shared::new(Arc::clone(&self.progress), self.handlers.states.clone())
    }

    fn attempt(
        &self,
        job: &Arc<HeldJob>,
        deadline: Option<tokio::time::Instant>,
        shared: Shared,
    ) -> Attempt {
        Attempt::new(Arc::clone(job), deadline, shared, self.cancels.clone())
    }

    /// The span of a handler.
    fn span(&self, queue: QueueNo, attempt: &Attempt) -> tracing::Span {
        let trace_parent = attempt.trace_parent();
        tracing::info_span!(
            "attempt",
            job = attempt.job().0,
            kind = attempt.kind(),
            queue = self.queue_name(queue),
            attempt = attempt.number(),
            traceparent = trace_parent,
        )
    }

    /// Counts how long a handler ran, unless a shutdown stopped it, or this worker can't run the job.
    fn time(
        &self,
        queue: QueueNo,
        kind: &str,
        ran: Duration,
        handled: Option<&Result<(), Failure>>,
    ) {
        let has_run = match handled {
            Some(Err(failure)) => failure.how != Again::Elsewhere,
            Some(Ok(())) => true,
            None => false,
        };
        if let Some(queue) = self.queues.get(queue.0).filter(|_| has_run) {
            self.times.ran(queue, kind, ran);
        }
    }

    /// Reports an outcome to the metrics and the observers.
    fn report(&self, queue: QueueNo, attempt: &Attempt, end: &Finished, ran: Option<Ran>) {
        let (kind, duration) = (self.handlers.label(attempt.kind()), ran.map(|(_, ran)| ran));
        measure::ended(
            &self.client,
            self.queue_name(queue),
            kind,
            measure::outcome_of(end),
            duration,
        );
        if let Some(queue) = self.queue_name(queue).filter(|_| !end.interrupted) {
            self.times.ended(queue, attempt.kind(), &end.ending);
        }
        self.observe(queue, attempt, end, ran);
    }

    fn observe(&self, queue: QueueNo, attempt: &Attempt, end: &Finished, ran: Option<Ran>) {
        let observers = &self.handlers.observers;
        if !observers.is_empty() {
            observers.notify(attempt, self.queue_name(queue).unwrap_or_default(), end, ran);
        }
    }

    fn queue_name(&self, queue: QueueNo) -> Option<&str> {
        self.queues.get(queue.0).map(QueueName::as_str)
    }

    /// Whether the handler has stored the end of its attempt itself: then its result is ignored.
    fn has_ended_itself(
        &self,
        attempt: &Attempt,
        handled: &mut Option<Result<(), Failure>>,
    ) -> bool {
        let why = match attempt.shared().own_end() {
            OwnEnd::None => return false,
            // Not a success: the handler's rows may be missing. If the attempt has ended, this end is refused.
            OwnEnd::Committing => {
                "the server did not answer the COMMIT of its handler's transaction"
            }
            OwnEnd::Refused => "the commit of its handler's transaction was refused",
            OwnEnd::Dropped => {
                "its handler returned without a commit or rollback of the transaction that it had begun on the attempt"
            }
            OwnEnd::HandedBack => {
                self.stats.send_modify(|s| s.handed_back += 1);
                return true;
            }
            OwnEnd::Committed => {
                self.stats.send_modify(|s| s.completed += 1);
                if let Some(Err(Failure { error, .. })) = handled {
                    let (job, kind) = (attempt.job().0, attempt.kind());
                    tracing::warn!(
                        job,
                        kind,
                        error,
                        "a handler failed after it had committed its job's success: the job is not tried again"
                    );
                }
                return true;
            }
        };
        if let Some(Ok(())) = handled {
            *handled = Some(Err(Failure::retry(why).by_worker()));
        }
        false
    }

    /// Runs the handler until it returns, its deadline passes, its grace after a cancel is over, or it must stop (`None`).
    /// A handler that returns a moment later has ended in time: it must neither fail for its deadline nor be run again.
    async fn watched(
        &self,
        attempt: &Attempt,
        mut stop: StopSignal,
    ) -> Option<Result<(), Failure>> {
        let handled = self.handle(attempt.clone());
        tokio::pin!(handled);
        let _dropped = StopOnDrop(attempt);
        let mut handled = poll_fn(|context| {
            let poll = || handled.as_mut().poll(context);
            blocking::published(self.cancels.worker(), attempt.claimed_shared(), poll)
        });
        let reason = tokio::select! {
            biased;
            handled = &mut handled => return returned(attempt, handled),
            reason = stop.wait_for(Option::is_some) => {
                reason.ok().and_then(|reason| *reason).unwrap_or(StopReason::Shutdown)
            }
            () = attempt.shared().deadline.passed() => StopReason::Deadline,
            () = self.cancels.grace_over(attempt.claimed().attempt_id()) => StopReason::Cancelled,
            // Boxed, because most handlers return first and every attempt's future would grow.
            () = async { Box::pin(self.holdings.lost(attempt)).await } => StopReason::LeaseLost,
        };
        attempt.stop(reason);
        match tokio::time::timeout(RETURN_WITHIN, handled).await {
            Ok(handled) => returned(attempt, handled),
            Err(_) => aborted(reason),
        }
    }

    /// Logs a failed attempt. The failure is also in the job's errors and in the counts.
    ///
    /// `warn`: a job failed for good, and somebody must look at it. `info`: a handler failed, and
    /// the job is tried again. There may be 10,000 of these a second when all jobs need something
    /// that is down, and `info` costs next to nothing when it is off. `warn`: a handler panicked or
    /// did not end, a fault that the service can't report itself. `warn`, but once a kind: this
    /// worker can't run the job. All jobs of a newer release may be among them.
    fn tell(&self, queue: QueueNo, job: &ClaimedJob, failure: &Failure, ending: &Ending) {
        let for_good = matches!(ending, Ending::Failed { .. });
        macro_rules! tell {
            ($level:ident, $message:literal) => {
                // Texts are recorded as strings and not by `Display`, so that a line break in one
                // is escaped.
                tracing::$level!(
                    job = job.receipt.job.0,
                    kind = job.kind.as_str(),
                    queue = self.queue_name(queue),
                    attempt = job.attempt.0,
                    max_attempts = job.max_attempts,
                    for_good,
                    error = failure.error.as_str(),
                    $message
                )
            };
        }
        let unsupported = failure.how == Again::Elsewhere;
        if let Ending::Cancelled { .. } = ending {
            tell!(info, "an attempt of a cancelled job ended");
        } else if let Again::Snooze(_) = failure.how {
            tell!(debug, "a job is put off");
        } else if for_good {
            tell!(warn, "a job failed permanently");
        } else if unsupported && self.is_first_unsupported(&job.kind) {
            tell!(warn, "this worker can't run jobs of this kind; more of them are logged at info");
        } else if unsupported || matches!(failure.by, By::Handler | By::Stop) {
            tell!(info, "an attempt failed");
        } else {
            tell!(warn, "an attempt failed");
        }
    }

    /// Whether a kind that this worker can't run is new, and to be logged at `warn`.
    fn is_first_unsupported(&self, kind: &str) -> bool {
        let mut unsupported = self.unsupported.lock().unwrap_or_else(PoisonError::into_inner);
        unsupported.len() < UNSUPPORTED_KINDS_MAX
            && !unsupported.contains(kind)
            && unsupported.insert(kind.to_owned())
    }

    /// Runs the handler. If it panics, before or in its future, the attempt fails.
    async fn handle(&self, attempt: Attempt) -> Result<(), Failure> {
        let handled = match attempted(|| self.handlers.handle(attempt)) {
            Ok(future) => caught(future).await,
            Err(said) => Err(said),
        };
        handled.unwrap_or_else(|said| {
            Err(Failure::retry(format!("the handler panicked: {said}")).by(By::Panic))
        })
    }
}

/// The result of a handler that returned. [`Failure::stopped`] takes its meaning from the stop.
fn returned(attempt: &Attempt, handled: Result<(), Failure>) -> Option<Result<(), Failure>> {
    let has_stopped = matches!(handled, Err(Failure { by: By::Stop, .. }));
    let reason = has_stopped.then(|| attempt.stop_reason()).flatten();
    attempt.stop(StopReason::Ended);
    match reason {
        None | Some(StopReason::Cancelled) => Some(handled),
        Some(reason) => aborted(reason),
    }
}

/// The result of a handler that was stopped. `None`: its job is released.
fn aborted(reason: StopReason) -> Option<Result<(), Failure>> {
    let (why, by) = match reason {
        StopReason::Shutdown | StopReason::LeaseLost | StopReason::Ended => return None,
        StopReason::Deadline => ("the handler did not finish by its deadline", By::Deadline),
        StopReason::Cancelled => {
            ("the job was cancelled, and the handler did not finish within the grace", By::Worker)
        }
    };
    Some(Err(Failure::retry(why).by(by)))
}

fn finished(job: &ClaimedJob, handled: &Result<(), Failure>, unsupported_limit: Span) -> Finished {
    let Err(Failure { error, how, .. }) = handled else { return Finished::completed(job) };
    match how {
        Again::Never => Finished::failed_for_good(job, error.as_bytes()),
        Again::Backoff => Finished::failed(job, error.as_bytes(), None),
        Again::After(delay) => Finished::failed(job, error.as_bytes(), Some((*delay).into())),
        Again::Snooze(delay) => Finished::snoozed(job, (*delay).into()),
        Again::Elsewhere => {
            let times =
                put_off_before(job, |why| why != OUT_OF_TURN && why != AWAITS_PRODUCERS) + 1;
            Finished::unsupported(job, error, times, unsupported_limit)
        }
    }
}

/// The end of an attempt whose job was cancelled meanwhile: the job is not tried again. `None`: the handler was not run, or
/// stopped by a shutdown.
fn cancelled(job: &ClaimedJob, handled: Option<&Result<(), Failure>>) -> Finished {
    let Some(handled) = handled else { return Finished::cancelled(job, b"cancelled") };
    let Err(Failure { error, how, .. }) = handled else { return Finished::completed(job) };
    match how {
        Again::Never => Finished::failed_for_good(job, error.as_bytes()),
        Again::Backoff | Again::After(_) | Again::Snooze(_) | Again::Elsewhere => {
            Finished::cancelled(job, error.as_bytes())
        }
    }
}

/// How often in a row the job was put off for such a reason, by the trace that `CloseAttempts` keeps
/// of it. Any other end in between, or a retry by an operator, starts the count again: then the
/// lease has moved on.
pub(super) fn put_off_before(job: &ClaimedJob, because: impl Fn(&str) -> bool) -> u32 {
    #[derive(Default, Deserialize)]
    struct Payload {
        snoozed: Snoozed,
    }
    #[derive(Default, Deserialize)]
    struct Snoozed {
        lease: i64,
        times: u32,
        why: Option<String>,
    }
    let payload = job.payload.as_deref().and_then(|text| serde_json::from_str(text).ok());
    let Payload { snoozed } = payload.unwrap_or_default();
    let is_in_a_row = snoozed.why.is_some_and(|why| because(&why))
        && snoozed.lease + 1 == job.receipt.run_lease.0;
    if is_in_a_row { snoozed.times } else { 0 }
}

#[cfg(test)]
pub(super) mod tests;
