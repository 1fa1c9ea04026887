//! Limits, rates and pauses hold jobs back for exactly as long as they must.
//!
//! Groups go by a job's number, so each probe has its own.

use std::sync::Arc;

use awa::{Halt, JobState, Limit, Limits, OutcomeKind, Rate};
use tokio::time::{Instant, sleep};

use super::deaths::crash;
use super::recovery::cancelled_before_its_claim;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::settings::{QUEUE, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{POLL, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let site = Site::open(stage, Settings::patient(&stage.random)).await?;
    queue_pauses(&site).await?;
    concurrency(&site).await?;
    rates(&site, true).await?;
    rates(&site, false).await?;
    site.client.set_limits(QUEUE, grouped().running(20)).await?;
    group_pauses(&site).await?;
    cancelled_before_its_claim(&site.probe(), None).await?;
    queue_pauses(&site).await?;
    site.client.remove_limits(QUEUE).await?;
    for _ in 0..2 {
        let probe = site.probe();
        site.idle().await;
        probe.complete(probe.launch(probe.job()).await?).await?;
    }
    site.client.set_limits(QUEUE, Limits::new().rate(Rate::per_minute(6))).await?;
    expiry(&site).await?;
    site.client.set_limits(QUEUE, Limits::new().order_by_arg("number").halt_on_failure()).await?;
    halts(&site).await?;
    Ok(site)
}

/// Jobs that expire during a deploy or before their rescue don't start, and leave the rate to the job behind them.
async fn expiry(site: &Arc<Site>) -> Checked {
    let stale = site.probe();
    let fresh = site.probe();
    let cancelled = (OutcomeKind::Cancelled, JobState::Cancelled);
    site.shut_down(&stale).await?;
    let ids = site.client.enqueue_many(vec![stale.job().expires_in(2 * SECOND); 5]).await?;
    site.client.enqueue(fresh.job().expires_in(20 * SECOND)).await?;
    sleep(3 * SECOND).await;
    let deployed_at = Instant::now();
    site.deploy().await?;
    site.expect_election();
    let window = Window::since(deployed_at).or_later(POLL + PROMPT);
    for _ in 0..5 {
        stale.denial("expiry during a deploy", window, cancelled).await?;
    }
    let handler = fresh.start("start behind expired jobs", window).await?;
    // The worker's death would lose any outcome that it has not stored yet.
    let stored = Window::since(deployed_at).or_later(POLL + PROMPT);
    for id in ids {
        stale.reaches(id, JobState::Cancelled, stored).await?;
    }

    let rescue = crash(&fresh, &handler, true).await?;
    fresh.denial("expiry before a rescue", rescue, cancelled).await.map(drop)
}

/// A death fails a head with one attempt. Its halt outlasts a deploy, and ends with a retry or a resumption.
async fn halts(site: &Arc<Site>) -> Checked {
    let probe = site.probe();
    let client = &site.client;
    let key = probe.number.to_string();
    sleep(10 * SECOND).await;
    let head = probe.launch(probe.job().max_attempts(1)).await?;
    let failed = head.attempt.job();
    let next = client.enqueue_many(vec![probe.job(); 2]).await?;
    let rescue = crash(&probe, &head, true).await?;
    probe.reaches(failed, JobState::Failed, rescue).await?;
    site.shut_down(&probe).await?;
    site.deploy().await?;
    site.expect_election();
    sleep(3 * POLL).await;
    probe.is_waiting("halt after a failure")?;
    let halted = client.halted_keys(QUEUE, 9).await?.pop().map(|it| (it.key, it.halt));
    probe.same("halt after a failure", halted, Some((key.clone(), Halt::Failed(failed))))?;

    let retried_at = Instant::now();
    client.retry(failed).await?;
    let head = probe.start("start of a retried head", site.promptly_since(retried_at)).await?;
    probe.same("start of a retried head", head.attempt.job(), failed)?;
    client.pause_key(QUEUE, None, &key).await?;
    probe.complete(head).await?;
    for (job, verdict) in next.into_iter().zip([Verdict::Permanent, Verdict::Succeed]) {
        sleep(3 * POLL).await;
        probe.is_waiting("halted key")?;
        let resumed_at = Instant::now();
        client.resume_key(QUEUE, None, &key).await?;
        let window = site.promptly_since(resumed_at).or_later(2 * POLL);
        let head = probe.start("start after a key's resumption", window).await?;
        probe.same("start after a key's resumption", head.attempt.job(), job)?;
        probe.conclude(head, verdict).await?;
    }
    Ok(())
}

fn grouped() -> Limits {
    Limits::new().group_by_arg("number")
}

async fn queue_pauses(site: &Arc<Site>) -> Checked {
    let (probe, client) = (site.probe(), &site.client);
    let end = client.database_time().await?.after(site.random().millis(3_000..=6_000).into());
    client.pause(Some(QUEUE), "operator", "a drill", Some(awa::system_time(end))).await?;
    client.enqueue(probe.job()).await?;
    let window = Window::at(probe.local(end)).or_later(POLL + PROMPT);
    probe.complete(probe.start("start after a timed pause", window).await?).await?;

    client.pause(Some(QUEUE), "operator", "a drill", None).await?;
    client.enqueue(probe.job()).await?;
    site.idle().await;
    let asked_at = Instant::now();
    client.resume(Some(QUEUE)).await?;
    let handler = probe.start("start after a resume", site.promptly_since(asked_at)).await?;
    probe.complete(handler).await.map(drop)
}

async fn concurrency(site: &Arc<Site>) -> Checked {
    let probe = site.probe();
    site.client.set_limits(QUEUE, grouped().running(2)).await?;
    site.idle().await;
    let sent_at = Instant::now();
    site.client.enqueue_many(vec![probe.job(); 7]).await?;
    let mut running = probe.starts("filled limit", 2, site.promptly_since(sent_at)).await?;
    for commits in [false, true, false, true] {
        site.idle().await;
        let handler = probe.found("handler", running.pop_front())?;
        let freed =
            if commits { probe.commit(handler).await? } else { probe.complete(handler).await? };
        running.push_back(probe.start("start within a limit", site.promptly(freed)).await?);
    }
    site.idle().await;
    let asked_at = Instant::now();
    site.client.set_limits(QUEUE, grouped().running(3)).await?;
    running
        .push_back(probe.start("start after a raised limit", site.promptly_since(asked_at)).await?);
    probe.complete_all(running).await
}

/// After its burst, each group or the whole queue starts one job per period.
async fn rates(site: &Arc<Site>, is_per_group: bool) -> Checked {
    let (per_minute, burst) = (site.random().pick(&[24, 80]), site.random().pick(&[1, 2]));
    let limit = Limit::new(None, Some(Rate::per_minute(per_minute).burst(burst)));
    let (what, limits, groups) = if is_per_group {
        ("group rate", grouped().each_group(limit), 2)
    } else {
        ("queue rate", grouped().total(limit), 1)
    };
    site.client.set_limits(QUEUE, limits).await?;
    site.idle().await;
    let (probes, sent_at) = (Vec::from_iter((0..groups).map(|_| site.probe())), Instant::now());
    site.client.enqueue_many(probes.iter().flat_map(|probe| vec![probe.job(); 5])).await?;
    let first = site.promptly_since(sent_at);
    for started in 1..=5_u32 {
        let window = first.after(60 * SECOND / per_minute * started.saturating_sub(burst));
        for probe in &probes {
            probe.complete(probe.start(what, window).await?).await?;
        }
    }
    Ok(())
}

async fn group_pauses(site: &Arc<Site>) -> Checked {
    let (paused, other, client) = (site.probe(), site.probe(), &site.client);
    let (span, asked_at) = (site.random().millis(2_500..=6_000), Instant::now());
    client.pause_group(QUEUE, &paused.number.to_string(), span).await?;
    let end = site.promptly_since(asked_at).after(span);
    client.enqueue(paused.job().max_attempts(1)).await?;
    other.complete(other.launch(other.job()).await?).await?;
    let handler = paused.start("start after a group's timed pause", end).await?;

    let failed_at = paused.conclude(handler, Verdict::PauseGroup(span)).await?.at;
    let end = site.promptly_since(failed_at).after(span);
    sleep(PROMPT).await;
    client.enqueue(paused.job()).await?;
    paused.complete(paused.start("start after a handler's pause", end).await?).await.map(drop)
}
