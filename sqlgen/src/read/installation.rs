//! Reads replies about the installation as a whole.

use awa_core::runtime::leader::Lease;
use awa_core::sequences::{Behind, Requeued, Witness};
use awa_core::{Home, JobId, Span, Step};

use crate::row::{Misshapen, Row, Xid8};

pub(super) fn lease<R: Row>(row: &R) -> Result<Lease, Misshapen> {
    if row.get("granted")? {
        return Ok(Lease::Granted);
    }
    // NULL if another process took the lease during the statement, and negative if the lease
    // expired during it. In both cases the caller should ask again at once.
    let left_ms: Option<i64> = row.get("left_ms")?;
    let left_ms = left_ms.and_then(|ms| u64::try_from(ms).ok());
    Ok(Lease::HeldByOther { expires_in: left_ms.map_or(Span::ZERO, Span::from_ms) })
}

pub(super) fn home<R: Row>(row: &R) -> Result<Home, Misshapen> {
    let word: &str = row.get("home")?;
    Home::from_word(word).ok_or_else(|| Misshapen::new(format!("a home called {word:?}")))
}

pub(super) fn behind<R: Row>(row: &R) -> Result<Behind, Misshapen> {
    Ok(Behind::new(row.get("name")?, row.get("last")?, row.get("needed")?))
}

pub(super) fn witness<R: Row>(row: &R) -> Result<Witness, Misshapen> {
    let Xid8(xid) = row.get("xid")?;
    Ok(Witness::new(xid))
}

/// The row has no lane, because `Sql::requeue_passed_over` promises two columns.
pub(super) fn requeued<R: Row>(step: &Step, row: &R) -> Result<Requeued, Misshapen> {
    let Step::RequeuePassedOver { lane, .. } = step else {
        return Err(Misshapen::new("requeued jobs without a lane"));
    };
    Ok(Requeued { was: JobId(row.get("was")?), now: JobId(row.get("job_id")?), lane: *lane })
}
