//! Renders the steps that find jobs that kill their worker. All are rare, and are planned each time.

use awa_core::death::Deaths;
use awa_core::{Receipt, WorkerId};

use super::{Texts, sql, values};
use crate::Statement;
use crate::encode::Values;

fn marker(worker: WorkerId, receipt: &Receipt) -> Values {
    values![worker.0, receipt.job.0, receipt.run_lease.0]
}

pub(super) fn mark_started(sql: &Texts, worker: WorkerId, receipt: &Receipt) -> Statement {
    sql.plan_and_bind(sql!(attempt, "MarkStarted"), marker(worker, receipt))
}

pub(super) fn clear_started(sql: &Texts, worker: WorkerId, receipt: &Receipt) -> Statement {
    sql.plan_and_bind(sql!(attempt, "ClearStarted"), marker(worker, receipt))
}

pub(super) fn read(sql: &Texts, receipts: &[Receipt]) -> Statement {
    let values = Values::default()
        .many(receipts.iter().map(|receipt| receipt.claim_slot.0))
        .many(receipts.iter().map(|receipt| receipt.batch.0))
        .many(receipts.iter().map(|receipt| i32::from(receipt.index.get())))
        .many(receipts.iter().map(|receipt| receipt.job.0))
        .many(receipts.iter().map(|receipt| receipt.run_lease.0));
    sql.plan_and_bind(sql!(attempt, "ReadDeaths"), values)
}

pub(super) fn record(sql: &Texts, of: &[(Receipt, Deaths)]) -> Statement {
    let values = Values::default()
        .many(of.iter().map(|(receipt, _)| receipt.job.0))
        .many(of.iter().map(|(receipt, _)| receipt.run_lease.0))
        .many(of.iter().map(|(_, deaths)| i64::from(deaths.total)))
        .many(of.iter().map(|(_, deaths)| i64::from(deaths.blamed)))
        .many(of.iter().map(|(_, deaths)| i64::from(deaths.unexplained)))
        .many(of.iter().map(|(_, deaths)| deaths.is_suspect));
    sql.plan_and_bind(sql!(attempt, "RecordDeaths"), values)
}
