//! Reads of a history of single jobs, whose cost must not depend on the size of the sealed slots.

use anyhow::Result;
use awa::QueueName;
use awa_core::ask::{FindUnsummarized, LoadJob, ReadManyCounts};
use awa_core::ops::{CountQueue, Rotate, Summarize};
use awa_core::{JobId, Ring, Window};
use awa_lab::jobs::queue_name;
use awa_lab::jobs::write_single_jobs;

use super::{FEWER, Gate};

/// Reading their rows would take about 400 buffers.
const JOBS: u64 = 20_000;

impl Gate<'_> {
    pub(super) async fn summaries(&mut self) -> Result<()> {
        self.empty().await?;
        self.observer.run(Rotate::ring(Ring::Queue)).await?;
        let first = write_single_jobs(self.observer.place, &[self.lane], JOBS, (2.0, 0.0)).await?;
        self.observer.run(Rotate::ring(Ring::Queue)).await?;
        for slot in self.observer.run(FindUnsummarized).await? {
            self.observer.run(Summarize::new(slot)).await?;
        }
        let queue = QueueName::new(&queue_name(0))?;
        self.repeat("exact counts of single jobs", FEWER, 1, async |gate| {
            Ok(gate.observer.run(CountQueue { queue: queue.clone() }).await?.iter().count())
        })
        .await?;
        self.repeat("exact counts of single jobs, by queue", FEWER, 1, async |gate| {
            Ok(gate.observer.run(ReadManyCounts { queues: vec![queue.clone()] }).await?.len())
        })
        .await?;
        self.repeat("first claim after single jobs", FEWER, 1, async |gate| {
            gate.window = Window::default();
            Ok(usize::from(gate.claim(1, None).await?.is_empty()))
        })
        .await?;
        self.repeat("first poll after single jobs", FEWER, 1, async |gate| {
            gate.window = Window::default();
            Ok(usize::from(gate.poll().await?.is_empty()))
        })
        .await?;
        self.repeat("one of many single jobs", FEWER, 1, async |gate| {
            let job = JobId(first + JOBS as i64 / 2);
            Ok(gate.observer.run(LoadJob { job }).await?.iter().count())
        })
        .await
    }
}
