//! Time until the jobs of a killed worker process run again.

use std::time::Duration;

use anyhow::{Context, Result};
use awa::{Client, Worker};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use crate::calls::Times;
use crate::contender::{Contender, Ours, Producer, args, queue_name};
use crate::processes::{Processes, Work, now_us};
use crate::report::Sample;
use crate::scenario::{Bench, SMALL, measured};

pub(crate) const SCENARIO: &str = "killed";
pub(crate) const NOTE: &str = "a worker process is killed with SIGKILL while it runs 1,000 jobs. A call is the time from then to when a job begins in \
    another process. No baseline is measured: the plain table never learns of it.";
/// The queue of these jobs. The leader works the one before it.
const HELD: usize = 1;
/// Jobs that run when their worker is killed.
const JOBS: u64 = 1_000;
/// Time between two kills: the second process has watched the first one's silence for most of it.
const BETWEEN: Duration = Duration::from_secs(25);
/// A job that isn't run again by then never is.
const WITHIN: Duration = Duration::from_secs(180);

pub(crate) async fn run(bench: &mut Bench) -> Result<()> {
    for both in [false, true] {
        for _ in 0..bench.runs_of_long_cases() {
            one(bench, both).await?;
        }
    }
    Ok(())
}

/// `both`: the process that leads the maintenance is killed, too, before it notices the first one's death.
async fn one(bench: &mut Bench, both: bool) -> Result<()> {
    let case = if both { "a worker, and the leader 25 s later" } else { "a worker that leads" };
    if bench.skips(format!("{SCENARIO}: {case}")) {
        return Ok(());
    }
    let place = bench.lab.place().await?;
    let ours = Ours::install(&place, 2).await?;
    let places = JOBS as u32;
    let work = |queues| Work { holds: true, ..Work::new(&place.url, queues, places) };
    let client = ours.client().await?;
    let times = Times::new();
    let cost = measured(&bench.lab, &place, JOBS, || async {
        let leader = if both { Some(start(&work(1)).await?) } else { None };
        let killed = start(&work(2)).await?;
        ours.producer().await?.enqueue(HELD, (0..JOBS).map(|n| args(SMALL, n)).collect()).await?;
        running(&client).await?;
        let (began, mut begins) = mpsc::unbounded_channel();
        let worker = Worker::new(client).queue(&queue_name(HELD), places);
        let worker = worker.fallback(move |_attempt| {
            let _ = began.send(Instant::now());
            async { Ok(()) }
        });
        let worker = worker.start().await?;
        killed.kill().await?;
        let killed_at = Instant::now();
        if let Some(leader) = leader {
            sleep(BETWEEN).await;
            leader.kill().await?;
        }
        for _ in 0..JOBS {
            let begun_at = timeout(WITHIN, begins.recv()).await.context("a job is lost")?;
            times.record(begun_at.context("the worker ended")? - killed_at);
        }
        worker.shutdown(Duration::from_secs(10)).await?;
        Ok(())
    })
    .await?;
    bench.take(Sample::new(SCENARIO, case, Ours::NAME, cost).with_latency(times.latency()));
    bench.lab.clear(place).await
}

async fn start(work: &Work) -> Result<Processes> {
    let mut process = Processes::spawn(1, work)?;
    process.begin(now_us()).await?;
    Ok(process)
}

/// Waits until all jobs run.
async fn running(client: &Client) -> Result<()> {
    let all = async {
        while client.counts(&queue_name(HELD)).await?.running < JOBS as i64 {
            sleep(Duration::from_millis(100)).await;
        }
        anyhow::Ok(())
    };
    timeout(WITHIN, all).await.context("the jobs don't begin")?
}
