//! A worker process, and the handler that does what each job's args say.

use std::sync::Arc;
use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, Maintenance, Worker};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::network::Network;
use super::oracle::{Ending, Running};
use super::scheduler::Process;
use super::stage::{FAILED_RETENTION, QUEUES, Stage};
use super::workflows::handler::follow_plan;

pub(super) const KIND: &str = "task";
pub(super) const MAX_ATTEMPTS: i64 = 3;
pub(super) const DEADLINE: Duration = Duration::from_secs(120);

/// A job's args.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Task {
    /// Identifies the enqueue. Jobs of the schedule have 0.
    pub(super) number: u64,
    pub(super) ms: u64,
    pub(super) script: Script,
    /// The unique key, and whether it forbids concurrent attempts.
    pub(super) key: Option<(u64, bool)>,
    /// Its group, if its queue has groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) tenant: Option<usize>,
    /// Its ordering key, if its queue is ordered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) topic: Option<u64>,
}

/// What the handler does after its time has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Script {
    Succeed,
    FailOnce,
    FailPermanently,
    /// Snoozes half of the time.
    Snooze,
    /// Misses its first deadline.
    HangOnce,
    /// Saves a checkpoint first.
    Checkpoint,
    /// Commits its success itself, together with a follow-up job.
    Commit,
    Poison,
    /// Outlives its first deadline by extending it.
    Extend,
}

impl Task {
    pub(super) const fn plain(number: u64) -> Self {
        Self { number, ms: 0, script: Script::Succeed, key: None, tenant: None, topic: None }
    }

    pub(super) fn job(&self, queue: &str) -> Job {
        Job::new(KIND, self).queue(queue).max_attempts(MAX_ATTEMPTS)
    }
}

/// Runs a worker until `stop` is dropped, and then shuts it down.
pub(super) async fn work(
    stage: Arc<Stage>,
    process: Process,
    network: Network,
    stop: oneshot::Receiver<()>,
) {
    let started =
        async { worker(&stage, &process, stage.client(&process, network).await?).start().await };
    match started.await {
        Ok(worker) => {
            let _ = stop.await;
            // Faults can make a shutdown fail. Its jobs are then rescued.
            let _ = worker.shutdown(Duration::from_secs(stage.random.pick(&[8, 25]))).await;
        }
        Err(error) if error.is_connection() || error.as_refusal().is_some() => {}
        Err(error) => stage.oracle.lock().violate(&[], format!("a worker cannot start: {error:#}")),
    }
    process.kill();
}

fn worker(stage: &Arc<Stage>, process: &Process, client: Client) -> Worker {
    let (random, context) = (&stage.random, (Arc::clone(stage), process.clone(), client.clone()));
    let maintenance = Maintenance {
        failed_retention: FAILED_RETENTION,
        completed_retention: Duration::from_secs(60),
        ..Maintenance::default()
    };
    Worker::new(client)
        .queue(QUEUES[0], random.pick(&[1, 4, 16]))
        .queue(QUEUES[1], random.pick(&[2, 8]))
        .claim_ahead(random.percent(70))
        .deadline(Some(DEADLINE))
        .maintenance(Some(maintenance))
        .cron("tick", "* * * * *", "UTC", Task::plain(0).job(QUEUES[0]))
        .handler_of(KIND, move |attempt, task| handle(context.clone(), attempt, task))
}

/// Tells the oracle when a handler ends, also if it is dropped.
struct Observed<'a> {
    stage: &'a Stage,
    running: Running,
    ending: Ending,
}

impl Drop for Observed<'_> {
    fn drop(&mut self) {
        let Self { stage, running, ending } = self;
        stage.memory.with_world(|world| stage.oracle.lock().ended(world, running, *ending));
    }
}

async fn handle(
    (stage, process, client): (Arc<Stage>, Process, Client),
    attempt: Attempt,
    task: Task,
) -> Result<(), Failure> {
    let start = |world: &mut _| stage.oracle.lock().started(world, &attempt, task, process.id);
    let running = stage.memory.with_world(start);
    let mut observed = Observed { stage: &stage, running, ending: Ending::Aborted };
    if let Some(queue) = stage.fleet.limited_queue {
        let (id, process) = (attempt.job(), process.id);
        stage
            .memory
            .with_world(|world| stage.oracle.lock().check_limits(world, queue, id, process));
    }
    follow_plan(&stage, &client, &attempt, &running).await?;
    if task.script == Script::Checkpoint {
        attempt.progress(&task.number)?;
    }
    tokio::select! {
        biased;
        () = sleep(Duration::from_millis(task.ms)) => {}
        () = attempt.cancelled() => return Err(Failure::cancelled()),
    }
    let is_first = attempt.number() == 1;
    let result = match task.script {
        Script::FailOnce if is_first => Err(Failure::retry("it fails once")),
        Script::FailPermanently => Err(Failure::permanent("it always fails")),
        Script::Snooze if stage.random.percent(50) => Err(Failure::snooze(Duration::from_secs(2))),
        Script::HangOnce if is_first => std::future::pending().await,
        Script::Commit => commit(&stage, &attempt, &observed.running).await,
        Script::Extend => extend(&attempt).await,
        Script::Poison => {
            stage.oracle.lock().poisoned(process.id, task.number);
            process.kill();
            std::future::pending().await
        }
        Script::Succeed
        | Script::Checkpoint
        | Script::FailOnce
        | Script::Snooze
        | Script::HangOnce => Ok(()),
    };
    observed.ending = if result.is_ok() { Ending::Succeeded } else { Ending::Failed };
    let pauses_group = task.tenant.is_some() && task.number.is_multiple_of(4);
    result.map_err(|failure| if pauses_group { failure.for_group() } else { failure })
}

async fn commit(stage: &Stage, attempt: &Attempt, running: &Running) -> Result<(), Failure> {
    let follow_up = stage.oracle.lock().plan(Task::plain);
    let mut transaction = attempt.begin(&stage.memory).await?;
    transaction.enqueue(follow_up.job(QUEUES[1])).await?;
    sleep(stage.random.millis(0..=50)).await;
    transaction.commit().await?;
    stage.oracle.lock().committed_itself(running, follow_up);
    Ok(())
}

async fn extend(attempt: &Attempt) -> Result<(), Failure> {
    for _ in 0..3 {
        attempt.extend(DEADLINE).await?;
        sleep(DEADLINE * 3 / 8).await;
    }
    Ok(())
}
