//! The soak on Patroni, through a switchover and a killed primary.
//!
//! The first node begins and ends as the primary, so the audit reads the whole surviving history from one replication slot.

mod cluster;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use awa::{Client, Failure, Job, RunningWorker, Worker};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use self::cluster::Cluster;
use super::clock::At;
use super::{Run, Soak, install};
use crate::lab::connect;

const FIRST: usize = 0;
const SECOND: usize = 1;
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(90);

impl Soak {
    pub(super) async fn run_on_patroni(&self, lasts: Duration) -> Result<bool> {
        let mut cluster = Cluster::start(&self.postgres_bin().await?).await?;
        let url = cluster.url();
        let slot = install(&cluster.url_of(FIRST)).await?;
        let mut run = Run::start(self, slot, &url, &url).await?;
        let long = LongJob::start(&url).await?;
        let faults = async {
            let began = Instant::now();
            sleep(lasts / 4).await;
            println!("{}  switchover", At::now());
            cluster.switch_over_to(SECOND).await?;
            cluster.wait_for(FIRST, "Sync Standby").await?;
            // The audit cannot read meanwhile, and does not wait for long.
            sleep((lasts / 8).min(Duration::from_secs(60))).await;
            println!("{}  the primary is killed", At::now());
            cluster.kill(SECOND).await?;
            cluster.wait_for(FIRST, "Leader").await?;
            println!("{}  the standby is the primary; the killed node restarts", At::now());
            cluster.start_node(SECOND)?;
            cluster.wait_for(SECOND, "Sync Standby").await?;
            sleep_until(began + lasts).await;
            Ok(())
        };
        let load =
            self.load([&url, &url], Arc::clone(&run.events), watch::Sender::new(false), faults);
        let told = run.during(load).await?;
        long.finish().await?;
        run.finish(&told, true).await?.verdict(self.seed, 2)
    }

    /// The directory of the PostgreSQL programs that private servers use.
    async fn postgres_bin(&self) -> Result<String> {
        let server = self.server("off")?;
        let find = "select setting from pg_config where name = 'BINDIR'";
        Ok(connect(server.url()).await?.query_one(find, &[]).await?.get(0))
    }
}

/// A handler that runs through both faults, in an installation of its own.
struct LongJob {
    client: Client,
    worker: RunningWorker,
    starts: Arc<AtomicU32>,
    release: watch::Sender<bool>,
}

impl LongJob {
    async fn start(url: &str) -> Result<Self> {
        awa::migrate(url, "long_job").await?;
        let client = Client::connect(url, "long_job").await?;
        client.enqueue(Job::new("long", &())).await?;
        let (starts, release) = (Arc::new(AtomicU32::new(0)), watch::Sender::new(false));
        let (counter, released) = (Arc::clone(&starts), release.subscribe());
        let handler = move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
            let mut released = released.clone();
            async move { released.wait_for(|is_so| *is_so).await.map(drop).map_err(Failure::from) }
        };
        let worker = Worker::new(client.clone()).queue("default", 2).deadline(None);
        let worker = worker.heartbeat_timeout(HEARTBEAT_TIMEOUT).fallback(handler).start().await?;
        Ok(Self { client, worker, starts, release })
    }

    async fn finish(self) -> Result<()> {
        self.release.send_replace(true);
        self.worker.shutdown(HEARTBEAT_TIMEOUT).await?;
        let starts = self.starts.load(Ordering::Relaxed);
        let completed = self.client.counts("default").await?.completed;
        ensure!(
            (starts, completed) == (1, 1),
            "the long job started {starts} times and completed {completed}"
        );
        println!(
            "a handler with a heartbeat timeout of {HEARTBEAT_TIMEOUT:?} ran through both faults"
        );
        Ok(())
    }
}
