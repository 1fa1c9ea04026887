//! Applies the rate that code declares at every start, without undoing an operator's change.

use super::{NamedRate, checked_rate};
use crate::fault::UserError;
use crate::flow::Rate;
use crate::names::RateName;
use crate::operation::{Ended, Operation, Transaction};
use crate::step::ask::{AwaitStandby, MarkRateDeclared, ReadRates, SetRate};

/// Sets a named rate, unless its previous declaration was the same.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DeclareRate {
    name: RateName,
    rate: Rate,
}

/// The effect of a declaration.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RateDeclared {
    /// The declaration is the same as before, so nothing has changed.
    Repeated(NamedRate),
    /// The declared rate applies now.
    Applied {
        /// What it has replaced.
        before: Option<NamedRate>,
    },
}

impl DeclareRate {
    /// Declares `rate` under this name.
    ///
    /// # Errors
    /// The rate is invalid.
    pub fn new(name: RateName, rate: Rate) -> Result<Self, UserError> {
        Ok(Self { name, rate: checked_rate(rate)? })
    }
}

impl Operation for DeclareRate {
    type Outcome = RateDeclared;

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<RateDeclared> {
        let Self { name, rate } = self;
        // The read needs no lock: a new declaration replaces the whole rate, whatever was set meanwhile.
        match tx.ask(ReadRates { name: Some(name.clone()) }).await?.pop() {
            Some(stored) if stored.declared == Some(rate) => {
                tx.last(AwaitStandby).await?;
                Ok(RateDeclared::Repeated(stored))
            }
            before @ (Some(_) | None) => {
                tx.last((SetRate { name: name.clone(), rate }, MarkRateDeclared { name })).await?;
                Ok(RateDeclared::Applied { before })
            }
        }
    }
}
