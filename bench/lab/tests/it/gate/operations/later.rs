//! Operations that follow a first attempt, and those of a worker between claims. They are measured
//! last, so that they don't change what the other operations find.

use anyhow::{Context, Result, bail};
use awa::{JobFilter, QueueName, TerminalFilter};
use awa_core::action::RetryPage;
use awa_core::ask::{MatchTerminal, TrackJobs, Wake};
use awa_core::ops::{
    Close, EnqueueCopy, EnqueueKeyed, EnqueueLater, FindRollups, Finished, Promote, Rescue, Rollup,
    RollupOutcome, RollupPlan, Rotate,
};
use awa_core::promise::{Settlement, TrackedJob, Tracking};
use awa_core::{ClaimedJob, DueTime, JobKey, KeyedNewJob, Ring, Span, Until};
use awa_lab::jobs::{SCHEMA, queue_name};

use super::{BATCH, FEWER, Gate, TIMES};

/// An attempt with this deadline is overdue at once.
const AT_ONCE: Span = Span::from_us(1);

impl Gate<'_> {
    pub(super) async fn later(&mut self) -> Result<()> {
        self.general().await?;
        self.coming_back().await?;
        self.retry().await?;
        self.between_claims().await?;
        self.roll_up().await?;
        self.schedule().await?;
        self.enqueue_keyed().await
    }

    pub(super) async fn single_retries(&mut self) -> Result<()> {
        self.fill(TIMES + 1).await?;
        let mut claims = Vec::new();
        for _ in 0..=TIMES {
            claims.push(self.claim(1, None).await?);
        }
        let again = |job: &ClaimedJob| Finished::failed(job, b"the far end is busy", None);
        self.ends("fail 1, to be tried again", claims, again).await
    }

    pub(super) async fn single_results(&mut self) -> Result<()> {
        let mut receipts = Vec::new();
        for job in self.jobs(TIMES + 1)? {
            let mut tracking = Box::<Tracking>::default();
            tracking.jobs.push(TrackedJob::new(job, None, None));
            self.observer.run(TrackJobs { tracking }).await??;
            receipts.extend(self.claim(1, None).await?.iter().map(|job| job.receipt));
        }
        self.repeat("complete 1 with a result", TIMES, 1, async |gate| {
            let receipt = receipts.pop().context("there is a claim for each time")?;
            let result = (receipt, Settlement::of_attempt(receipt, Some("42".to_owned())));
            let close = Close::compact(vec![receipt]).with_promises(vec![result], Vec::new());
            Ok(gate.observer.run(close).await?.closed.len())
        })
        .await
    }

    async fn enqueue_keyed(&mut self) -> Result<()> {
        let mut number = 0;
        self.repeat("enqueue 1 with a new key", TIMES, 1, async |gate| {
            number += 1;
            let key = Some((JobKey([number; 32]), Until::Started));
            let jobs = gate.jobs(1)?.into_iter().map(|job| KeyedNewJob { job, run_at: None, key });
            let enqueue = EnqueueKeyed::new(jobs.collect(), 1_000)?.alone();
            Ok(gate.observer.run(enqueue).await??.jobs.len())
        })
        .await
    }

    async fn schedule(&mut self) -> Result<()> {
        // Rescued jobs have random run times, which would decide how many index pages these few jobs split.
        let place = self.observer.place;
        place.sql.batch_execute(&format!("reindex table {SCHEMA}.deferred_jobs")).await?;
        self.repeat("schedule 1", TIMES, 1, async |gate| {
            let due = DueTime::after(Span::from_secs(3600));
            let jobs = gate.jobs(1)?.into_iter().map(|job| (job, due)).collect();
            let ids = gate.observer.run(EnqueueLater::new(jobs)?).await?;
            Ok(ids.context("the job was due")?.len())
        })
        .await
    }

    /// Measures jobs with tags, whose successes must cost what plain ones do.
    async fn general(&mut self) -> Result<()> {
        let mut jobs = self.jobs((FEWER + 1) * BATCH)?;
        for job in &mut jobs {
            job.payload = Some(r#"{"tags": ["gate"]}"#.to_owned());
        }
        self.observer.run(EnqueueCopy::new(jobs)?).await?;
        let claims = self.claims(None).await?;
        self.ends("complete 512 with tags", claims, Finished::completed).await
    }

    /// Measures jobs that run again. Each operation finds the jobs where the one before left them.
    async fn coming_back(&mut self) -> Result<()> {
        self.fill((FEWER + 1) * BATCH).await?;
        let claims = self.claims(None).await?;
        self.ends("hand back 512", claims, |job| Finished::handed_back(job, "")).await?;
        let claims = self.claims(None).await?;
        let again =
            |job: &ClaimedJob| Finished::failed(job, b"the far end is busy", Some(Span::ZERO));
        self.ends("fail 512, to be tried again", claims, again).await?;
        self.repeat("promote 512", FEWER, BATCH, async |gate| {
            let promoted = gate.observer.run(Promote::new(BATCH as i64)?).await?;
            Ok(promoted.jobs.len())
        })
        .await?;
        self.claims(Some(AT_ONCE)).await?;
        self.repeat("rescue 512", FEWER, BATCH, async |gate| {
            let rescued = gate.observer.run(Rescue::new(BATCH as i64)?).await?;
            Ok(rescued.closed.len())
        })
        .await
    }

    /// Measures retries of the failures that the prune carried.
    async fn retry(&mut self) -> Result<()> {
        self.repeat("retry 512", FEWER, BATCH, async |gate| {
            let filter =
                TerminalFilter::Failed(JobFilter::of_queue(QueueName::new(&queue_name(0))?));
            let find = MatchTerminal { filter, after: None, limit: BATCH as i64 };
            let rows = gate.observer.run(find).await?;
            let page = RetryPage::of(rows.iter().map(|row| row.job).collect());
            let (sent, _) = gate.observer.run(page).await?;
            Ok(rows.len() - sent.notes.len())
        })
        .await
    }

    async fn between_claims(&mut self) -> Result<()> {
        self.repeat("poll of a lane with jobs", TIMES, 1, async |gate| {
            Ok(gate.poll().await?.len())
        })
        .await?;
        self.repeat("wake", TIMES, 1, async |gate| {
            let wake = Wake::lanes(vec![gate.lane]).context("a lane is named")?;
            gate.observer.run(wake).await?;
            Ok(1)
        })
        .await
    }

    /// Measures a rollup. Its figures per job are per delta.
    async fn roll_up(&mut self) -> Result<()> {
        self.empty().await?;
        self.observer.run(Rotate::ring(Ring::Queue)).await?;
        let plan = self.observer.run(FindRollups).await?;
        let RollupPlan::Slots(slots) = plan else { bail!("somebody has a transaction open") };
        let [slot] = slots[..] else { bail!("{} slots have deltas", slots.len()) };
        let before = self.observer.begin().await?;
        let folded = self.observer.run(Rollup::new(slot)).await?;
        let RollupOutcome::Folded { rows, .. } = folded else { bail!("{folded:?}") };
        let cost = self.observer.end(before, 1, u64::try_from(rows)?).await?;
        self.record("rollup, by delta", cost);
        Ok(())
    }
}
