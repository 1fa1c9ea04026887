//! Plays the actions on named rates.

use std::time::Duration;

use awa_core::flow::Rate;
use awa_core::ops::DeclareRate;
use awa_core::{RateName, Span, Step};

use crate::history::action::Verb;
use crate::history::play::{Player, Said, Wrong};
use crate::history::{Acts, Storage};

/// A cost of one takes seconds to drain, and no whole number of microseconds.
fn rate_of(count: u32, burst: u32) -> Rate {
    Rate::new(count, Duration::from_secs(u64::from(count) + 22)).burst(burst)
}

impl<S: Storage> Player<S> {
    pub(super) fn perform_on_rates(&mut self, verb: Verb, acts: &mut Acts) -> Said {
        let named = |name: char| RateName::new(&name.to_string());
        let step = match verb {
            Verb::DeclareRate { name, count } => {
                return self.answer(DeclareRate::new(named(name)?, rate_of(count, 9))?, acts);
            }
            Verb::SetRate { name, count, burst } => {
                Step::SetRate { name: named(name)?, rate: rate_of(count, burst) }
            }
            Verb::RemoveRate { name } => Step::RemoveRate { name: named(name)? },
            Verb::TakeRate { name, cost, within_s } => {
                let max_wait = Span::from_secs(within_s);
                let reserve = Step::ReserveRate { name: named(name)?, cost, max_wait };
                // As a worker sends it, so that a driver can chain the steps.
                return self.send(vec![Step::WaitBriefly, reserve], acts);
            }
            other => return Err(Wrong(format!("{other:?} is not an action on named rates"))),
        };
        self.send(vec![step, Step::ReadRates { name: None }], acts)
    }
}
