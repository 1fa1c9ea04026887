//! Decides whether a new step may begin, and gives it the time to finish.

use std::time::Duration;

use tokio::time::Instant;

use super::StepError;
use super::calls::{Call, Phase};
use super::journal::State;
use crate::attempt::{Attempt, Renewal, StopReason};
use crate::failure::Failure;

/// Time for a step that has timed out to record that.
const AFTER_TIMEOUT: Duration = Duration::from_secs(10);

/// When a step does not begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rules {
    /// Once the attempt is stopping, or in a workflow whose worker is shutting down.
    Usual,
    /// As usual, except after a cancellation.
    Cleanup,
    /// As usual, for a race. Inside another, it needs no turn, because its own waits compete for that.
    Race,
    /// As usual, but a shutdown holds it up in any handler. The step may have a timeout.
    Strict(Option<Duration>),
}

impl Attempt {
    pub(super) async fn admit(
        &self,
        call: &Call<'_>,
        name: &str,
        rules: Rules,
    ) -> Result<(), StepError> {
        if rules != Rules::Race {
            call.await_turn().await;
        }
        self.check_may_begin(rules)?;
        if self.heeds_shutdown(rules) && !self.is_stop_requested() {
            self.suspend_for_shutdown(call).await?;
            self.renew_deadline(name, rules).await?;
            self.check_may_begin(rules)?;
        }
        self.mark_handled().await?;
        call.await_panics().await;
        self.check_may_begin(rules)
    }

    fn heeds_shutdown(&self, rules: Rules) -> bool {
        matches!(rules, Rules::Strict(_)) || self.journal().with(|state| state.is_workflow)
    }

    pub(super) fn check_may_begin(&self, rules: Rules) -> Result<(), StepError> {
        self.check_running()?;
        match self.stop_reason() {
            None => Ok(()),
            Some(StopReason::Cancelled) if rules == Rules::Cleanup => Ok(()),
            Some(_) => Err(Failure::stopped().into_step()),
        }
    }

    /// A shutdown might cut a new step off, so that is left to another worker, once the running steps are stored.
    async fn suspend_for_shutdown(&self, call: &Call<'_>) -> Result<(), StepError> {
        if self.worker().drain.borrow().is_none() {
            return Ok(());
        }
        tokio::select! {
            biased;
            () = call.holds_up_a_step() => {}
            _ = self.stop_requested() => {}
            () = call.park(Duration::ZERO, None) => return Err(self.journal().suspend(self.claimed().receipt)),
        }
        call.enter(Phase::Busy);
        Ok(())
    }

    async fn renew_deadline(&self, name: &str, rules: Rules) -> Result<(), StepError> {
        // A loop around a failing step must still reach the deadline.
        let renews =
            self.journal().with(|state| state.is_workflow && state.begun.insert(name.to_owned()));
        if !renews || self.extension(rules).is_none() {
            return Ok(());
        }
        let renewed = self.aside(|attempt| async move {
            let _turn = attempt.journal().turn().await;
            let Some(span) = attempt.extension(rules) else { return Ok(()) };
            attempt.extend(span).await
        });
        match renewed.await {
            Err(error) if !self.is_stop_requested() => {
                Err(Failure::from(error).accounted_for().into_step())
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// The extension that a new step needs. Each costs a transaction, so a tenth of the worker's limit may pass without one.
    fn extension(&self, rules: Rules) -> Option<Duration> {
        let Renewal { span, began } = self.shared().deadline.renewal?;
        let own = if let Rules::Strict(Some(timeout)) = rules {
            timeout + AFTER_TIMEOUT
        } else {
            Duration::ZERO
        };
        let left = self.deadline()?.saturating_duration_since(Instant::now());
        if left >= own.max(span - span / 10) {
            return None;
        }
        let of_job =
            self.claimed().payload().deadline().map(|limit| limit.saturating_sub(began.elapsed()));
        Some(of_job.into_iter().fold(own.max(span), Duration::min)).filter(|span| *span > left)
    }

    /// A step may act on another job's failure, so replays must see that failure even if the job is retried.
    async fn mark_handled(&self) -> Result<(), StepError> {
        if let Some(wait) = self.journal().with(|state| state.failures.failed_wait.clone()) {
            self.record(self.journal().with(|state| state.marker(&wait))).await?;
            self.journal().with(|state| state.failures.failed_wait.take_if(|last| *last == wait));
        }
        if let Some(marker) = self.journal().with(State::take_marker_of_failed_step) {
            self.record(marker).await?;
        }
        Ok(())
    }
}
