//! A pooler delivers a claim after its client's connection was lost.

use std::sync::Arc;
use std::time::Duration;

use awa::engine::{Checkout, Driver, Flush};
use awa_core::ops::{Ended, Transaction};
use awa_core::{Operation, Step};
use tokio::time::sleep;

use crate::fleet::faults::Fault;
use crate::fleet::stage::Stage;

/// The steps of a whole transaction.
struct Held(Vec<Step>);

impl Operation for Held {
    type Outcome = ();

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<()> {
        tx.flush(self.0, true).await?;
        Ok(())
    }
}

/// Now and then takes a claim with its COMMIT, and delivers it before or after its expiry.
pub(super) fn holds_back(stage: &Arc<Stage>, flush: &Flush<'_>) -> bool {
    let is_claim = matches!(flush.steps().last(), Some(Step::ConfirmClaim { .. }));
    let is_whole = flush.begins() && flush.commits();
    if !(is_claim && is_whole && stage.injects(Fault::LostMessage) && stage.random.percent(3)) {
        return false;
    }
    stage.oracle.lock().count(Fault::LostMessage);
    let held = Held(flush.steps().to_vec());
    let sql = flush.sql().clone();
    let delay = stage.random.millis(1..=4_000);
    let memory = stage.memory.clone();
    stage.scheduler.start_process().spawn(async move {
        sleep(delay).await;
        if let Ok(server) = memory.connect(Duration::ZERO).await {
            // The response has no recipient.
            drop(Checkout::new(server, &sql, Duration::MAX).run(held).await);
        }
    });
    true
}
