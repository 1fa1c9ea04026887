//! Counts the round trips of a worker's operations on the wire, for both drivers with and without PgBouncer.

mod wire;

use std::collections::BTreeMap;

use anyhow::{Context, Result, anyhow, bail, ensure};
use awa::{Client, Job, Kind, Limits, QueueName};
use awa_core::ask::ReadHistory;
use awa_core::ops::{
    Claim, ClaimLimited, ClaimOutcome, Confirmation, EnqueueAll, Finish, Finished, LaneLock,
    LimitedOutcome, Record, SamplingPoll,
};
use awa_core::promise::{Entry, PromiseKind};
use awa_core::{AttemptId, HistoryId, Instant, NewJob, Operation, Span, Window, limits};
use awa_lab::jobs::{ERROR, KIND, SCHEMA, install, lane, queue_name};
use awa_lab::lab::Lab;
use awa_lab::pool::Pool;
use awa_lab::route::Route;
use serde::{Deserialize, Serialize};

use super::Figures;
use wire::Wire;

const SETUPS: [(&str, Pool, Route); 4] = [
    ("own pool", Pool::Own, Route::Direct),
    ("own pool behind PgBouncer", Pool::Own, Route::Pooled),
    ("sqlx", Pool::Sqlx, Route::Direct),
    ("sqlx behind PgBouncer", Pool::SqlxUncached, Route::Pooled),
];
/// The queues of a setup: plain, limited and grouped.
const QUEUES: usize = 3;
/// An operation's count is the median of this many runs, since a few of them prepare statements.
const TIMES: usize = 9;
/// The jobs of a claim.
const ROWS: usize = 3;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Trips {
    round_trips: u32,
    /// Round trips for which the server waited while the transaction held an advisory lock or a row lock.
    under_lock: u32,
}

impl Figures for Trips {
    fn parts(&self) -> Vec<(String, f64)> {
        let parts = [("round trips", self.round_trips), ("under a lock", self.under_lock)];
        parts.map(|(name, count)| (name.to_owned(), count.into())).into()
    }
}

pub(super) async fn all(lab: &Lab) -> Result<Vec<(String, Trips)>> {
    let place = lab.place().await?;
    install(&place, SETUPS.len() * QUEUES).await?;
    let mut all = Vec::new();
    for (number, (setup, pool, route)) in SETUPS.into_iter().enumerate() {
        let link = lab.link(&place, route).await?;
        let direct = place.url.clone();
        let url = link.url.clone();
        let counting = tokio::task::spawn_blocking(move || {
            Wire::run(&url, async |wire| {
                let producer = Client::connect(&direct, SCHEMA).await?;
                count(wire, producer, pool, route, number * QUEUES).await
            })
        });
        for (operation, mut runs) in counting.await?.context(setup)? {
            runs.sort();
            all.push((format!("{operation}: {setup}"), runs[runs.len() / 2]));
        }
    }
    lab.clear(place).await?;
    all.sort();
    Ok(all)
}

/// The round trips of each run, by operation.
type Runs = BTreeMap<&'static str, Vec<Trips>>;

async fn count(
    wire: &Wire,
    producer: Client,
    pool: Pool,
    route: Route,
    first_queue: usize,
) -> Result<Runs> {
    let client = pool.connect_sized(&wire.url, 1).await?;
    let mut counter =
        Counter { wire, client, producer, history: None, confirmation: None, runs: Runs::new() };
    // Only Awa's own pool sees every reconnection, and only without a pooler.
    if (pool, route) != (Pool::Own, Route::Direct) {
        let history = counter.run(ReadHistory { creates: true }).await?;
        counter.history = Some(history.context("the server's history has no identity")?);
    }
    counter.plain(first_queue).await?;
    let whole = Limits::new().running(100);
    counter.limited("limited claim", first_queue + 1, whole.clone()).await?;
    counter.limited("grouped claim", first_queue + 2, whole.group_by_arg("tenant")).await?;
    Ok(counter.runs)
}

/// Runs operations as a worker builds them, but one at a time.
struct Counter<'a> {
    wire: &'a Wire,
    client: Client,
    /// Bypasses the proxy, because a client notifies workers in the background.
    producer: Client,
    history: Option<HistoryId>,
    confirmation: Option<Confirmation>,
    runs: Runs,
}

fn job(queue: usize) -> Job {
    Job::from_json(KIND, r#"{"tenant": 1}"#.to_owned()).queue(&queue_name(queue))
}

impl Counter<'_> {
    async fn run<O: Operation>(&self, operation: O) -> Result<O::Outcome> {
        self.client.run(operation).await?.map_err(|refusal| anyhow!("refused: {refusal}"))
    }

    /// Attributes the round trips since the last [`Wire::take`] to an operation.
    fn record(&mut self, operation: &'static str) {
        self.runs.entry(operation).or_default().push(self.wire.take());
    }

    /// A worker learns the server's time from a claim, and has the server confirm its later claims.
    fn claimed_at(&mut self, now: Instant) {
        let expires = now.after(Span::from_secs(3_600));
        self.confirmation = self.history.map(|history| Confirmation { history, expires });
    }

    async fn finish(&self, batch: Vec<Finished>) -> Result<()> {
        let count = batch.len();
        let mut plan = Finish::new(batch);
        while let Some(close) = plan.next() {
            plan.take(self.run(close).await?);
        }
        ensure!(plan.into_outcome().closed.len() == count, "an attempt did not end");
        Ok(())
    }

    async fn plain(&mut self, queue: usize) -> Result<()> {
        let lane = lane(&self.client, queue).await?;
        let mut known = Window::default();
        for _ in 0..TIMES {
            self.producer.track(job(queue)).await?;
            self.wire.take();
            for _ in 1..ROWS {
                let job = NewJob::new(lane, Kind::new(KIND)?, "{}".to_owned(), 2, None)?;
                self.run(EnqueueAll::new(vec![job], Vec::new())?).await?;
                self.record("enqueue");
            }

            let claim = Claim::new(lane, known, ROWS as i64, limits::CLAIM_BYTES_MAX, None)?;
            let claim = claim.locking(LaneLock::Try).verifying(self.history);
            let claim = claim.confirming(self.confirmation);
            let ClaimOutcome::Claimed { jobs, window, attempted_at, .. } = self.run(claim).await?
            else {
                bail!("the ring has rotated");
            };
            self.record("plain claim");
            self.claimed_at(attempted_at);
            known = window;
            let [tracked, succeeding, failing] = &jobs[..] else {
                bail!("{} of {ROWS} jobs were claimed", jobs.len());
            };

            let mut step = Entry::new("step", PromiseKind::Step);
            step.value = Some("1".to_owned());
            self.run(Record::new(AttemptId::new(tracked.receipt, attempted_at), step)).await??;
            self.record("durable step");
            self.finish(vec![Finished::completed(succeeding)]).await?;
            self.record("completion");
            let delay = Some(Span::from_secs(3_600));
            self.finish(vec![Finished::failed(failing, ERROR.as_bytes(), delay)]).await?;
            self.record("failure");

            let poll = SamplingPoll::new(vec![(lane, known.clone())]).verifying(self.history);
            self.run(poll).await?.context("the server's history has changed")?;
            self.record("poll");
        }
        Ok(())
    }

    async fn limited(&mut self, name: &'static str, queue: usize, limits: Limits) -> Result<()> {
        self.producer.set_limits(&queue_name(queue), limits).await?;
        let mut window = Window::default();
        let mut closed = Vec::new();
        for _ in 0..TIMES {
            self.producer.enqueue_many((0..ROWS).map(|_| job(queue))).await?;
            self.wire.take();
            let queue = QueueName::new(&queue_name(queue))?;
            let claim = ClaimLimited::new(queue, window, ROWS as i64, None)?;
            let claim =
                claim.releasing(closed).verifying(self.history).confirming(self.confirmation);
            let claimed = match self.run(claim).await? {
                LimitedOutcome::Claimed(claimed) if claimed.jobs.len() == ROWS => claimed,
                other => bail!("a {name} ended with {other:?}"),
            };
            self.record(name);
            self.finish(claimed.jobs.iter().map(Finished::completed).collect()).await?;
            closed = claimed.jobs.iter().map(|job| job.receipt.id()).collect();
            window = claimed.window;
        }
        Ok(())
    }
}
