//! Reads the rows of `ReadDeaths.sql`.

use awa_core::death::{Casualty, Deaths, Involvement};
use awa_core::{ReceiptId, WorkerId};

use crate::row::{Misshapen, Row};

pub(super) fn casualty<R: Row>(row: &R) -> Result<Casualty, Misshapen> {
    let count = |name| {
        let count: i32 = row.get(name)?;
        u32::try_from(count).map_err(|_| Misshapen::new(format!("{name} is {count}")))
    };
    let deaths =
        Deaths::new(count("total")?, count("blamed")?, count("unexplained")?, row.get("suspect")?);
    let involvement = match (row.get("is_marked")?, row.get("has_marker")?) {
        (true, _) => Involvement::Blamed,
        (false, true) => Involvement::Bystander,
        (false, false) => Involvement::Unexplained,
    };
    let (receipt, worker) = (ReceiptId(row.get("receipt_id")?), WorkerId(row.get("worker_id")?));
    Ok(Casualty::new(receipt, worker, involvement, deaths))
}
