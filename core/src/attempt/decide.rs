//! The decision that ends an attempt.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;

use super::detail::detail_in_context;
use super::facts::{
    Again, By, Denial, Facts, HandlerError, HandlerRun, OwnEnd, REPLACED, StoppedIn, Suspension,
};
use crate::attempt::close::{Effects, Finished, Outcome};
use crate::ids::Attempt;
use crate::job::{ClaimedJob, Ending};
use crate::json::keep_error_text;
use crate::limits::DELAY_MAX;
use crate::names::QueueName;
use crate::state::JobState;
use crate::time::{Instant, Span};
use crate::workflow::promise::Watch;

/// It begins like a [doubtful error](crate::workflow::doubt::ERRORS).
const CUT_OFF: &str = "the handler stopped before finishing, because its worker shut down or lost its lease, and the job has only one attempt";

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    /// What is stored.
    pub outcome: Outcome,
    /// Whether the handler has already stored the outcome.
    pub is_stored: bool,
    /// Whether the job passed admission.
    pub was_admitted: bool,
    /// Why the attempt ended.
    pub kind: OutcomeKind,
    /// The error to log. It did not affect an outcome that was already stored.
    pub failure: Option<HandlerError>,
}

impl Decision {
    /// The job's state once the outcome is stored.
    #[must_use]
    pub fn state(&self) -> JobState {
        let Outcome { end, effects, .. } = &self.outcome;
        let is_watching = effects.as_ref().is_some_and(|effects| effects.watch.is_some());
        match end.ending {
            _ if end.interrupted => JobState::Available,
            Ending::Completed => JobState::Completed,
            Ending::Failed { .. } => JobState::Failed,
            Ending::Cancelled { .. } => JobState::Cancelled,
            Ending::Retry { .. } => JobState::Retryable,
            Ending::Snooze { .. } if is_watching => JobState::WaitingExternal,
            Ending::Snooze { .. } => JobState::Scheduled,
        }
    }
}

/// Why an attempt ended. `AttemptOutcome::state` says what becomes of its job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum OutcomeKind {
    /// The handler succeeded, or committed its transaction.
    Completed,
    /// The handler returned a retryable error, or left its transaction uncommitted.
    Failed,
    /// The handler returned `Failure::permanent`, or the job is too large or too deeply nested to
    /// read.
    FailedPermanently,
    /// The handler or a layer panicked.
    Panicked,
    /// The handler was stopped at its deadline.
    DeadlineExceeded,
    /// The job was snoozed.
    Snoozed,
    /// This worker cannot run the job (`Failure::unsupported`).
    Unsupported,
    /// The handler was not called, because the job must wait for its unique key.
    OutOfTurn,
    /// The job was cancelled, or replaced by a newer job with its unique key.
    Cancelled,
    /// The handler was stopped by a shutdown or a lost lease. That fails a job that has only one attempt.
    Interrupted,
    /// The job was released before its handler was called, or by
    /// `Client::hand_back`.
    Released,
}

/// Decides how the attempt of a job ends. In order of precedence:
///
/// 1. An outcome that the handler stored itself stands.
/// 2. A job with only one attempt fails if a stop has cut its work off, because a release would repeat that work.
/// 3. A suspension, or an error in a call of Awa, replaces the handler's result, even if the handler ignored it.
/// 4. A success becomes a failure if the handler's transaction may not have committed.
/// 5. A cancellation replaces every outcome after which an admitted job would run again.
///
/// If the attempt has advanced or moved the checkpoint, it counts as the first.
#[must_use]
pub fn decide(job: &ClaimedJob, queue: &QueueName, claimed_at: Instant, facts: Facts) -> Decision {
    let fails_stopped = job.max_attempts <= 1 && !facts.is_cancelled && is_cut_off(&facts);
    // An attempt that fails before its first step cannot tell whether the job has steps.
    let keeps_doubt = (facts.is_tracked || facts.has_steps)
        && (fails_stopped || is_doubtful(&facts))
        || facts.earlier.is_expiring();
    let Facts { is_cancelled, own_end, progress, unsupported_before, unsupported_limit, .. } =
        facts;
    let restarts = (facts.has_advanced || facts.has_new_checkpoint) && job.attempt.0 > 1;
    let first = restarts.then(|| ClaimedJob { attempt: Attempt(1), ..job.clone() });
    let job = first.as_ref().unwrap_or(job);
    let (run, watch) = match (facts.run, facts.suspension) {
        _ if fails_stopped => (HandlerRun::Failed(workers_error(CUT_OFF)), None),
        (_, Some(Suspension { snooze, watch })) => (HandlerRun::Failed(snooze), watch),
        (run @ HandlerRun::Denied(Denial::ParentPending(parent)), None) => {
            (run, Some(Watch::new(job.receipt.job, Some(job.receipt.run_lease), parent, "")))
        }
        (HandlerRun::Succeeded, None) => {
            (uncommitted(own_end).map_or(HandlerRun::Succeeded, HandlerRun::Failed), None)
        }
        (run, None) => (run, None),
    };
    let stored = match own_end {
        OwnEnd::Committed => Some((Finished::completed(job), OutcomeKind::Completed)),
        OwnEnd::HandedBack => Some((released(job), OutcomeKind::Released)),
        OwnEnd::None | OwnEnd::Dropped | OwnEnd::Committing | OwnEnd::Refused => None,
    };
    let is_stored = stored.is_some();
    let (end, kind) = stored.unwrap_or_else(|| match &run {
        HandlerRun::Denied(denial) => denied(job, *denial),
        HandlerRun::Succeeded => (Finished::completed(job), OutcomeKind::Completed),
        HandlerRun::NotStarted | HandlerRun::Interrupted if is_cancelled => {
            (Finished::cancelled(job, b"cancelled"), OutcomeKind::Cancelled)
        }
        HandlerRun::NotStarted => (released(job), OutcomeKind::Released),
        // A release would keep the earlier count.
        HandlerRun::Interrupted if restarts => {
            (Finished::snoozed(job, Span::ZERO), OutcomeKind::Interrupted)
        }
        HandlerRun::Interrupted => (released(job), OutcomeKind::Interrupted),
        HandlerRun::Failed(failure) if fails_stopped => {
            (Finished::failed_for_good(job, failure.error.as_bytes()), OutcomeKind::Interrupted)
        }
        HandlerRun::Failed(failure) if is_cancelled && failure.how != Again::Never => {
            cancelled(job, failure)
        }
        HandlerRun::Failed(failure) => failed(job, failure, unsupported_before, unsupported_limit),
    });
    let was_admitted = !matches!(run, HandlerRun::Denied(_));
    let failure = if let HandlerRun::Failed(failure) = run { Some(failure) } else { None };
    let mut effects =
        failure.as_ref().map_or_else(Effects::default, |it| pauses(it, queue, &end.ending));
    if keeps_doubt && end.ending != Ending::Completed {
        effects.doubt = Some(facts.earlier.unmarked().with(facts.unmarked));
    }
    effects.logs = facts.logs;
    effects.detail = failure.as_ref().and_then(|it| stored_detail(it, &end.ending));
    match end.ending {
        Ending::Completed => effects.settlement = facts.settlement,
        Ending::Snooze { .. } => {
            (effects.watch, effects.attempts) = (watch, restarts.then_some(Attempt(0)))
        }
        Ending::Failed { .. } | Ending::Cancelled { .. } => {
            effects.settles_failure = facts.is_tracked
        }
        Ending::Retry { .. } => effects.attempts = restarts.then_some(Attempt(1)),
    }
    effects.marks_recount = facts.has_new_checkpoint && effects.attempts.is_some();
    let effects = (!is_stored && effects != Effects::default()).then(|| Box::new(effects));
    let outcome =
        Outcome { end: Finished { progress, ..end }, claimed_at, effects, is_followed: false };
    Decision { outcome, is_stored, was_admitted, kind, failure }
}

fn cancelled(job: &ClaimedJob, failure: &HandlerError) -> (Finished, OutcomeKind) {
    let kind = if failure.by == By::Panic { OutcomeKind::Panicked } else { OutcomeKind::Cancelled };
    (Finished::cancelled(job, failure.error.as_bytes()), kind)
}

/// Whether a shutdown or a lost lease has stopped work, rather than a wait.
fn is_cut_off(facts: &Facts) -> bool {
    let is_interrupted = facts.run == HandlerRun::Interrupted;
    match facts.stopped_in {
        StoppedIn::Handler => is_interrupted && facts.suspension.is_none(),
        StoppedIn::Wait => false,
        StoppedIn::Step => is_interrupted || facts.suspension.is_some(),
    }
}

/// Whether the handler may have had an effect that it could not report.
fn is_doubtful(facts: &Facts) -> bool {
    !facts.unmarked.is_empty()
        || match &facts.run {
            HandlerRun::Denied(_) | HandlerRun::NotStarted => false,
            HandlerRun::Interrupted => true,
            HandlerRun::Succeeded => facts.suspension.is_none(),
            HandlerRun::Failed(failure) => match failure.by {
                By::Panic | By::Deadline | By::Stop => true,
                By::Handler | By::Worker => failure.is_unknown || facts.is_cancelled,
            },
        }
}

/// The failure of a successful handler whose rows may be missing. If they did commit, the attempt is
/// already closed and this outcome is stale.
fn uncommitted(own_end: OwnEnd) -> Option<HandlerError> {
    let error = match own_end {
        OwnEnd::None | OwnEnd::Committed | OwnEnd::HandedBack => return None,
        OwnEnd::Committing => "the server did not answer the COMMIT of its handler's transaction",
        OwnEnd::Refused => "the commit of its handler's transaction was refused",
        OwnEnd::Dropped => {
            "its handler returned without a commit or rollback of the transaction that it had begun on the attempt"
        }
    };
    Some(workers_error(error))
}

fn workers_error(error: &str) -> HandlerError {
    HandlerError {
        error: error.into(),
        detail: None,
        how: Again::Backoff,
        by: By::Worker,
        is_unknown: false,
        pauses_group: false,
        pauses_queue: false,
    }
}

/// The detail of the ending's error, which may say more than the handler's.
fn stored_detail(failure: &HandlerError, ending: &Ending) -> Option<String> {
    let detail = detail_in_context(ending.error()?, &failure.error, failure.detail.as_ref()?);
    Some(keep_error_text(detail.as_bytes()))
}

fn released(job: &ClaimedJob) -> Finished {
    Finished::handed_back(job, "its worker stopped before the handler finished")
}

fn denied(job: &ClaimedJob, denial: Denial) -> (Finished, OutcomeKind) {
    let cancelled = |why: &str| (Finished::cancelled(job, why.as_bytes()), OutcomeKind::Cancelled);
    match denial {
        Denial::Later(delay) => (Finished::snoozed(job, delay), OutcomeKind::Snoozed),
        Denial::ParentPending(_) => {
            (Finished::snoozed(job, DELAY_MAX.into()), OutcomeKind::Snoozed)
        }
        Denial::ParentEnded(kind, parent, outcome) => {
            cancelled(&format!("it depends on {kind} {parent}, which is {outcome}"))
        }
        Denial::Expired(at) => cancelled(&format!("it expired at {}", at.rfc3339())),
        Denial::Replaced(Some(newest)) => cancelled(&format!("{REPLACED}: job {newest}")),
        Denial::Replaced(None) => cancelled(&format!("{REPLACED}, which has ended")),
        Denial::OutOfTurn(times) => (Finished::out_of_turn(job, times), OutcomeKind::OutOfTurn),
        Denial::AwaitsProducers(times) => {
            (Finished::awaits_producers(job, times), OutcomeKind::OutOfTurn)
        }
    }
}

fn failed(
    job: &ClaimedJob,
    HandlerError { error, how, by, .. }: &HandlerError,
    unsupported_before: u32,
    unsupported_limit: Span,
) -> (Finished, OutcomeKind) {
    match how {
        Again::Never => {
            (Finished::failed_for_good(job, error.as_bytes()), OutcomeKind::FailedPermanently)
        }
        Again::Snooze(delay) => (Finished::snoozed(job, (*delay).into()), OutcomeKind::Snoozed),
        Again::Elsewhere => {
            let times = unsupported_before.saturating_add(1);
            (Finished::unsupported(job, error, times, unsupported_limit), OutcomeKind::Unsupported)
        }
        Again::Backoff | Again::After(_) => {
            let kind = match by {
                By::Panic => OutcomeKind::Panicked,
                By::Deadline => OutcomeKind::DeadlineExceeded,
                By::Handler | By::Worker | By::Stop => OutcomeKind::Failed,
            };
            (Finished::failed(job, error.as_bytes(), how.delay().map(Into::into)), kind)
        }
    }
}

/// A group or queue pauses until the job's next attempt or, if there is none, for the delay that the handler chose.
fn pauses(failure: &HandlerError, queue: &QueueName, ending: &Ending) -> Effects {
    let delay = match ending {
        Ending::Retry { delay, .. } | Ending::Snooze { delay, .. } => Some(*delay),
        Ending::Completed | Ending::Failed { .. } | Ending::Cancelled { .. } => {
            failure.how.delay().map(Into::into)
        }
    };
    let of_queue = delay.filter(|delay| failure.pauses_queue && !delay.is_zero());
    Effects {
        pause: delay.filter(|_| failure.pauses_group),
        queue_pause: of_queue.map(|delay| (queue.clone(), delay)),
        ..Effects::default()
    }
}
