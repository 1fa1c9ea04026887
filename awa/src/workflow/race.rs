//! A durable race, whose winner every replay repeats.

use awa_driver::core::promise::PromiseKind;
use awa_macros::opaque;
use futures_util::future::Either;
use serde::{Deserialize, Serialize};

use super::StepError;
use super::admit::Rules;
use super::branches::Branch;
use super::calls::{Call, Phase};
use super::pulse::{Borrows, monitored};
use crate::attempt::Attempt;
use crate::failure::Failure;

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
    /// Build the futures from waits and steps, and nest races for more than two. Waits end in the order of their
    /// events, even if no worker ran at the time. A permanent failure wins too, and is replayed if the handler goes on after it.
    ///
    /// After a manual retry, the sleeps and timeouts of a race that has no stored winner start over.
    ///
    /// # Errors
    /// The error of either future, or see [`Attempt::step`].
    pub fn race<T>(
        &self,
        name: &str,
        first: impl Future<Output = Result<T, StepError>>,
        second: impl Future<Output = Result<T, StepError>>,
    ) -> opaque!(Future<Output = Result<T, StepError>> + Borrows<'_>) {
        let name = name.to_owned();
        monitored(async move { self.run_race(&name, first, second).await })
    }

    /// Like [`Attempt::race`], for futures with different outputs, such as a signal and a sleep.
    ///
    /// ```no_run
    /// # use std::time::Duration;
    /// # const DAY: Duration = Duration::from_secs(86_400);
    /// use awa::workflow::Either;
    ///
    /// async fn is_paid_soon(attempt: awa::Attempt) -> Result<bool, awa::Failure> {
    ///     let paid = attempt.signal("paid").await?;
    ///     let first = attempt.race_either("soon", paid.wait::<u64>(30 * DAY), attempt.sleep("day", DAY));
    ///     Ok(matches!(first.await?, Either::Left(Some(_))))
    /// }
    /// ```
    ///
    /// # Errors
    /// See [`Attempt::race`].
    pub fn race_either<A, B>(
        &self,
        name: &str,
        left: impl Future<Output = Result<A, StepError>>,
        right: impl Future<Output = Result<B, StepError>>,
    ) -> opaque!(Future<Output = Result<Either<A, B>, StepError>> + Borrows<'_>) {
        self.race(name, async { left.await.map(Either::Left) }, async {
            right.await.map(Either::Right)
        })
    }

    async fn run_race<T>(
        &self,
        name: &str,
        first: impl Future<Output = Result<T, StepError>>,
        second: impl Future<Output = Result<T, StepError>>,
    ) -> Result<T, StepError> {
        let mut reserved = self.reserve(name, PromiseKind::Step, Rules::Race).await?;
        if let Some(stored) = reserved.stored.take() {
            return match reserved.finish(&stored)? {
                Winner::First => first.await,
                Winner::Second => second.await,
            };
        }
        let second = async {
            let output = second.await;
            // A future that has not waited finishes only now, after a wait that was over already.
            let finish = Call::begin(self.journal());
            if finish.precedes_all_turns() {
                finish.give_way().await;
            }
            output
        };
        let first_branch = Branch::default();
        let second_branch = Branch::default();
        let both = async {
            tokio::select! {
                biased;
                output = first_branch.run(first) => Ok((Winner::First, output)),
                output = second_branch.run(second) => Ok((Winner::Second, output)),
                Err(error) = reserved.call.give_turns(self) => Err(error),
            }
        };
        let (winner, output) =
            reserved.call.enclose(Phase::Racing { has_given_turn: false }, both).await?;
        match winner {
            Winner::First => second_branch.lose(),
            Winner::Second => first_branch.lose(),
        }
        reserved.call.enter(Phase::Busy);
        self.check_running()?;
        let entry = reserved.entry(&winner)?;
        match &output {
            Ok(_) => {
                self.check_finished().map_err(Failure::into_step)?;
                self.store_failures(None).await?;
                // A child may have lost, and a retry by filter must not run it again.
                if self.journal().with(|state| state.has_children) {
                    self.record(self.journal().with(|state| state.marker(name))).await?;
                }
                self.record(entry).await?;
                reserved.keep();
            }
            Err(error) if error.failure().is_permanent() => {
                self.journal().with(|state| {
                    state.failures.add_entry(&reserved.call, state.calls.last(), entry)
                });
                reserved.keep();
            }
            Err(_) => {}
        }
        output
    }
}
