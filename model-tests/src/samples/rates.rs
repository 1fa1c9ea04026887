//! The steps for named rates.

use awa_core::flow::Rate;
use awa_core::{RateName, Span, Step, UserError};

pub(super) fn all() -> Result<Vec<Step>, UserError> {
    let name = RateName::new("llm")?;
    Ok(vec![
        Step::SetRate { name: name.clone(), rate: Rate::per_minute(600).burst(50) },
        Step::MarkRateDeclared { name: name.clone() },
        Step::ReadRates { name: Some(name.clone()) },
        Step::ReserveRate { name: name.clone(), cost: 7, max_wait: Span::from_secs(10) },
        Step::RemoveRate { name },
    ])
}
