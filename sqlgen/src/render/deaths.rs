//! Renders the steps that find jobs that kill their worker. All are rare, and are planned each time.

use awa_core::death::Deaths;
use awa_core::{Receipt, WorkerId};

use super::{Texts, sql};
use crate::Statement;

pub(super) fn mark_started(sql: &Texts, worker: WorkerId, receipt: &Receipt) -> Statement {
    sql.plan_and_bind(sql!(
        "attempt/MarkStarted",
        worker = worker.0,
        job = receipt.job.0,
        run_lease = receipt.run_lease.0
    ))
}

pub(super) fn clear_started(sql: &Texts, worker: WorkerId, receipt: &Receipt) -> Statement {
    sql.plan_and_bind(sql!(
        "attempt/ClearStarted",
        worker = worker.0,
        job = receipt.job.0,
        run_lease = receipt.run_lease.0
    ))
}

pub(super) fn read(sql: &Texts, receipts: &[Receipt]) -> Statement {
    sql.plan_and_bind(sql!(
        "attempt/ReadDeaths",
        claim_slots = receipts.iter().map(|receipt| receipt.claim_slot.0),
        batches = receipts.iter().map(|receipt| receipt.batch.0),
        places = receipts.iter().map(|receipt| i32::from(receipt.index.get())),
        jobs = receipts.iter().map(|receipt| receipt.job.0),
        run_leases = receipts.iter().map(|receipt| receipt.run_lease.0)
    ))
}

pub(super) fn record(sql: &Texts, of: &[(Receipt, Deaths)]) -> Statement {
    sql.plan_and_bind(sql!(
        "attempt/RecordDeaths",
        jobs = of.iter().map(|(receipt, _)| receipt.job.0),
        run_leases = of.iter().map(|(receipt, _)| receipt.run_lease.0),
        total = of.iter().map(|(_, deaths)| i64::from(deaths.total)),
        blamed = of.iter().map(|(_, deaths)| i64::from(deaths.blamed)),
        unexplained = of.iter().map(|(_, deaths)| i64::from(deaths.unexplained)),
        suspect = of.iter().map(|(_, deaths)| deaths.is_suspect)
    ))
}
