//! Awa, by the calls that its own worker makes.

use anyhow::{Result, ensure};
use awa::{Client, ClientOptions, Job, Prepared, tokio_postgres};
use awa_core::ops::{Claim, ClaimOutcome, Close, Finish, Finished};
use awa_core::{ClaimedJob, LaneId, Window, limits};
use awa_lab::jobs::{SCHEMA, install, lane};

use crate::contender::{
    Claimer, Completer, Contender, ERROR, KIND, Producer, apart, args, queue_name,
};
use crate::lab::Place;

#[derive(Clone)]
pub(crate) struct Ours {
    url: String,
}

pub(crate) struct OurProducer {
    client: Client,
    url: String,
    /// A connection of the producer's own.
    own: Option<(tokio_postgres::Client, Prepared)>,
}

pub(crate) struct OurClaimer {
    client: Client,
    lane: LaneId,
    window: Window,
}

pub(crate) struct OurCompleter {
    client: Client,
}

/// Makes a job of a queue for each element of `args`.
pub(crate) fn jobs(queue: usize, args: Vec<String>) -> Result<Vec<Job>> {
    let queue = queue_name(queue);
    args.into_iter().map(|args| Ok(Job::from_json(KIND, args).queue(&queue))).collect::<Result<_>>()
}

impl Ours {
    /// A client with connections of its own.
    pub(crate) async fn client(&self) -> Result<Client> {
        Ok(Client::connect(&self.url, SCHEMA).await?)
    }

    /// Appends `each` jobs to each queue, alternating between the queues.
    pub(crate) async fn fill_interleaved(
        &self,
        queues: usize,
        each: u64,
        bytes: usize,
    ) -> Result<()> {
        const BATCH: u64 = 1_000;
        let client = self.client().await?;
        let total = each * queues as u64;
        let job = |n| Job::from_json(KIND, args(bytes, n)).queue(&queue_name(n as usize % queues));
        for first in (0..total).step_by(BATCH as usize) {
            client.enqueue_many((first..total.min(first + BATCH)).map(job)).await?;
        }
        Ok(())
    }

    fn producer_with(&self, client: Client) -> OurProducer {
        OurProducer { client, url: self.url.clone(), own: None }
    }
}

impl Contender for Ours {
    const NAME: &'static str = "awa";
    type Taken = Vec<ClaimedJob>;
    type Producer = OurProducer;
    type Claimer = OurClaimer;
    type Completer = OurCompleter;

    async fn install(place: &Place, queues: usize) -> Result<Self> {
        install(place, queues).await?;
        Ok(Self { url: place.url.clone() })
    }

    async fn settle(_place: &Place) -> Result<()> {
        Ok(())
    }

    async fn producer(&self) -> Result<OurProducer> {
        Ok(self.producer_with(self.client().await?))
    }

    async fn producers(&self, count: usize, one_process: bool) -> Result<Vec<OurProducer>> {
        if !one_process {
            return apart(self, count).await;
        }
        let options = ClientOptions { connections: count, ..ClientOptions::default() };
        let client = Client::connect_with(&self.url, SCHEMA, options).await?;
        Ok((0..count).map(|_| self.producer_with(client.clone())).collect())
    }

    async fn claimers(&self, queues: usize) -> Result<Vec<OurClaimer>> {
        let client = self.client().await?;
        let mut claimers = Vec::new();
        for queue in 0..queues {
            let lane = lane(&client, queue).await?;
            claimers.push(OurClaimer { client: client.clone(), lane, window: Window::default() });
        }
        Ok(claimers)
    }

    async fn completer(&self) -> Result<OurCompleter> {
        Ok(OurCompleter { client: self.client().await? })
    }
}

impl Producer for OurProducer {
    async fn enqueue(&mut self, queue: usize, args: Vec<String>) -> Result<()> {
        self.client.enqueue_many(jobs(queue, args)?).await?;
        Ok(())
    }

    async fn copy(&mut self, queue: usize, args: Vec<String>) -> Result<()> {
        self.client.copy(jobs(queue, args)?).await?;
        Ok(())
    }

    async fn within(&mut self, queue: usize, args: Vec<String>) -> Result<()> {
        let (sql, prepared) = match &mut self.own {
            Some(own) => own,
            None => {
                let sql = crate::lab::connect(&self.url).await?;
                self.own.insert((sql, Prepared::default()))
            }
        };
        let transaction = sql.transaction().await?;
        self.client.enqueue_many(jobs(queue, args)?).tx(prepared.on(&transaction)).await?;
        Ok(transaction.commit().await?)
    }
}

impl OurClaimer {
    /// Claims jobs and returns them, for scenarios that end them otherwise.
    pub(crate) async fn claim_jobs(&mut self, limit: usize) -> Result<Vec<ClaimedJob>> {
        let bytes = limits::CLAIM_BYTES_MAX;
        loop {
            let window = std::mem::take(&mut self.window);
            let claim = Claim::new(self.lane, window, limit as i64, bytes, None)?;
            let ran = self.client.run(claim).await?;
            match ran.map_err(|refusal| anyhow::anyhow!("a claim was refused: {refusal}"))? {
                ClaimOutcome::Claimed { jobs, window, .. } => {
                    self.window = window;
                    return Ok(jobs);
                }
                ClaimOutcome::Rotated { window } => self.window = window,
            }
        }
    }
}

impl Claimer<Vec<ClaimedJob>> for OurClaimer {
    async fn claim(&mut self, limit: usize) -> Result<Option<(Vec<ClaimedJob>, usize)>> {
        let jobs = self.claim_jobs(limit).await?;
        let count = jobs.len();
        Ok((count > 0).then_some((jobs, count)))
    }
}

impl Completer<Vec<ClaimedJob>> for OurCompleter {
    async fn complete(&mut self, taken: Vec<ClaimedJob>) -> Result<()> {
        let count = taken.len();
        let receipts = taken.iter().map(|job| job.receipt).collect();
        let closed = self.client.run(Close::compact(receipts)).await?;
        let closed = closed.map_err(|refusal| anyhow::anyhow!("refused: {refusal}"))?;
        ensure!(closed.closed.len() == count, "{} of {count} were completed", closed.closed.len());
        Ok(())
    }
}

/// An attempt that failed for good.
pub(crate) fn failure(job: &ClaimedJob) -> Finished {
    Finished::failed_for_good(job, ERROR.as_bytes())
}

impl OurCompleter {
    /// Ends attempts in any way.
    pub(crate) async fn finish(&mut self, batch: Vec<Finished>) -> Result<()> {
        let count = batch.len();
        let mut plan = Finish::new(batch);
        while let Some(close) = plan.next() {
            let did = self.client.run(close).await?;
            plan.take(did.map_err(|refusal| anyhow::anyhow!("refused: {refusal}"))?);
        }
        let closed = plan.into_outcome().closed.len();
        ensure!(closed == count, "{closed} of {count} attempts ended");
        Ok(())
    }
}
