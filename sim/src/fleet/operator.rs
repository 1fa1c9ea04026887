//! Cancels, retries, moves, pauses and prunes, as an operator would.

use std::sync::Arc;
use std::time::Duration;

use awa::engine::PruneRetention;
use awa::{Client, Error, JobId, JobState, Selection, UserError};
use awa_core::ask::{FindRequests, PromoteJob};
use awa_core::ops::{Prune, PruneOutcome};
use awa_core::rules::Floor;
use awa_core::{RequestId, Ring, Slot};
use tokio::time::{Instant, sleep};

use super::faults::is_transient;
use super::handler::Task;
use super::stage::{FAILED_RETENTION, QUEUES, Stage};
use super::timing::GRACE;
use super::trace::Subject;

/// How soon the leader runs a committed request.
const REQUESTS_WITHIN: Duration = Duration::from_secs(6);

pub(super) async fn operate(stage: Arc<Stage>, client: Client) {
    while !stage.is_calm() {
        sleep(stage.random.millis(0..=8_000)).await;
        match act(&stage, &client).await {
            Err(error) if !is_transient(&error) => {
                stage.oracle.lock().violate(&[], format!("an operator's call failed: {error:#}"));
            }
            Ok(()) | Err(_) => {}
        }
    }
}

async fn act(stage: &Stage, client: &Client) -> Result<(), Error> {
    let queue = stage.random.pick(&QUEUES);
    wake_sleepers(stage, client).await?;
    match stage.random.within(1..=12) {
        1..=5 => change_a_job(stage, client, queue).await?,
        6 => cancel_several(stage, client).await?,
        7 => cancel_in_transactions(stage, client).await?,
        8 => {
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
            rotate_and_prune(stage, client, FAILED_RETENTION).await?;
            client.counts(queue).await?;
        }
    }
    Ok(())
}

/// Rotates the rings, prunes their sealed slots with this failed retention, and checks the database's invariants.
pub(super) async fn rotate_and_prune(
    stage: &Stage,
    client: &Client,
    retention: Duration,
) -> Result<(), Error> {
    for ring in [Ring::Queue, Ring::Claim] {
        client.rotate(ring).await?;
        for slot in client.ring(ring).await?.slots {
            if slot.state == awa_core::SlotState::Sealed {
                prune(stage, client, (ring, slot.slot), retention).await?;
            }
        }
    }
    stage.check_safety();
    Ok(())
}

/// Prunes a slot. Carries the open receipts of a claim slot, as the leader would if the ring needed it.
async fn prune(
    stage: &Stage,
    client: &Client,
    (ring, slot): (Ring, Slot),
    retention: Duration,
) -> Result<(), Error> {
    let exact = PruneRetention {
        failed: Some(retention),
        dead_letter: None,
        completed: Some(Duration::ZERO),
    };
    let outcome = client.prune_with_retention(ring, Some(slot), exact).await?.outcome;
    let is_pinned = ring == Ring::Claim && matches!(outcome, PruneOutcome::SkippedActive { .. });
    if is_pinned {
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

/// Leaves out a job with a key: a cancellation would excuse it from seeing a change.
async fn load(client: &Client, id: JobId) -> Result<Option<Task>, Error> {
    let args = client.load(id).await?.and_then(|row| row.args);
    let task = args.and_then(|args| serde_json::from_str::<Task>(&args).ok());
    Ok(task.filter(|task| task.key.is_none()))
}

/// Records that the operator is about to change a job, if [`load`] returns it.
async fn announce(
    stage: &Stage,
    client: &Client,
    id: JobId,
    what: &str,
) -> Result<Option<Task>, Error> {
    let Some(task) = load(client, id).await? else { return Ok(None) };
    let event = format!("the operator {what} job {} (id {id})", task.number);
    let mut oracle = stage.oracle.lock();
    oracle.trace.note(&[Subject::Job(task.number)], event);
    oracle.timing.changed.insert(task.number);
    Ok(Some(task))
}

/// The newest jobs in a state, the oldest of them last.
async fn newest(client: &Client, state: JobState, count: u16) -> Result<Vec<JobId>, Error> {
    let listed = client.jobs(Selection::all().state(state)).list(count).without_args().await?;
    Ok(listed.into_iter().flatten().map(|job| job.row.job).collect())
}

async fn change_a_job(stage: &Stage, client: &Client, queue: &str) -> Result<(), Error> {
    let states = [JobState::Available, JobState::Scheduled, JobState::Running, JobState::Failed];
    let state = stage.random.pick(&states);
    let Some(id) = newest(client, state, 1).await?.pop() else { return Ok(()) };
    match stage.random.within(1..=3) {
        _ if state == JobState::Failed => {
            let Some(task) = announce(stage, client, id, "retries").await? else { return Ok(()) };
            stage.oracle.lock().limited.displaced.insert(task.number);
            stage.oracle.lock().workflows.retried.insert(id);
            // The failure has effects that outlast it, such as a hook.
            stage.audit();
            client.retry(id).await?;
        }
        1 => {
            let Some(task) = announce(stage, client, id, "moves").await? else { return Ok(()) };
            move_job(stage, client, (task.number, id), queue).await?;
        }
        2 if state == JobState::Scheduled => run_now(stage, client, id).await?,
        _ => cancel(stage, client, id).await?,
    }
    Ok(())
}

/// Moves a job, unless its group is paused. Timed pauses keep the operator from knowing that in advance.
pub(super) async fn move_job(
    stage: &Stage,
    client: &Client,
    (number, id): (u64, JobId),
    queue: &str,
) -> Result<(), Error> {
    stage.oracle.lock().limited.displaced.insert(number);
    let moved = client.jobs(Selection::ids([id])).move_to(Some(queue), Some(1)).await;
    let may_leave_pause = stage.fleet.limited_queue.is_some_and(|limited| limited != queue);
    match moved.as_ref().err().and_then(Error::as_user_error) {
        Some(UserError::Unsupported { why }) if may_leave_pause && why.contains("paused group") => {
            Ok(())
        }
        _ => moved.map(drop),
    }
}

async fn run_now(stage: &Stage, client: &Client, id: JobId) -> Result<(), Error> {
    if announce(stage, client, id, "reschedules").await?.is_some() {
        stage.oracle.lock().workflows.rescheduled.insert(id);
        client.jobs(Selection::ids([id])).reschedule(None).await?;
    }
    Ok(())
}

/// Runs a deferred job now, with the bare operation: even if it is suspended, and without moving its sleep.
pub(super) async fn promote(client: &Client, job: JobId) -> Result<(), Error> {
    // A refused promotion changes nothing.
    client.run(PromoteJob { job }).await.map(drop)
}

/// Like [`announce`], for a cancellation.
async fn announce_cancel(stage: &Stage, client: &Client, id: JobId) -> Result<Option<Task>, Error> {
    let task = announce(stage, client, id, "cancels").await?;
    if task.is_some() {
        let mut oracle = stage.oracle.lock();
        oracle.cancelled.insert(id);
        oracle.timing.cancelled.entry(id).or_insert_with(Instant::now);
    }
    Ok(task)
}

async fn cancel(stage: &Stage, client: &Client, id: JobId) -> Result<(), Error> {
    if announce_cancel(stage, client, id).await?.is_some() {
        client.cancel(&[id], GRACE).await?;
    }
    Ok(())
}

/// Cancels the oldest running jobs whose handlers will ignore it, at intervals, so that their grace periods overlap.
async fn cancel_several(stage: &Stage, client: &Client) -> Result<(), Error> {
    let after = async |delay: Duration| {
        sleep(delay).await;
        for id in newest(client, JobState::Running, 20).await?.into_iter().rev() {
            let is_careless = load(client, id).await?.is_some_and(|task| task.is_careless());
            if is_careless && !stage.oracle.lock().cancelled.contains(&id) {
                return cancel(stage, client, id).await;
            }
        }
        Ok(())
    };
    let interval = GRACE * 3 / 4;
    let (first, second, third) =
        tokio::join!(after(Duration::ZERO), after(interval), after(2 * interval));
    first.and(second).and(third)
}

/// Cancels two jobs in transactions, of which the first commits last.
async fn cancel_in_transactions(stage: &Stage, client: &Client) -> Result<(), Error> {
    let mut open = Vec::new();
    for id in newest(client, JobState::Scheduled, 2).await? {
        if let Some(task) = announce_cancel(stage, client, id).await? {
            let mut transaction = stage.memory.transaction().await;
            let requests = client.cancel(&[id], GRACE).tx(&mut transaction).await?;
            open.push((transaction, requests, task));
        }
    }
    for (transaction, requests, task) in open.into_iter().rev() {
        transaction.commit()?;
        sleep(REQUESTS_WITHIN).await;
        if stage.fleet.faults.is_empty() {
            let find = FindRequests { of: Vec::new(), after: RequestId(0), limit: 1_000 };
            let pending = client.run(find).await?;
            let is_done = pending.is_ok_and(|all| all.iter().all(|r| !requests.contains(&r.id)));
            stage.oracle.lock().require(is_done, &task, "request");
        }
    }
    Ok(())
}

/// Runs the sleeping jobs at once. They must go back to sleep.
async fn wake_sleepers(stage: &Stage, client: &Client) -> Result<(), Error> {
    let sleeps = stage.oracle.lock().timing.sleeps.clone();
    for ((id, _), _) in sleeps.into_iter().filter(|(_, end)| *end > Instant::now()) {
        if announce(stage, client, id, "promotes").await?.is_some() {
            promote(client, id).await?;
        }
    }
    Ok(())
}
