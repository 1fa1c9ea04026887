//! A worker uses all of its concurrency and no more, in order of priority, and prefetches short jobs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use awa::worker::OutcomeKind;
use awa::{JobId, JobRow, JobState};
use tokio::time::{Instant, sleep};

use crate::fleet::scripted::desk::Handler;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::{SIDE_QUEUE, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{POLL, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

pub(super) async fn concurrency(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let concurrency = stage.random.pick(&[1, 2, 5]);
    let site =
        Site::open(stage, Settings { concurrency, ..Settings::patient(&stage.random) }).await?;
    let (probe, capacity) = (site.probe(), concurrency as usize);
    site.idle().await;
    let sent_at = Instant::now();
    let ids = site.client.enqueue_many(vec![probe.job(); capacity + 4]).await?;
    let mut running =
        probe.starts("filled capacity", capacity, site.promptly_since(sent_at)).await?;
    let first = BTreeSet::from_iter(running.iter().map(|handler| handler.attempt.job()));
    probe.same("oldest jobs first", first, ids[..capacity].iter().copied().collect())?;
    side_queue(&site).await?;
    for id in &ids[capacity..] {
        sleep(stage.random.millis(600..=3_000)).await;
        probe.is_waiting("full worker")?;
        probe.same("claims of a full worker", claimed(&site, &ids).len(), capacity)?;
        probe.same("next job", replace(&probe, &mut running).await?, *id)?;
    }
    priorities(&probe, running).await?;
    Ok(site)
}

/// Completes the oldest handler, and returns the job that starts instead.
async fn replace(probe: &Probe, running: &mut VecDeque<Handler>) -> Checked<JobId> {
    let freed = probe.complete(probe.found("handler", running.pop_front())?).await?;
    let next = probe.start("start on freed capacity", freed.or_later(PROMPT)).await?;
    let id = next.attempt.job();
    running.push_back(next);
    Ok(id)
}

/// A full queue does not hold up another queue, which has a concurrency of its own.
async fn side_queue(site: &Arc<Site>) -> Checked {
    let (probe, sent_at) = (site.probe(), Instant::now());
    let (name, concurrency) = SIDE_QUEUE;
    site.client.enqueue_many(vec![probe.job().queue(name); concurrency as usize + 1]).await?;
    let window = site.promptly_since(sent_at);
    let mut running =
        probe.starts("start beside a full queue", concurrency as usize, window).await?;
    sleep(POLL).await;
    probe.is_waiting("full worker")?;
    replace(&probe, &mut running).await?;
    probe.complete_all(running).await
}

/// Urgent jobs go first, except in every eighth claim.
async fn priorities(probe: &Probe, mut running: VecDeque<Handler>) -> Checked {
    let client = &probe.site.client;
    let lowly = client.enqueue_many(vec![probe.job().priority(4); 4]).await?;
    client.enqueue_many(vec![probe.job().priority(1); 12]).await?;
    let mut is_lowly = Vec::new();
    for _ in 0..16 {
        sleep(SECOND).await;
        is_lowly.push(lowly.contains(&replace(probe, &mut running).await?));
    }
    let early = is_lowly[..12].iter().filter(|is_lowly| **is_lowly).count();
    probe.holds("priorities", (1..=2).contains(&early), &is_lowly)?;
    probe.complete_all(running).await
}

fn claimed(site: &Site, ids: &[JobId]) -> Vec<JobRow> {
    let rows = site.stage.memory.with_world(|world| world.job_rows(|id| ids.contains(&id)));
    rows.into_iter().filter(|row| row.state == JobState::Running).collect()
}

/// After a run of short jobs, handlers stall. What was prefetched is released, and loses no attempt.
pub(super) async fn prefetch(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    const SHORT: usize = 28;
    const LEFT: usize = 12;
    let concurrency = stage.random.pick(&[1, 4, 4, 4]);
    let settings = Settings { concurrency, ..Settings::patient(&stage.random) };
    let site = Site::open(stage, settings).await?;
    let (probe, capacity, begun) = (site.probe(), concurrency as usize, Instant::now());
    let ids = site.client.enqueue_many(vec![probe.job(); SHORT + LEFT]).await?;
    for _ in 0..SHORT {
        let handler = probe.start("start of a short job", site.promptly_since(begun)).await?;
        probe.conclude(handler, Verdict::Succeed).await?;
    }
    let stalled_at = Instant::now();
    let running = probe.starts("filled capacity", capacity, site.promptly_since(begun)).await?;
    sleep(PROMPT).await;
    probe.is_waiting("full worker")?;
    let rows = claimed(&site, &ids);
    let prefetched = rows.len().saturating_sub(capacity);
    probe.same("prefetch", prefetched > 0, settings.prefetches && concurrency > 1)?;
    let mut claims = BTreeMap::<_, u32>::new();
    rows.iter().for_each(|row| *claims.entry(row.attempted_at).or_default() += 1);
    // Two consecutive claims can read the same time.
    let fit = claims.values().all(|jobs| *jobs <= 2 * settings.claim_batch_size);
    probe.holds("claim batch size", fit, &claims)?;

    let shutdown = if stage.random.percent(50) { Some(site.retire()?) } else { None };
    let shutdown = shutdown.map(|worker| worker.shut_down(25 * SECOND));
    let (what, window) = match shutdown {
        Some(_) => ("release of a prefetched job in a shutdown", Window::at(Instant::now())),
        None => ("release of a prefetched job", Window::at(stalled_at + SECOND).or_later(PROMPT)),
    };
    for _ in 0..prefetched {
        probe.denial(what, window, (OutcomeKind::Released, JobState::Available)).await?;
    }
    sleep(POLL).await;
    probe.same("claims of a full worker", claimed(&site, &ids).len(), capacity)?;
    let freed_at = Instant::now();
    probe.complete_all(running).await?;
    if let Some(shutdown) = shutdown {
        shutdown.check(&probe, site.promptly_since(freed_at)).await?;
        site.deploy().await?;
    }
    for _ in capacity..LEFT {
        let handler = probe.start("start after a release", site.promptly_since(freed_at)).await?;
        probe.same("attempt number", handler.attempt.number(), 1)?;
        probe.complete(handler).await?;
    }
    Ok(site)
}
