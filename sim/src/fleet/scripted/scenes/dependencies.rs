//! Jobs that wait for parents and batches.

use std::sync::Arc;

use awa::engine::Step;
use awa::worker::OutcomeKind::{Cancelled, Snoozed};
use awa::{JobId, JobState};
use tokio::time::{Instant, sleep};

use crate::fleet::scripted::life::{Company, Life};
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::Settings;
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{SECOND, Window};
use crate::fleet::stage::Stage;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let site = Site::open(stage, Settings::patient(&stage.random)).await?;
    after_a_life(&site).await?;
    after_two_parents(&site).await?;
    after_a_retried_parent(&site).await?;
    after_a_batch(&site).await?;
    after_a_bare_batch(&site).await?;
    super::signals::after_the_end(&site).await?;
    Ok(site)
}

/// However its parent ends, a child learns of that promptly.
async fn after_a_life(site: &Arc<Site>) -> Checked {
    let (mut parent, child) = (Life::served(site, Company::Shared), site.probe());
    let (tracked, due) = parent.track().await?;
    let id = site.client.track(child.job().after([tracked.handle()])).await?.id();
    let effects = parent.live(due).await?;
    if parent.state() != JobState::Completed {
        return stopped(&child, id, effects).await;
    }
    let handler = child.start("start after a parent", effects).await?;
    let parents = Vec::from_iter(handler.attempt.parents().await?.iter().map(awa::Tracked::id));
    child.same("parents", parents, vec![parent.id()])?;
    child.complete(handler).await.map(drop)
}

/// The child is cancelled without being claimed, so no observer sees it.
async fn stopped(child: &Probe, id: JobId, window: Window) -> Checked {
    let what = "child of an unsuccessful parent";
    let row = child.reaches(id, JobState::Cancelled, window).await?;
    child.same(what, row.run_lease.0, 0)?;
    child.timely(what, child.local(child.found(what, row.finalized_at)?), window)
}

/// The second parent commits its success itself.
async fn after_two_parents(site: &Arc<Site>) -> Checked {
    let (parent, child, sent_at) = (site.probe(), site.probe(), Instant::now());
    let parents = [site.client.track(parent.job()).await?, site.client.track(parent.job()).await?];
    site.client.track(child.job().after(parents.iter().map(awa::Tracked::handle))).await?;
    let window = site.promptly_since(sent_at);
    parent.complete(parent.start("start of a tracked job", window).await?).await?;
    let last = parent.start("start of a tracked job", window).await?;
    site.idle().await;
    let handler =
        child.start("start after a committed parent", site.promptly(parent.commit(last).await?));
    child.complete(handler.await?).await.map(drop)
}

async fn after_a_retried_parent(site: &Arc<Site>) -> Checked {
    let (parent, child, client) = (site.probe(), site.probe(), &site.client);
    let sent_at = Instant::now();
    let tracked = client.track(parent.job()).await?;
    let id = client.track(child.job().after([tracked.handle()])).await?.id();
    let handler = parent.start("start of a tracked job", site.promptly_since(sent_at)).await?;

    site.idle().await;
    let asked_at = Instant::now();
    site.promote(id).await?;
    let waiting = (Snoozed, JobState::WaitingExternal);
    child.denial("promoted child", site.promptly_since(asked_at), waiting).await?;

    site.idle().await;
    let failed = Window::at(parent.conclude(handler, Verdict::Permanent).await?.at);
    child.reaches(id, JobState::Cancelled, site.promptly(failed)).await?;

    site.idle().await;
    let (cancelled, asked_at) = ((Cancelled, JobState::Cancelled), Instant::now());
    client.retry(id).await?;
    child
        .denial("retried child of a failed parent", site.promptly_since(asked_at), cancelled)
        .await?;

    site.idle().await;
    let asked_at = Instant::now();
    client.jobs(awa::Selection::ids([tracked.id()])).retry().only_selected().await?;
    let handler = parent.start("start after a retry", site.promptly_since(asked_at)).await?;
    client.retry(id).await?;
    child.denial("child of a retried parent", site.promptly_since(asked_at), waiting).await?;
    // A poll meanwhile would be the next outcome, and too early.
    sleep(8 * SECOND).await;
    site.trap(|step| matches!(step, Step::ReadParents { .. }))?;
    let due = site.promptly(parent.complete(handler).await?);
    let due = postponed(&child, "child of unreadable parents", id, due).await?;
    let handler = child.start("start after a retried parent", due).await?;
    child.same("attempt number", handler.attempt.number(), 1)?;
    child.complete(handler).await.map(drop)
}

/// The worker asks again in 5 s. Returns when that is due.
async fn postponed(
    child: &Probe,
    what: &'static str,
    id: JobId,
    window: Window,
) -> Checked<Window> {
    let observed = child.denial(what, window, (Snoozed, JobState::Scheduled)).await?;
    child.same(what, observed.outcome.delay(), Some(5 * SECOND))?;
    child.reaches(id, JobState::Scheduled, child.site.promptly_since(observed.at)).await?;
    Ok(child.site.led(Window::since(observed.at).after(5 * SECOND)))
}

/// A follow-up starts when the last member has finished, even if that member failed or was added.
async fn after_a_batch(site: &Arc<Site>) -> Checked {
    let (member, follow_up, sent_at) = (site.probe(), site.probe(), Instant::now());
    let batch = site.client.batch(vec![member.job(); 2]).then(follow_up.job()).await?;
    let mut running = member.starts("start of a member", 2, site.promptly_since(sent_at)).await?;
    site.idle().await;
    let added_at = Instant::now();
    running[0].attempt.add_members("more", [member.job()]).await?;
    running.push_back(member.start("start of a member", site.promptly_since(added_at)).await?);
    let mut ended_at = added_at;
    for handler in running {
        site.idle().await;
        follow_up.is_waiting("unfinished batch")?;
        let verdict = site.random().pick(&[Verdict::Succeed, Verdict::Permanent]);
        ended_at = member.conclude(handler, verdict).await?.at;
    }
    let handler = follow_up.start("start of a follow-up", site.promptly_since(ended_at)).await?;
    let found = handler.attempt.batch().await?.map(|batch| batch.handle());
    follow_up.same("batch of a follow-up", found, Some(batch.handle()))?;
    follow_up.complete(handler).await.map(drop)
}

/// A batch without a follow-up starts its dependant only if every member has succeeded.
async fn after_a_bare_batch(site: &Arc<Site>) -> Checked {
    let member = site.probe();
    let child = site.probe();
    let sent_at = Instant::now();
    let batch = site.client.batch([member.job()]).await?;
    let id = site.client.track(child.job().after([batch.handle()])).await?.id();
    let handler = member.start("start of a member", site.promptly_since(sent_at)).await?;
    site.idle().await;
    if site.random().percent(50) {
        let failed_at = member.conclude(handler, Verdict::Permanent).await?.at;
        return stopped(&child, id, site.promptly_since(failed_at)).await;
    }
    let due = site.promptly(member.complete(handler).await?);
    child.complete(child.start("start after a batch", due).await?).await.map(drop)
}
