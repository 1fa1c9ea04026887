//! Jobs with unique keys wait for their turn and for open producers, and replace each other.

use std::sync::Arc;

use awa::engine::Step;
use awa::worker::OutcomeKind::{Cancelled, OutOfTurn};
use awa::{Error, Failure, JobState, Until, UserError};
use tokio::time::{Instant, sleep};

use crate::fleet::scripted::connection::Connection;
use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::Settings;
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{POLL, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let site = Site::open(stage, Settings::patient(&stage.random)).await?;
    turns(&site, stage.random.pick(&[Until::InTurn, Until::Replaced])).await?;
    replacement(&site).await?;
    begun_steps(&site).await?;
    own_key(&site).await?;
    next_page(&site).await?;
    open_producer(&site, stage.random.pick(&[Until::InTurn, Until::Started])).await?;
    super::due_keys::periods(&site).await?;
    super::due_keys::later_holder(&site, stage.random.pick(&[Until::InTurn, Until::Started]))
        .await?;
    super::due_keys::cancellation(&site, stage.random.pick(&[Until::InTurn, Until::Started]))
        .await?;
    Ok(site)
}

/// Expects the job to be deferred for so many seconds. Returns when it is claimed again.
async fn deferred(
    probe: &Probe,
    what: &'static str,
    window: Window,
    seconds: u32,
) -> Checked<Window> {
    let observed = probe.denial(what, window, (OutOfTurn, JobState::Scheduled)).await?;
    probe.same(what, observed.outcome.delay(), Some(seconds * SECOND))?;
    Ok(probe.site.led(Window::since(observed.at).after(seconds * SECOND)))
}

async fn turns(site: &Arc<Site>, until: Until) -> Checked {
    let (first, second) = (site.probe(), site.probe());
    let handler = first.launch(first.job().key("turn").unique(until)).await?;
    let sent_at = Instant::now();
    site.client.enqueue(second.job().key("turn").unique(until)).await?;
    let mut due = site.promptly_since(sent_at);
    for seconds in [1, 2, 4] {
        due = deferred(&second, "out of turn", due, seconds).await?;
    }
    first.complete(handler).await?;
    site.trap(|step| matches!(step, Step::TakeTurn { .. }))?;
    let due = deferred(&second, "unknown turn", due, 1).await?;
    let handler = second.start("start in turn", due).await?;
    second.same("attempt number", handler.attempt.number(), 1)?;
    second.complete(handler).await.map(drop)
}

async fn replacement(site: &Arc<Site>) -> Checked {
    let (old, new, sent_at) = (site.probe(), site.probe(), Instant::now());
    let keyed = |probe: &Probe| probe.job().key("latest").unique(Until::Replaced);
    site.client.enqueue(keyed(&old).run_in(3 * SECOND)).await?;
    let due = site.led(Window::since(sent_at).after(3 * SECOND));
    let handler = new.launch(keyed(&new)).await?;
    old.denial("replaced job", due, (Cancelled, JobState::Cancelled)).await?;
    new.complete(handler).await.map(drop)
}

/// A job that has begun its steps is not replaced. It takes turns with the newer job.
async fn begun_steps(site: &Arc<Site>) -> Checked {
    let (old, new) = (site.probe(), site.probe());
    let keyed = |probe: &Probe| probe.job().key("begun").unique(Until::Replaced);
    let handler = old.launch(keyed(&old)).await?;
    let id = handler.attempt.job();
    handler.attempt.step("step", || std::future::ready(Ok::<_, Failure>(()))).await?;
    let snoozed_at = old.conclude(handler, Verdict::Snooze(3 * SECOND)).await?.at;
    old.reaches(id, JobState::Scheduled, site.promptly_since(snoozed_at)).await?;
    let due = site.led(Window::since(snoozed_at).after(3 * SECOND));
    let handler = new.launch(keyed(&new)).await?;
    let due = deferred(&old, "job with steps behind a newer job", due, 1).await?;
    new.complete(handler).await?;
    old.complete(old.start("start of a job with steps", due).await?).await.map(drop)
}

/// A follow-up with the key that its own job holds would be dropped, so each way to enqueue one fails.
async fn own_key(site: &Arc<Site>) -> Checked {
    let probe = site.probe();
    let job = probe.job().key("own").unique(Until::Done);
    let handler = probe.launch(job.clone()).await?;
    let connection = Connection { memory: site.stage.memory.clone(), loses: None };
    let mut transaction = handler.attempt.begin(connection).await?;
    let results = [
        transaction.enqueue(job.clone()).await.map(drop),
        transaction.enqueue_many([job.clone()]).await.map(drop),
        transaction.enqueue_keyed([job]).await.map(drop),
    ];
    for result in results {
        let error = result.as_ref().err().and_then(Error::as_user_error);
        probe.holds("own key", matches!(error, Some(UserError::OwnKey { .. })), &result)?;
    }
    transaction.rollback().await?;
    probe.complete(handler).await.map(drop)
}

/// The handler's own job absorbs only an enqueue with the same args. Any other fails, and stores none of its jobs.
async fn next_page(site: &Arc<Site>) -> Checked {
    let probe = site.probe();
    let other = site.probe();
    let keyed = |probe: &Probe| probe.job().key("pages").unique(Until::Done);
    let handler = probe.launch(keyed(&probe)).await?;
    let own_key = UserError::OwnKey { job: handler.attempt.job() };
    for (jobs, expected) in [
        (vec![keyed(&probe)], Ok(vec![handler.attempt.job()])),
        (vec![keyed(&other)], Err(Some(&own_key))),
        (vec![other.job(), keyed(&other)], Err(Some(&own_key))),
    ] {
        let client = site.client.clone();
        let enqueued = handler.call(async move { client.enqueue_many(jobs).await }).await;
        let enqueued = probe.found("call of a handler", enqueued)?;
        probe.same(
            "next page",
            enqueued.as_ref().cloned().map_err(Error::as_user_error),
            expected,
        )?;
    }
    sleep(POLL).await;
    other.is_waiting("job of a failed enqueue")?;
    probe.complete(handler).await.map(drop)
}

/// A job is deferred twice for an open producer. It then starts, and a copy sees the commit.
async fn open_producer(site: &Arc<Site>, until: Until) -> Checked {
    let (probe, sent_at) = (site.probe(), Instant::now());
    let job = probe.job().key("busy").unique(until);
    let id = site.client.enqueue(job.clone().run_in(SECOND)).await?;
    let mut due = site.led(Window::since(sent_at).after(SECOND));
    let mut transaction = site.stage.memory.transaction().await;
    site.client.enqueue(job).tx(&mut transaction).await?;
    for _ in 0..2 {
        due = deferred(&probe, "open producer", due.or_later(PROMPT), 1).await?;
    }
    let handler = probe.start("start with a successor", due.or_later(PROMPT)).await?;
    probe.same("start with a successor", handler.attempt.job(), id)?;
    let window = site.promptly_since(handler.started_at).or_later(PROMPT);
    let due = deferred(&probe, "successor", window, 1).await?;
    probe.complete(handler).await?;
    transaction.commit()?;
    let handler = probe.start("start of a successor", due).await?;
    probe.holds("start of a successor", handler.attempt.job() != id, &id)?;
    probe.complete(handler).await.map(drop)
}
