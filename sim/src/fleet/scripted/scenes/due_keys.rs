//! A unique key takes account of when its job is due.

use std::sync::Arc;

use awa::{EnqueueOutcome, JobState, Until};
use tokio::time::Instant;

use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::window::{SECOND, Window};

/// The job of the next period neither absorbs nor is absorbed by that of the current one.
pub(super) async fn periods(site: &Arc<Site>) -> Checked {
    let current = site.probe();
    let next = site.probe();
    let period = 10 * SECOND;
    let keyed = |job: awa::Job| job.key("period").unique(Until::For(period));
    let sent_at = Instant::now();
    let jobs = [keyed(next.job()).run_in(period), keyed(current.job()), keyed(current.job())];
    let outcomes = site.client.enqueue_keyed(jobs).await?;
    let handler =
        current.start("start in the current period", site.promptly_since(sent_at)).await?;
    let duplicate = EnqueueOutcome::Exists(handler.attempt.job());
    current.same("duplicate in a period", outcomes[2], duplicate)?;
    current.complete(handler).await?;
    let due = site.led(Window::since(sent_at).after(period));
    next.complete(next.start("start in the next period", due).await?).await.map(drop)
}

/// A refresh starts at once although a later job holds its key, and that job keeps its time.
pub(super) async fn later_holder(site: &Arc<Site>, until: Until) -> Checked {
    let later = site.probe();
    let urgent = site.probe();
    let sent_at = Instant::now();
    site.client.enqueue(later.job().key("later").unique(until).run_in(5 * SECOND)).await?;
    let due = site.led(Window::since(sent_at).after(5 * SECOND));
    urgent.complete(urgent.launch(urgent.job().key("later").unique(until)).await?).await?;
    later.complete(later.start("start of a job that has yielded", due).await?).await.map(drop)
}

/// A cancellation by key reaches the holder, the job that has yielded to it, and a spare.
pub(super) async fn cancellation(site: &Arc<Site>, until: Until) -> Checked {
    let probe = site.probe();
    let job = |minutes: u32| probe.job().key("all").unique(until).run_in(60 * minutes * SECOND);
    let yielded = site.client.enqueue(job(30)).await?;
    let mut transaction = site.stage.memory.transaction().await;
    let holder = site.client.enqueue(job(20)).tx(&mut transaction).await?;
    let spare = site.client.enqueue(job(10)).await?;
    transaction.commit()?;
    site.client.cancel_by_key(&probe.row(holder)?.kind, "all", SECOND).await?;
    for id in [yielded, holder, spare] {
        probe.same("cancellation by key", probe.row(id)?.state, JobState::Cancelled)?;
    }
    Ok(())
}
