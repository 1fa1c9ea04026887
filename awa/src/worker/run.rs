//! The path of one attempt: admit, run, decide, report, store.

mod admit;
mod report;

use std::future::poll_fn;
use std::sync::Arc;
use std::time::Duration;

use awa_driver::core::attempt::{
    By, Decision, Deferral, Facts, HandlerRun, Outcome, OwnEnd, decide,
};
use awa_driver::core::runtime::overdue::may_begin;
use awa_driver::core::runtime::scheduler::QueueNo;
use awa_driver::core::{Ending, JobState, QueueName, Span};
pub(crate) use report::Reporter;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use crate::attempt::stopping::StopOnDrop;
use crate::attempt::{Attempt, Deadline, StopReason, StopSignal, WorkerContext};
use crate::catch_panic::{attempted, caught, handler_panicked};
use crate::failure::Failure;
use crate::handler::Handlers;
use crate::job::held::HeldJob;
use crate::payload::Payload;
use crate::worker::completions::Ends;
use crate::worker::deadlines::{Deadlines, Overtime};
use crate::worker::holdings::Holdings;
use crate::worker::restarts::Restarts;
use crate::worker::{WorkerStats, blocking};

/// Time that a handler has to return after its deadline, or after a shutdown's limit for handlers,
/// if the event that it waited for came in time. A command may have ended, or an answer come,
/// without the handler having been polled since: the worker was frozen, or the timer fired before
/// the event had passed from task to task.
const RETURN_WITHIN: Duration = Duration::from_millis(500);
/// How long an outcome waits for its attempt's last steps to be stored.
const WRITE_WITHIN: Duration = Duration::from_secs(10);

/// What attempts report to the claimer.
#[derive(Debug)]
pub(crate) enum Event {
    Freed(PlaceFreed),
    /// A job returns to its lane, which no notification announces.
    Released(QueueNo),
    /// An outcome that is not stored yet pauses the queue.
    Pausing(QueueNo),
    /// That outcome, whose pause has this length, is no longer kept.
    PauseSettled(QueueNo, Span),
    /// An outcome that is not stored yet pauses this group.
    GroupPausing(QueueNo, Arc<str>),
    /// That outcome is no longer kept.
    GroupPauseSettled(QueueNo, Arc<str>),
}

/// Reports that an attempt's place is free: its end is with the batcher, or it is in overtime.
#[derive(Debug)]
pub(crate) struct PlaceFreed {
    pub(crate) queue: QueueNo,
    /// How long the attempt ran; `None`: it was not tried, or has not ended.
    pub(crate) ran: Option<Duration>,
}

/// Settings and channels that all attempts of a worker share.
pub(crate) struct Runner {
    pub(crate) context: Arc<WorkerContext>,
    pub(crate) handlers: Handlers,
    pub(crate) ends: Ends,
    pub(crate) events: mpsc::UnboundedSender<Event>,
    pub(crate) deadlines: Deadlines,
    /// How long jobs that nobody can run are put off.
    pub(crate) unsupported_limit: Span,
    /// Names of the queues, by number.
    pub(crate) queues: Arc<[QueueName]>,
    pub(crate) stats: Arc<watch::Sender<WorkerStats>>,
    pub(crate) reporter: Reporter,
    pub(crate) restarts: Restarts,
    pub(crate) holdings: Holdings,
    pub(crate) shares_places: bool,
}

impl Runner {
    /// Runs one claimed job to its end and reports it. `stop` holds a reason when handlers must stop; if
    /// it has one at the start, or the deadline long past, the job is released without running.
    pub(crate) async fn run(
        self: Arc<Self>,
        queue: QueueNo,
        job: Arc<HeldJob>,
        claimed_at: Instant,
        stop: StopSignal,
    ) {
        let payload = job.payload();
        // Once true, this stays true for the attempt, which must not start without admission.
        let was_over = self.is_over(&job, &stop);
        // A suspect stays isolated until `admitted` is dropped.
        let admitted = if !was_over && admit::is_needed(&job, &payload, &self.deadlines) {
            // Boxed, because few jobs need admission and every attempt's future would grow.
            Box::pin(admit::admit(&self.context, &job, &payload, &self.deadlines)).await
        } else {
            Ok(None)
        };

        let now = Instant::now();
        let attempt = {
            let (deadline, signal) = match admitted {
                Ok(_) => (
                    self.deadlines.of_attempt(&job.kind, &payload, claimed_at, now),
                    Some(stop.clone()),
                ),
                Err(_) => (Deadline::default(), None),
            };
            let (context, names) = (Arc::clone(&self.context), Arc::clone(&self.queues));
            Attempt::new(Arc::clone(&job), context, (names, queue.0), deadline, signal)
        };
        let registration = self.holdings.open_attempts().register(&attempt);
        let (run, began) = match admitted {
            Err(denial) => (HandlerRun::Denied(denial), None),
            Ok(_) if was_over || self.is_over(&job, &stop) || self.is_overdue(claimed_at, now) => {
                (HandlerRun::NotStarted, None)
            }
            Ok(_) => {
                if let Some(failure) = job.missing_arg() {
                    (failed(failure), None)
                } else {
                    let span = || span(&attempt, &self.queues[queue.0], &payload);
                    let run = attempt.logging(span, self.watched(&attempt, stop)).await;
                    (self.deadlines.explain(&attempt, now, run), Some(now))
                }
            }
        };

        if attempt.journal().is_writing() {
            Box::pin(await_writes(&attempt)).await;
        }
        if began.is_none() {
            self.holdings.note_unused(job.attempt_id());
        }
        let (is_released, unstored) = {
            let decision = self.conclude(&attempt, &payload, run, began);
            (decision.state() == JobState::Available, self.unstored(&job, &payload, decision))
        };
        drop(registration);

        // While the flushers are full, keeping the place stops further claims. Other installations
        // need a shared place, so their worker stops claiming by itself.
        let free = || {
            if is_released {
                drop(self.events.send(Event::Released(queue)));
            }
            if !attempt.has_freed_capacity() {
                self.free(PlaceFreed { queue, ran: began.map(|at| at.elapsed()) });
            }
        };
        let Some(outcome) = unstored else { return free() };
        self.announce_pauses(queue, &job, &outcome);
        if self.shares_places {
            free();
        }
        if self.ends.send(outcome).await && !self.shares_places {
            free();
        }
    }

    /// Tells the claimer of the outcome's pauses before the attempt's place is free, so that no paused job begins there.
    fn announce_pauses(&self, queue: QueueNo, job: &HeldJob, outcome: &Outcome) {
        let announce = |pausing, settled| {
            drop(self.events.send(pausing));
            self.holdings.report_when_settled(job.attempt_id(), self.events.clone(), settled);
        };
        if let Some(span) = outcome.queue_pause() {
            announce(Event::Pausing(queue), Event::PauseSettled(queue, span));
        }
        if let Some(group) = job.group.clone().filter(|_| outcome.pauses_group()) {
            announce(
                Event::GroupPausing(queue, group.clone()),
                Event::GroupPauseSettled(queue, group),
            );
        }
    }

    /// Decides the attempt's outcome, and reports it to the log and the observers.
    fn conclude(
        &self,
        attempt: &Attempt,
        payload: &Payload<'_>,
        run: HandlerRun,
        began: Option<Instant>,
    ) -> Decision {
        let job = attempt.claimed();
        let queue_name = &self.queues[attempt.queue_index()];
        let ran = began.map(|at| at.elapsed());
        self.reporter.time(queue_name, attempt.kind(), &run, ran);
        let decision = decide(job, queue_name, job.claimed_at, self.facts(attempt, payload, run));
        self.reporter.report(&self.handlers, attempt, queue_name, &decision, ran);
        decision
    }

    fn free(&self, place: PlaceFreed) {
        drop(self.events.send(Event::Freed(place)));
    }

    fn is_over(&self, job: &HeldJob, stop: &StopSignal) -> bool {
        stop.borrow().is_some() || self.context.cancels.has(job.attempt_id())
    }

    /// Whether a rescue may have taken the claim by now.
    fn is_overdue(&self, claimed_at: Instant, now: Instant) -> bool {
        let deadline = self.deadlines.longest().and_then(|span| claimed_at.checked_add(span));
        deadline.is_some_and(|at| !may_begin(now.saturating_duration_since(at).into()))
    }

    fn facts(&self, attempt: &Attempt, payload: &Payload<'_>, mut run: HandlerRun) -> Facts {
        let (receipt, is_tracked) = (attempt.claimed().receipt, payload.is_tracked());
        let suspension = attempt.journal().suspension();
        if run == HandlerRun::Interrupted && suspension.is_none() {
            run = self.restarts.handle_stopped(attempt).map_or(run, failed);
        }
        Facts {
            run,
            is_cancelled: attempt.is_cancel_requested(),
            stopped_in: attempt.journal().stopped_in(),
            suspension,
            own_end: attempt.shared().own_end(),
            settlement: attempt.journal().settlement(receipt, is_tracked),
            is_tracked,
            has_advanced: attempt.journal().has_advanced(attempt.claimed()),
            has_new_checkpoint: attempt.has_new_checkpoint(),
            has_steps: attempt.journal().has_steps(),
            unmarked: attempt.journal().unmarked(),
            earlier: payload.doubt(),
            progress: attempt.end_progress(),
            logs: attempt.logs_to_store(),
            unsupported_before: payload.deferrals(Deferral::Unsupported, receipt.run_lease),
            unsupported_limit: self.unsupported_limit,
        }
    }

    /// Returns the outcome for the flushers. If the handler has stored it, does their bookkeeping instead.
    fn unstored(
        &self,
        job: &HeldJob,
        payload: &Payload<'_>,
        Decision { outcome, is_stored, .. }: Decision,
    ) -> Option<Outcome> {
        if !is_stored {
            // The next job of a key waits for its turn, and a failure may pause the queue.
            let may_wait = outcome.end.ending == Ending::Completed && payload.turn().is_none();
            return Some(Outcome { is_followed: job.is_followed && may_wait, ..outcome });
        }
        if outcome.end.progress.is_some() {
            self.context.progress.forget(job.attempt_id());
        }
        self.holdings.settle([job.attempt_id()]);
        self.stats.send_modify(|stats| stats.count(&outcome.end));
        None
    }

    /// Runs the handler until it returns, its deadline passes, its grace after a cancel is over, or it must stop.
    /// A handler that returns a moment later has ended in time: it must neither fail for its deadline nor be run again.
    async fn watched(&self, attempt: &Attempt, mut stop: StopSignal) -> HandlerRun {
        let handled = self.handle(attempt.clone());
        tokio::pin!(handled);
        let _dropped = StopOnDrop(attempt);
        let mut handled = poll_fn(|context| {
            let poll = || handled.as_mut().poll(context);
            blocking::published(self.context.id(), attempt.claimed(), poll)
        });
        let grace_over = self.context.cancels.grace_over(attempt.claimed().attempt_id());
        tokio::pin!(grace_over);
        let reason = tokio::select! {
            biased;
            handled = &mut handled => return returned(attempt, handled),
            reason = self.interruption(attempt, &mut stop, &mut grace_over, attempt.shared().deadline.passed()) => reason,
        };
        attempt.stop(reason);
        let abort = Box::pin(async {
            let overtime = self.overtime(attempt, &mut stop, grace_over, reason);
            tokio::pin!(overtime);
            let last_reason = tokio::select! {
                biased;
                reason = &mut overtime => reason,
                () = attempt.take_capacity() => {
                    let queue = QueueNo(attempt.queue_index());
                    self.free(PlaceFreed { queue, ran: None });
                    overtime.await
                }
            };
            attempt.announce_abort();
            let for_exit = match last_reason {
                StopReason::Cancelled => self.deadlines.overtime.for_exit,
                _ => Duration::ZERO,
            };
            sleep(RETURN_WITHIN + for_exit).await;
        });
        tokio::select! {
            biased;
            handled = handled => returned(attempt, handled),
            () = abort => aborted(reason),
        }
    }

    /// Waits for a reason to stop the handler.
    async fn interruption(
        &self,
        attempt: &Attempt,
        stop: &mut StopSignal,
        grace_over: impl Future<Output = ()>,
        deadline: impl Future<Output = ()>,
    ) -> StopReason {
        tokio::select! {
            biased;
            reason = signalled(stop) => reason,
            () = deadline => StopReason::Deadline,
            () = grace_over => StopReason::Cancelled,
            // Boxed, because most handlers return first and every attempt's future would grow.
            () = async { Box::pin(self.holdings.lost(attempt)).await } => StopReason::LeaseLost,
        }
    }

    /// Waits for as long as a stopped handler may go on. Returns the reason that has ended that time.
    async fn overtime(
        &self,
        attempt: &Attempt,
        stop: &mut StopSignal,
        grace_over: impl Future<Output = ()>,
        mut reason: StopReason,
    ) -> StopReason {
        let Overtime { after_deadline, after_shutdown, exclusive_max, .. } =
            self.deadlines.overtime;
        let after_deadline = match exclusive_max {
            Some(max) if self.excludes_others(attempt.claimed()) => after_deadline.min(max),
            Some(_) | None => after_deadline,
        };
        if reason == StopReason::Deadline
            && !after_deadline.is_zero()
            && let Some(deadline) = attempt.deadline()
        {
            reason = self
                .interruption(attempt, stop, grace_over, sleep_until(deadline + after_deadline))
                .await;
        }
        if reason == StopReason::Shutdown && !after_shutdown.is_zero() {
            tokio::select! {
                biased;
                () = self.holdings.lost(attempt) => {}
                () = sleep(after_shutdown) => {}
            }
        }
        reason
    }

    /// Whether a key or a limit may keep other jobs from running beside this job.
    fn excludes_others(&self, job: &HeldJob) -> bool {
        self.holdings.is_limited(job.attempt_id()) || job.payload().turn().is_some()
    }

    /// Runs the handler. If it panics, before or in its future, the attempt fails.
    async fn handle(&self, attempt: Attempt) -> Result<(), Failure> {
        let handled = match attempted(|| self.handlers.handle(attempt)) {
            Ok(future) => caught(future).await,
            Err(said) => Err(said),
        };
        handled.unwrap_or_else(|said| Err(handler_panicked(&said)))
    }
}

async fn signalled(stop: &mut StopSignal) -> StopReason {
    let reason = stop.wait_for(Option::is_some).await;
    reason.ok().and_then(|reason| *reason).unwrap_or(StopReason::Shutdown)
}

/// Waits for the writes of calls that the handler has dropped, which the attempt's outcome would make stale.
async fn await_writes(attempt: &Attempt) {
    let mut drain = attempt.worker().drain.subscribe();
    let grace_over = async {
        let end = drain.wait_for(Option::is_some).await.ok().and_then(|end| *end);
        sleep_until(end.unwrap_or_else(Instant::now) + RETURN_WITHIN).await;
    };
    tokio::select! {
        biased;
        () = attempt.journal().written(None) => return,
        () = sleep(WRITE_WITHIN) => {}
        () = grace_over => {}
    }
    tracing::debug!(job = attempt.job().0, "an attempt ends before all its steps are stored");
}

/// The result of a handler that returned. [`Failure::stopped`] takes its meaning from the stop.
fn returned(attempt: &Attempt, handled: Result<(), Failure>) -> HandlerRun {
    let handled = match handled {
        Ok(()) if attempt.shared().own_end() != OwnEnd::Committed => attempt.check_finished(),
        handled => handled,
    };
    let handled = handled.map_err(|it| Failure { is_unknown: attempt.leaves_doubt(&it), ..it });
    let reason = handled.as_ref().err().and_then(|failure| attempt.stop_behind(failure));
    attempt.stop(StopReason::Ended);
    match reason {
        None | Some(StopReason::Cancelled) => {
            handled.map_or_else(failed, |()| HandlerRun::Succeeded)
        }
        Some(reason) => aborted(reason),
    }
}

/// The result of a handler that was stopped.
fn aborted(reason: StopReason) -> HandlerRun {
    let (why, by) = match reason {
        StopReason::Shutdown | StopReason::LeaseLost | StopReason::Ended => {
            return HandlerRun::Interrupted;
        }
        StopReason::Deadline => ("the handler did not finish by its deadline", By::Deadline),
        StopReason::Cancelled => {
            ("the job was cancelled, and the handler did not finish within the grace", By::Worker)
        }
    };
    failed(Failure::retry(why).by(by))
}

fn failed(failure: Failure) -> HandlerRun {
    HandlerRun::Failed(failure.into_handler_error())
}

fn span(attempt: &Attempt, queue: &QueueName, payload: &Payload<'_>) -> tracing::Span {
    tracing::info_span!(
        "attempt",
        job = attempt.job().0,
        kind = attempt.kind(),
        queue = queue.as_str(),
        attempt = attempt.number(),
        traceparent = payload.trace_parent(),
    )
}

#[cfg(test)]
pub(crate) mod tests;
