//! Each due time of a schedule starts one job, however many workers declare the schedule.

use std::sync::Arc;

use awa::NewSchedule;
use tokio::time::{Instant, sleep_until};

use crate::fleet::scripted::deployment::Deployment;
use crate::fleet::scripted::desk::Handler;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::{Cron, SCHEDULE, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::window::{PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

const MINUTE_US: i64 = 60_000_000;

/// Consecutive `round`s go through the options.
pub(super) async fn play(stage: &Arc<Stage>, round: u64) -> Checked<Arc<Site>> {
    let random = &stage.random;
    let (catch_up, skips_overlap) = match round % 4 {
        0 => (random.pick(&[0, 1]), false),
        1 => (2, false),
        2 => (5, false),
        _ => (2, true),
    };
    let cron = Cron { catch_up, skips_overlap };
    let site =
        Site::open(stage, Settings { cron: Some(cron), ..Settings::patient(random) }).await?;
    let (name, number) = SCHEDULE;
    let probe = Probe { site: Arc::clone(&site), number };
    let now = site.client.database_time().await?.unix_us();
    let minute = |n: i64| awa::Instant::from_unix_us((now / MINUTE_US + n) * MINUTE_US);
    let pass = |n: i64| sleep_until(probe.local(minute(n)) + 5 * SECOND);

    let rival = Deployment::start(&site).await?;
    let slow = fired(&probe, "one job per due time", minute(1)).await?;
    if !cron.skips_overlap {
        probe.complete(fired(&probe, "overlapping run", minute(2)).await?).await?;
    }
    pass(2).await;
    probe.is_waiting(if cron.skips_overlap { "skipped run" } else { "one job per due time" })?;
    probe.complete(slow).await?;

    rival.shut_down(25 * SECOND).check(&probe, site.promptly_since(Instant::now())).await?;
    site.shut_down(&probe).await?;
    pass(5).await;
    let begun = Instant::now();
    site.deploy().await?;
    let missed = if cron.skips_overlap { 1 } else { cron.catch_up.clamp(1, 3) };
    let running = probe.starts("catch-up", missed as usize, site.promptly_since(begun)).await?;
    let mut due = Vec::from_iter(running.iter().filter_map(|handler| handler.attempt.due_at()));
    due.sort();
    probe.same("catch-up", due, (6 - i64::from(missed)..6).map(minute).collect())?;
    probe.complete_all(running).await?;

    site.client.pause_schedule(name, "operator").await?;
    // Only a notification tells the worker of this schedule in time.
    sleep_until(probe.local(minute(6)) - random.millis(1_000..=3_000)).await;
    let added = site.probe();
    site.client.set_schedule("added", NewSchedule::new("* * * * *", "UTC", added.job())).await?;
    added.complete(fired(&added, "run of an added schedule", minute(6)).await?).await?;
    site.client.remove_schedule("added").await?;
    pass(6).await;
    probe.is_waiting("paused schedule")?;
    site.client.resume_schedule(name).await?;
    probe.complete(fired(&probe, "run of a resumed schedule", minute(7)).await?).await?;
    Ok(site)
}

/// A worker that has lost a race for a due time is a second late for the next.
async fn fired(probe: &Probe, what: &'static str, due: awa::Instant) -> Checked<Handler> {
    let handler = probe.start(what, Window::at(probe.local(due)).or_later(SECOND + PROMPT)).await?;
    probe.same(what, handler.attempt.due_at(), Some(due)).map(|()| handler)
}
