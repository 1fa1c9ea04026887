//! When a step, a try or a map's item may begin.

use std::time::Duration;

use awa::{Attempt, Failure};
use tokio::time::Instant;

use super::{Ruling, require};
use crate::fleet::handler::DEADLINE;
use crate::fleet::oracle::Oracle;
use crate::fleet::programs::Ledger;
use crate::fleet::programs::courier::leaves_doubt;
use crate::fleet::programs::syntax::{Id, Operation, Policy, Step};

/// The longest time between Awa's decision to begin a step and its body, which is a few slow writes.
const ADMISSION: Duration = Duration::from_secs(1);
/// The resolution of timers.
const TICK: Duration = Duration::from_millis(1);

/// The call that runs a step's body.
#[derive(Clone, Copy)]
pub(crate) enum Caller {
    /// The handler itself, without a step.
    Handler,
    Step,
    Try(Policy),
    Map {
        concurrency: usize,
    },
}

/// The state of one run of a handler.
#[derive(Default)]
pub(crate) struct Context {
    pub(super) job: Id,
    process: u32,
    pub(super) attempt: i16,
    pub(super) has_new_step: bool,
    /// Whether a body other than a try has panicked, which ends the handler.
    pub(super) has_panicked: bool,
    operation: Current,
}

#[derive(Default)]
struct Current {
    /// Whether it may drop a running step, because a sibling fails or wins a race.
    may_drop_steps: bool,
    /// A stream's running steps cannot finish unless its consumer's step begins, even in a shutdown.
    is_stream: bool,
    began_in_shutdown: bool,
    running: usize,
    has_failed: bool,
    has_failed_permanently: bool,
}

impl Context {
    pub(crate) fn new(job: Id, process: u32, attempt: i16) -> Self {
        Self { job, process, attempt, ..Self::default() }
    }

    pub(in crate::fleet) fn enter(&mut self, operation: &Operation, ledger: &Ledger) {
        self.operation = Current {
            may_drop_steps: match operation {
                Operation::TryJoin(..) | Operation::All { .. } | Operation::Stream(_) => true,
                Operation::Order(order) => order.limit.is_some(),
                _ => false,
            },
            is_stream: matches!(operation, Operation::Stream(_)),
            began_in_shutdown: ledger.is_shutting_down(self.process),
            ..Current::default()
        };
    }

    pub(in crate::fleet) fn body_panics(&mut self, caller: Caller, ledger: &mut Ledger) {
        if !matches!(caller, Caller::Try(_)) {
            self.has_panicked = true;
            ledger.attempts(self.job).has_panicked = true;
        }
    }

    pub(crate) const fn has_seen_permanent_failure(&self) -> bool {
        self.operation.has_failed_permanently
    }
}

/// The runs of one step's body.
#[derive(Clone, Copy, Default)]
pub(crate) struct Runs {
    /// Whether a handler has seen the step stored.
    pub(crate) is_stored: bool,
    /// Whether a handler has passed it to `try_step`.
    pub(crate) was_tried: bool,
    /// How often it has run as a plain step.
    pub(crate) plain: u32,
    pub(crate) deferrals: u32,
    pub(super) tries: u32,
    /// Whether the last run has begun and met no defect.
    pub(crate) is_healthy: bool,
    /// Whether the last run has returned a value.
    pub(super) has_finished: bool,
    /// Whether any run was dropped, panicked or reported doubt.
    pub(super) was_doubtful: bool,
    /// Whether a run has failed permanently.
    pub(super) was_rejected: bool,
    are_tries_over: bool,
    next_try_at: Option<Instant>,
}

impl Ledger {
    pub(crate) fn runs(&mut self, step: Id) -> &mut Runs {
        self.seen.steps.entry(step).or_default()
    }
}

impl Oracle {
    pub(crate) fn body_begins(
        &mut self,
        context: &mut Context,
        attempt: &Attempt,
        step: Step,
        caller: Caller,
    ) -> Ruling {
        let runs = self.programs.runs(step.0);
        let before = *runs;
        runs.is_healthy = true;
        runs.has_finished = false;
        context.operation.running += 1;
        match caller {
            Caller::Handler => return Ok(()),
            Caller::Step => runs.plain += 1,
            Caller::Try(policy) => {
                runs.tries += 1;
                require!(runs.tries <= policy.tries, "exceeds the tries of {step:?}");
                self.check_try(context.job, step, before)?;
            }
            Caller::Map { concurrency } => {
                let map = &context.operation;
                require!(map.running <= concurrency, "exceeds its map's concurrency");
                require!(!map.has_failed, "begins {step:?} after a failure in its map");
            }
        }
        let may_repeat = context.operation.may_drop_steps || !self.is_orderly();
        require!(!before.is_healthy || may_repeat, "repeats its healthy {step:?}");
        self.check_admission(context, attempt, step)
    }

    fn check_try(&mut self, job: Id, step: Step, before: Runs) -> Ruling {
        if !self.is_orderly() || self.programs.attempts(job).was_stopped {
            return Ok(());
        }
        require!(!before.are_tries_over, "tries {step:?} again after a permanent failure");
        if let Some(due) = before.next_try_at.filter(|_| self.keeps_time(job)) {
            self.workflows.cover("delays between tries");
            require!(Instant::now() + TICK >= due, "tries {step:?} again too early");
        }
        Ok(())
    }

    fn check_admission(&mut self, context: &Context, attempt: &Attempt, step: Step) -> Ruling {
        require!(!attempt.is_cancel_requested(), "begins {step:?} after its cancellation");
        require!(!attempt.is_stop_requested(), "begins {step:?} while it is stopping");
        let shutdown = self.programs.seen.shutdowns.get(&context.process);
        let is_late = context.operation.began_in_shutdown
            || self.is_orderly() && shutdown.is_some_and(|at| at.elapsed() > ADMISSION);
        let may_drain = context.operation.is_stream && !context.operation.began_in_shutdown;
        require!(!is_late || may_drain, "begins {step:?} during a shutdown");

        let left = attempt.deadline().map_or(DEADLINE, |at| at - Instant::now());
        if let Some(own) = self.programs.programs[&context.job].deadline(context.job) {
            require!(left <= own, "has {left:?} left, which exceeds its own deadline");
        } else if self.is_orderly() {
            require!(left + ADMISSION >= DEADLINE * 9 / 10, "has only {left:?} for {step:?}");
        }
        Ok(())
    }

    /// `returned` is `None` if the body has panicked or was dropped.
    pub(crate) fn body_ends(
        &mut self,
        context: &mut Context,
        step: Step,
        caller: Caller,
        lasted: Duration,
        returned: Option<&Result<u64, Failure>>,
    ) -> Ruling {
        if self.programs.is_shutting_down(context.process) {
            self.workflows.cover("steps that end in a shutdown");
        }
        let failure = returned.and_then(|returned| returned.as_ref().err());
        let is_permanent = failure.is_some_and(Failure::is_permanent);
        let is_doubtful = returned.is_none() || failure.is_some_and(leaves_doubt);
        let runs = self.programs.runs(step.0);
        runs.has_finished = matches!(returned, Some(Ok(_)));
        runs.was_doubtful |= is_doubtful;
        runs.was_rejected |= is_permanent;
        context.has_new_step |= runs.has_finished && !context.operation.may_drop_steps;
        context.operation.running -= 1;
        context.operation.has_failed |= !runs.has_finished;
        context.operation.has_failed_permanently |= is_permanent;

        let Caller::Try(policy) = caller else { return Ok(()) };
        if failure.is_some_and(Failure::is_snooze) {
            runs.tries -= 1;
            return Ok(());
        }
        let backoff = policy.backoff * 2_u32.pow(runs.tries - 1);
        let delay = failure.and_then(Failure::delay).unwrap_or(backoff);
        runs.next_try_at = Some(Instant::now() + delay);
        runs.are_tries_over = is_permanent;
        runs.is_healthy &= runs.has_finished || lasted < policy.timeout;
        let is_late = self.is_orderly() && lasted > policy.timeout + TICK;
        require!(!is_late, "runs {step:?} beyond its timeout");
        Ok(())
    }
}
