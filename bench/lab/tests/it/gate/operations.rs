//! The operations that the gate measures.

mod batch;
mod checks;
mod later;
mod limited;
mod pooled;
mod summaries;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use awa::{Client, Kind, QueueName};
use awa_core::ask::PollLanes;
use awa_core::ops::{
    Claim, ClaimOutcome, CountQueue, EnqueueAll, EnqueueCopy, Finish, Finished, Prune,
    PruneOutcome, Rotate,
};
use awa_core::rules::Floor;
use awa_core::{ClaimedJob, HistoryId, LaneId, NewJob, Ring, Span, Window, limits};
use awa_lab::jobs::{KIND, SCHEMA, SMALL, args, install, lane, queue_name};
use awa_lab::lab::Lab;

use super::{Cost, Observer};

/// Jobs of a batch, and of a COPY.
const BATCH: u64 = 512;
const COPIED: u64 = 10_000;
/// How often an operation is repeated: enough that rare costs show as their share.
const TIMES: u64 = 32;
/// How often an operation is repeated that writes a row per job.
const FEWER: u64 = 8;

/// Measures all operations, in the order of a job's life.
pub(super) async fn all(lab: &Lab) -> Result<Vec<(String, Cost)>> {
    let place = lab.place().await?;
    place.sql.batch_execute("create extension pg_stat_statements").await?;
    install(&place, 1).await?;
    // Autovacuum is off. Without this the first rotation would clean up after the function that the migration replaced.
    place.sql.batch_execute("vacuum pg_catalog.pg_proc").await?;
    // A TRUNCATE writes to these indexes, and would split a page that the migration happened to leave full.
    place.sql.batch_execute("reindex table pg_catalog.pg_class").await?;
    let client = Client::connect(&place.url, SCHEMA).await?;
    let lane = lane(&client, 0).await?;
    let mut bench = Gate {
        observer: Observer::new(&place, client).await?,
        lane,
        window: Window::default(),
        history: None,
        taken: Vec::new(),
    };
    bench.ways_in().await?;
    bench.life(1).await?;
    bench.life(BATCH).await?;
    bench.failures().await?;
    bench.looking().await?;
    bench.prune().await?;
    bench.later().await?;
    bench.pooled().await?;
    bench.summaries().await?;
    bench.batch().await?;
    bench.limited().await?;
    bench.checks().await?;
    bench.single_retries().await?;
    bench.single_results().await?;
    let taken = std::mem::take(&mut bench.taken);
    drop(bench);
    lab.clear(place).await?;
    Ok(taken)
}

struct Gate<'a> {
    observer: Observer<'a>,
    lane: LaneId,
    window: Window,
    /// The identity that claims verify behind a pooler.
    history: Option<HistoryId>,
    taken: Vec<(String, Cost)>,
}

impl Gate<'_> {
    fn jobs(&self, count: u64) -> Result<Vec<NewJob>> {
        let attempts = i64::from(limits::ATTEMPTS_DEFAULT);
        let job = |n| Ok(NewJob::new(self.lane, Kind::new(KIND)?, args(SMALL, n), attempts, None)?);
        (0..count).map(job).collect()
    }

    /// Returns how many jobs were appended.
    async fn enqueue(&self, count: u64) -> Result<usize> {
        let enqueue = EnqueueAll::new(self.jobs(count)?, Vec::new())?;
        Ok(self.observer.run(enqueue).await?.ready.jobs.len())
    }

    async fn fill(&self, count: u64) -> Result<()> {
        let mut filled = 0;
        while filled < count {
            let rows = COPIED.min(count - filled);
            let copy = EnqueueCopy::new(self.jobs(rows)?)?;
            filled += self.observer.run(copy).await?.rows;
        }
        Ok(())
    }

    async fn claim(&mut self, limit: u64, deadline: Option<Span>) -> Result<Vec<ClaimedJob>> {
        let bytes = limits::CLAIM_BYTES_MAX;
        loop {
            let window = std::mem::take(&mut self.window);
            let claim = Claim::new(self.lane, window, limit as i64, bytes, deadline)?;
            match self.observer.run(claim.verifying(self.history)).await? {
                ClaimOutcome::Claimed { jobs, window, .. } => {
                    self.window = window;
                    return Ok(jobs);
                }
                ClaimOutcome::Rotated { window } => self.window = window,
            }
        }
    }

    /// Claims the jobs for [`FEWER`] operations, and for the first one, which is not counted.
    async fn claims(&mut self, deadline: Option<Span>) -> Result<Vec<Vec<ClaimedJob>>> {
        let mut claims = Vec::new();
        for _ in 0..=FEWER {
            claims.push(self.claim(BATCH, deadline).await?);
        }
        Ok(claims)
    }

    /// Ends attempts. Returns how many ended as asked.
    async fn finish(&self, batch: Vec<Finished>) -> Result<usize> {
        let mut plan = Finish::new(batch);
        while let Some(close) = plan.next() {
            plan.take(self.observer.run(close).await?);
        }
        Ok(plan.into_outcome().closed.len())
    }

    /// Completes all jobs that are ready.
    async fn empty(&mut self) -> Result<()> {
        loop {
            let left = self.claim(BATCH, None).await?;
            if left.is_empty() {
                return Ok(());
            }
            self.finish(left.iter().map(Finished::completed).collect()).await?;
        }
    }

    fn record(&mut self, name: impl Into<String>, cost: Cost) {
        self.taken.push((name.into(), cost));
    }

    /// Measures an operation that must affect `jobs` jobs each time. The first run prepares
    /// statements and extends the tables that it writes to; it is not counted.
    async fn repeat(
        &mut self,
        name: &str,
        times: u64,
        jobs: u64,
        mut operate: impl AsyncFnMut(&mut Self) -> Result<usize>,
    ) -> Result<()> {
        let check = |did: usize| {
            ensure!(did as u64 == jobs, "{name}: {did} of {jobs}");
            Ok(())
        };
        check(operate(self).await?)?;
        let before = self.observer.begin().await?;
        for _ in 0..times {
            check(operate(self).await?)?;
        }
        let cost = self.observer.end(before, times, times * jobs).await?;
        self.record(name, cost);
        Ok(())
    }

    /// Measures ending the jobs of claims, claim by claim.
    async fn ends(
        &mut self,
        name: &str,
        claims: Vec<Vec<ClaimedJob>>,
        end: impl Fn(&ClaimedJob) -> Finished,
    ) -> Result<()> {
        let (times, jobs) = (claims.len() as u64 - 1, claims[0].len() as u64);
        let mut claims = claims.into_iter();
        self.repeat(name, times, jobs, async |gate| {
            let claim = claims.next().context("there is a claim for each time")?;
            gate.finish(claim.iter().map(&end).collect()).await
        })
        .await
    }

    async fn ways_in(&mut self) -> Result<()> {
        for count in [1, BATCH] {
            let name = format!("enqueue {count}");
            self.repeat(&name, TIMES, count, async |gate| gate.enqueue(count).await).await?;
        }
        let before = self.observer.begin().await?;
        self.fill(COPIED).await?;
        let cost = self.observer.end(before, 1, COPIED).await?;
        self.record("copy 10000", cost);
        Ok(())
    }

    async fn life(&mut self, limit: u64) -> Result<()> {
        self.fill((TIMES + 1) * limit).await?;
        let mut claims = Vec::new();
        self.repeat(&format!("claim {limit}"), TIMES, limit, async |gate| {
            let jobs = gate.claim(limit, None).await?;
            let count = jobs.len();
            claims.push(jobs);
            Ok(count)
        })
        .await?;
        self.ends(&format!("complete {limit}"), claims, Finished::completed).await
    }

    async fn failures(&mut self) -> Result<()> {
        self.fill((FEWER + 1) * BATCH).await?;
        let claims = self.claims(None).await?;
        let fail = |job: &ClaimedJob| Finished::failed_for_good(job, b"the far end said no");
        self.ends("fail 512", claims, fail).await
    }

    /// Measures operations that change nothing. Their figures per job are those of one operation.
    async fn looking(&mut self) -> Result<()> {
        // A connection takes its shortcut only after a few claims without a backlog.
        for _ in 0..3 {
            self.empty().await?;
        }
        self.repeat("claim of an empty lane", TIMES, 1, async |gate| {
            ensure!(gate.claim(BATCH, None).await?.is_empty(), "the lane is empty");
            Ok(1)
        })
        .await?;
        self.repeat("poll of an empty lane", TIMES, 1, async |gate| {
            ensure!(gate.poll().await?.is_empty(), "the lane is empty");
            Ok(1)
        })
        .await?;
        self.repeat("exact counts", TIMES, 1, async |gate| {
            let count = CountQueue { queue: QueueName::new(&queue_name(0))? };
            gate.observer.run(count).await?;
            Ok(1)
        })
        .await
    }

    /// Returns the lanes that hold jobs.
    async fn poll(&self) -> Result<Vec<LaneId>> {
        let poll = PollLanes { lanes: vec![(self.lane, self.window.clone())] };
        Ok(self.observer.run(poll).await?.holding)
    }

    /// Measures a rotation and a prune. The prune's figures per job are per carried row.
    async fn prune(&mut self) -> Result<()> {
        let before = self.observer.begin().await?;
        self.observer.run(Rotate::ring(Ring::Queue)).await?;
        let cost = self.observer.end(before, 1, 1).await?;
        self.record("rotate", cost);

        let floor = Floor::new(Duration::from_secs(3600).into());
        let before = self.observer.begin().await?;
        let pruned = self.observer.run(Prune::oldest(Ring::Queue, floor)).await?;
        let PruneOutcome::Pruned { carried_failed_rows: carried, .. } = pruned else {
            bail!("{pruned}");
        };
        let carried = u64::try_from(carried).context("a count of rows")?;
        ensure!(carried > 0, "nothing was carried");
        let cost = self.observer.end(before, 1, carried).await?;
        self.record("prune, by carried row", cost);
        Ok(())
    }
}
