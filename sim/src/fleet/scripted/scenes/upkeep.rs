//! What a worker does besides running jobs: heartbeats, reports, lane discovery and leadership.

use std::sync::Arc;

use awa::JobTimes;
use tokio::time::{Instant, sleep};

use crate::fleet::scripted::deployment::Deployment;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::{DEFAULT_DEADLINE, Kind, QUEUE, SIDE_QUEUE, Settings};
use crate::fleet::scripted::site::{ELECTION, Site};
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{HEARTBEAT_EVERY, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let deadline = Some(DEFAULT_DEADLINE);
    let settings = Settings { maintains: true, deadline, ..Settings::patient(&stage.random) };
    let site = Site::open(stage, settings).await?;
    let probe = site.probe();
    failed_start(&probe).await?;
    idle(&probe).await?;
    reports(&probe).await?;
    busy_handler(&probe).await?;
    new_lanes(&probe).await?;
    flood(&probe).await?;
    handover(&probe).await?;
    Ok(site)
}

/// A worker that cannot start returns an error, and leaves no row.
async fn failed_start(probe: &Probe) -> Checked {
    let site = &probe.site;
    let worker = || site.settings.worker(site.client.clone(), &site.desk, site.process.id);
    for worker in [
        worker().queue("undeclared", 1),
        worker().queue(QUEUE, 1),
        worker().claim_batch_size(0),
        worker().deadline(Some(std::time::Duration::ZERO)),
        worker().heartbeat_timeout(19 * SECOND),
        worker().cron("stray", "* * * * *", "UTC", probe.job().queue("undeclared")),
    ] {
        probe.same("invalid worker starts", worker.start().await.is_ok(), false)?;
    }
    probe.same("listed after a failed start", probe.listed(&site.process).await?, None)
}

/// However often a handler reports progress, it is written once per second.
async fn busy_handler(probe: &Probe) -> Checked {
    let (site, sent_at) = (&probe.site, Instant::now());
    let handler = probe.launch(probe.job()).await?;
    let deadline = probe.found("deadline", handler.attempt.deadline())?;
    probe.timely("default deadline", deadline, Window::since(sent_at).after(DEFAULT_DEADLINE))?;
    sleep(20 * SECOND).await;
    let before = site.with_worker(|worker| worker.network.transactions())?;
    for value in 0..100 {
        handler.attempt.progress(&value)?;
        sleep(SECOND / 10).await;
    }
    let sent = site.with_worker(|worker| worker.network.transactions())? - before;
    probe.holds("transactions for progress", sent <= 11 + 20, &sent)?;
    probe.complete(handler).await.map(drop)
}

/// An idle leader stays ready, with few transactions.
async fn idle(probe: &Probe) -> Checked {
    let site = &probe.site;
    let sent = || site.with_worker(|worker| worker.network.transactions());
    sleep(20 * SECOND).await;
    let before = sent()?;
    for _ in 0..60 {
        sleep(SECOND).await;
        let health = site.health()?;
        let is_fresh = health.last_heartbeat() <= HEARTBEAT_EVERY + PROMPT;
        probe.holds("heartbeats", is_fresh && health.is_ready(), &health.to_string())?;
    }
    let sent = sent()? - before;
    probe.holds("transactions of an idle worker", sent < 120, &sent)?;
    let queues = Vec::from_iter(site.client.workers().await?.into_iter().flat_map(|w| w.queues));
    probe.same("listed queues", queues, [SIDE_QUEUE.0, QUEUE].map(str::to_owned).to_vec())
}

async fn times(site: &Site) -> Checked<JobTimes> {
    let queues = site.client.queues().await?.into_iter();
    let mut served = queues.filter(|status| status.queue.as_str() == QUEUE);
    Ok(served.find_map(|mut status| status.times.remove(Kind::Plain.name())).unwrap_or_default())
}

/// The sum of a column of all reports.
fn reported(site: &Site, column: &str) -> u64 {
    let rows = site.dumped("time_reports").join(" ");
    let arrays = rows.split(' ').filter_map(|cell| cell.strip_prefix(column));
    let numbers = arrays.flat_map(|array| array.split(|c: char| !c.is_ascii_digit()));
    numbers.filter_map(|number| number.parse::<u64>().ok()).sum()
}

/// Run and wait times are reported once: within a minute, and at a shutdown.
async fn reports(probe: &Probe) -> Checked {
    let site = &probe.site;
    for verdict in [Verdict::Succeed, Verdict::Permanent, Verdict::Permanent] {
        let handler = probe.launch(probe.job()).await?;
        sleep(4 * SECOND).await;
        probe.conclude(handler, verdict).await?;
    }
    sleep(60 * SECOND + HEARTBEAT_EVERY).await;
    let JobTimes { run, wait } = times(site).await?;
    probe.same("reported times", [run.count(), wait.count()], [3, 3])?;
    let is_run_right = run.percentile(50).is_some_and(|t| (4 * SECOND..=5 * SECOND).contains(&t));
    let is_wait_right = wait.percentile(100).is_some_and(|time| time < PROMPT);
    probe.holds("reported times", is_run_right && is_wait_right, &(run, wait))?;
    let outcomes = ["completed=", "retried=", "failed="].map(|column| reported(site, column));
    probe.same("reported outcomes", outcomes, [1, 0, 2])?;
    probe.complete(probe.launch(probe.job()).await?).await?;
    site.shut_down(probe).await?;
    probe.same("times reported at a shutdown", times(site).await?.run.count(), 4)?;
    site.deploy().await
}

async fn new_lanes(probe: &Probe) -> Checked {
    let site = &probe.site;
    site.idle().await;
    site.client.declare_queue(QUEUE, 2).await?;
    let sent_at = Instant::now();
    site.client.enqueue(probe.job().shard(1)).await?;
    let handler = probe.start("start in a new lane", site.promptly_since(sent_at).or_later(SECOND));
    probe.complete(handler.await?).await?;
    site.idle().await;
    probe.complete(probe.launch(probe.job().shard(1)).await?).await.map(drop)
}

/// A worker that stops listening for a second during a flood of notifications misses no job.
async fn flood(probe: &Probe) -> Checked {
    let site = &probe.site;
    site.with_worker(|worker| worker.network.miss_notifications())?;
    site.idle().await;
    // More than the 24 that make a worker stop listening.
    for _ in 0..32 {
        site.client.notify_workers(QUEUE).await?;
    }
    sleep(SECOND * 3 / 5).await;
    probe.complete(probe.launch(probe.job()).await?).await?;
    site.idle().await;
    probe.complete(probe.launch(probe.job()).await?).await.map(drop)
}

/// One worker leads. When it shuts down, the other takes over and promotes due jobs.
async fn handover(probe: &Probe) -> Checked {
    let site = &probe.site;
    let stats = |worker: &Deployment| worker.worker.maintenance().map(|service| service.stats());
    let old = site.retire()?;
    site.deploy().await?;
    sleep(ELECTION).await;
    let leads = [stats(&old), site.with_worker(stats)?].map(|stats| stats.map(|s| s.leading));
    probe.same("one leader", leads, [Some(true), Some(false)])?;
    old.shut_down(25 * SECOND).check(probe, site.promptly_since(Instant::now())).await?;
    site.expect_election();
    let sent_at = Instant::now();
    site.client.enqueue(probe.job().run_in(SECOND)).await?;
    let due = site.led(Window::since(sent_at).after(SECOND));
    probe.complete(probe.start("start after a handover", due).await?).await?;
    let found = site.with_worker(stats)?.map(|stats| (stats.leading, stats.promoted));
    probe.same("new leader", found, Some((true, 1)))
}
