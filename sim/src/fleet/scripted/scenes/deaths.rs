//! The leader rescues the jobs of a dead worker, charges the right ones, and workers isolate suspects.

use std::sync::Arc;

use awa::worker::{OutcomeKind, StopReason};
use awa::{JobId, JobState};
use tokio::time::{Instant, sleep, sleep_until};

use crate::fleet::scripted::desk::Handler;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::{HEARTBEAT_TIMEOUT, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{POLL, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let site = Site::open(stage, Settings::patient(&stage.random)).await?;
    let (probe, single) = (site.probe(), site.probe());
    let once = single.launch(single.job().max_attempts(1)).await?;
    let first = [probe.launch(probe.job()).await?, probe.launch(probe.job()).await?];
    for value in [0, 1] {
        for handler in &first {
            handler.attempt.progress(&(handler.attempt.job().0 + value))?;
        }
        sleep(SECOND + PROMPT).await;
    }

    let rescue = crash(&probe, &first[0], stage.random.percent(50)).await?;
    let second = probe.starts("start after a death", 2, rescue).await?;
    for Handler { attempt, .. } in &second {
        let found = (attempt.number(), attempt.checkpoint()?);
        probe.same("first death", found, (2, Some(attempt.job().0 + 1)))?;
    }
    single.reaches(once.attempt.job(), JobState::Failed, rescue).await?;

    let rescue = crash(&probe, &second[0], stage.random.percent(50)).await?;
    let (mut suspect, mut blamed) = (probe.start("start of a suspect", rescue).await?, None);
    check_charge(&probe, &suspect, blamed)?;
    check_isolation(&probe).await?;
    if stage.random.percent(60) {
        let died_at = Instant::now();
        // A worker that is only dropped clears its start marker.
        let rescue = crash(&probe, &suspect, true).await?;
        blamed = Some(suspect.attempt.job());
        suspect = probe.start("start of a suspect", Window { earliest: died_at, ..rescue }).await?;
        check_charge(&probe, &suspect, blamed)?;
        sleep_until(rescue.latest).await;
        check_isolation(&probe).await?;
    }
    let (freed_at, freed) = (Instant::now(), suspect.attempt.job());
    probe.same("running until it returns", suspect.conclude(Verdict::Succeed), true)?;
    let last =
        probe.start("start of a suspect", site.led(Window::at(freed_at)).or_later(SECOND)).await?;
    check_charge(&probe, &last, blamed)?;
    probe.reaches(freed, JobState::Completed, Window::at(Instant::now()).or_later(PROMPT)).await?;
    site.desk.with_inbox(probe.number, |inbox| inbox.outcomes.clear());
    probe.complete(last).await?;
    Ok(site)
}

/// A worker whose attempts are overdue and whose heartbeat is late counts as dead, without 30 s of silence.
pub(super) async fn past_the_deadline(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let settings = Settings {
        deadline: Some(5 * SECOND),
        slow_deadline: Some(5 * SECOND),
        has_typed_handler: false,
        heartbeat_timeout: HEARTBEAT_TIMEOUT,
        maintains: false,
        ..Settings::draw(&stage.random)
    };
    let site = Site::open(stage, settings).await?;
    let probe = site.probe();
    let mut handler = probe.launch(probe.job()).await?;
    for _ in 0..2 {
        let overdue = Window::at(handler.started_at + 10 * SECOND - PROMPT).or_later(15 * SECOND);
        crash(&probe, &handler, true).await?;
        handler = probe.start("start after an overdue death", overdue).await?;
        check_charge(&probe, &handler, None)?;
    }
    probe.complete(handler).await?;
    Ok(site)
}

/// Kills or drops the worker, and starts another. Returns when its jobs must start again.
pub(super) async fn crash(probe: &Probe, running: &Handler, kills: bool) -> Checked<Window> {
    let site = &probe.site;
    let (health, worker, died_at) = (site.health()?, site.retire()?, Instant::now());
    probe.note("its worker dies");
    if kills {
        worker.process.kill();
    }
    drop(worker);
    let stop = (StopReason::Shutdown, Window::at(died_at));
    probe.stop("stop in a dropped worker", &running.attempt, stop).await?;
    probe.same("live after a death", health.is_live(), false)?;
    site.deploy().await?;
    site.expect_election();
    let extra = site.settings.heartbeat_timeout - HEARTBEAT_TIMEOUT;
    // A heartbeat may be 5 s old, and a worker is unresponsive after 30 s without one.
    let earliest = died_at + extra + 25 * SECOND;
    Ok(Window { earliest, latest: died_at + 2 * extra + 45 * SECOND })
}

/// The second suspect is snoozed while the first runs.
async fn check_isolation(probe: &Probe) -> Checked {
    sleep(2 * POLL).await;
    probe.is_waiting("one suspect at a time")?;
    let seen =
        probe.site.desk.with_inbox(probe.number, |inbox| std::mem::take(&mut inbox.outcomes));
    let seen = Vec::from_iter(seen.iter().map(|seen| (seen.outcome.kind(), seen.outcome.delay())));
    let are_snoozes = seen.iter().all(|seen| *seen == (OutcomeKind::Snoozed, Some(SECOND)));
    probe.holds("snoozed suspect", are_snoozes && !seen.is_empty(), &seen)
}

/// After its first death, a job loses an attempt only if it was the running suspect.
fn check_charge(
    probe: &Probe,
    Handler { attempt, .. }: &Handler,
    blamed: Option<JobId>,
) -> Checked {
    let is_blamed = blamed == Some(attempt.job());
    let what = if is_blamed { "blamed suspect" } else { "uncounted death" };
    probe.same(what, attempt.number(), 2 + i16::from(is_blamed))
}
