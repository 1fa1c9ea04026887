//! Named rates, which the calls of any queue take with a cost (docs/internals/limits.md).
//!
//! The bucket's rules are in `migrations/sql/rates.sql`, because SQL callers take rates too.

pub(crate) mod declare;

use core::time::Duration;

use crate::fault::UserError;
use crate::flow::{Limits, PERIODS, Rate};
use crate::names::RateName;
use crate::time::Span;

/// The longest time for which an attempt waits for a rate. Its job is snoozed instead of waiting longer.
pub const WAIT_MAX: Duration = Duration::from_secs(10);

/// How long a cost stays set aside for a declined call, from the time at which that call should come back.
pub const HOLD_FOR: Span = Span::from_secs(10);

/// A rate that calls take by its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct NamedRate {
    /// Its name.
    pub name: RateName,
    /// The rate that applies, in units of cost.
    pub rate: Rate,
    /// What code last declared. `None` if only operators have set the rate.
    pub declared: Option<Rate>,
}

impl NamedRate {
    /// A rate as it was stored.
    #[must_use]
    pub const fn new(name: RateName, rate: Rate, declared: Option<Rate>) -> Self {
        Self { name, rate, declared }
    }
}

/// The response to a call that asks for a cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Reservation {
    /// The cost is taken.
    Reserved {
        /// The time until the call may start.
        wait: Span,
    },
    /// Nothing is taken, because the call would wait too long.
    Declined {
        /// The time until the call should ask again.
        wait: Span,
    },
    /// No rate has this name.
    Unknown,
    /// The cost can never be taken.
    AboveBurst {
        /// The rate's burst.
        burst: u32,
    },
}

/// Validates a named rate, and returns it in the precision with which it is stored.
///
/// # Errors
/// The rate is invalid for a queue too, or a call could have to wait for more than the longest period.
pub fn checked_rate(rate: Rate) -> Result<Rate, UserError> {
    Limits::new().rate(rate).check()?;
    let period = Duration::from(Span::from(rate.period()));
    let size = u128::from(rate.max_burst()) * period.as_micros();
    if size > u128::from(rate.count()) * PERIODS[1].as_micros() {
        let why = "the rate must refill its burst within 366 days";
        return Err(UserError::Unsupported { why });
    }
    Ok(Rate::new(rate.count(), period).burst(rate.max_burst()))
}
