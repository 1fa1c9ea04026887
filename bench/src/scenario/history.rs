//! Writes terminal rows as the engine itself does: by COPY, claims and completions. Only single jobs, of which a million
//! would take too long, are generated in SQL.

use anyhow::{Context, Result, bail, ensure};
use awa::{Client, Job};
use awa_core::ask::FindUnsummarized;
use awa_core::ops::{Finished, RotateOutcome, Summarize};
use awa_core::{Ring, limits};
use awa_lab::jobs::write_single_jobs;

use crate::contender::{Contender, KIND, Ours, args, failure, lane, queue_name};
use crate::lab::Place;
use crate::scenario::{FILL_ROWS, SMALL};

/// By default a slot is open for two hours, and the open one is half full on average.
const SEALED: u64 = 12;
/// A claim slot is open for ten minutes, so it has half of this share of a day's jobs on average.
const CLAIM_SLOTS_A_DAY: u64 = 144;

/// Claims and ends jobs of one queue after another, on connections that stay.
pub(crate) struct Ending {
    claimers: Vec<<Ours as Contender>::Claimer>,
    completer: <Ours as Contender>::Completer,
}

impl Ending {
    pub(crate) async fn of(ours: &Ours, queues: usize) -> Result<Self> {
        Ok(Self { claimers: ours.claimers(queues).await?, completer: ours.completer().await? })
    }

    /// Claims `jobs` jobs that lie ready in a queue, 4096 at a time, and ends them. `failures` of them fail for
    /// good, spread evenly; the others succeed on the compact path.
    pub(crate) async fn end(&mut self, queue: usize, jobs: u64, failures: u64) -> Result<()> {
        ensure!(failures <= jobs, "{failures} of {jobs} jobs can't fail");
        let claimer = self.claimers.get_mut(queue).context("the queue has a claimer")?;
        let mut done = 0;
        while done < jobs {
            let limit = u64::from(limits::CLAIM_ROWS_MAX).min(jobs - done) as usize;
            let claimed = claimer.claim_jobs(limit).await?;
            ensure!(!claimed.is_empty(), "only {done} of {jobs} jobs lay ready");
            let batch = claimed.iter().enumerate().map(|(nth, job)| {
                let number = done + nth as u64;
                let failed = (number + 1) * failures / jobs > number * failures / jobs;
                if failed { failure(job) } else { Finished::completed(job) }
            });
            self.completer.finish(batch.collect()).await?;
            done += claimed.len() as u64;
        }
        Ok(())
    }
}

/// Appends `jobs` jobs by COPY. They go to the queues in turn, one by one: each queue's positions have gaps
/// where the other queues' jobs lie.
pub(crate) async fn interleave(client: &Client, queues: usize, jobs: u64) -> Result<()> {
    let mut filled = 0;
    while filled < jobs {
        let rows = FILL_ROWS.min(jobs - filled);
        let batch = (filled..filled + rows).map(|n| {
            let queue = queue_name(n as usize % queues);
            Ok(Job::from_json(KIND, args(SMALL, n)).queue(&queue))
        });
        client.copy(batch.collect::<Result<Vec<_>>>()?).await?;
        filled += rows;
    }
    Ok(())
}

/// Writes a day of single jobs of `queues` queues. One more queue is paused, and has waiting jobs in every slot.
/// Returns the first id and the number of the generated jobs of each slot.
pub(crate) async fn write_day(
    place: &Place,
    ours: &Ours,
    queues: usize,
    jobs: u64,
) -> Result<Vec<(i64, u64)>> {
    let client = ours.client().await?;
    let job = |queue| Job::from_json(KIND, args(SMALL, 0)).queue(&queue_name(queue));
    client.pause(Some(&queue_name(queues)), "bench", "an ordinary day", None).await?;
    let mut lanes = Vec::new();
    for queue in 0..queues {
        lanes.push(lane(&client, queue).await?);
    }
    let (half_slot, newest) = (jobs / (2 * SEALED + 1), jobs / CLAIM_SLOTS_A_DAY / 2);
    let mut ids = Vec::new();
    for slot in 0..=SEALED {
        let count = if slot < SEALED { 2 * half_slot } else { half_slot - newest }.max(1);
        let hours_ago = |slot: u64| 23.0 * (1.0 - slot as f64 / (SEALED + 1) as f64);
        let hours = (hours_ago(slot), hours_ago(slot + 1));
        ids.push((write_single_jobs(place, &lanes, count, hours).await?, count));
        client.enqueue_many(vec![job(queues); 100]).await?;
        ensure!(slot == SEALED || rotate(&client, Ring::Queue).await?, "the ring is full");
    }
    // The newest jobs really run, so that the claim ring has their receipts.
    let mut ending = Ending::of(ours, queues).await?;
    for queue in (0..queues).cycle().take(newest as usize) {
        client.enqueue(job(queue)).await?;
        ending.end(queue, 1, 0).await?;
    }
    Ok(ids)
}

/// Summarizes the sealed slots, as the leader does after each rotation.
pub(crate) async fn summarize(client: &Client) -> Result<()> {
    for slot in client.run(FindUnsummarized).await?.ok().context("refused")? {
        client.run(Summarize::new(slot)).await?.ok().context("refused")?;
    }
    Ok(())
}

/// Seals the open slot of a ring and opens the next; returns `false` if the ring is full.
pub(crate) async fn rotate(client: &Client, ring: Ring) -> Result<bool> {
    match client.rotate(ring).await? {
        RotateOutcome::Rotated { .. } => Ok(true),
        RotateOutcome::RingFull { .. } => Ok(false),
        RotateOutcome::AlreadyRotated { .. } => bail!("somebody else rotates the {ring} ring"),
    }
}
