//! Claims and polls of a limited queue.

use anyhow::{Result, bail, ensure};
use awa::{Limits, QueueName};
use awa_core::flow::ReadHint;
use awa_core::ops::{ClaimLimited, Finished, LanePoll, LimitedOutcome};
use awa_core::{ClaimedJob, Window};
use awa_lab::jobs::{lane, queue_name};

use super::{Gate, TIMES};

const ROWS: u64 = 8;

impl Gate<'_> {
    pub(super) async fn limited(&mut self) -> Result<()> {
        // The first queue has open attempts, which would count against the limit.
        self.observer.client.declare_queue(&queue_name(1), 1).await?;
        (self.lane, self.window) = (lane(&self.observer.client, 1).await?, Window::default());
        for (name, limits) in [
            ("8 jobs under a queue-wide limit", Limits::new().running(100)),
            ("8 jobs of a group", Limits::new().group_by_arg("tenant")),
        ] {
            self.observer.client.set_limits(&queue_name(1), limits).await?;
            let mut closed = Vec::new();
            let mut hint = ReadHint::default();
            let mut life = async |gate: &mut Self| {
                gate.enqueue(ROWS).await?;
                closed = gate.claim_limited(&closed, ROWS, &mut hint).await?;
                gate.finish(closed.iter().map(Finished::completed).collect()).await
            };
            // The window needs two samples before claims search one slot.
            life(self).await?;
            life(self).await?;
            self.repeat(name, TIMES, ROWS, &mut life).await?;
            self.claim_limited(&closed, 0, &mut hint).await?;
        }
        self.repeat("poll of an idle limited queue", TIMES, 1, async |gate| {
            let poll = LanePoll::of_limited_queues(vec![(gate.lane, gate.window.clone())]);
            let polled = gate.observer.run(poll).await?;
            ensure!(polled.is_some_and(|polled| polled.holding.is_empty()), "the queue is at rest");
            Ok(1)
        })
        .await
    }

    /// Always checks all attempts, because the count must not depend on when a second has passed.
    async fn claim_limited(
        &mut self,
        closed: &[ClaimedJob],
        rows: u64,
        hint: &mut ReadHint,
    ) -> Result<Vec<ClaimedJob>> {
        let (queue, window) = (QueueName::new(&queue_name(1))?, std::mem::take(&mut self.window));
        let claim = ClaimLimited::new(queue, window, rows as i64, None)?.checking_all();
        let claim = claim.releasing(closed.iter().map(|job| job.receipt.id()).collect());
        match self.observer.run(claim.hinted(*hint)).await? {
            LimitedOutcome::Claimed(claim) => {
                self.window = claim.window;
                *hint = claim.hint;
                Ok(claim.jobs)
            }
            other => bail!("a limited claim ended with {other:?}"),
        }
    }
}
