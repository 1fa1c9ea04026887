//! Reads the replies to the steps for named rates.

use std::time::Duration;

use awa_core::flow::Rate;
use awa_core::rates::{NamedRate, Reservation};
use awa_core::{RateName, Span};

use crate::row::{Misshapen, Row};

/// Check constraints keep the numbers positive.
fn rate<R: Row>(row: &R, [count, period, burst]: [&str; 3]) -> Result<Rate, Misshapen> {
    let count = row.get::<i32>(count)?.unsigned_abs();
    let period = Duration::from_micros(row.get::<i64>(period)?.unsigned_abs());
    Ok(Rate::new(count, period).burst(row.get::<i32>(burst)?.unsigned_abs()))
}

pub(super) fn named<R: Row>(row: &R) -> Result<NamedRate, Misshapen> {
    let name =
        RateName::existing(row.get("name")?).map_err(|error| Misshapen::new(error.to_string()))?;
    let declared = match row.get::<Option<i32>>("declared_rate")? {
        Some(_) => Some(rate(row, ["declared_rate", "declared_period_us", "declared_burst"])?),
        None => None,
    };
    Ok(NamedRate::new(name, rate(row, ["rate", "period_us", "burst"])?, declared))
}

pub(super) fn reservation<R: Row>(row: &R) -> Result<Reservation, Misshapen> {
    let wait = || row.get::<i64>("wait_us").map(|us| Span::from_us(us.unsigned_abs()));
    Ok(match row.get("outcome")? {
        "reserved" => Reservation::Reserved { wait: wait()? },
        "declined" => Reservation::Declined { wait: wait()? },
        "unknown" => Reservation::Unknown,
        "above_burst" => Reservation::AboveBurst { burst: row.get::<i32>("burst")?.unsigned_abs() },
        other => return Err(Misshapen::new(format!("the outcome {other:?} is unknown"))),
    })
}
