//! Cancels, retries, moves, pauses and prunes, as an operator would.

use std::sync::Arc;

use awa::engine::ops::{Prune, PruneOutcome};
use awa::engine::rules::Floor;
use awa::engine::{Ring, Slot};
use awa::{Client, Error, JobState, ListFilter};
use tokio::time::{Instant, sleep};

use super::handler::Task;
use super::stage::{FAILED_RETENTION, QUEUES, Stage};
use super::timing::GRACE;
use super::trace::Subject;

pub(super) async fn operate(stage: Arc<Stage>, client: Client) {
    while !stage.is_calm() {
        sleep(stage.random.millis(0..=8_000)).await;
        match act(&stage, &client).await {
            Err(error) if !error.is_connection() && error.as_refusal().is_none() => {
                stage.oracle.lock().violate(&[], format!("an operator's call failed: {error:#}"));
            }
            Ok(()) | Err(_) => {}
        }
    }
}

async fn act(stage: &Stage, client: &Client) -> Result<(), Error> {
    let queue = stage.random.pick(&QUEUES);
    match stage.random.within(1..=10) {
        1..=5 => change_a_job(stage, client, queue).await?,
        6 => {
            client.pause(Some(queue), "operator", "a drill", None).await?;
            let now = stage.memory.with_world(|world| world.now);
            stage.oracle.lock().timing.pause = Some((queue, now));
            stage.oracle.lock().timing.excused.insert(queue.to_owned());
            sleep(stage.random.millis(0..=5_000)).await;
            stage.oracle.lock().timing.pause = None;
            // A resume that is lost leaves the queue paused until the next drill.
            client.resume(Some(queue)).await?;
        }
        // The leader rotates too rarely for a short run.
        _ => {
            for ring in [Ring::Queue, Ring::Claim] {
                client.rotate(ring).await?;
                for slot in client.ring(ring).await?.slots {
                    if slot.state == awa::engine::SlotState::Sealed {
                        prune(stage, client, ring, slot.slot).await?;
                    }
                }
            }
            client.counts(queue).await?;
            let checked = stage.memory.with_world(|world| world.check_invariants());
            checked.unwrap_or_else(|broken| stage.oracle.lock().violate(&[], broken.to_string()));
        }
    }
    Ok(())
}

/// Prunes a slot. Carries the open receipts of a claim slot, as the leader would if the ring needed it.
async fn prune(stage: &Stage, client: &Client, ring: Ring, slot: Slot) -> Result<(), Error> {
    let outcome = client.prune(ring, Some(slot), FAILED_RETENTION).await?;
    let is_pinned = ring == Ring::Claim && matches!(outcome, PruneOutcome::SkippedActive { .. });
    if is_pinned && client.is_activated().await? {
        let carry = Prune::slot(ring, slot, Floor::DEFAULT).with_receipts();
        if let Ok(PruneOutcome::Pruned { .. }) = client.run(carry).await? {
            let event = format!("the operator carries the receipts of claim {slot}");
            let mut oracle = stage.oracle.lock();
            oracle.trace.note(&[], event);
            oracle.workflows.cover("carried receipts");
        }
    }
    Ok(())
}

async fn change_a_job(stage: &Stage, client: &Client, queue: &str) -> Result<(), Error> {
    let states = [JobState::Available, JobState::Scheduled, JobState::Running, JobState::Failed];
    let state = stage.random.pick(&states);
    let listed = client.list(ListFilter::newest(state, 1)).await?;
    let Some(id) = listed.into_iter().flatten().map(|row| row.job).next() else { return Ok(()) };
    let args = client.load(id).await?.and_then(|row| row.args);
    let task = args.and_then(|args| serde_json::from_str::<Task>(&args).ok());
    // Cancelling a job with a key would excuse it from seeing a change.
    let Some(task) = task.filter(|task| task.key.is_none()) else { return Ok(()) };
    let note = |what: &str| {
        let event = format!("the operator {what} job {} (id {id})", task.number);
        stage.oracle.lock().trace.note(&[Subject::Job(task.number)], event);
    };
    stage.oracle.lock().timing.changed.insert(task.number);
    match stage.random.within(1..=3) {
        _ if state == JobState::Failed => {
            note("retries");
            stage.oracle.lock().limited.displaced.insert(task.number);
            // The failure has effects that outlast it, such as a hook.
            stage.audit();
            client.retry(id).await?;
        }
        1 => {
            note("moves");
            stage.oracle.lock().limited.displaced.insert(task.number);
            client.move_job(id, Some(queue), Some(1)).await?;
        }
        2 if state == JobState::Scheduled => {
            note("reschedules");
            client.reschedule(id, None).await?;
        }
        _ => {
            note("cancels");
            stage.oracle.lock().cancelled.insert(id);
            stage.oracle.lock().timing.cancelled.entry(id).or_insert_with(Instant::now);
            client.cancel(&[id], GRACE).await?;
        }
    }
    Ok(())
}
