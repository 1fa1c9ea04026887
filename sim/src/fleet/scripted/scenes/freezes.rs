//! A worker that was frozen during a claim does not start a job that it may have lost.

use std::sync::Arc;
use std::time::Duration;

use awa::JobState;
use awa::engine::Step;
use awa::worker::OutcomeKind;
use tokio::time::{Instant, sleep};

use crate::fleet::network::Effect;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::settings::{HEARTBEAT_TIMEOUT, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::window::{PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

/// The freeze outlasts either the claim's deadline by 5 s, or the heartbeat lease.
pub(super) async fn play(stage: &Arc<Stage>, deadline: Option<Duration>) -> Checked<Arc<Site>> {
    let settings = Settings {
        deadline,
        slow_deadline: deadline,
        has_typed_handler: false,
        heartbeat_timeout: HEARTBEAT_TIMEOUT,
        maintains: true,
        ..Settings::draw(&stage.random)
    };
    let site = Site::open(stage, settings).await?;
    let (probe, process) = (site.probe(), site.with_worker(|worker| worker.process.clone())?);
    site.idle().await;
    site.set_trap(|step| matches!(step, Step::ClaimReady { .. }), Effect::Delay(SECOND))?;
    site.client.enqueue(probe.job()).await?;
    sleep(PROMPT).await;
    process.set_frozen(true);
    sleep(deadline.map_or(HEARTBEAT_TIMEOUT, |deadline| deadline + 5 * SECOND)).await;
    process.set_frozen(false);
    let thawed = Window::at(Instant::now()).or_later(PROMPT);
    probe
        .denial("claim before a freeze", thawed, (OutcomeKind::Released, JobState::Available))
        .await?;
    site.reconnect()?;
    let handler = probe.start("start after a freeze", site.promptly(thawed)).await?;
    probe.same("attempt number", handler.attempt.number(), 1)?;
    probe.complete(handler).await?;
    Ok(site)
}
