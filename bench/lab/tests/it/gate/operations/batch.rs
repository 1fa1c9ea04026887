//! A tracked batch.

use anyhow::{Context, Result};
use awa_core::ask::TrackJobs;
use awa_core::ops::{Close, ServeWakeUps};
use awa_core::promise::{Settlement, TrackedJob, Tracking};

use super::{BATCH, FEWER, Gate};

impl Gate<'_> {
    pub(super) async fn batch(&mut self) -> Result<()> {
        self.empty().await?;
        self.repeat("enqueue a batch of 512", FEWER, BATCH, async |gate| {
            let members = gate.jobs(BATCH)?.into_iter().map(|job| TrackedJob::new(job, None, None));
            let mut tracking = Box::<Tracking>::default();
            (tracking.jobs, tracking.opens_batch) = (members.collect(), true);
            let members = tracking.jobs.len();
            gate.observer.run(TrackJobs { tracking }).await??;
            Ok(members)
        })
        .await?;
        let mut claims = self.claims(None).await?.into_iter();
        self.repeat("complete a batch of 512", FEWER, BATCH, async |gate| {
            let claim = claims.next().context("there is a claim for each time")?;
            let receipts = Vec::from_iter(claim.iter().map(|job| job.receipt));
            let settled = receipts.iter().map(|receipt| {
                (*receipt, Settlement::completed(receipt.job, receipt.run_lease, None))
            });
            let settled = settled.collect();
            gate.observer.run(Close::compact(receipts).with_promises(settled, Vec::new())).await?;
            while gate.observer.run(ServeWakeUps::default()).await?.found {}
            Ok(claim.len())
        })
        .await
    }
}
