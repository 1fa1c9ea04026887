//! One fault at a chosen point: a claim or an outcome that is lost, late or rolled back.

use std::sync::Arc;

use awa::JobState;
use awa::engine::Step;
use awa::worker::{OutcomeKind, StopReason};
use tokio::time::{Instant, sleep, sleep_until};

use crate::fleet::network::{Effect, Loss};
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::{QUEUE, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{HEARTBEAT_EVERY, POLL, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

const DEADLINE: std::time::Duration = std::time::Duration::from_secs(60);

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let settings = Settings {
        deadline: Some(DEADLINE),
        slow_deadline: Some(DEADLINE),
        heartbeat_timeout: 20 * SECOND,
        maintains: false,
        ..Settings::draw(&stage.random)
    };
    let site = Site::open(stage, settings).await?;
    for fault in 0..12 {
        sleep_until(site.recovered_at()).await;
        site.idle().await;
        let probe = &site.probe();
        match fault {
            0 => cancelled_before_its_claim(probe, None).await,
            1 => cancelled_during_its_claim(probe).await,
            2 => shutdown_during_a_claim(probe).await,
            3 => shutdown_in_an_outage(probe).await,
            4 => lost_claim_response(probe).await,
            5 => failover_loses_a_claim(probe).await,
            6 => failover_loses_an_outcome(probe, false).await,
            7 => failover_loses_an_outcome(probe, true).await,
            8 => cancelled_before_its_claim(probe, Some(Loss::Request)).await,
            9 => cancelled_before_its_claim(probe, Some(Loss::Response)).await,
            10 => unstored_past_the_deadline(probe).await,
            _ => unstored_after_a_cancellation(probe).await,
        }?;
    }
    Ok(site)
}

const fn claims(step: &Step) -> bool {
    matches!(step, Step::ClaimReady { .. })
}

const fn closes(step: &Step) -> bool {
    matches!(step, Step::CloseAttempts { .. })
}

/// The job starts in `window` with this attempt number, and succeeds.
async fn reruns(probe: &Probe, what: &'static str, window: Window, number: i16) -> Checked {
    let handler = probe.start(what, window).await?;
    probe.same(what, handler.attempt.number(), number)?;
    probe.complete(handler).await.map(drop)
}

/// The worker ends the attempt without a start, even if it `loses` a message in doing so.
pub(super) async fn cancelled_before_its_claim(probe: &Probe, loses: Option<Loss>) -> Checked {
    let (site, client, other) = (&probe.site, &probe.site.client, probe.site.probe());
    client.pause(Some(QUEUE), "operator", "a drill", None).await?;
    let ids = client.enqueue_many([probe.job(), other.job()]).await?;
    // A worker reacts to at most one resume per second, in which the leader could run the request.
    site.idle().await;
    let mut transaction = site.stage.memory.transaction().await;
    client.cancel(&ids[..1], SECOND).tx(&mut transaction).await?;
    transaction.commit()?;
    if let Some(loss) = loses {
        site.set_trap(|step| matches!(step, Step::SettleRequests { .. }), Effect::Lose(loss))?;
    }
    let asked_at = Instant::now();
    client.resume(Some(QUEUE)).await?;
    let window = site.promptly_since(asked_at).or_later(SECOND + PROMPT);
    reruns(&other, "start beside a cancelled job", window, 1).await?;
    probe.reaches(ids[0], JobState::Cancelled, window).await?;
    probe.is_waiting("cancellation before a claim")?;
    probe.same("unused trap", site.has_trap()?, false)
}

async fn cancelled_during_its_claim(probe: &Probe) -> Checked {
    let (site, sent_at) = (&probe.site, Instant::now());
    site.set_trap(claims, Effect::Delay(SECOND))?;
    let ids = [site.client.enqueue(probe.job()).await?];
    sleep(PROMPT).await;
    site.client.cancel(&ids, 10 * SECOND).await?;
    let window = Window::at(sent_at + SECOND).or_later(PROMPT);
    let cancelled = (OutcomeKind::Cancelled, JobState::Cancelled);
    probe.denial("cancellation during a claim", window, cancelled).await.map(drop)
}

async fn shutdown_during_a_claim(probe: &Probe) -> Checked {
    let (site, sent_at) = (&probe.site, Instant::now());
    site.set_trap(claims, Effect::Delay(SECOND))?;
    site.client.enqueue(probe.job()).await?;
    sleep(PROMPT).await;
    let shutdown = site.retire()?.shut_down(25 * SECOND);
    site.deploy().await?;
    let window = Window::at(sent_at + SECOND).or_later(PROMPT);
    let released = (OutcomeKind::Released, JobState::Available);
    probe.denial("shutdown during a claim", window, released).await?;
    shutdown.check(probe, window).await?;
    reruns(probe, "start after a shutdown", window, 1).await
}

/// A shutdown gives up when its time is over, and reports the outcomes that it could not store.
async fn shutdown_in_an_outage(probe: &Probe) -> Checked {
    let (site, grace) = (&probe.site, SECOND * probe.site.random().pick(&[2, 12]));
    let handler = probe.launch(probe.job()).await?;
    site.disconnect().await?;
    probe.conclude(handler, Verdict::Succeed).await?;
    let (mut shutdown, begun) = (site.retire()?.shut_down(grace), Instant::now());
    let result = shutdown.result(probe, Window::at(begun + grace.max(8 * SECOND))).await?;
    probe.same("shutdown in an outage", result.err().and_then(|e| e.unstored()), Some(1))?;
    site.deploy().await?;
    let rescue = Window { earliest: begun + 25 * SECOND, latest: begun + 45 * SECOND };
    reruns(probe, "start after a failed shutdown", rescue, 2).await
}

async fn lost_claim_response(probe: &Probe) -> Checked {
    let (site, sent_at) = (&probe.site, Instant::now());
    site.set_trap(claims, Effect::Lose(Loss::Response))?;
    site.with_worker(|worker| worker.excuse())?;
    site.client.enqueue(probe.job()).await?;
    let window = site.promptly_since(sent_at).or_later(HEARTBEAT_EVERY + POLL);
    reruns(probe, "start after a lost claim", window, 1).await?;
    probe.same("unused trap", site.has_trap()?, false)
}

/// Returns when the worker must have noticed.
fn fail_over(site: &Site, standby: &awa::testing::World) -> Checked<Window> {
    site.stage.memory.fail_over(standby);
    site.with_worker(|worker| worker.excuse())?;
    site.reconnect()?;
    Ok(Window::at(Instant::now()).or_later(2 * HEARTBEAT_EVERY))
}

async fn failover_loses_a_claim(probe: &Probe) -> Checked {
    let (site, sent_at) = (&probe.site, Instant::now());
    site.client.enqueue(probe.job().run_in(SECOND)).await?;
    let standby = site.stage.memory.with_world(|world| world.clone());
    let due = site.led(Window::since(sent_at).after(SECOND));
    let handler = probe.start("start at the run time", due).await?;
    let noticed = fail_over(site, &standby)?;
    let stop = (StopReason::LeaseLost, noticed);
    probe.stop("stop after a failover", &handler.attempt, stop).await?;
    let kind = probe.conclude(handler, Verdict::Stopped).await?.outcome.kind();
    probe.same("stop after a failover", kind, OutcomeKind::Interrupted)?;
    reruns(probe, "start after a failover", site.promptly(noticed), 1).await
}

/// The worker releases the job when it notices, or when it `shuts_down` before that.
async fn failover_loses_an_outcome(probe: &Probe, shuts_down: bool) -> Checked {
    let site = &probe.site;
    let handler = probe.launch(probe.job()).await?;
    let standby = site.stage.memory.with_world(|world| world.clone());
    probe.complete(handler).await?;
    sleep(PROMPT).await;
    let noticed = fail_over(site, &standby)?;
    if shuts_down {
        site.shut_down(probe).await?;
        site.deploy().await?;
    }
    reruns(probe, "start after a lost outcome", noticed.or_later(POLL), 1).await
}

/// The leader ends an overdue attempt of a live worker, after leaving it 5 s to do so itself.
async fn unstored_past_the_deadline(probe: &Probe) -> Checked {
    let (site, sent_at) = (&probe.site, Instant::now());
    let handler = probe.launch(probe.job()).await?;
    let overdue = Window::since(sent_at).after(DEADLINE + 5 * SECOND);
    sleep(DEADLINE - SECOND).await;
    site.set_trap(closes, Effect::Block)?;
    site.with_worker(|worker| worker.excuse())?;
    probe.conclude(handler, Verdict::Permanent).await?;
    let handler =
        probe.start("start after a missed deadline", overdue.or_later(15 * SECOND)).await?;
    probe.same("start after a missed deadline", handler.attempt.number(), 2)?;
    site.remove_trap()?;
    site.reconnect()?;
    probe.complete(handler).await.map(drop)
}

/// The leader ends a cancelled attempt by force, once its worker's lease would have stopped it.
async fn unstored_after_a_cancellation(probe: &Probe) -> Checked {
    let site = &probe.site;
    let handler = probe.launch(probe.job()).await?;
    let (id, asked_at) = (handler.attempt.job(), Instant::now());
    site.set_trap(closes, Effect::Block)?;
    site.with_worker(|worker| worker.excuse())?;
    let mut transaction = site.stage.memory.transaction().await;
    site.client.cancel(&[id], SECOND).tx(&mut transaction).await?;
    transaction.commit()?;
    let stop = (StopReason::Cancelled, site.led(Window::since(asked_at)));
    probe.stop("stop after a cancellation", &handler.attempt, stop).await?;
    probe.conclude(handler, Verdict::Cancelled).await?;
    let forced = Window { earliest: asked_at + 20 * SECOND, latest: asked_at + 45 * SECOND };
    probe.reaches(id, JobState::Cancelled, forced).await?;
    probe.timely("forced cancellation", Instant::now(), forced)?;
    site.remove_trap()?;
    site.reconnect()
}
