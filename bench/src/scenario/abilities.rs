//! A job's whole life with each ability that it can use, beside a plain job.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use awa::{Attempt, Client, Job, Prepared, Selection, Until, Worker, tokio_postgres};
use tokio::sync::Mutex;

use crate::contender::{Contender, KIND, Ours, args, queue_name};
use crate::lab::connect;
use crate::report::Sample;
use crate::scenario::{Bench, SMALL, measured};

pub(crate) const SCENARIO: &str = "abilities";
pub(crate) const NOTE: &str = "jobs are enqueued in batches of 500; then a worker of 16 places runs them. A handler that \
    stores a row does so on a connection of its own.";
/// The share of the bench's jobs: one in so many.
const SHARE: u64 = 5;
const BATCH: u64 = 500;
const PLACES: u32 = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ability {
    None,
    Tagged,
    Key,
    Deadline,
    Progress,
    Moved,
    /// Each handler stores a row in a transaction of its own, and then succeeds.
    OwnRow,
    /// Each handler commits a row together with its success.
    OwnRowWithSuccess,
}

impl Ability {
    const ALL: [Self; 8] = [
        Self::None,
        Self::Tagged,
        Self::Key,
        Self::Deadline,
        Self::Progress,
        Self::Moved,
        Self::OwnRow,
        Self::OwnRowWithSuccess,
    ];

    const fn name(self) -> &'static str {
        match self {
            Self::None => "a plain job",
            Self::Tagged => "a tag and metadata",
            Self::Key => "a unique key until it is done",
            Self::Deadline => "a deadline of its own",
            Self::Progress => "leaves its progress",
            Self::Moved => "moved to another queue",
            Self::OwnRow => "its handler stores a row",
            Self::OwnRowWithSuccess => "its handler stores a row with its success",
        }
    }

    async fn enqueue(self, client: &Client, numbers: std::ops::Range<u64>) -> Result<()> {
        let job = |n| -> Result<Job> {
            let job = Job::from_json(KIND, args(SMALL, n)).queue(&queue_name(0));
            Ok(match self {
                Self::Tagged => job.tag("vip").metadata("request", n.into()),
                Self::Key => job.key(&format!("order-{n}")).unique(Until::Done),
                Self::Deadline => job.deadline(Duration::from_secs(60)),
                Self::None
                | Self::Progress
                | Self::Moved
                | Self::OwnRow
                | Self::OwnRowWithSuccess => job,
            })
        };
        let jobs = numbers.map(job).collect::<Result<Vec<_>>>()?;
        if self == Self::Key {
            client.enqueue_keyed(jobs).await?;
        } else {
            client.enqueue_many(jobs).await?;
        }
        Ok(())
    }

    async fn handle(self, attempt: Attempt, own: Arc<Connections>) -> Result<(), awa::Failure> {
        const STORE: &str = "insert into own (job) values ($1)";
        match self {
            Self::None | Self::Tagged | Self::Key | Self::Deadline | Self::Moved => {}
            Self::Progress => attempt.progress(&attempt.job().0)?,
            Self::OwnRow => {
                let connection = own.take().await;
                connection.0.execute(STORE, &[&attempt.job().0]).await?;
                own.give(connection).await;
            }
            Self::OwnRowWithSuccess => {
                let (mut postgres, mut prepared) = own.take().await;
                let transaction = attempt.begin((&mut postgres, &mut prepared)).await?;
                transaction.execute(STORE, &[&attempt.job().0]).await?;
                transaction.commit().await?;
                own.give((postgres, prepared)).await;
            }
        }
        Ok(())
    }
}

/// The handlers' own connections, one for each place.
struct Connections(Mutex<Vec<(tokio_postgres::Client, Prepared)>>);

impl Connections {
    async fn make(url: &str) -> Result<Self> {
        let mut all = Vec::new();
        for _ in 0..PLACES {
            all.push((connect(url).await?, Prepared::default()));
        }
        Ok(Self(Mutex::new(all)))
    }

    #[allow(clippy::expect_used)]
    async fn take(&self) -> (tokio_postgres::Client, Prepared) {
        self.0.lock().await.pop().expect("there is one for each place")
    }

    async fn give(&self, connection: (tokio_postgres::Client, Prepared)) {
        self.0.lock().await.push(connection);
    }
}

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for _ in 0..bench.runs {
        for ability in Ability::ALL {
            one(bench, ability).await?;
        }
    }
    Ok(())
}

async fn one(bench: &mut Bench, ability: Ability) -> Result<()> {
    if bench.skips(format!("{SCENARIO}: {}", ability.name())) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let contender = Ours::install(&place, 2).await?;
    connect(&place.url).await?.batch_execute("create table own (job bigint primary key)").await?;
    let jobs = (bench.jobs / SHARE).max(1);
    let cost = measured(&bench.lab, &place, jobs, || async {
        let client = contender.client().await?;
        for first in (0..jobs).step_by(BATCH as usize) {
            ability.enqueue(&client, first..jobs.min(first + BATCH)).await?;
        }
        let queue = queue_name(usize::from(ability == Ability::Moved));
        if ability == Ability::Moved {
            let all = client.jobs(Selection::all().queue(&queue_name(0)));
            all.move_to(Some(&queue), None).await?;
        }
        let own = Arc::new(Connections::make(&place.url).await?);
        let worker = Worker::new(client).queue(&queue, PLACES);
        let worker = worker.fallback(move |attempt| ability.handle(attempt, Arc::clone(&own)));
        let worker = worker.start().await?;
        let mut watch = worker.watch();
        watch.wait_for(|stats| stats.completed >= jobs).await.context("the worker ended")?;
        worker.shutdown(Duration::from_secs(10)).await?;
        Ok(())
    })
    .await?;
    bench.take(Sample::new(SCENARIO, ability.name(), Ours::NAME, cost));
    bench.lab.clear(place).await
}
