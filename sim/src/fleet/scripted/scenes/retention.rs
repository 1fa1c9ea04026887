//! The leader rotates and prunes by the worker's retention, and deletes unused keys.

use std::sync::Arc;
use std::time::Duration;

use awa::{JobId, Maintenance, Until};
use tokio::time::sleep;

use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::{QUEUE, Settings};
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::SECOND;
use crate::fleet::stage::Stage;

const MINUTE: Duration = Duration::from_secs(60);

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let maintenance = Maintenance {
        completed_retention: 15 * MINUTE,
        failed_retention: 45 * MINUTE,
        dead_letter_retention: 90 * MINUTE,
    };
    let site =
        Site::open(stage, Settings { maintenance, ..Settings::patient(&stage.random) }).await?;
    site.client.keep_dead_letters(QUEUE, false).await?;
    let probe = site.probe();
    let handler = probe.launch(probe.job().key("unused").unique(Until::Done)).await?;
    let completed = handler.attempt.job();
    probe.complete(handler).await?;
    let handler = probe.launch(probe.job()).await?;
    let failed = handler.attempt.job();
    let ended = site.client.database_time().await?;
    probe.conclude(handler, Verdict::Permanent).await?;
    let kept = kept_until(&probe, completed, ended, maintenance.completed_retention).await?;
    probe.holds("prune of a completed job", kept >= maintenance.completed_retention / 2, &kept)?;
    let kept = kept_until(&probe, failed, ended, maintenance.failed_retention).await?;
    probe.holds("prune of a failed job", kept >= maintenance.failed_retention, &kept)?;

    let stored = site.client.retention().await?;
    let expected = [maintenance.failed_retention, maintenance.dead_letter_retention].map(Some);
    probe.same("stored retention", [stored.failed, stored.dead_letter], expected)?;
    let counts = site.client.counts(QUEUE).await?;
    probe.same("pruned counts", [counts.pruned_other, counts.pruned_failed], [1, 1])?;
    probe.same("unused keys", site.dumped("job_keys"), Vec::new())?;
    Ok(site)
}

/// Hurries the database's clock until a job is pruned. Returns how long after `ended` that was.
async fn kept_until(
    probe: &Probe,
    id: JobId,
    ended: awa::Instant,
    retention: Duration,
) -> Checked<Duration> {
    let memory = &probe.site.stage.memory;
    loop {
        let age = Duration::from(memory.with_world(|world| world.now).since(ended));
        if probe.row(id).is_err() {
            return Ok(age);
        }
        probe.holds("timely prune", age < retention + 20 * MINUTE, &age)?;
        memory.with_world(|world| world.now = world.now.after((3 * MINUTE).into()));
        // The leader looks at the rings at least every 10 s.
        sleep(11 * SECOND).await;
    }
}
