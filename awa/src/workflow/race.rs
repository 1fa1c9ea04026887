//! A durable race, whose winner every replay repeats.

use awa_driver::core::promise::{Entry, PromiseKind};
use serde::{Deserialize, Serialize};

use super::StepError;
use super::steps::step_entry;
use crate::attempt::Attempt;

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Winner {
    First,
    Second,
}

impl Attempt {
    /// Awaits both futures, and returns the output of the one that finishes first. The other is dropped.
    ///
    /// Unlike `select!`, this stores the winner as a [step](Attempt::step) called `name`. A replay awaits only that
    /// future, so it takes the same path even if the other could finish by then.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # const DAY: Duration = Duration::from_secs(86_400);
    /// async fn order(attempt: awa::Attempt) -> Result<(), awa::Failure> {
    ///     let (paid, withdrawn) = (attempt.signal("paid").await?, attempt.signal("withdrawn").await?);
    ///     let withdrawn = async { withdrawn.wait::<()>(3 * DAY).await.map(|_| None) };
    ///     match attempt.race("decision", paid.wait::<u64>(3 * DAY), withdrawn).await? {
    ///         Some(cents) => Ok(attempt.set_result(&cents)?),
    ///         None => Err(awa::Failure::permanent("withdrawn, or not paid in time")),
    ///     }
    /// }
    /// ```
    ///
    /// Build the futures from waits and steps, and nest races for more than two. If both can finish by the time the
    /// job runs, either may win. A permanent failure wins too, and is replayed if the handler goes on after it.
    ///
    /// # Errors
    /// The error of either future, or see [`Attempt::step`].
    pub async fn race<T>(
        &self,
        name: &str,
        first: impl Future<Output = Result<T, StepError>>,
        second: impl Future<Output = Result<T, StepError>>,
    ) -> Result<T, StepError> {
        let mut reserved = self.reserve(name, PromiseKind::Step).await?;
        if let Some(stored) = reserved.stored.take() {
            return match reserved.finish(&stored)? {
                Winner::First => first.await,
                Winner::Second => second.await,
            };
        }
        let both = async {
            tokio::select! {
                biased;
                output = first => (Winner::First, output),
                output = second => (Winner::Second, output),
            }
        };
        let (winner, output) = reserved.call.enclose(both).await;
        let entry = step_entry(name, &winner)?;
        match &output {
            Ok(_) => {
                self.store_failures(None).await?;
                // A child may have lost, and a downstream retry must not run it again.
                if self.journal().with(|state| state.has_children) {
                    self.record(self.record_of(Entry::handled(name))).await?;
                }
                self.record(self.record_of(entry)).await?;
                reserved.keep();
            }
            Err(error) if error.failure().is_permanent() => {
                self.journal().with(|state| {
                    state.failures.add_winner(&reserved.call, state.calls.last(), entry)
                });
                reserved.keep();
            }
            Err(_) => {}
        }
        output
    }
}
