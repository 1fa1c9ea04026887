//! What a lightly loaded fleet sends: single jobs, polls of the open slot, and the leader's checks.

use anyhow::{Context, Result, ensure};
use awa::Client;
use awa_core::ask::{CheckRescues, CheckRings, FindLanes};
use awa_core::ops::{DueCursor, Finished, SamplingPoll};
use awa_core::runtime::Tick;
use awa_core::{LaneId, QueueName, Span, Window};
use awa_lab::jobs::{SCHEMA, queue_name};

use super::{Gate, TIMES};

/// Queues that no other operation has used.
const QUEUES: std::ops::Range<usize> = 2..10;

impl Gate<'_> {
    pub(super) async fn checks(&mut self) -> Result<()> {
        self.observer.client = Client::connect(&self.observer.place.url, SCHEMA).await?;
        let mut lanes = Vec::new();
        for queue in QUEUES.map(queue_name) {
            self.observer.client.declare_queue(&queue, 1).await?;
            let found = self.observer.run(FindLanes { queue: QueueName::new(&queue)? }).await?;
            lanes.extend(found.iter().map(|lane| (lane.lane, Window::default())));
        }
        // The first poll searches every slot.
        self.sample(&mut lanes).await?;
        self.repeat("poll of eight idle queues", TIMES, 1, async |gate| {
            gate.sample(&mut lanes).await.map(|()| 1)
        })
        .await?;
        self.history = None;
        (self.lane, self.window) = lanes.swap_remove(0);
        // A connection's first claim takes no shortcut.
        self.empty().await?;
        self.repeat("life of a single job", TIMES, 1, async |gate| {
            gate.enqueue(1).await?;
            let jobs = gate.claim(64, None).await?;
            gate.finish(jobs.iter().map(Finished::completed).collect()).await
        })
        .await?;
        self.repeat("check for due jobs", TIMES, 1, async |gate| {
            let check = DueCursor::default().check(Tick(0)).context("a new leader checks")?;
            gate.observer.run(check).await.map(|_| 1)
        })
        .await?;
        self.repeat("check for rescues", TIMES, 1, async |gate| {
            gate.observer.run(CheckRescues { silent_after: Span::from_secs(10) }).await.map(|_| 1)
        })
        .await?;
        self.repeat("check of the rings", TIMES, 1, async |gate| {
            gate.observer.run(CheckRings).await.map(|_| 1)
        })
        .await
    }

    async fn sample(&self, lanes: &mut [(LaneId, Window)]) -> Result<()> {
        let found = self.observer.run(SamplingPoll::new(lanes.to_vec())).await?;
        let found = found.context("the poll verifies no history")?;
        ensure!(found.holding.is_empty() && found.missed.is_empty(), "the lanes are empty");
        lanes.iter_mut().zip(found.windows).for_each(|((_, window), next)| *window = next);
        Ok(())
    }
}
