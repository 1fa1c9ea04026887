//! What changes when the same failure repeats: the backoff, the errors kept, and whether it counts.

use std::sync::Arc;

use awa::engine::Payload;
use awa::worker::{OutcomeKind, StopReason};
use awa::{JobState, Selection};
use tokio::time::{Instant, sleep_until};

use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::settings::{HEARTBEAT_TIMEOUT, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{HEARTBEAT_EVERY, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

const BACKOFF_CAP: std::time::Duration = std::time::Duration::from_secs(24 * 3_600);

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let settings =
        Settings { heartbeat_timeout: HEARTBEAT_TIMEOUT, ..Settings::patient(&stage.random) };
    let site = Site::open(stage, settings).await?;
    failures(&site).await?;
    lost_leases(&site).await?;
    Ok(site)
}

/// The backoff doubles up to its cap, and the newest 16 errors are kept.
async fn failures(site: &Arc<Site>) -> Checked {
    let probe = site.probe();
    let mut handler = probe.launch(probe.job().max_attempts(25)).await?;
    let id = handler.attempt.job();
    for failed in 0..20 {
        let observed = probe.conclude(handler, Verdict::Retry).await?;
        let (backoff, delay) =
            ((SECOND * (1 << failed)).min(BACKOFF_CAP), observed.outcome.delay());
        let is_right = delay.is_some_and(|delay| (backoff..=backoff * 5 / 4).contains(&delay));
        probe.holds("growing backoff", is_right, &(failed, delay))?;
        probe.reaches(id, JobState::Retryable, site.promptly_since(observed.at)).await?;
        site.client.jobs(Selection::ids([id])).reschedule(None).await?;
        handler = probe.start("start after a promotion", site.promptly_since(observed.at)).await?;
    }
    let errors = Payload::parse(handler.attempt.payload()).errors();
    let kept = Vec::from_iter(errors.iter().filter_map(|entry| entry.attempt));
    probe.same("errors kept", kept, (5..=20).collect())?;
    probe.complete(handler).await.map(drop)
}

/// A lost lease costs a job no attempt, until it happens for the third time in one worker.
async fn lost_leases(site: &Arc<Site>) -> Checked {
    let probe = site.probe();
    let mut handler = probe.launch(probe.job()).await?;
    let free = (OutcomeKind::Interrupted, 1);
    for expected in [free, free, (OutcomeKind::Failed, 2)] {
        sleep_until(site.recovered_at()).await;
        let latest = Instant::now() + HEARTBEAT_TIMEOUT + PROMPT;
        let lost = Window { earliest: latest - HEARTBEAT_EVERY - 2 * PROMPT, latest };
        site.disconnect().await?;
        probe
            .stop("stop after a lost lease", &handler.attempt, (StopReason::LeaseLost, lost))
            .await?;
        let observed = probe.conclude(handler, Verdict::Stopped).await?;
        site.reconnect()?;
        handler =
            probe.start("start after an interruption", site.promptly_since(observed.at)).await?;
        let found = (observed.outcome.kind(), handler.attempt.number());
        probe.same("repeated lease loss", found, expected)?;
    }
    probe.complete(handler).await.map(drop)
}
