//! What a cancellation does to the steps of a handler that is not a workflow, and a death to jobs with one attempt.

use std::future::ready;
use std::sync::Arc;

use awa::worker::{OutcomeKind, StopReason};
use awa::{Failure, JobState};
use tokio::time::{Instant, sleep};

use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::settings::Settings;
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{PROMPT, SECOND};
use crate::fleet::stage::Stage;

const CONCURRENCY: usize = 4;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let settings = Settings {
        concurrency: CONCURRENCY as u32,
        prefetches: true,
        ..Settings::patient(&stage.random)
    };
    let site = Site::open(stage, settings).await?;
    for sees_stop in [false, true] {
        cancel_in_step(&site, sees_stop).await?;
    }
    single_attempts(&site).await?;
    Ok(site)
}

/// After a run of short jobs, handlers stall. The worker's death would fail no job that has not started.
async fn single_attempts(site: &Arc<Site>) -> Checked {
    const SHORT: usize = 28;
    const LEFT: usize = 12;
    let probe = site.probe();
    let begun = Instant::now();
    let ids = site.client.enqueue_many(vec![probe.job().max_attempts(1); SHORT + LEFT]).await?;
    for _ in 0..SHORT {
        let handler = probe.start("start of a short job", site.promptly_since(begun)).await?;
        probe.conclude(handler, Verdict::Succeed).await?;
    }
    let running = probe.starts("filled capacity", CONCURRENCY, site.promptly_since(begun)).await?;
    sleep(PROMPT).await;
    let rows = site.stage.memory.with_world(|world| world.job_rows(|id| ids.contains(&id)));
    let claimed = rows.iter().filter(|row| row.state == JobState::Running).count();
    probe.same("claims of jobs with one attempt", claimed, CONCURRENCY)?;
    let freed_at = Instant::now();
    probe.complete_all(running).await?;
    for _ in CONCURRENCY..LEFT {
        probe
            .complete(probe.start("start on freed capacity", site.promptly_since(freed_at)).await?)
            .await?;
    }
    Ok(())
}

/// The running step is stored unless it has seen the stop. After it, only a cleanup step begins.
async fn cancel_in_step(site: &Arc<Site>, sees_stop: bool) -> Checked {
    let probe = site.probe();
    let handler = probe.launch(probe.job()).await?;
    let attempt = handler.attempt.clone();
    let id = handler.attempt.job();
    let mut cancellation = None;
    let body = async || {
        let client = site.client.clone();
        let asked_at = Instant::now();
        let call = site.process.spawn(async move { client.cancel(&[id], 10 * SECOND).await });
        let stop = (StopReason::Cancelled, site.promptly_since(asked_at));
        cancellation = Some((call, probe.stop("stop in a step", &attempt, stop).await));
        Ok::<_, Failure>(sees_stop && attempt.is_stopping())
    };
    let running = attempt.step("running", body).await;
    let (call, stopped) = probe.found("body of a step", cancellation)?;
    stopped?;
    probe.same("step that has seen a stop", running.is_err(), sees_stop)?;

    let mut begun = Vec::new();
    let mut body = |name| {
        begun.push(name);
        ready(Ok::<_, Failure>(()))
    };
    let next = attempt.step("next", || body("next")).await;
    attempt.cleanup_step("cleanup", || body("cleanup")).await?;
    probe.same("steps after a cancellation", (next.is_err(), begun), (true, vec!["cleanup"]))?;

    let verdict = if sees_stop { Verdict::Succeed } else { Verdict::Stopped };
    let observed = probe.conclude(handler, verdict).await?;
    probe.same("end after a cancellation", observed.outcome.kind(), OutcomeKind::Cancelled)?;
    call.await??;
    probe.reaches(id, JobState::Cancelled, site.promptly_since(observed.at)).await.map(drop)
}
