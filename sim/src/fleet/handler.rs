//! A worker process, and the handler that does what each job's args say.

use std::sync::Arc;
use std::time::Duration;

use awa::{Attempt, Client, Failure, Job, JobArgs, Maintenance, Worker};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::faults::is_transient;
use super::network::Network;
use super::oracle::{Ending, Running};
use super::programs::{self, Args};
use super::scheduler::Process;
use super::stage::{FAILED_RETENTION, QUEUES, Stage};
use super::timing::Timed;
use super::workflows::handler::follow_plan;
use super::{Workload, rates};

pub(super) const KIND: &str = "task";
pub(super) const MAX_ATTEMPTS: i64 = 3;
pub(super) const DEADLINE: Duration = Duration::from_secs(120);
const PROGRESS_WITHIN_S: u32 = 60;
const CHUNK_SIZE: u32 = 3;
const CHUNK_DELAY: Duration = Duration::from_millis(300);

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
    FailAlways,
    FailPermanently,
    /// Snoozes half of the time.
    Snooze,
    /// Misses its first deadline.
    HangOnce,
    /// Saves a checkpoint first, and reads it back.
    Checkpoint,
    /// Commits its success itself, together with a follow-up job.
    Commit,
    Poison,
    /// Outlives its first deadline by extending it.
    Extend,
}

impl JobArgs for Task {
    const KIND: &'static str = KIND;
}

impl Task {
    pub(super) const fn plain(number: u64) -> Self {
        Self { number, ms: 0, script: Script::Succeed, key: None, tenant: None, topic: None }
    }

    pub(super) fn job(&self, queue: &str) -> Job {
        let job = Job::new(KIND, self).queue(queue).max_attempts(MAX_ATTEMPTS);
        if self.deadline() < DEADLINE { job.deadline(self.deadline()) } else { job }
    }

    /// Most jobs that hang have a deadline of their own.
    pub(super) fn deadline(&self) -> Duration {
        let has_own = self.script == Script::HangOnce && !self.number.is_multiple_of(4);
        if has_own { DEADLINE / 4 } else { DEADLINE }
    }

    /// Whether its handler ignores cancellations, stops and the errors that suspend it.
    pub(super) const fn is_careless(&self) -> bool {
        self.number % 2 == 1
    }
}

/// Runs a worker until `stop` is dropped, and then shuts it down.
pub(super) async fn work(
    stage: Arc<Stage>,
    process: Process,
    network: Network,
    stop: oneshot::Receiver<()>,
) {
    let started = async {
        let client = stage.client(&process, network).await?;
        if stage.fleet.has_named_rate {
            client.declare_rate(rates::NAME, rates::rate()).await?;
        }
        worker(&stage, &process, client).start().await
    };
    match started.await {
        Ok(worker) => {
            let _ = stop.await;
            stage.oracle.lock().programs.shuts_down(process.id);
            // Faults can make a shutdown fail. Its jobs are then rescued.
            let _ = worker.shutdown(Duration::from_secs(stage.random.pick(&[8, 25]))).await;
        }
        Err(error) if is_transient(&error) => {}
        Err(error) => stage.oracle.lock().violate(&[], format!("a worker cannot start: {error:#}")),
    }
    process.kill();
}

fn worker(stage: &Arc<Stage>, process: &Process, client: Client) -> Worker {
    let (random, context) = (&stage.random, (Arc::clone(stage), process.clone(), client.clone()));
    let runs_programs = stage.fleet.workload == Workload::Programs;
    let maintenance = Maintenance {
        failed_retention: if runs_programs { programs::RETENTION } else { FAILED_RETENTION },
        completed_retention: Duration::from_secs(60),
        ..Maintenance::default()
    };
    let mut worker = Worker::new(client);
    for (queue, places) in QUEUES.into_iter().zip([random.pick(&[1, 4, 16]), random.pick(&[2, 8])])
    {
        stage.oracle.lock().timing.free.insert((queue.to_owned(), process.id), places);
        worker = worker.queue(queue, places);
    }
    if random.percent(50) {
        // The server then enforces only this deadline, and the worker must enforce the shorter one.
        worker = worker.kind_deadline("slow", Some(2 * DEADLINE));
    }
    worker = worker
        .claim_ahead(random.percent(70))
        .deadline(Some(DEADLINE))
        .maintenance(Some(maintenance));
    if runs_programs {
        let context = (Arc::clone(stage), process.clone());
        return worker.workflow(move |attempt: Attempt, args: Args| {
            programs::handler::interpret(context.clone(), attempt, args)
        });
    }
    worker = worker.cron("tick", "* * * * *", "UTC", Task::plain(0).job(QUEUES[0]));
    if stage.fleet.has_chunks {
        let handler = move |jobs: Vec<(Attempt, Task)>| handle_chunk(context.clone(), jobs);
        return worker.chunk_handler(CHUNK_SIZE, CHUNK_DELAY, handler);
    }
    worker.handler_of(KIND, move |attempt, task| handle(context.clone(), attempt, task))
}

/// Runs the jobs side by side, so the oracle sees each of them run until the call is dropped.
async fn handle_chunk(
    context: (Arc<Stage>, Process, Client),
    jobs: Vec<(Attempt, Task)>,
) -> Result<Vec<Result<(), Failure>>, Failure> {
    if let [(_, task), _, ..] = &jobs[..] {
        context.0.oracle.lock().require(jobs.len() <= CHUNK_SIZE as usize, task, "chunk size");
    }
    let handlers = jobs.into_iter().map(|(attempt, task)| handle(context.clone(), attempt, task));
    Ok(join_all(handlers).await)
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
    let timed = Timed::start(&stage, &attempt, task, process.id);
    let work = run((&stage, &process, &client), &attempt, task, timed.as_ref());
    let result = match &timed {
        Some(timed) => timed.watch(work).await,
        None => work.await,
    };
    timed.into_iter().for_each(Timed::returned);
    result
}

async fn run(
    (stage, process, client): (&Stage, &Process, &Client),
    attempt: &Attempt,
    task: Task,
    timed: Option<&Timed<'_>>,
) -> Result<(), Failure> {
    let start = |world: &mut _| stage.oracle.lock().started(world, attempt, task, process.id);
    let running = stage.memory.with_world(start);
    let mut observed = Observed { stage, running, ending: Ending::Aborted };
    let (id, fleet) = (attempt.job(), &stage.fleet);
    let is_limited = stage
        .memory
        .with_world(|world| stage.oracle.lock().check_limits(world, fleet, id, process.id));
    match follow_plan(stage, client, attempt, &running).await {
        // The job must be suspended all the same, so this does not count as a success.
        Err(failure) if failure.is_snooze() && task.is_careless() => return Ok(()),
        followed => followed?,
    }
    if fleet.has_named_rate {
        rates::take(stage, attempt, &task).await?;
    }
    if task.script == Script::Checkpoint {
        checkpoint(stage, client, attempt, task).await?;
    }
    tokio::select! {
        biased;
        () = sleep(Duration::from_millis(task.ms)) => {}
        () = attempt.cancelled(), if !task.is_careless() => return Err(Failure::cancelled()),
    }
    let is_first = attempt.number() == 1;
    let result = match task.script {
        Script::FailOnce if is_first && stage.random.percent(50) => {
            Err(Failure::retry_after("it is throttled", Duration::from_secs(6)))
        }
        Script::FailAlways => Err(Failure::retry("it fails every time")),
        Script::FailOnce if is_first => Err(Failure::retry("it fails once")),
        Script::FailPermanently => Err(Failure::permanent("it always fails")),
        Script::Snooze if stage.random.percent(50) => Err(Failure::snooze(Duration::from_secs(2))),
        Script::HangOnce if is_first && task.is_careless() => std::future::pending().await,
        Script::HangOnce if is_first => {
            attempt.stopping().await;
            Err(Failure::stopped())
        }
        Script::Commit => commit(stage, attempt, &observed.running).await,
        Script::Extend => extend(attempt).await,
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
    let pauses_group = task.tenant.is_some() && !task.is_careless();
    if let (Err(failure), Some(timed)) = (&result, timed) {
        timed.failed(failure);
        if let Some(delay) = failure.delay().filter(|_| pauses_group && is_limited) {
            let now = stage.memory.with_world(|world| world.now);
            stage.oracle.lock().limited.note_throttle(&running, now, delay);
        }
    }
    result.map_err(|failure| if pauses_group { failure.for_group() } else { failure })
}

/// Reports progress, and waits until it can be read. A fault that lasts longer stops the handler.
async fn checkpoint(
    stage: &Stage,
    client: &Client,
    attempt: &Attempt,
    task: Task,
) -> Result<(), Failure> {
    attempt.progress(&task.number)?;
    let mut is_stored = false;
    for _ in 0..PROGRESS_WITHIN_S {
        sleep(Duration::from_secs(1)).await;
        match client.progress(attempt.job()).await {
            Ok(read) => is_stored = read == Some(task.number),
            // A read that a fault interrupts is repeated.
            Err(error) if is_transient(&error) => {}
            Err(error) => {
                let what = format!("reading progress failed: {error:#}");
                stage.oracle.lock().violate(&task.subjects(), what);
            }
        }
        if is_stored {
            break;
        }
    }
    stage.oracle.lock().require(is_stored, &task, "stored progress");
    Ok(())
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
