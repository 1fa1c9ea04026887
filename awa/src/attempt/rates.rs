//! Lets an attempt wait for its share of a named rate.

use std::time::Duration;

use awa_driver::core::ask::{ReserveRate, WaitBriefly};
use awa_driver::core::rates::{Reservation, WAIT_MAX};
use awa_driver::core::{RateName, UserError};
use tokio::time::{Instant, sleep};

use super::context::Attempt;
use super::stop::StopReason;
use crate::failure::Failure;

/// The snooze after a rate could not be locked.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(1);

impl Attempt {
    /// Takes `cost` from a [named rate](crate::Client::declare_rate), and waits until the call that it pays for may start.
    ///
    /// ```
    /// # async fn ask_model(_: &str) -> std::io::Result<()> { Ok(()) }
    /// async fn summarize(attempt: awa::Attempt, text: String, tokens: u32) -> Result<(), awa::Failure> {
    ///     attempt.take_rate("llm", tokens).await?;
    ///     Ok(ask_model(&text).await?)
    /// }
    /// ```
    ///
    /// The calls of all queues wait in one order. Nothing is refunded, so a retry pays again. In a workflow, call this inside
    /// the step that makes the call, so that replays pay nothing. A chunk handler calls it on any one of its attempts.
    ///
    /// # Errors
    /// Return the failure with `?`, and don't make the call.
    ///
    /// | Cause | Failure |
    /// |---|---|
    /// | Earlier calls have reserved the next 5 s, or the wait would exceed 10 s. Both shrink once the deadline is less than 20 s away, or the job [expires](Attempt::expires_at) within 10 s of its claim | A snooze until the rate has room |
    /// | The worker begins to shut down during the wait | A snooze |
    /// | The attempt is [stopping](Attempt::stopping), also in a cleanup step | [`Failure::stopped`] |
    /// | The rate is not declared, or the database failed | A retry |
    /// | The cost exceeds the burst, or the name is invalid | Permanent |
    pub async fn take_rate(&self, name: &str, cost: u32) -> Result<(), Failure> {
        let name = RateName::existing(name).map_err(Failure::permanent)?;
        tokio::select! {
            biased;
            reason = self.stop_requested() => Err(interrupted(reason)),
            taken = self.reserve_and_wait(name, cost) => taken,
        }
    }

    async fn reserve_and_wait(&self, name: RateName, cost: u32) -> Result<(), Failure> {
        let wait = self.aside(|attempt| attempt.reserve_rate(name, cost)).await?;
        if wait.is_zero() {
            return Ok(());
        }
        tokio::select! {
            biased;
            () = sleep(wait) => Ok(()),
            () = self.shutting_down() => Err(interrupted(StopReason::Shutdown)),
        }
    }

    /// Returns the time until the call may start.
    async fn reserve_rate(self, name: RateName, cost: u32) -> Result<Duration, Failure> {
        let max_wait = self.max_rate_wait().into();
        let reserve = (WaitBriefly, ReserveRate { name: name.clone(), cost, max_wait });
        let reservation = match self.client().run(reserve).await {
            Ok(Ok(((), reservation))) => reservation,
            Ok(Err(refusal)) => {
                tracing::warn!(rate = name.as_str(), %refusal, "could not lock a rate; snoozing the job");
                return Err(Failure::snooze(ASK_AGAIN_AFTER));
            }
            Err(error) => return Err(Failure::from(error).accounted_for()),
        };
        match reservation {
            Reservation::Reserved { wait } => Ok(wait.into()),
            Reservation::Declined { wait } => Err(Failure::snooze(wait.into())),
            Reservation::Unknown => {
                Err(Failure::retry(UserError::UnknownRate { name: name.to_string() }))
            }
            Reservation::AboveBurst { burst } => {
                Err(Failure::permanent(UserError::CostAboveBurst {
                    name: name.to_string(),
                    cost,
                    burst,
                }))
            }
        }
    }

    /// The time from now until the latest acceptable start of a call.
    fn max_rate_wait(&self) -> Duration {
        // The other half is for the call itself.
        let in_time = self.deadline().map(|at| at.saturating_duration_since(Instant::now()) / 2);
        // A job that was claimed after its expiry has begun its work, and no longer expires.
        let life = self.expires_at().map(|at| Duration::from(at.since(self.claimed_at())));
        let fresh = life.filter(|life| !life.is_zero());
        in_time.into_iter().chain(fresh).fold(WAIT_MAX, Duration::min)
    }
}

/// The call has not begun, so a shutdown costs no attempt and leaves no step in doubt.
fn interrupted(reason: StopReason) -> Failure {
    if reason == StopReason::Shutdown {
        Failure::snooze(Duration::ZERO)
    } else {
        Failure::stopped()
    }
}
