//! Renders the steps for named rates.

use awa_core::flow::Rate;
use awa_core::{RateName, Span};

use super::{Texts, sql};
use crate::Statement;

/// The rate has been checked, so its numbers fit.
pub(super) fn set(sql: &Texts, name: &RateName, rate: Rate) -> Statement {
    sql.plan_and_bind(sql!(
        "rates/SetRate",
        name = name.as_str(),
        rate = rate.count().cast_signed(),
        period_us = Span::from(rate.period()).us(),
        burst = rate.max_burst().cast_signed()
    ))
}

pub(super) fn reserve(sql: &Texts, name: &RateName, cost: u32, max_wait: Span) -> Statement {
    sql.bind(sql!(
        "rates/ReserveRate",
        name = name.as_str(),
        cost = i64::from(cost),
        max_wait_us = max_wait.us()
    ))
}
