//! Declares, changes and reads named rates.

use awa_driver::Error;
use awa_driver::core::RateName;
use awa_driver::core::ask::{ReadRates, RemoveRate, SetRate};
use awa_driver::core::flow::Rate;
use awa_driver::core::ops::{DeclareRate, RateDeclared};
use awa_driver::core::rates::{NamedRate, checked_rate};

use crate::client::Client;

/// # Named rates
///
/// A named rate limits calls rather than jobs. Handlers of any queue share it through
/// [`Attempt::take_rate`](crate::Attempt::take_rate), and its count and burst are in units of their cost.
impl Client {
    /// Declares a named rate. Call it at every start: it applies only if it differs from the previous declaration, so an
    /// operator's change survives restarts, and is logged as a warning. A rate that was removed is created again.
    ///
    /// ```
    /// # async fn declare(client: awa::Client) -> Result<(), awa::Error> {
    /// // The burst must cover the costliest call.
    /// client.declare_rate("llm", awa::Rate::per_minute(90_000).burst(8_000)).await
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the name or the rate is invalid.
    pub async fn declare_rate(&self, name: &str, rate: Rate) -> Result<(), Error> {
        let declare = DeclareRate::new(RateName::new(name)?, rate)?;
        log_declaration(name, rate, self.run_settled(declare).await?);
        Ok(())
    }

    /// Creates or replaces a named rate. Calls that are already waiting keep their times.
    ///
    /// At startup, call [`Client::declare_rate`] instead: this call would undo an operator's change at each restart.
    ///
    /// # Errors
    /// Fails if the name or the rate is invalid.
    pub async fn set_rate(&self, name: &str, rate: Rate) -> Result<(), Error> {
        self.run_settled(SetRate { name: RateName::new(name)?, rate: checked_rate(rate)? }).await
    }

    /// Removes a named rate, and returns whether it existed. Attempts that take it then fail.
    ///
    /// # Errors
    /// Fails if the name is invalid.
    pub async fn remove_rate(&self, name: &str) -> Result<bool, Error> {
        self.run_settled(RemoveRate { name: RateName::existing(name)? }).await
    }

    /// Lists the named rates, by name.
    ///
    /// # Errors
    /// Fails if the database does.
    pub async fn rates(&self) -> Result<Vec<NamedRate>, Error> {
        self.run_settled(ReadRates { name: None }).await
    }
}

fn log_declaration(name: &str, declared: Rate, effect: RateDeclared) {
    match effect {
        RateDeclared::Repeated(stored) if stored.declared == Some(stored.rate) => {}
        RateDeclared::Repeated(stored) => tracing::warn!(
            rate = name,
            %declared,
            now = %stored.rate,
            "keeping a rate that differs from the declaration; update the code, or undo the change with `awa rate set`"
        ),
        RateDeclared::Applied { before: Some(before) }
            if before.rate != declared && before.declared != Some(before.rate) =>
        {
            tracing::warn!(
                rate = name,
                before = %before.rate,
                now = %declared,
                "a new declaration changed a rate that was set elsewhere"
            );
        }
        RateDeclared::Applied { .. } => {
            tracing::info!(rate = name, now = %declared, "applied the declared rate");
        }
    }
}
