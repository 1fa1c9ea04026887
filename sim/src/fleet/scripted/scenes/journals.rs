//! Steps, waits and transactions in situations that a job's random life does not reach.

use std::sync::Arc;
use std::time::Duration;

use awa::engine::Step;
use awa::worker::OutcomeKind;
use awa::workflow::{PromiseOutcome, SignalOutcome};
use awa::{Attempt, Failure, JobState, StepError, Until};
use tokio::time::{Instant, sleep, timeout};

use crate::fleet::scripted::mismatch::Checked;
use crate::fleet::scripted::probe::Probe;
use crate::fleet::scripted::settings::Settings;
use crate::fleet::scripted::site::Site;
use crate::fleet::scripted::verdict::Verdict;
use crate::fleet::scripted::window::{POLL, PROMPT, SECOND, Window};
use crate::fleet::stage::Stage;

const DEADLINE: Duration = Duration::from_secs(15);

pub(super) async fn play(stage: &Arc<Stage>) -> Checked<Arc<Site>> {
    let settings = Settings {
        deadline: Some(DEADLINE),
        slow_deadline: Some(DEADLINE),
        has_typed_handler: false,
        ..Settings::draw(&stage.random)
    };
    let site = Site::open(stage, settings).await?;
    keyed_steps(&site.probe()).await?;
    grouped_steps(&site.probe()).await?;
    abandoned_transaction(&site.probe()).await?;
    overlapping_waits(&site.probe()).await?;
    cancelled_wait(&site.probe()).await?;
    open_sender(&site.probe()).await?;
    step_in_an_outage(&site.probe()).await?;
    Ok(site)
}

async fn step(attempt: &Attempt) -> Result<u64, StepError> {
    attempt.step("step", || std::future::ready(Ok::<_, Failure>(1))).await
}

/// A job whose key promises a later run cannot replay steps. Any other job's success is recorded.
async fn keyed_steps(probe: &Probe) -> Checked {
    for (until, expected) in [(Until::InTurn, Err(true)), (Until::Replaced, Ok(1))] {
        let handler = probe.launch(probe.job().key(&format!("{until:?}")).unique(until)).await?;
        let found = step(&handler.attempt).await.map_err(|error| error.failure().is_permanent());
        probe.same("step of a keyed job", found, expected)?;
        let id = handler.attempt.job();
        if found.is_ok() {
            probe.complete(handler).await?;
        } else {
            let observed = probe.conclude(handler, Verdict::Succeed).await?;
            probe.reaches(id, JobState::Failed, probe.site.promptly_since(observed.at)).await?;
        }
        let outcome = probe.site.client.workflow(id).await?.result().and_then(|r| r.outcome());
        probe.same(
            "outcome of a journal",
            outcome,
            found.ok().map(|_| PromiseOutcome::Completed),
        )?;
    }
    Ok(())
}

/// Concurrent steps share a write. If that is lost, each is still stored with its own value.
async fn grouped_steps(probe: &Probe) -> Checked {
    let (site, handler) = (&probe.site, probe.launch(probe.job()).await?);
    let attempt = &handler.attempt;
    step(attempt).await?;
    site.trap(|step| matches!(step, Step::WriteSteps { .. }))?;
    let run =
        |name, value: u64| attempt.step(name, move || std::future::ready(Ok::<_, Failure>(value)));
    let found = tokio::try_join!(run("a", 2), run("b", 3), run("c", 4))?;
    probe.same("grouped steps", (found, site.has_trap()?), ((2, 3, 4), false))?;
    let steps = site.client.workflow(attempt.job()).await?.steps;
    let mut stored = Vec::from_iter(steps.iter().map(|step| (&*step.name, step.value.as_deref())));
    stored.sort_unstable();
    let expected = [("a", "2"), ("b", "3"), ("c", "4"), ("step", "1")];
    probe.same(
        "grouped steps",
        stored,
        expected.map(|(name, json)| (name, Some(json))).to_vec(),
    )?;
    probe.complete(handler).await.map(drop)
}

/// A dropped transaction does not fail an attempt whose last transaction is rolled back.
async fn abandoned_transaction(probe: &Probe) -> Checked {
    let (memory, handler) = (&probe.site.stage.memory, probe.launch(probe.job()).await?);
    drop(handler.attempt.begin(memory).await?);
    handler.attempt.begin(memory).await?.rollback().await?;
    probe.complete(handler).await.map(drop)
}

/// A job waits until its last wait in place ends, which may be after its first deadline.
async fn overlapping_waits(probe: &Probe) -> Checked {
    let handler = probe.launch(probe.job()).await?;
    let (attempt, long) = (&handler.attempt, 3 * DEADLINE);
    let (first, second) = (attempt.signal("first").await?, attempt.signal("second").await?);
    let begun = Instant::now();
    let shorter = async {
        first.wait_in_place::<u64>(SECOND).await?;
        sleep(PROMPT).await;
        probe.same("overlapping waits", probe.row(attempt.job())?.state, JobState::WaitingExternal)
    };
    let (shorter, value) = tokio::join!(shorter, second.wait_in_place::<u64>(long));
    shorter.and(probe.same("long wait in place", value?, None))?;
    probe.timely(
        "long wait in place",
        Instant::now(),
        Window::at(begun + long).or_later(PROMPT),
    )?;
    probe.same("overlapping waits", probe.row(attempt.job())?.state, JobState::Running)?;
    probe.complete(handler).await.map(drop)
}

async fn cancelled_wait(probe: &Probe) -> Checked {
    let (site, handler) = (&probe.site, probe.launch(probe.job()).await?);
    let (signal, ids) = (handler.attempt.signal("never").await?, [handler.attempt.job()]);
    let (client, asked_at) = (site.client.clone(), Instant::now() + SECOND);
    let cancel = site.process.spawn(async move {
        sleep(SECOND).await;
        client.cancel(&ids, 5 * SECOND).await
    });
    let found = signal.wait_in_place::<u64>(DEADLINE).await.map_err(|e| e.failure().clone());
    probe.same("cancelled wait in place", found, Err(Failure::stopped()))?;
    probe.timely(
        "cancelled wait in place",
        Instant::now(),
        Window::at(asked_at).or_later(PROMPT),
    )?;
    let kind = probe.conclude(handler, Verdict::Stopped).await?.outcome.kind();
    cancel.await??;
    probe.same("cancelled wait in place", kind, OutcomeKind::Cancelled)
}

/// A wait does not time out under a sender whose transaction is open, and gets its value later.
async fn open_sender(probe: &Probe) -> Checked {
    let (site, handler) = (&probe.site, probe.launch(probe.job()).await?);
    let signal = handler.attempt.signal("late").await?;
    let mut transaction = site.stage.memory.transaction().await;
    let sent = site.client.signal(signal.token(), &7).tx(&mut transaction).await?;
    probe.same("signal", sent, SignalOutcome::Accepted)?;
    let found = signal.wait::<u64>(Duration::ZERO).await.map_err(|error| error.failure().delay());
    probe.same("wait behind a sender", found, Err(Some(SECOND)))?;
    let suspended_at = probe.conclude(handler, Verdict::Succeed).await?.at;
    transaction.commit()?;
    let window = site.promptly_since(suspended_at).or_later(POLL);
    let handler = probe.start("start after a sender's commit", window).await?;
    let value = handler.attempt.signal("late").await?.wait::<u64>(Duration::ZERO).await?;
    probe.same("wait behind a sender", value, Some(7))?;
    probe.complete(handler).await.map(drop)
}

/// A step retries its write until its attempt must stop.
async fn step_in_an_outage(probe: &Probe) -> Checked {
    let (site, handler) = (&probe.site, probe.launch(probe.job().max_attempts(1)).await?);
    let deadline = Window::at(probe.found("deadline", handler.attempt.deadline())?);
    sleep(DEADLINE / 2).await;
    site.disconnect().await?;
    let found =
        probe.found("step in an outage", timeout(DEADLINE, step(&handler.attempt)).await.ok())?;
    probe.holds("step in an outage", found.is_err(), &found)?;
    probe.timely("step in an outage", Instant::now(), deadline.or_later(SECOND))?;
    site.reconnect()?;
    site.with_worker(|worker| worker.excuse())?;
    let observed = probe.outcome("abort", deadline.or_later(SECOND)).await?;
    probe.same("abort", observed.outcome.kind(), OutcomeKind::DeadlineExceeded)
}
